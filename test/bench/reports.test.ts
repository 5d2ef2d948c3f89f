/** The benchmarks read their input, and compute and publish their figures correctly. */
import fs from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { summarizeCost, verdictOf } from '../../bench/cost/summary.ts';
import { checkPublishable, withFigures } from '../../bench/document.ts';
import { pageFile } from '../../bench/harness/page.ts';
import { readInvoiceOrders } from '../../bench/shop/invoices.ts';
import { Report } from '../../bench/stages/report.ts';
import { fullSize } from '../../bench/ycsb/catalog.ts';
import type { Run } from '../../bench/ycsb/runs.ts';
import { Measurement } from '../../lib/benchmarking/run/measurement.ts';
import { folder } from './scripts.ts';

test('a CPU cost goal is checked against the median warmed-up ratio of the current checkout', (t) => {
  const row = (name: string, store: string, ...cpuRatio: number[]) => ({
    name,
    settings: { store },
    figures: { cpuRatio, coldCpuRatio: [9], cpuMicros: cpuRatio.map((ratio) => ratio * 100) },
  });
  const rows = [
    ...[row('web-normal', 'SQLite', 1, 1, 1), row('web-normal', 'floor', 0.6)],
    ...[row('web-normal', '../before', 2.5), row('web-normal', 'Ringlet', 3, 1.4, 1.5)],
    ...[row('job-1', 'floor', 1.7), row('job-1', 'Ringlet', 5.1, 5.2, 1)],
  ];
  const web = { sqliteMicros: 100, floor: 0.6, cold: 9, warm: 1.5, trials: 3 };
  t.deepEqual(summarizeCost(rows).cost['web-normal'], web);
  t.deepEqual(rows.map(verdictOf), ['', '', '', 'goal 1.5: reached', '', 'goal 5: missed']);
});

const pageSource = { commit: 'c', node: 'v24', cpu: 'x', cores: 2 };
const pageRuns = [
  { opsPerSecond: 9000, p50: 1, p99: 5, errors: 0 },
  { opsPerSecond: 1000, p50: 3, p99: 4, errors: 2 },
  { opsPerSecond: 2345, p50: 2, p99: 90, errors: 0 },
].map((figures): Run => {
  const rows = [{ labels: ['B', 'SQLite'], report: { ...new Measurement().report(), ...figures } }];
  return { ...pageSource, part: 'ycsb', settings: fullSize, rows };
});
const costReport = (trials: number) => ({
  ...pageSource,
  cost: { 'job-1': { sqliteMicros: 400, floor: 0.6, cold: 3, warm: 4.5, trials } },
});

test('the benchmark page has medians and total errors, and keeps no earlier figures', (t) => {
  const text = withFigures(fs.readFileSync(pageFile, 'utf8'), [...pageRuns, costReport(3)]);
  const rows = ['| SQLite | ops/s | 2,350 ±284% |', '|  | p99 | 5.00 ms |', '|  | Errors | 2 |'];
  t.true(text.includes(rows.join('\n')));
  t.notRegex(text, /No operation failed/);
  t.true(text.includes('| Job, one at a time | 400 µs | 3× | 4.5× | 3 | `job-1` |'));
  t.notRegex(withFigures(text, [{ ...costReport(3), commit: 'd' }]), /ops\/s|commit c /);
});

test('the benchmark page rejects mixed results, too few runs and uncommitted code', (t) => {
  for (const change of [{ commit: 'd' }, { cpu: 'y' }, { settings: { ...fullSize, warmup: 9 } }]) {
    const mixed = [...pageRuns, { ...pageRuns[0]!, ...change }];
    t.throws(() => withFigures('', mixed), { message: /^Cannot mix/ });
  }
  t.notThrows(() => checkPublishable([...pageRuns, costReport(3)]));
  t.throws(() => checkPublishable(pageRuns.slice(1)), { message: /has 2 runs/ });
  t.throws(() => checkPublishable([costReport(1)]), { message: /has 1 run,/ });
  t.throws(() => checkPublishable([{ ...costReport(3), commit: 'c+' }]), {
    message: /uncommitted/,
  });
});

test('the shop reports medians, a range and the ratio to each other side', (t) => {
  const report = new Report();
  const trials = { SQLite: [1, 9, 2], before: [40, 20, 10], Ringlet: [5, 90, 4] };
  for (const [side, figures] of Object.entries(trials)) {
    for (const figure of figures) report.add('cpuMs', 'get', side, figure);
  }
  t.regex(report.format(Object.keys(trials)).at(-1)!, /get +2 +20 +5 +4 to 90 +2\.5 +0\.25$/);
});

test('the shop groups invoice lines into orders, and rejects invalid lines', async (t) => {
  const file = path.join(folder, 'invoices.csv.gz');
  const read = (text: string) => {
    fs.writeFileSync(file, gzipSync(text));
    return readInvoiceOrders(file, new AbortController().signal);
  };
  const csv = `Country,InvoiceNo,StockCode,Description,Quantity,InvoiceDate,UnitPrice,Customer ID
France,1,A,"FRAME, 7""",2,2011-02-01 08:26:00,2.5,17850.0
Spain,C2,A,FRAME,-1,2011-02-03T10:00+01:00,2.5,
France,1,B,MUG,3,2011-02-01 08:27:00,1.25,17850.0`;
  const [first, second] = await read(csv);
  t.deepEqual(first, {
    id: '1',
    customer: '17850',
    country: 'France',
    at: new Date('2011-02-01T08:26Z'),
    total: 8.75,
    lines: [
      { sku: 'A', name: 'FRAME, 7"', quantity: 2, price: 2.5 },
      { sku: 'B', name: 'MUG', quantity: 3, price: 1.25 },
    ],
  });
  t.like(second, { customer: undefined, at: new Date('2011-02-03T09:00Z'), total: -2.5 });
  for (const [valid, invalid, message] of [
    ['2011-02-01', '01/02/2011', /^Line 2 .* YYYY-MM-DD/],
    ['2011-02-03', '2011-02-30', /^Line 3 .* is not a date/],
    ['MUG,3', 'MUG,', /^Line 4 .* Quantity/],
    ['1.25', '"1,25"', /^Line 4 .* UnitPrice/],
    ['InvoiceNo', 'Number', /comma-separated file with the columns InvoiceNo, /],
    ['Country', 'Region', /one column Country/],
  ] as const) {
    await t.throwsAsync(read(csv.replace(valid, invalid)), { message });
  }
});
