/** Smoke tests: every benchmark runs briefly on little data. The measured figures are meaningless. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { compareResults } from '../bench/compare.ts';
import { caseNames } from '../bench/cost/cases.ts';
import { generateLoad } from '../bench/cost/load.ts';
import { checkPublishable, withFigures } from '../bench/document.ts';
import { base, matrixPoints, type Point } from '../bench/harness/matrix.ts';
import { gatherRows } from '../bench/harness/measurement.ts';
import { pageFile } from '../bench/harness/page.ts';
import { type Result, readResults } from '../bench/harness/results.ts';
import { checkGoals, remarksOnRows, summarize } from '../bench/harness/standard.ts';
import { hasClients, hasPackages } from '../bench/peers/presence.ts';
import { findProgram } from '../bench/peers/servers.ts';
import { bulkRows, rows as queryRows } from '../bench/queries/catalog.ts';
import { drawReport } from '../bench/report.ts';
import { phases as scalePhases } from '../bench/scale/workload.ts';
import { fullSize, stores } from '../bench/ycsb/catalog.ts';
import type { Run } from '../bench/ycsb/runs.ts';
import { Measurement } from '../lib/benchmarking/engine/run/measurement.ts';
import type { TimelineResults } from '../lib/benchmarking/engine/timeline/results.ts';
import { commitSeed } from './helpers/runner/swarm.ts';

async function run(file: string, ...parameters: string[]): Promise<string> {
  const script = new URL(`../bench/${file}`, import.meta.url).pathname;
  const { stdout } = await promisify(execFile)(process.execPath, [script, ...parameters]);
  return stdout;
}

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-test-'));
test.after.always(() => fs.rmSync(folder, { recursive: true }));

/** Runs a command that is expected to fail. */
async function fail(
  file: string,
  ...parameters: string[]
): Promise<{ code: number; stdout: string; stderr: string }> {
  try {
    await run(file, ...parameters);
  } catch (error) {
    return error as { code: number; stdout: string; stderr: string };
  }
  throw new Error(`${file} ${parameters.join(' ')} did not fail`);
}

test.serial('the standard benchmark suite prints one JSON object with all metrics', async (t) => {
  t.timeout(400_000);
  const out = path.join(folder, 'standard.jsonl');
  const stdout = await run(
    'main.ts',
    ...['--trials', '1', '--seconds', '0.02', '--scale', '0.002', '--json', '--out', out],
  );
  const {
    ratio,
    cpuMicros,
    steady,
    p999Ms,
    p999Ratio,
    oneInFlightMs,
    openMs,
    map,
    host,
    cost,
    latency,
    goals,
    rows,
    commit,
    ...single
  } = JSON.parse(stdout);
  const ratios = ['put', 'putNormal', 'get', 'keys1M', 'keys5M', 'nodes100', 'bufferP999'];
  t.deepEqual(Object.keys(ratio), ratios);
  const { bulkRatio, ...ownMap } = map;
  t.is(bulkRatio > 0, hasClients('lmdb'), 'the bulk ratio is measured only if lmdb is installed');
  t.true(single.simulatorWritesPerSecond > 0 && single.simulatorMessagesPerSecond > 0);
  const warm = [steady.ratio, steady.cpuMicros];
  for (const figures of [
    ratio,
    cpuMicros,
    ...warm,
    p999Ms,
    p999Ratio,
    oneInFlightMs,
    openMs,
    ownMap,
    ...Object.values<object>(latency),
  ]) {
    for (const [name, value] of Object.entries(figures)) t.true((value as number) > 0, name);
  }
  t.deepEqual([...Object.keys(cost), ...Object.keys(latency)], [...caseNames]);
  for (const name of Object.keys(cost)) t.true(cost[name].cold > 0 && cost[name].warm > 0, name);
  t.true(cost['web-shared'].floor > 0 && cost['job-1'].floor > 0);
  // The run is too short to sustain a rate, and an idle cluster may use no CPU time.
  t.true(host.processMegabytes > 0);
  const rowOf = (name: string) => rows.find((row: { name: string }) => row.name === name);
  t.true(rowOf('at rest').wakes.median > 0);
  for (const name of ['put', 'get', 'change', 'request']) {
    t.true(rowOf(`${name} at a rate`).cpuMicros.median > 0, name);
  }
  t.deepEqual(goals, []);
  const results = readResults(out);
  t.is(gatherRows(results).length, rows.length);
  t.true(results.every((result) => result.commit === commit && result.node === process.version));
});

test.serial(
  'the macro benchmark runs the selected configurations, and its results render as an HTML report',
  async (t) => {
    t.timeout(120_000);
    const out = path.join(folder, 'macro.jsonl');
    const picks = ['--workload', 'f', '--in-flight', '1,16', '--keys', '200', '--link-ms', '1'];
    const stdout = await run(
      'main.ts',
      ...['--suite', 'macro', '--trials', '1', '--seconds', '0.02', '--load', '50', '--json'],
      ...['--durability', 'memory', '--nodes', '3', '--threads', '1', ...picks, '--out', out],
    );
    const { rows } = JSON.parse(stdout);
    // Two values of --in-flight, each at its peak and at half of it, and one row for opening the cluster.
    t.is(rows.length, 2 * 2 + 1);
    t.regex(await run('report.ts', out), /macro\.html/);
    const page = fs.readFileSync(path.join(folder, 'macro.html'), 'utf8');
    t.regex(page, /<table>[\s\S]*workload f[\s\S]*<svg[\s\S]*ops\/s by inFlight/);
    t.notRegex(page, /(?:src|href)=|url\(|@import/);
    t.regex(await run('compare.ts', out, out), /0 differences larger than the noise/);
  },
);

const smokeTest = ['--scale', '0.002', '--trials', '1', '--no-floor', '--json'];

/**
 * Creates a directory that looks like a built checkout, but uses the sources of this one.
 * @param patch Code that changes each map, bucket or job queue, which it receives as `store`.
 */
function createCheckout(patch: string): string {
  const directory = fs.mkdtempSync(path.join(folder, 'checkout-'));
  const source = (file: string) => JSON.stringify(import.meta.resolve(`../lib/${file}`));
  const library = `
    import { Cluster as Original } from ${source('index.ts')};
    export { bytes } from ${source('index.ts')};
    export const Cluster = {
      async open(options) {
        const cluster = await Original.open(options);
        for (const kind of ['map', 'bucket']) {
          const open = cluster[kind].bind(cluster);
          cluster[kind] = (...given) => {
            const store = open(...given);
            ${patch};
            return store;
          };
        }
        return cluster;
      },
    };`;
  const jobs = `
    import { JobQueue as Original } from ${source('embedding/adapters/jobs.ts')};
    export function JobQueue(...given) {
      const store = new Original(...given);
      ${patch};
      return store;
    }`;
  const write = (file: string, text: string) => fs.writeFileSync(path.join(directory, file), text);
  fs.mkdirSync(path.join(directory, 'dist/lib/embedding/adapters'), { recursive: true });
  fs.copyFileSync(
    new URL('../package.json', import.meta.url),
    path.join(directory, 'package.json'),
  );
  write('dist/lib/index.js', library);
  write('dist/lib/embedding/adapters/jobs.js', jobs);
  return directory;
}

test.serial(
  'the cost benchmark compares another checkout, and counts its messages, writes and fsyncs',
  async (t) => {
    t.timeout(120_000);
    // This checkout repeats each update's write, and so needs more steps than the original.
    const checkout = createCheckout(`
    const update = store.update.bind(store);
    store.update = async (key, change) => store.set(key, await update(key, change))`);
    const options = ['--checkout', checkout, '--steps', ...smokeTest];
    const { rows } = JSON.parse(await run('cost/main.ts', 'update', ...options));
    const [sqlite, other, own] = rows;
    t.deepEqual(
      [sqlite, other, own].map(({ settings }) => settings.store),
      ['SQLite', checkout, 'Ringlet'],
    );
    t.is(sqlite.cpuRatio.median, 1);
    // A write needs a turn, a message in each direction, and a write and an fsync on two replicas.
    const minimum = { nodeTurns: 1, postMessages: 2, fileWrites: 2, fsyncs: 2 };
    for (const [step, count] of Object.entries(minimum)) {
      t.true(own[step].median >= count, step);
      t.true(other[step].median >= 2 * count, step);
    }
  },
);

test.serial('a store that returns wrong results fails the cost benchmark', async (t) => {
  t.timeout(200_000);
  const checkout = createCheckout(`
    store.get = async () => undefined;
    store.entries = async function* () {}`);
  const names = ['web-normal', 'get-map', 'list', 'update'];
  const error = await fail('cost/main.ts', ...names, '--checkout', checkout, ...smokeTest);
  t.is(error.code, 1);
  const [web, get, list, update] = JSON.parse(error.stdout).failures;
  t.regex(web, /The response to a web request is .* for undefined/);
  t.regex(get, /A get did not return the value/);
  t.regex(list, /The number of orders is 0 instead of 100/);
  t.regex(update, /Counter 0 is 0 instead of [1-9]/);
});

test.serial('a queue that loses a job fails the cost benchmark', async (t) => {
  t.timeout(120_000);
  const checkout = createCheckout(`
    const add = store.work && store.add.bind(store);
    let count = 0;
    if (add) store.add = async (task) => (++count === 7 ? 'lost' : add(task))`);
  const { stdout } = await fail('cost/main.ts', 'job-1', '--checkout', checkout, ...smokeTest);
  t.regex(JSON.parse(stdout).failures[0], /The number of unfinished jobs is 4 instead of 5/);
});

test('the open-loop load generator includes queueing delay in its latencies (no coordinated omission)', async (t) => {
  const stallMs = 50;
  const load = { first: 0, count: 20, inFlight: 1, perSecond: 1000 };
  const latenciesMs = await generateLoad(load, (operation) => {
    const endMs = performance.now() + (operation === 0 ? stallMs : 0);
    while (performance.now() < endMs);
  });
  t.is(latenciesMs.length, load.count);
  for (const [dueMs, latencyMs] of latenciesMs.entries()) t.true(latencyMs >= stallMs - dueMs);
});

test('benchmark scripts reject invalid arguments with a clear message and exit status 2', async (t) => {
  const cases: [string, string[], RegExp][] = [
    ['main.ts', ['--keys', '10'], /--keys applies only to --suite macro/],
    ['main.ts', ['--only', 'sqlite,x'], /Expected one or more of cost, web, jobs,/],
    ['cost/main.ts', ['web-fast'], /'web-fast' is invalid.*web-normal/],
    ['cost/main.ts', ['--checkout', folder], /Expected a checkout in which `npm run build`/],
    ['compare.ts', [path.join(folder, 'none'), 'x'], /Cannot read .*none/],
    ['report.ts', [import.meta.filename], /test\.ts:1 is not a benchmark result/],
    ['ycsb/main.ts', ['--workloads', 'a,z'], /Expected one or more of a, b, c/],
    [
      'ycsb/main.ts',
      ['--stores', 'map', '--page', new URL('../LICENSE', import.meta.url).pathname],
      /has no "<!-- measured/,
    ],
    ['peers/main.ts', ['--peers', 'none'], /Unknown store 'none'\. Expected one or more of nats, /],
  ];
  for (const [file, parameters, message] of cases) {
    const { code, stderr } = await fail(file, ...parameters);
    t.is(code, 2);
    t.regex(stderr, message);
    t.notRegex(stderr, /\n {4}at /);
  }
  t.regex(await run('main.ts', '--help'), /Usage: npm run bench/);
  t.throws(() => matrixPoints({ nodes: [3], threads: [4] }), { message: /4 threads for 3 nodes/ });
});

/** The trials of one row, in the form of a file of results. */
function resultsOf(values: readonly number[], run = 'r'): Result[] {
  const environment = { commit: 'c', node: 'v24', cpu: '<x>', cores: 2 };
  return values.map((opsPerSecond, index) => ({
    run,
    suite: 'standard',
    trial: index + 1,
    name: 'put',
    settings: { keys: 1 },
    figures: { opsPerSecond },
    ...environment,
  }));
}

test('a benchmark difference is significant only if it exceeds the sum of both ranges', (t) => {
  const old = resultsOf([100, 104, 108]);
  const verdict = (...values: number[]) => compareResults(old, resultsOf(values))[0]!.verdict;
  t.is(verdict(110, 112, 114), 'within the noise');
  t.is(verdict(118, 120, 122), 'better');
  t.is(verdict(86, 88, 90), 'worse');
  t.is(verdict(200), 'unknown');
});

test('the HTML report of several runs shows the results in chronological order', (t) => {
  const page = drawReport([
    ...resultsOf([300, 100, 200], '2026-02'),
    ...resultsOf([400], '2026-01'),
  ]);
  t.regex(page, /ops\/s by run/);
  t.regex(page, /1: 2026-01[\s\S]*400[\s\S]*2: 2026-02[\s\S]*200 \(100–300\)/);
  t.true(page.includes('&lt;x&gt;') && !page.includes('<x>'));
});

test('benchmark goals are classified as reached, missed or not measured', (t) => {
  const row = (name: string, opsPerSecond: number, settings = {}, cpuMicros = 1) => {
    return { name, settings, figures: { opsPerSecond: [opsPerSecond], cpuMicros: [cpuMicros] } };
  };
  const full = { durability: 'full', inFlight: 256 };
  const summary = summarize([
    ...[row('yardstick put', 100), row('cluster put', 149, full, 20.1)],
    ...[row('cluster put', 150, { ...full, state: 'steady' }, 20)],
    ...[row('yardstick get', 100), row('cluster get', 170, full)],
    ...[row('small cluster', 100), row('many keys', 80, { keys: 1e6 })],
    row('many keys', 59, { keys: 5e6 }),
  ]);
  t.like(summary.ratio, { put: 1.49, get: 1.7, keys1M: 0.8, bufferP999: Number.NaN });
  const goals = checkGoals(summary);
  const namesOf = (verdict: string) =>
    goals.filter((goal) => goal.verdict === verdict).map(({ name }) => name);
  t.deepEqual(namesOf('missed'), ['ratio.put', 'ratio.keys5M']);
  t.deepEqual(namesOf('reached'), ['steady.ratio.put', 'ratio.keys1M']);
  t.is(namesOf('not measured').length, goals.length - 4);

  const fewer = checkGoals(
    summarize([row('small cluster', 100), row('many keys', 99, { keys: 1e6 })]),
  );
  t.deepEqual(
    fewer.flatMap(({ name, verdict }) => (verdict === 'reached' ? name : [])),
    ['ratio.keys1M'],
  );
});

test('a CPU time result is discarded if the benchmark did not sustain its target rate', (t) => {
  const row = (durability: string, opsPerSecond: number) => ({
    name: 'put at a rate',
    settings: { store: 'cluster', durability, perSecond: 2000 },
    figures: { opsPerSecond: [opsPerSecond], cpuMicros: [100] },
  });
  const rows = [row('full', 1800), row('normal', 1990)];
  t.like(summarize(rows).host, { putMicros: Number.NaN, putNormalMicros: 100 });
  const remarks = remarksOnRows(rows);
  t.is(remarks.length, 1);
  t.regex(
    remarks[0]!,
    /^put at a fixed rate, cluster, durability full: reached only 1,800 of 2,000 ops\/s/,
  );
});

test('idle CPU use, memory use and the growth of write amplification are checked against their goals', (t) => {
  const rows = [
    { name: 'at rest', settings: { keys: 20_000 }, figures: { corePercent: [0.4, 0.6, 0.7] } },
    ...[0, 100_000].map((items) => ({
      name: 'process with a cluster',
      settings: { items },
      figures: { processMegabytes: [95 + items] },
    })),
    ...[250_000, 1_250_000].map((keys) => ({
      name: 'put of a random key',
      settings: { keys },
      figures: { writtenBytes: [keys / 1000] },
    })),
  ];
  const goals = checkGoals(summarize(rows)).filter(({ verdict }) => verdict !== 'not measured');
  t.deepEqual(
    goals.map(({ name, value, verdict }) => [name, value, verdict]),
    [
      ['host.restPercent', 0.6, 'missed'],
      ['host.processMegabytes', 95, 'reached'],
      ['host.growth', 5, 'missed'],
    ],
  );
});

test('a CPU cost goal is checked against the median warmed-up ratio of the current checkout', (t) => {
  const row = (name: string, store: string, ...cpuRatio: number[]) => ({
    name,
    settings: { store },
    figures: { cpuRatio, coldCpuRatio: [9], cpuMicros: cpuRatio.map((ratio) => ratio * 100) },
  });
  const summary = summarize([
    ...[row('web-normal', 'SQLite', 1, 1, 1), row('web-normal', 'floor', 0.6)],
    ...[row('web-normal', '../before', 2.5), row('web-normal', 'Ringlet', 3, 1.4, 1.5)],
    ...[row('job-1', 'floor', 1.7), row('job-1', 'Ringlet', 5.1, 5.2, 1)],
  ]);
  const web = { sqliteMicros: 100, floor: 0.6, cold: 9, warm: 1.5, trials: 3 };
  t.deepEqual(summary.cost['web-normal'], web);
  const goals = checkGoals(summary).filter(({ verdict }) => verdict !== 'not measured');
  t.deepEqual(
    goals.map(({ name, value, verdict }) => [name, value, verdict]),
    [
      ['cost.web-normal.warm', 1.5, 'reached'],
      ['cost.job-1.warm', 5.1, 'missed'],
    ],
  );
});

test('the benchmark matrix combines the selected values, and by default varies one setting at a time', (t) => {
  const points = matrixPoints({ nodes: [3, 100], inFlight: [1, 16, 64] });
  t.is(new Set(points.map(({ nodes, inFlight }) => `${nodes} ${inFlight}`)).size, 6);
  // Memory use does not depend on the number of requests in flight, so it has only one configuration.
  t.is(matrixPoints({ workload: ['f', 'memory'], inFlight: [1, 16] }).length, 2 + 1);
  const changes = matrixPoints({}).map(
    (point) =>
      Object.entries(point).filter(([name, value]) => base[name as keyof Point] !== value).length,
  );
  t.is(Math.max(...changes), 1);
  t.is(changes.filter((count) => count === 0).length, 1);
});

/** These tests fill whole clusters, which is slow, so the commit selects one of four groups. */
const turn = commitSeed() % 4;

/** Runs a short version of a timeline. The command fails if an event fails or a write is lost. */
async function runTimeline(name: string, ...overrides: string[]): Promise<TimelineResults> {
  const small = '--phase 0.3 --duration 12s --warmup 0 --records 500 --target 50 --json'.split(' ');
  return JSON.parse(await run('run.ts', name, ...small, ...overrides)).timeline;
}

if (turn === 0)
  test.serial(
    'recovery benchmark: a node catches up after downtime and after losing its files',
    async (t) => {
      t.timeout(120_000);
      t.like(await runTimeline('away'), {
        recovery: ['restart b'],
        convergence: { isConverged: true },
        loss: { checkedRecords: 500, lostWrites: 0 },
      });
    },
  );

if (turn === 0)
  test.serial('flush benchmark: the disk stays slow until the end of the run', async (t) => {
    t.timeout(120_000);
    t.like(await runTimeline('flush', '--duration', '5s'), { recovery: ['slow-disk b 0'] });
  });

if (turn === 1)
  test.serial(
    'rebalancing benchmark: transfers copy the records to a new replica node',
    async (t) => {
      t.timeout(120_000);
      const { rebalancing } = await runTimeline('transfer', '--duration', '5s');
      t.true(rebalancing[0]!.bytesMoved > 200 * 100);
    },
  );

if (turn === 1)
  test('migration benchmark: a table is unchanged after a round trip during which the command is killed', async (t) => {
    t.timeout(120_000);
    const stdout = await run(
      'move.ts',
      ...['--items', '300', '--kills', '1', '--through', 'ringlet', '--json'],
    );
    const { isEqual, killCount } = JSON.parse(stdout);
    t.true(isEqual);
    t.true(killCount > 0);
  });

if (turn === 0)
  test('migration benchmark: maps are unchanged after a round trip through a table', async (t) => {
    t.timeout(120_000);
    const stdout = await run(
      'move.ts',
      ...['--maps', '--items', '100', '--kills', '0', '--through', 'ringlet', '--json'],
    );
    t.true(JSON.parse(stdout).isEqual);
  });

if (turn === 2)
  test.serial(
    'rebalancing benchmark: adding, replacing and removing nodes causes no errors and loses no writes',
    async (t) => {
      t.timeout(120_000);
      const { events, loss } = await runTimeline('ring');
      t.is(events.length, 7);
      t.like(loss, { checkedRecords: 500, lostWrites: 0 });
    },
  );

if (turn === 3)
  test.serial('the resilience benchmark reports a phase for each fault', async (t) => {
    t.timeout(120_000);
    const { phases } = await runTimeline('resilience');
    t.regex(phases.map(({ label }) => label).join(), /slow-disk.*kill.*restart.*join/);
  });

if (turn === 3)
  test('a peer that is not installed is skipped with instructions, and Ringlet is still measured', async (t) => {
    t.timeout(120_000);
    const script = new URL('../bench/peers/main.ts', import.meta.url).pathname;
    const settings = ['--rounds', '1', '--seconds', '0.1', '--keys', '1000', '--json'];
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [script, '--peers', 'nats', ...settings],
      { env: { ...process.env, PATH: '', NATS_SERVER: undefined } },
    );
    t.regex(stderr, /^Skipping nats\. .*apt-get install nats-server/);
    const { ratio, goals, absent, rows } = JSON.parse(stdout);
    t.is(ratio.nats, null);
    t.regex(absent.nats, /Cannot find nats-server/);
    for (const { name, value, verdict } of goals) {
      t.is(verdict, 'not measured', name);
      t.is(value, null);
    }
    // Each of Ringlet's two durability modes has rows for puts, warmed-up puts and gets.
    t.is(rows.length, 6);
    for (const row of rows) t.true(row.opsPerSecond > 0 && row.cpuMicrosPerOp > 0 && row.p50Ms > 0);
  });

test.serial('the YCSB comparison writes its table and its chart to a page', async (t) => {
  t.timeout(400_000);
  const page = path.join(folder, 'benchmark.md');
  fs.copyFileSync(pageFile, page);
  // The test must not install packages, so a store without its client is treated as missing.
  const etcd = hasPackages(stores.etcd) ? findProgram('etcd') : null;
  const script = new URL('../bench/ycsb/main.ts', import.meta.url).pathname;
  const { stderr } = await promisify(execFile)(
    process.execPath,
    [script, '--smoke', '--page', page],
    { env: { ...process.env, ETCD: etcd ?? path.join(folder, 'missing') } },
  );
  const text = fs.readFileSync(page, 'utf8');
  t.is(text.match(/measured at commit/g)?.length, 1);
  t.notRegex(text, /NaN|undefined/);
  const hasRedis = findProgram('redis-server') !== null;
  const installed = { bucket: true, map: true, sqlite: true, redis: hasRedis, etcd: etcd !== null };
  for (const [name, isInstalled] of Object.entries(installed)) {
    const { label } = stores[name as keyof typeof installed];
    const rows = text.match(new RegExp(`\\| [A-F] \\| ${label} \\| [1-9][\\d,]* ops/s`, 'g'));
    const largeCount = name === 'map' || name === 'sqlite' ? 3 : 0;
    t.is(rows?.length ?? 0, isInstalled ? 6 + largeCount : 0, name);
    t.is(stderr.includes(`Skipping ${name}.`), !isInstalled, name);
  }
  if (hasRedis) t.regex(text, /\| Redis \| \d.*2 replicas.*WAIT 1.*appendfsync always/);
  t.regex(text, /\| C \| Ringlet map, cache off \|.* 0\.0% /);
  t.regex(text, /The rebalancing ended \d+ s after the join/);
  t.regex(text, /\| One hot key \| 12 \|/);
  const chart = fs.readFileSync(path.join(folder, /!\[.*\]\((.*)\)/.exec(text)![1]!), 'utf8');
  t.regex(chart, /^<svg .*>kill b<.*>restart b</s);
  t.notRegex(chart, /NaN|Infinity/);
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
  t.true(text.includes('| B | SQLite | 2,350 ops/s | 1,000 to 9,000 | 2.00 ms | 5.00 ms |  | 2 |'));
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

test('the micro benchmarks run', async (t) => {
  t.regex(await run('micro/main.ts', '--smoke'), /pack ReplicaPut/);
});

test('the large-value benchmark compares small puts with and without large values in the store', async (t) => {
  const sizes = ['--count', '2', '--megabytes', '1', '--rounds', '1'];
  const result = JSON.parse(await run('large.ts', ...sizes, '--json'));
  t.like(result, { largeCount: 2, largeBytes: 2 ** 20, ratioMax: 1.5 });
  t.is(result.ratio, result.largeSeconds / result.emptySeconds);
});

test.serial('the scale benchmark runs every phase', async (t) => {
  t.timeout(120_000);
  const result = JSON.parse(
    await run('scale/main.ts', '--records', '300', '--scale', '0.01', '--json'),
  );
  t.deepEqual(Object.keys(result.phases), Object.keys(scalePhases));
  t.true(result.phases.get.SQLite.cpuMicros > 0 && result.phases.get.Ringlet.cpuMicros > 0);
  t.true(result.phases.size.Ringlet.diskPerReplicaByte > 1);
});

test.serial('the failover benchmark counts the failed requests of maps and buckets', async (t) => {
  t.timeout(120_000);
  const { map, bucket } = JSON.parse(await run('failover.ts', '--faults', '1', '--json'));
  const names = ['killReads', 'killWrites', 'pauseReads', 'pauseWrites'];
  t.deepEqual([map, bucket].map(Object.keys), [names, names]);
});

test.serial('the hot-key benchmark times both bursts', async (t) => {
  t.timeout(120_000);
  const result = JSON.parse(await run('hot-key.ts', '--updates', '200', '--json'));
  t.true(result.spread.seconds > 0 && result.hot.seconds > 0);
});

test.serial('the query benchmark gets the results of SQLite in every row', async (t) => {
  t.timeout(300_000);
  const names = ['buffered', 'remote'];
  const small = ['--records', '60', '--scale', '0.005', '--rounds', '1', '--json'];
  const { rows } = JSON.parse(await run('queries/main.ts', ...small, '--variants', ...names));
  t.deepEqual(Object.keys(rows), Object.keys({ ...bulkRows, ...queryRows }));
  const sides: { variant: string; messages: number }[] = rows['key-page'];
  t.deepEqual(
    sides.filter(({ messages }) => messages > 0).map(({ variant }) => variant),
    names,
  );
});

test.serial('the footprint benchmark runs every step in a simulated container', async (t) => {
  t.timeout(300_000);
  const { rows } = JSON.parse(
    await run(
      'footprint/main.ts',
      ...['sessions', 'load', 'cycles', 'close', 'stream', 'growth', '--containers', '512'],
      ...['--records', '100', '--sizes', '50,100', '--scale', '0.01', '--json'],
    ),
  );
  for (const side of ['SQLite', 'Ringlet in 512 MiB']) {
    t.true(rows.sessions[side].idleDiskMiB > 0 && rows.sessions[side].recoveryPeakMiB > 0);
    t.true(rows.load[side].getsPerSecond > 0 && rows.cycles[side].afterLastMiB > 0);
    t.true(rows.close[side].closeSeconds > 0 && rows.growth[side]['insertsPerSecond at 100'] > 0);
  }
  t.true(rows.stream['Ringlet in 512 MiB'].insertsPerSecond > 0);
  const { budgetMiB } = rows.load['Ringlet in 512 MiB'];
  t.true(budgetMiB > 0 && budgetMiB < 512);
});
