/** The line charts of the benchmark report. */
import test from 'ava';
import { drawLineChart, type LineChart } from '../../../lib/bench/report/line-chart.ts';

const chart: LineChart = {
  title: 'Latency',
  x: { label: 'Time (s)', scale: 'linear' },
  y: { label: 'Latency (ms)', scale: 'logarithmic' },
  lines: [],
};

test('a line has gaps at missing values and at 0 on a logarithmic axis', (t) => {
  const points = [1, 2, null, 3, 4, 0, 5, 6].map((y, x) => (y === null ? y : ([x, y] as const)));
  const { text } = drawLineChart({ ...chart, lines: [{ name: 'p99', points }] });
  t.is(text.match(/<polyline/g)?.length, 3);
  t.notRegex(text + drawLineChart(chart).text, /NaN|Infinity/);
});

test('marker labels remain text, and close labels get separate rows', (t) => {
  const markers = [10, 10.1, 50].map((x) => ({ x, label: '<b>kill' }));
  const { text } = drawLineChart({ ...chart, markers });
  const rows = [...text.matchAll(/y="(\d+)">&lt;b&gt;kill<\/text>/g)].map(([, y]) => y);
  t.deepEqual(rows, ['11', '27', '11']);
  t.false(text.includes('<b>'));
});
