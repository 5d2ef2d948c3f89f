/** Tests the line charts of SVG files and HTML reports. */
import test from 'ava';
import {
  type Chart,
  drawChart,
  drawFigure,
  type Panel,
  type Point,
} from '../../../lib/benchmarking/charts/line-chart.ts';
import { drawLineChart } from '../../../lib/benchmarking/report/line-chart.ts';
import { timelineChartOf } from '../../../lib/benchmarking/report/timeline/chart.ts';
import type { SeriesPoint } from '../../../lib/benchmarking/run/timeline/series.ts';

const panel: Panel = {
  y: { label: 'Latency (ms)', scale: 'logarithmic' },
  series: [
    {
      name: 'a < b',
      points: [
        [0, 3],
        [10, 40],
        [20, 900],
      ],
      hasMarks: true,
      reference: [[10, 50]],
    },
    {
      name: 'b & c',
      points: [
        [0, 5],
        [20, 6],
      ],
      hasMarks: false,
    },
  ],
};

const chart: Chart = {
  title: 'Latency <p99.9> & "mean"',
  x: { label: 'Time (s)', scale: 'linear' },
  panels: [panel],
  referenceName: 'the "paper"',
};

/** A strict parser for the part of XML that charts use. @returns the texts @throws if the XML is not well-formed */
function readXml(xml: string): string[] {
  const open: string[] = [];
  const texts: string[] = [];
  const part =
    /<(?<end>\/?)(?<name>[a-z]+)(?:\s+[a-zA-Z-]+\d?="[^"<&]*")*(?<empty>\/?)>|(?<text>(?:[^<&]|&(?:amp|lt|gt|quot);)+)/y;
  while (part.lastIndex < xml.length) {
    const at = part.lastIndex;
    const { end, name, empty, text } = part.exec(xml)?.groups ?? {};
    if (text !== undefined) texts.push(text.trim());
    else if (name === undefined || (end && open.pop() !== name)) {
      throw new Error(`not well-formed: ${xml.slice(at, at + 80)}`);
    } else if (!end && !empty) open.push(name);
  }
  if (open.length > 0) throw new Error(`not closed: ${open}`);
  const characters = { '&lt;': '<', '&gt;': '>', '&quot;': '"', '&amp;': '&' };
  return texts.map((text) =>
    text.replace(/&\w+;/g, (entity) => characters[entity as keyof typeof characters]),
  );
}

test('the XML parser rejects malformed XML', (t) => {
  t.deepEqual(readXml('<a><b x="1"/>1 &lt; 2</a>'), ['1 < 2']);
  for (const xml of [
    '<a>',
    '<a></b>',
    '</a>',
    '<a x=1/>',
    '<a>&</a>',
    '<a x="<"/>',
    '<a x="1"y="2"/>',
  ]) {
    t.throws(() => readXml(xml), undefined, xml);
  }
});

test('a chart file is self-contained XML with all its labels', (t) => {
  const svg = drawChart(chart);
  const texts = readXml(svg);
  const names = [
    chart.title,
    chart.x.label,
    'Latency (ms), log scale',
    'a < b',
    'b & c',
    'Hollow marks: the "paper"',
  ];
  for (const name of names) t.true(texts.includes(name), name);
  t.notRegex(svg.replace('http://www.w3.org/2000/svg', ''), /script|href|url|import|http/);
  t.notRegex(svg, /NaN|Infinity|undefined/);
});

test('a chart draws point markers only where enabled, and hollow markers for reference values', (t) => {
  const marksOf = (svg: string) => svg.match(/<path /g)?.length;
  const hollowOf = (svg: string) => svg.match(/<path [^>]*fill: none/g)?.length;
  const svg = drawChart(chart);
  // The legend has one more of each.
  t.is(marksOf(svg), 3 + 1 + 2);
  t.is(hollowOf(svg), 2);
});

const tickCases: [
  title: string,
  scale: 'linear' | 'logarithmic',
  values: number[],
  labels: string[],
][] = [
  ['fractions', 'linear', [0.52, 0.99], ['0.5', '0.6', '0.7', '0.8', '0.9', '1.0']],
  [
    'a range that ends on ticks',
    'linear',
    [0.6, 0.7],
    ['0.60', '0.62', '0.64', '0.66', '0.68', '0.70'],
  ],
  ['negative values', 'linear', [-7, 12], ['-10', '-5', '0', '5', '10', '15']],
  [
    'thousands',
    'linear',
    [0, 3500],
    ['0', '500', '1,000', '1,500', '2,000', '2,500', '3,000', '3,500'],
  ],
  ['one value', 'linear', [5], ['5.0', '5.2']],
  ['few decades', 'logarithmic', [60, 900], ['50', '100', '200', '500', '1,000']],
  [
    'many decades',
    'logarithmic',
    [0.02, 3000],
    ['0.01', '0.1', '1', '10', '100', '1,000', '10,000'],
  ],
  ['one power of ten', 'logarithmic', [100], ['100', '200']],
];

for (const [title, scale, values, labels] of tickCases) {
  test(`a chart axis has round ticks that cover the data: ${title}`, (t) => {
    const points = values.map((value): Point => [value, 1]);
    const svg = drawChart({
      title: 'ticks',
      x: { label: 'x', scale },
      panels: [{ ...panel, series: [{ name: 'series', points, hasMarks: true }] }],
    });
    const ticks = [
      ...svg.matchAll(/<text class="scale" text-anchor="middle" x="([\d.]+)"[^>]*>([^<]+)</g),
    ];
    t.deepEqual(
      ticks.map(([, , label]) => label),
      labels,
    );
    // The first and the last tick are the edges of the plot. All points lie between them.
    const places = ticks.map(([, x]) => Number(x));
    t.deepEqual([places[0], places.at(-1)], [70, 730]);
    const plot = svg.slice(0, svg.lastIndexOf('<g transform'));
    for (const [, x] of plot.matchAll(/<svg class="mark"[^>]* x="([-\d.]+)"/g)) {
      t.true(Number(x) >= 70 && Number(x) <= 730);
    }
  });
}

test('a line has gaps at missing values and at 0 on a logarithmic axis', (t) => {
  const points = [1, 2, null, 3, 4, 0, 5, 6].map((y, x) => (y === null ? y : ([x, y] as const)));
  const empty = { title: 'Latency', x: chart.x, y: panel.y, lines: [] };
  const { text } = drawLineChart({ ...empty, lines: [{ name: 'p99', points }] });
  t.is(text.split('</figcaption>')[1]!.match(/<polyline/g)?.length, 3);
  t.notRegex(text + drawLineChart(empty).text, /NaN|Infinity/);
});

test('chart labels are escaped, and nearby marker labels get separate rows', (t) => {
  const label = '<b>kill';
  const markers = [10, 10.1, 50].map((x) => ({ x, label }));
  const series = [{ name: label, points: [] }];
  const panels = [{ y: { ...panel.y, label }, series, thresholds: [{ y: 1, label }] }];
  const labeled = { ...chart, title: label, markers, panels };
  for (const text of [drawChart(labeled), drawFigure(labeled).text]) {
    const rows = [...text.matchAll(/dx="-?4" y="(\d+)">&lt;b&gt;kill</g)].map(([, y]) => y);
    t.deepEqual(rows.slice(-3), ['11', '29', '11']);
    t.false(text.includes('<b>'));
  }
});

test('16 series have 16 different line styles', (t) => {
  for (const hasMarks of [true, false]) {
    const series = Array.from({ length: 16 }, () => ({ name: 'a', points: [], hasMarks }));
    const svg = drawChart({ ...chart, panels: [{ ...panel, series }] });
    t.is(new Set(svg.match(/<polyline [^>]*/g)).size, 16);
  }
});

test('a timeline shows stale reads per second as steps, but only if there are any', (t) => {
  const linesOf = (counts: object) => {
    const series = [{ atSeconds: 2, seconds: 2, errors: 2, ...counts } as SeriesPoint];
    const { panels } = timelineChartOf({ series, events: [] }, 'Title');
    return panels.at(-1)!.series.map(({ name, points }) => `${name}: ${points.join(' ')}`);
  };
  t.deepEqual(linesOf({ staleReads: 6 }), ['errors: 2,1 4,1', 'stale reads: 2,3 4,3']);
  t.deepEqual(linesOf({ staleReads: 0 }), ['errors: 2,1 4,1']);
  t.deepEqual(linesOf({}), ['errors: 2,1 4,1']);
});
