/** Smoke tests: every benchmark runs briefly on little data. The measured figures are meaningless. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { rowNames as blogRows } from '../bench/blog/catalog.ts';
import { caseNames, cases } from '../bench/cost/cases.ts';
import { generateLoad } from '../bench/cost/load.ts';
import { summarizeCost, verdictOf } from '../bench/cost/summary.ts';
import { checkPublishable, withFigures } from '../bench/document.ts';
import type { Row } from '../bench/harness/measurement.ts';
import { pageFile } from '../bench/harness/page.ts';
import { findProgram } from '../bench/harness/servers.ts';
import { figureLabels } from '../bench/nodes/catalog.ts';
import { bulkRows, rows as queryRows } from '../bench/queries/catalog.ts';
import { phases as scalePhases } from '../bench/scale/workload.ts';
import { rows as shopRows } from '../bench/shop/catalog.ts';
import { readInvoiceOrders } from '../bench/shop/invoices.ts';
import { Report } from '../bench/stages/report.ts';
import { fullSize, stores } from '../bench/ycsb/catalog.ts';
import { hasPackages } from '../bench/ycsb/prerequisites.ts';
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

test.serial('the cost benchmark measures every case', async (t) => {
  t.timeout(400_000);
  const options = ['--scale', '0.002', '--trials', '1', '--json'];
  const { rows } = JSON.parse(await run('cost/main.ts', ...caseNames, ...options));
  const rowOf = (name: string, store: string) =>
    rows.find((row: Row) => row.name === name && row.settings.store === store);
  for (const name of caseNames) {
    const metrics =
      cases[name].group === 'latency'
        ? ['opsPerSecond', 'p50Ms', 'p99Ms', 'p999Ms']
        : ['coldCpuRatio', 'cpuRatio'];
    for (const metric of metrics)
      t.true(rowOf(name, 'Ringlet')[metric].median > 0, `${name} ${metric}`);
  }
  for (const name of ['web-shared', 'job-1'])
    t.true(rowOf(name, 'floor').cpuRatio.median > 0, name);
});

test.serial(
  'without a name, the benchmark runs the cases of the published CPU time table',
  async (t) => {
    t.timeout(120_000);
    const measured = (await run('run.ts', '--scale', '0.002')).match(/^\S+(?=, Ringlet +\d)/gm);
    const published = fs.readFileSync(pageFile, 'utf8').match(/(?<=× \| \d+ \| `)[\w-]+/g);
    t.deepEqual([...measured!], [...published!]);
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
  const mistakes: [string, string[], RegExp][] = [
    ['run.ts', ['costs'], /There is no benchmark "costs".*\n {2}cost /s],
    ['run.ts', ['--fast'], /Unknown option '--fast'/],
    ['cost/main.ts', ['web-fast'], /'web-fast' is invalid.*web-normal/],
    ['cost/main.ts', ['--checkout', folder], /Expected a checkout in which `npm run build`/],
    ['ycsb/main.ts', ['--workloads', 'a,z'], /Expected one or more of a, b, c/],
    [
      'ycsb/main.ts',
      ['--stores', 'map', '--page', new URL('../LICENSE', import.meta.url).pathname],
      /has no "<!-- measured/,
    ],
  ];
  for (const [file, parameters, message] of mistakes) {
    const { code, stderr } = await fail(file, ...parameters);
    t.is(code, 2);
    t.regex(stderr, message);
    t.notRegex(stderr, /\n {4}at /);
  }
  t.regex(await run('run.ts', '--help'), /^Usage: npm run bench.*\n {2}ycsb /s);
});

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

test('a latency case is summarized by its rate and percentiles', (t) => {
  const figures = { cpuMicros: [9], opsPerSecond: [500], p50Ms: [1], p99Ms: [2], p999Ms: [3] };
  t.deepEqual(summarizeCost([{ name: 'latency-web', settings: { store: 'Ringlet' }, figures }]), {
    cost: {},
    latency: { 'latency-web': { perSecond: 500, p50Ms: 1, p99Ms: 2, p999Ms: 3, trials: 1 } },
  });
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

test.serial('every store begins the scans of YCSB E with only the loaded records', async (t) => {
  t.timeout(120_000);
  const results = path.join(folder, 'scans');
  const selection = ['--stores', 'map,sqlite', '--workloads', 'd,e', '--duration', '0.5'];
  await run('ycsb/main.ts', '--smoke', ...selection, '--results', results);
  const text = fs.readFileSync(path.join(results, 'ycsb-1.json'), 'utf8');
  const { rows, settings } = JSON.parse(text) as Run;
  t.deepEqual(
    rows.filter(({ labels }) => labels[0] === 'E').map(({ records }) => records),
    [settings.records, settings.records],
  );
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
    const rows = text.match(new RegExp(`\\| ${label} \\| ops/s \\|.*`, 'g')) ?? [];
    const largeCount = name === 'map' || name === 'sqlite' ? 3 : 0;
    const rates = rows.join().match(/ [1-9][\d,]* ±/g) ?? [];
    t.is(rates.length, isInstalled ? 6 + largeCount : 0, name);
    t.is(stderr.includes(`Skipping ${name}.`), !isInstalled, name);
  }
  if (hasRedis) t.regex(text, /\| Redis \| \d.*2 replicas.*WAIT 1.*appendfsync always/);
  const cacheHitsOf = (label: string) => new RegExp(`\\| ${label} \\| ops/s.*\n.*\n.*Cache hits`);
  t.regex(text, cacheHitsOf('Ringlet map'));
  t.notRegex(text, cacheHitsOf('Ringlet map, cache off'));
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

test('the micro benchmarks run', async (t) => {
  t.regex(await run('micro/main.ts', '--smoke'), /pack ReplicaPut/);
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

test.serial('the unique-index benchmark measures each kind of write', async (t) => {
  const { rows } = JSON.parse(await run('unique.ts', '--writes', '20', '--rounds', '1', '--json'));
  t.is(rows.filter(({ ratio }: { ratio: number }) => ratio > 0).length, 6);
});

test.serial('the hot-key benchmark applies every update', async (t) => {
  t.timeout(120_000);
  const result = JSON.parse(await run('hot-key.ts', '--updates', '200', '--json'));
  t.like(result, { spread: { errors: 0 }, hot: { errors: 0 } });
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

test.serial('only the warm rounds of the query benchmark repeat their keys', async (t) => {
  t.timeout(120_000);
  const small = ['--records', '1000', '--scale', '0.005', '--rounds', '1', '--json'];
  const { rows } = JSON.parse(await run('queries/main.ts', 'get', ...small));
  const [sqlite, own] = rows.get;
  t.true(sqlite.coldCpuMicros > 0 && own.coldCpuMicros > 0 && own.warmCpuMicros > 0);
  t.true(own.messages > 0);
  t.true(own.warmMessages < own.messages / 2);
});

test.serial('the unique index benchmark reports a ratio for each kind of write', async (t) => {
  t.timeout(120_000);
  const small = ['--writes', '4', '--rounds', '1', '--json'];
  const { rows } = JSON.parse(await run('run.ts', 'unique', ...small));
  t.is(rows.filter(({ ratio }: { ratio: number }) => ratio > 0).length, 6);
});

test.serial('the footprint benchmark runs every step in a simulated container', async (t) => {
  t.timeout(300_000);
  const { rows } = JSON.parse(
    await run(
      'footprint/main.ts',
      ...[
        'sessions',
        'load',
        'cycles',
        'close',
        'stream',
        'quick-restart',
        'growth',
        '--containers',
        '512',
      ],
      ...['--records', '100', '--sizes', '50,100', '--scale', '0.01', '--json'],
    ),
  );
  for (const side of ['SQLite', 'Ringlet in 512 MiB']) {
    t.true(rows.sessions[side].idleDiskMiB > 0 && rows.sessions[side].recoveryPeakMiB > 0);
    t.true(rows.load[side].getsPerSecond > 0 && rows.cycles[side].afterLastMiB > 0);
    t.true(rows.close[side].closeSeconds > 0 && rows.growth[side]['insertsPerSecond at 100'] > 0);
  }
  t.true(rows.stream['Ringlet in 512 MiB'].insertsPerSecond > 0);
  t.true(rows['quick-restart']['Ringlet in 512 MiB'].openSeconds > 0);
  const { budgetMiB } = rows.load['Ringlet in 512 MiB'];
  t.true(budgetMiB > 0 && budgetMiB < 512);
});

test.serial(
  'the node count benchmark measures every figure, and reports a failed step',
  async (t) => {
    t.timeout(200_000);
    const broken = createCheckout('store.get = async () => undefined');
    const options = ['--sizes', '3,6', '--scale', '0.01', '--checkout', broken, '--json'];
    const { code, stdout, stderr } = await fail('run.ts', 'nodes', ...options);
    const { sides } = JSON.parse(stdout);
    const [small, large] = sides.Ringlet;
    for (const name of Object.keys(figureLabels)) t.true(Number.isFinite(large[name]), name);
    t.like(large, { nodes: 6, nodesWithData: 6, setRatio: large.setMicros / small.setMicros });

    t.is(code, 1);
    t.true(stderr.includes(`${broken} with 6 nodes exited with 1 in the step "requests"`), stderr);
    t.like(sides[broken][1], { nodesWithData: 6, getMicros: undefined });
  },
);

const smallShop = ['--orders', '30', '--scale', '0.04', '--trials', '1', '--json'];

test.serial(
  'the shop gets the results of SQLite in every row, and profiles its threads',
  async (t) => {
    t.timeout(300_000);
    const profiles = path.join(folder, 'profiles');
    const result = JSON.parse(await run('run.ts', 'shop', ...smallShop, '--profile', profiles));
    t.like(result, { orders: 30, productsMax: 1110 });
    t.deepEqual(
      Object.keys(result.cpuMs),
      Object.keys(shopRows).filter((name) => name !== 'contents'),
    );
    t.true(result.peakMiB.contents.Ringlet[0] > 0 && result.diskMiB.backup.SQLite[0] > 0);
    for (const thread of ['main', 'worker-1']) {
      t.true(fs.existsSync(path.join(profiles, `load.${thread}.cpuprofile`)), thread);
    }
  },
);

test.serial('a wrong stock level fails the shop', async (t) => {
  t.timeout(200_000);
  const checkout = createCheckout(`
    if (given[0] === 'stock') {
      const setMany = store.setMany.bind(store);
      store.setMany = ([[sku, level], ...rest]) => setMany([[sku, level - 1], ...rest]);
    }`);
  const options = ['--checkout', checkout, '--only', 'contents', ...smallShop];
  const { code, stderr } = await fail('shop/main.ts', ...options);
  t.is(code, 1);
  t.regex(stderr, /In the row contents, .*checkout-\w+ returned .*, but SQLite returned/);
});

test.serial('the blog gets the responses of SQLite in every row', async (t) => {
  t.timeout(300_000);
  const options = ['--articles', '200', '--scale', '0.02', '--trials', '1', '--json'];
  const result = JSON.parse(await run('run.ts', 'blog', ...options));
  t.deepEqual(Object.keys(result.cpuMs), blogRows);
  t.true(result.cpuMs['steady-feed'].Ringlet[0] > 0 && result.diskMiB.load.SQLite[0] > 0);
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
    ['Country', 'Region', /one column Country/],
  ] as const) {
    await t.throwsAsync(read(csv.replace(valid, invalid)), { message });
  }
});
