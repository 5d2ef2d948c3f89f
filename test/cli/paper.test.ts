/** `ringlet paper` as a user sees it: the table, the files and the exit status. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { convergence } from '../../lib/benchmarking/paper/convergence.ts';
import { durable } from '../../lib/benchmarking/paper/durable.ts';
import type { Experiment } from '../../lib/benchmarking/paper/experiment.ts';
import { experiments } from '../../lib/benchmarking/paper/experiments.ts';
import { fig5 } from '../../lib/benchmarking/paper/fig5.ts';
import { fig6 } from '../../lib/benchmarking/paper/fig6.ts';
import { fig8 } from '../../lib/benchmarking/paper/fig8.ts';
import { checkLatencyLimit, latency } from '../../lib/benchmarking/paper/latency.ts';
import { runPart } from '../../lib/benchmarking/paper/measure/load-day.ts';
import { table2 } from '../../lib/benchmarking/paper/table2.ts';
import { versions } from '../../lib/benchmarking/paper/versions.ts';
import { paper } from '../../lib/cli/paper.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-paper-'));

test.after.always(() => {
  fs.rmSync(folder, { recursive: true, force: true });
});

test.serial(
  'paper --help lists each experiment with what it measures and its expected result',
  async (t) => {
    const { status, stdout } = await runBriefly(['paper', '--help']);
    t.is(status, 0);
    for (const { name, expected } of experiments) {
      t.regex(stdout, new RegExp(`^ +${name} `, 'm'));
      const help = await runBriefly(['paper', name, '--help']);
      t.is(help.status, 0);
      t.regex(help.stdout, /^ +--out <dir> .*\w/m);
      t.regex(help.stdout, /^Measures /m);
      t.regex(help.stdout, /^Expected result: /m);
      t.regex(
        help.stdout,
        new RegExp(
          `^Exit status:\n  0    the result is "${expected}"\n  1    the result is not "${expected}"`,
          'm',
        ),
      );
    }
  },
);

test.serial('fig8: --json prints one object, and --out creates its directory [slow]', async (t) => {
  const out = path.join(folder, 'new', 'figures');
  const { status, stdout, stderr } = await runCommand([
    ...['paper', 'fig8', '--out', out, '--seed', '3', '--json'],
  ]);
  t.is(status, 0, stdout);
  t.is(stderr, '');
  const { experiment, seed, strategies, deviations, files } = JSON.parse(stdout);
  t.deepEqual([experiment, seed, deviations], ['fig8', 3, []]);
  t.deepEqual(
    strategies.map(({ strategy }: { strategy: unknown }) => strategy),
    [1, 2, 3, 'ringlet'],
  );
  for (const { points } of strategies) {
    t.is(points.length, 10);
    t.deepEqual(Object.keys(points[0]), ['metadata', 'efficiency', 'paper']);
  }
  t.deepEqual(files, { csv: path.join(out, 'fig8.csv'), svg: path.join(out, 'fig8.svg') });
  t.true(Object.values(files as Record<string, string>).every((file) => fs.existsSync(file)));
});

interface Balance {
  readonly outOfBalance: number;
  readonly maxOverMean: number;
}

/** Runs a short form of an experiment, and reads the results. */
async function runShortly(name: string, run: Experiment['run']) {
  const lines: string[] = [];
  let result: object = {};
  const output = {
    isJson: false,
    say: (line = '') => void lines.push(line),
    remark: () => {},
    result: (value: object) => {
      result = value;
    },
  };
  const experiment = { ...experiments.find((known) => known.name === name)!, run };
  const { signal } = new AbortController();
  const status = await paper(experiment, { out: folder, seed: 1 }, { output, signal });
  const [csv, chart] = ['csv', 'svg'].map((ending) =>
    fs.readFileSync(path.join(folder, `${name}.${ending}`), 'utf8'),
  );
  return { status, lines, result, csv: csv!, chart: chart! };
}

test('fig8: the partitioning experiment prints a table, and writes a CSV file and a chart', async (t) => {
  const { status, lines, csv, chart } = await runShortly('fig8', (options) => fig8(options, 10));
  t.is(status, ExitStatus.Ok);
  const rows = csv.trimEnd().split('\n');
  t.is(rows[0], 'metadata,strategy 1,paper 1,strategy 2,paper 2,strategy 3,paper 3,ringlet');
  t.is(rows.length, 11);
  const cells = lines.map((line) => line.split(/ {2,}/).join(','));
  for (const row of rows) t.true(cells.includes(row), row);
  t.true(lines.includes(`table  ${path.join(folder, 'fig8.csv')}`));
  t.true(lines.includes(`chart  ${path.join(folder, 'fig8.svg')}`));
  t.is(lines.at(-1), 'The result is as in the paper.');
  t.regex(chart, /^<svg .*Strategy 3.*<\/svg>\n$/s);
});

// `test/paper/section-6-balance.test.ts` checks the goal, with more requests.
test('fig6: the load balance experiment produces a JSON result, a CSV file and a chart [slow]', async (t) => {
  const { result, csv, chart } = await runShortly('fig6', (options) => fig6(options, 10_000));
  const { experiment, policies } = result as {
    experiment: string;
    policies: ({ policy: string; steward: string } & Record<'high' | 'low', Balance>)[];
  };
  t.deepEqual([experiment, policies.length], ['fig6', 12]);
  for (const { policy, steward, high, low } of policies) {
    t.regex(`${policy}/${steward}`, /^(first in list|random|two choices.*)\/(off|auto|pinned)$/);
    for (const { outOfBalance, maxOverMean } of [high, low]) {
      t.true(outOfBalance >= 0 && outOfBalance < 1 && maxOverMean >= 1);
    }
  }
  t.regex(csv, /^hour,load,first in list: out,/);
  t.is(csv.trimEnd().split('\n').length, 49);
  t.regex(chart, /^<svg .*Time of day \(hours\).*<\/svg>\n$/s);
});

test('convergence: the gossip experiment produces a table, a JSON result, a CSV file and a chart [slow]', async (t) => {
  const { status, lines, result, csv, chart } = await runShortly('convergence', (options) =>
    convergence(options, { simulated: [[5, 1]], onThreads: [] }),
  );
  t.is(status, ExitStatus.Ok);
  const { nodes } = result as { nodes: object[] };
  t.deepEqual(Object.keys(nodes[0]!), ['count', 'gossipMs', 'pushMs']);
  t.regex(lines[2]!, /^nodes +known: gossip ms +known: push ms/);
  t.regex(csv, /^nodes,.*\n5,\d+,\d+,/);
  for (const text of ['Nodes', 'Time (ms), log scale', 'Gossip only, in the simulator']) {
    t.true(chart.includes(`>${text}</text>`), text);
  }
});

test('table2: client-driven coordination has less than half the mean latency of server-driven coordination [slow]', async (t) => {
  const { result, csv, chart } = await runShortly('table2', (options) => table2(options, 3000));
  const { rows, ratios } = result as {
    rows: { coordination: string; operation: string; meanMs: number; p999Ms: number }[];
    ratios: { operation: string; mean: number }[];
  };
  t.is(rows.length, 5);
  for (const { meanMs, p999Ms } of rows) t.true(meanMs > 0.4 && p999Ms > 5 * meanMs);
  t.deepEqual(
    ratios.map(({ operation }) => operation),
    ['read', 'write'],
  );
  for (const { mean } of ratios) t.true(mean > 2, `${mean}`);
  t.regex(csv, /^coordination,operation,mean ms,.*\nserver-driven,read,\d/);
  for (const text of ['Latency (ms), log scale', 'Client-driven writes']) {
    t.true(chart.includes(`>${text}</text>`), text);
  }
});

test('fig5: the write buffering experiment compares three store modes on real threads and files [slow]', async (t) => {
  t.timeout(120_000);
  const { result, csv, chart } = await runShortly('fig5', (options) =>
    fig5(options, { partCount: 2, partMs: 20, recordCount: 20 }),
  );
  const { rows, ratio } = result as { rows: { store: string }[]; ratio: number };
  t.deepEqual(
    rows.map(({ store }) => store),
    ['direct', 'buffer', 'buffer, unsynced'],
  );
  t.true(ratio > 0);
  t.regex(csv, /^hour,requests\/s,direct: write p99\.9 ms,.*\n0,\d+,.*\n12,\d+,/);
  t.true(chart.includes('>Direct writes</text>'));
});

test.serial('fig5: no request is sent before the time from which its latency counts', async (t) => {
  const { reads, writes } = await runPart(500, 400, new AbortController().signal, async () => {});
  t.deepEqual([reads.length, writes.length], [100, 100]);
  t.true(Math.min(...reads, ...writes) >= 0);
});

test('latency: writes are slower than reads, and the output says what is not reproduced', async (t) => {
  const { lines, result, csv, chart } = await runShortly('latency', (options) =>
    latency(options, { hourMs: 60 }),
  );
  const { rows, hours, limit } = result as {
    rows: { load: string; read: { meanMs: number }; write: { meanMs: number } }[];
    hours: object[];
    limit: { isKept: boolean; factor: number };
  };
  t.true(limit.isKept && limit.factor > 1);
  t.true(lines.some((line) => /, \d+\.\d× lower than the paper's limit of 300 ms\.$/.test(line)));
  const [high, low, all] = rows;
  t.deepEqual([high!.load, low!.load, all!.load, hours.length], ['high', 'low', 'all day', 24]);
  t.true(all!.write.meanMs > all!.read.meanMs);
  t.true(lines.some((line) => line.startsWith('Not reproduced: in the paper, read latency')));
  t.is(csv.trimEnd().split('\n').length, 25);
  t.true(chart.includes('>Writes, p99.9</text>'));
});

test("latency: the experiment fails if p99.9 exceeds the paper's limit of 300 ms [slow]", async (t) => {
  const latencyOf = (p999Ms: number) => ({ meanMs: 1, p999Ms });
  const judge = (readMs: number, writeMs: number) =>
    checkLatencyLimit({ read: latencyOf(readMs), write: latencyOf(writeMs) });
  t.like(judge(100, 150), { isKept: true, p999Ms: 150, slowerOperation: 'write', factor: 2 });
  t.true(judge(300, 300).isKept);
  t.like(judge(300.01, 20), { isKept: false, slowerOperation: 'read' });
  t.like(judge(20, 600), { isKept: false, slowerOperation: 'write', factor: 0.5 });

  // An fsync of 100 ms makes writes too slow.
  const slow = { hourMs: 60, syncMs: 100 };
  const { status, lines, result } = await runShortly('latency', (options) =>
    latency(options, slow),
  );
  t.is(status, ExitStatus.Failed);
  t.false((result as { limit: { isKept: boolean } }).limit.isKept);
  t.true(lines.some((line) => /exceeds the paper's limit of 300 ms\.$/.test(line)));
});

test('versions: concurrent cart updates create siblings, but most reads see one version [slow]', async (t) => {
  const { result, csv, chart } = await runShortly('versions', (options) =>
    versions(options, 1500, 0.05),
  );
  const { rows } = result as { rows: { versions: number; reads: number; percent: number }[] };
  t.is(rows[0]!.versions, 1);
  t.true(rows.length > 1);
  t.true(rows[0]!.percent > 50 && rows[0]!.reads > rows[1]!.reads);
  t.regex(csv, /^versions,reads,reads %,paper %\n1,\d+,\d/);
  t.true(chart.includes('>Reads (%), log scale</text>'));
});

test("durable: waiting for one replica's fsync is faster than waiting for all three [slow]", async (t) => {
  const { status, result, csv, chart } = await runShortly('durable', (options) =>
    durable(options, 500),
  );
  t.is(status, ExitStatus.Ok);
  const { rows, ratios } = result as { rows: { meanMs: number }[]; ratios: { mean: number } };
  const [all, one, none] = rows.map(({ meanMs }) => meanMs);
  t.true(all! > one! && one! < 2 * none!, `${all}, ${one}, ${none}`);
  t.true(ratios.mean > 1.5);
  t.regex(csv, /^synced copies,.*\nall,.*\none,.*\nnone,/);
  t.true(chart.includes('>All three replicas fsync</text>'));
});

test('an experiment that deviates from the paper prints the deviation and exits with 1', async (t) => {
  const lines: string[] = [];
  const output = {
    isJson: false,
    say: (line = '') => void lines.push(line),
    remark: () => {},
    result: () => {},
  };
  const axis = { label: 'axis', scale: 'linear' } as const;
  const series = [{ name: 'series', points: [[1, 2]] as const, hasMarks: true }];
  const run = async () => ({
    table: [['a, b'], ['1']],
    chart: { title: 'title', x: axis, y: axis, series },
    result: {},
    deviations: ['2 instead of 3'],
  });
  const experiment = {
    name: 'sample',
    description: '',
    help: '',
    expected: 'as in the paper',
    run,
  };
  const { signal } = new AbortController();
  const status = await paper(experiment, { out: folder, seed: 1 }, { output, signal });
  t.is(status, ExitStatus.Failed);
  t.deepEqual(lines.slice(-2), ['2 instead of 3', 'The result is not as in the paper.']);
  t.is(fs.readFileSync(path.join(folder, 'sample.csv'), 'utf8'), '"a, b"\n1\n');
});

const badInput: [args: string[], message: RegExp][] = [
  [['fig9'], /Unknown command 'fig9'\. Did you mean `fig5`\?/],
  [['fig8', '--seed', 'x'], /--seed.*an integer from 0/],
  [['fig8', '--out'], /argument missing/],
  [['fig8', '--out', ''], /Cannot write to ""/],
  [['fig8', '--out', '/dev/null/x'], /Cannot write to "\/dev\/null\/x"/],
  [['fig8', 'x'], /Too many arguments/],
];

for (const [args, message] of badInput) {
  test.serial(
    `invalid arguments exit with 2 and a one-line error: ${JSON.stringify(args)}`,
    async (t) => {
      const { status, stdout, stderr } = await runBriefly(['paper', ...args]);
      t.is(status, 2);
      t.regex(stderr, message);
      t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
      t.is(stdout, '');
    },
  );
}
