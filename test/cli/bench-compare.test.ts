/** Tests `ringlet bench --compare` and `--out`: the table, the JSON output, and the report in a browser. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import type { SettingFigures } from '../../lib/benchmarking/verdicts/comparison-figures.ts';
import { formatCount, formatMs } from '../../lib/terminal/output.ts';
import { findBrowser, TestBrowser } from '../helpers/browser/browser.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import { needing } from '../helpers/runner/prerequisites.ts';

/**
 * Ten operations per round exercise the whole command, although the figures are meaningless. The seed
 * determines how many are updates.
 */
const SMALL = [
  ...['--durability', 'memory', '--threads', '1', '--seed', '1'],
  ...['-p', 'operationcount=210'],
] as const;
const COMPARE = ['--compare', '3,1,1;3/3/3'] as const;

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-'));

test.after.always(() => {
  fs.rmSync(folder, { recursive: true, force: true });
});

test.serial(
  '--compare prints a table, and --out overwrites only an earlier benchmark report',
  async (t) => {
    const out = path.join(folder, 'plain.html');
    const args = ['bench', ...SMALL, '-p', 'recordcount=20', '--out', out];
    fs.writeFileSync(out, 'a page of my own');
    const refused = await runBriefly(args);
    t.is(refused.status, 2);
    t.regex(
      refused.stderr,
      /^ringlet: Cannot write the report to .*plain\.html.*not a benchmark report.*\n$/,
    );
    t.is(fs.readFileSync(out, 'utf8'), 'a page of my own');

    fs.rmSync(out);
    const single = await runBriefly(args);
    t.is(single.status, 0, single.stderr);
    t.true(single.stdout.endsWith(`report  ${out}\n`));
    t.regex(fs.readFileSync(out, 'utf8'), /<h1>Throughput is [\d,]+ ops\/s.*short run\)\.<\/h1>/);
    t.regex(single.stdout, / pass\n\nThroughput is .*\n\nreport /);

    const { status, stdout, stderr } = await runBriefly([...args, ...COMPARE]);
    t.is(status, 0, stderr);
    t.regex(stdout, /^ +ops\/s +CPU µs\/op\nN=3 R=1 W=1 +[\d,]+.*\nN=3 R=3 W=3 \(.+\) +[\d,]+/m);
    t.regex(stdout, /^latency \(ms\) +p50 +p99\nread: N=3 R=1 W=1 +[\d.]+/m);
    t.regex(stdout, /^update: N=3 R=1 W=1 +[\d.]+ +–$/m, 'about ten updates are too few for a p99');
    const report = fs.readFileSync(out, 'utf8');
    t.true(report.includes('N=3 R=3 W=3'));

    const interrupted = await runCommand(
      ['bench', ...COMPARE, '-p', 'operationcount=1000000000', '--threads', '1', '--out', out],
      { signalAfter: { text: 'clients', signal: 'SIGINT' } },
    );
    t.is(interrupted.status, 130);
    t.is(interrupted.stderr, 'ringlet: interrupted\n');
    t.is(fs.readFileSync(out, 'utf8'), report);
  },
);

test.serial('--compare warns if the run is too short to be meaningful', async (t) => {
  const args = ['bench', ...SMALL, ...COMPARE, '--records', '20', '--clients', '1', '--json'];
  const { notices } = JSON.parse((await runBriefly(args)).stdout);
  t.like(notices, [{ code: 'too-short' }]);
});

test.serial(
  '--compare with --no-load reuses the records that an earlier comparison loaded [slow]',
  async (t) => {
    const data = ['--data', path.join(folder, 'data'), '-p', 'recordcount=20'];
    const args = ['bench', ...SMALL, '--durability', 'normal', ...data, '--json'];
    t.is((await runBriefly([...args, ...COMPARE])).status, 0);
    const again = await runBriefly([...args, ...COMPARE, '--no-load']);
    t.is(again.status, 0, again.stderr);
    for (const { notFound } of JSON.parse(again.stdout).comparison) t.is(notFound, 0);
    const other = await runBriefly([...args, '--compare', '3,2,2 3,1,1', '--no-load']);
    t.is(other.status, 2);
    t.regex(other.stderr, /--no-load expects.* N=3 R=2 W=2/);
  },
);

/** The report as the browser renders it. */
interface Page {
  readonly title: string;
  readonly tables: readonly (readonly (readonly string[])[])[];
  readonly charts: readonly string[];
  readonly answer: readonly string[];
  readonly terms: readonly string[];
  readonly markup: number;
  readonly loaded: number;
  readonly width: number;
}

const lookAtPage = `({
  title: document.title,
  tables: [...document.querySelectorAll('table')].map((table) =>
    [...table.rows].map((row) => [...row.cells].map((cell) => cell.firstChild?.textContent.trim()))),
  charts: [...document.querySelectorAll('.chart')].map((chart) => chart.textContent),
  answer: [...document.querySelectorAll('.answer :is(figure, table, .pass)')].map((one) => one.localName),
  terms: [...document.querySelectorAll('dd')].map((term) => term.textContent),
  markup: document.querySelectorAll('i, script, link, img').length,
  loaded: performance.getEntriesByType('resource').length,
  width: document.documentElement.scrollWidth,
})`;

const browserCommand = findBrowser();
const testInBrowser = needing('chromium', browserCommand !== null, test.serial);

testInBrowser(
  'the HTML report is self-contained and shows the same numbers as the JSON output [slow]',
  async (t) => {
    const name = 'half & <i>half</i>';
    const workload = path.join(folder, name.replace('/', ':'));
    fs.writeFileSync(workload, 'recordcount=20\nreadproportion=0.5\nupdateproportion=0.5\n');
    const out = path.join(folder, 'report.html');
    const { status, stdout, stderr } = await runBriefly([
      ...['bench', '-P', 'workloada', '-P', workload, ...SMALL, ...COMPARE, '--out', out, '--json'],
    ]);
    t.is(status, 0, stderr);
    const result = JSON.parse(stdout) as {
      readonly comparison: readonly SettingFigures[];
      readonly command: string;
    };
    t.deepEqual(
      result.comparison.map(({ replication, operations }) => ({ replication, operations })),
      [
        { replication: { n: 3, r: 1, w: 1 }, operations: 210 },
        { replication: { n: 3, r: 3, w: 3 }, operations: 210 },
      ],
    );
    t.regex(
      result.command,
      /^npx ringlet bench -p recordcount=20 .*requestdistribution=zipfian .*--compare "3,1,1 3,3,3" /,
    );

    const html = fs.readFileSync(out, 'utf8');
    t.notRegex(html, /\b(?:src|href|srcset)=|url\(|@import/);
    t.false(html.includes(folder), 'the report contains no local path');

    const browser = await TestBrowser.open(browserCommand!);
    t.teardown(() => browser.close());
    await browser.resize({ width: 390, height: 844, isPhone: true });
    await browser.goTo(pathToFileURL(out).href);
    const page = await browser.evaluate<Page>(lookAtPage);
    t.like(page, {
      title: `Ringlet benchmark: workloada+${path.basename(workload)}`,
      markup: 0,
      loaded: 0,
    });
    t.is(page.width, 390);
    t.true(
      page.terms.includes(
        `Ringlet ${JSON.parse(fs.readFileSync('package.json', 'utf8')).version}, Node.js ${process.version}`,
      ),
    );
    const expected = [
      result.comparison.map(({ opsPerSecond }) => formatCount(opsPerSecond.median)),
      ...['READ', 'UPDATE'].map((kind) =>
        result.comparison.map(({ byOperation }) => formatMs(byOperation[kind]!.p50!.median)),
      ),
    ];
    const [throughput, ...latencies] = expected;
    t.deepEqual(page.answer, ['figure', 'table', 'b', 'b']);
    t.deepEqual(
      page.tables.slice(0, 3).map(([, ...rows]) => rows.map(([, number]) => number)),
      [throughput, throughput, latencies.flat()],
    );
    for (const numbers of expected) {
      t.true(
        page.charts.some((chart) => numbers.every((number) => chart.includes(number))),
        `${numbers}`,
      );
    }
  },
);
