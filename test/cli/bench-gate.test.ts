/** `ringlet bench --counts` fails for more work, passes for less, and reports a workload that is not repeatable. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import { CHANGES_VARIABLE, improvements, regressions } from '../helpers/load/count-changes.ts';
import { projectFolder } from '../helpers/project/project-files.ts';

const SMALL = ['bench', '--durability=memory', '--threads=0', '--records=200', '--executions=10'];
const shop = `--workload=${path.join(projectFolder, 'test/helpers/load/count-workload.ts')}`;
const oldArchive = path.join(projectFolder, 'test/data/bench-counts-format-1.json');
const archive = path.join(projectFolder, 'test/data/bench-counts-format-2.json');
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-counts-'));
const shopCounts = path.join(folder, 'shop.json');

test.after.always(() => fs.rmSync(folder, { recursive: true, force: true }));

async function gate(file: string, flags: string[], changes: string[] = []) {
  const env = { [CHANGES_VARIABLE]: changes.join() };
  const { status, stdout, stderr } = await runCommand(
    [...SMALL, `--counts=${file}`, '--json', ...flags],
    { env },
  );
  return { status, stderr, ...JSON.parse(stdout || '{}') };
}

function save(name: string, text: string): string {
  fs.writeFileSync(path.join(folder, name), text);
  return path.join(folder, name);
}

const found = ({ changes }: { changes: Record<string, unknown>[] }) =>
  changes.map(({ operation, counter, verdict }) => [operation, counter, verdict].join());

test.serial('counts do not depend on the caches, the nodes or the threads', async (t) => {
  t.like(await gate(shopCounts, [shop, '--accept']), { status: 0, outcome: 'saved' });
  const other = await gate(shopCounts, [shop, '--no-cache', '--nodes=7', '--threads=1']);
  t.like(other, { status: 0, outcome: 'passed' });
  t.deepEqual(other.changes, []);
});

test.serial('both runs have a request timeout that outlasts a stalled machine', async (t) => {
  const text = `export default {
    operations: { get: { run: ({ cluster }) => cluster.map('m').get('k') } },
    verify: ({ cluster }) => (cluster.config.requestTimeoutMs < 60_000 ? 'too short' : undefined),
  };`;
  const flags = [`--workload=${save('patient.mjs', text)}`, '--accept'];
  t.like(await gate(path.join(folder, 'patient.json'), flags), { status: 0, failure: null });
});

test.serial('each regression fails the check with its operation and its counter', async (t) => {
  const result = await gate(shopCounts, [shop], Object.keys(regressions));
  t.like(result, { status: 1, outcome: 'failed' });
  for (const [name, expected] of Object.entries(regressions))
    t.true(found(result).includes(expected.join()), name);
  t.false(found(result).some((change) => /^(wishlist|invoice|login),/.test(change)));
});

test.serial('the fixes of N+1 queries pass, and the report says so', async (t) => {
  const result = await gate(shopCounts, [shop], Object.keys(improvements));
  t.like(result, { status: 0, outcome: 'passed' });
  t.regex(result.summary, /passed with improvements: invoice calls \(less work\)/);
  for (const [name, expected] of Object.entries(improvements))
    t.true(found(result).includes(expected.join()), name);
});

test.serial(
  'a YCSB workload matches the archived baseline, and --accept replaces it',
  async (t) => {
    const file = save('ycsb.json', fs.readFileSync(oldArchive, 'utf8'));
    const ycsb = ['-P', 'workloada', '-p', 'scanproportion=0.001', '--api=map'];
    t.like(await gate(file, ycsb), { status: 0 });
    t.like(await gate(file, [...ycsb, '--accept']), { status: 0 });
    t.is(fs.readFileSync(file, 'utf8'), fs.readFileSync(archive, 'utf8'));

    const larger = [...SMALL, `--counts=${file}`, ...ycsb, '-p', 'fieldlength=120'];
    const { status, stdout } = await runCommand(larger);
    t.is(status, 1);
    t.regex(stdout, /^update +bytes written +[\d,]+ +[\d,]+ +more work$/m);
    t.is((await runCommand([...larger, '--accept'])).status, 0);
    t.not(fs.readFileSync(file, 'utf8'), fs.readFileSync(archive, 'utf8'));
  },
);

test.serial(
  'new, removed and reweighted operations do not change the counts of the others',
  async (t) => {
    const file = path.join(folder, 'names.json');
    const moduleOf = (names: string[], weight: number) => `let count = 0;
    const size = Math.floor(1000 * Math.random());
    const run = ({ cluster, random }) =>
      cluster.map('m').set('k', 'x'.repeat(size + random.int(5000) + 5000 * Math.random()));
    export default { operations: {
      stateful: { run: ({ cluster }) => cluster.map('m').set('k', 'x'.repeat(count++)) },
      ...Object.fromEntries(${JSON.stringify(names)}.map((name) => [name, { weight: ${weight}, run }])),
    } };`;
    const first = `--workload=${save('first.mjs', moduleOf(['__proto__', 'c', 'b'], 1))}`;
    t.like(await gate(file, [first, '--accept']), { status: 0 });
    const second = `--workload=${save('second.mjs', moduleOf(['b', 'a', '__proto__'], 5))}`;
    const result = await gate(file, [second]);
    t.is(result.status, 1);
    t.deepEqual(found(result), ['a,calls,new operation', 'c,calls,missing operation']);
  },
);

test.serial(
  'a workload that is not repeatable is neither saved nor called a regression',
  async (t) => {
    // Each process writes a longer value than the previous one.
    const text = `import fs from 'node:fs';
    const log = new URL('runs', import.meta.url);
    fs.appendFileSync(log, 'one more run');
    export default { operations: {
      a: { run: ({ cluster }) => cluster.map('m').set('k', fs.readFileSync(log, 'utf8')) },
    } };`;
    const workload = `--workload=${save('unsteady.mjs', text)}`;
    const saved = JSON.parse(fs.readFileSync(archive, 'utf8'));
    const before = JSON.stringify({ ...saved, setup: {}, operations: { a: { calls: 10 } } });
    const file = save('unsteady.json', before);
    for (const flags of [[workload], [workload, '--accept']]) {
      const instabilities = [{ operation: 'a', counter: 'bytesWritten' }];
      t.like(await gate(file, flags), { status: 1, outcome: 'not repeatable', instabilities });
    }
    t.is(fs.readFileSync(file, 'utf8'), before);
  },
);

test.serial(
  'job workers catch up between operations, and a failed verify() is not saved',
  async (t) => {
    const text = `import { JobQueue } from 'ringlet/jobs';
    let doneCount = 0;
    export default {
      setup({ cluster, signal }) {
        const queue = new JobQueue(cluster, 'q');
        const handle = () => new Promise((resolve) => setTimeout(resolve, 20)).then(() => void doneCount++);
        return { queue, worker: queue.work(handle, { signal }) };
      },
      operations: { add: { run: ({ state }) => state.queue.add(1, { id: 'same' }) } },
      verify: () => doneCount + ' jobs ran',
      teardown: ({ state }) => state.worker,
    };`;
    const file = path.join(folder, 'jobs.json');
    const result = await gate(file, [`--workload=${save('jobs.mjs', text)}`, '--accept']);
    t.like(result, { status: 1, outcome: 'failed', failure: 'verify() failed: 10 jobs ran.' });
    t.false(fs.existsSync(file));
  },
);

test.serial(
  'a missing, damaged or foreign baseline and other settings are input errors',
  async (t) => {
    const text = fs.readFileSync(archive, 'utf8');
    const foreign = save('package.json', '{ "name": "app" }');
    for (const [file, flags, message] of [
      [path.join(folder, 'absent.json'), [], /does not exist\. .*--accept/],
      [save('conflict.json', `<<<<<<< HEAD\n${text}`), [], /merge conflict/],
      [save('newer.json', text.replace('"format": 2', '"format": 3')), [], /newer release/],
      [
        save('damaged.json', text.replace('"calls"', '"call"')),
        [],
        /"setup" is missing or damaged/,
      ],
      [foreign, [], /not a baseline of "ringlet bench --counts"/],
      [foreign, ['--accept'], /exists and is not a baseline/],
      [archive, ['--duration=1s'], /cannot be used with/],
    ] as const) {
      const { status, stderr } = await runBriefly([...SMALL, `--counts=${file}`, ...flags]);
      t.regex(stderr, message);
      t.is(status, 2);
    }
    t.regex((await runBriefly(['bench', '--accept'])).stderr, /need --counts/);
    t.regex((await runBriefly(['bench', '--counts', '--accept'])).stderr, /name of a file/);
    const other = await gate(archive, ['--records=20']);
    t.regex(other.stderr, /records was 200 and is now 20/);
    t.is(other.status, 2);
  },
);

test.serial('a timed run reports the work of each operation in all outputs', async (t) => {
  const out = path.join(folder, 'report.html');
  const flags = [
    'bench',
    '--threads=0',
    '--durability=memory',
    '--records=20',
    '--api=map',
    '--seed=1',
  ];
  const run = [...flags, '-P', 'workloada', '-p', 'operationcount=100'];
  const { stdout } = await runBriefly([...run, `--out=${out}`]);
  t.regex(stdout, /^per operation +calls +rows examined.*\nread +1 +1 +1 /m);
  t.regex(fs.readFileSync(out, 'utf8'), /Work of each operation.*replica writes/s);
  const { work, metrics, workMetrics } = JSON.parse((await runBriefly([...run, '--json'])).stdout);
  // Scripts of earlier releases scale all entries of `metrics`, so the counters are separate.
  const hasCalls = (all: { name: string }[]) => all.some(({ name }) => name === 'calls');
  t.deepEqual([hasCalls(metrics), hasCalls(workMetrics)], [false, true]);
  t.like(work, {
    READ: { calls: 1, rowsReturned: 1, replicaWrites: 0 },
    UPDATE: { calls: 1, rowsWritten: 1, replicaWrites: 3 },
  });
});

function indirectWorkload(readCount: number): string {
  const text = `import { once } from 'node:events';
  import { createServer } from 'node:http';
  import { JobQueue } from 'ringlet/jobs';
  export default {
    async setup({ cluster, signal }) {
      const [map, events] = [cluster.map('m').withIndexes({ n: 'n' }), cluster.map('events')];
      const work = async () => {
        await map.set('k', { n: 1 });
        for (let i = 0; i < ${readCount}; i++) await map.get('k');
      };
      const server = createServer((_, response) => work().then(() => response.end()));
      await once(server.listen(0, '127.0.0.1').unref(), 'listening');
      const queue = new JobQueue(cluster, 'q');
      const worker = queue.work((_, job) => (job.progress(1), work()), { signal });
      (async () => { for await (const _ of events.watch({ signal })) await work(); })().catch(() => {});
      return { work, queue, worker, events, url: 'http://127.0.0.1:' + server.address().port };
    },
    operations: {
      job: { run: ({ state }) => state.queue.add(1) },
      route: { run: async ({ state }) => (await fetch(state.url)).text() },
      unawaited: { run: async ({ state }) => void setImmediate(state.work) },
      watch: { run: ({ state }) => state.events.set('k', 1) },
    },
    teardown: ({ state }) => state.worker,
  };`;
  return `--workload=${save('indirect.mjs', text)}`;
}

test.serial('routes, job handlers, watch loops and unawaited calls are counted', async (t) => {
  const file = path.join(folder, 'indirect.json');
  const operations = {
    job: { calls: 30 },
    route: { calls: 20 },
    unawaited: { calls: 20 },
    watch: { calls: 30 },
  };
  t.like(await gate(file, [indirectWorkload(1), '--accept']), {
    status: 0,
    scope: 'all',
    operations,
  });
  const other = await gate(file, [indirectWorkload(1), '--threads=1', '--durability=full']);
  t.deepEqual(other.changes, []);
  const result = await gate(file, [indirectWorkload(2)]);
  t.is(result.status, 1);
  for (const name of Object.keys(operations))
    t.true(found(result).includes(`${name},calls,more work`), name);
});

test.serial('a baseline in format 1 is compared with the direct calls only', async (t) => {
  const file = path.join(projectFolder, 'test/data/bench-counts-format-1-indirect.json');
  const { status, stdout } = await runCommand([...SMALL, `--counts=${file}`, indirectWorkload(1)]);
  t.is(status, 0);
  t.regex(stdout, /omits indirect work.*the same work/s);
});

test.serial('a new baseline omits indirect work that is not repeatable', async (t) => {
  const text = `import { AsyncResource } from 'node:async_hooks';
  import fs from 'node:fs';
  const log = new URL('indirect-runs', import.meta.url);
  fs.appendFileSync(log, 'one more run');
  const run = AsyncResource.bind(({ cluster }) => cluster.map('m').set('k', fs.readFileSync(log, 'utf8')));
  export default { operations: { a: { run } } };`;
  const workload = `--workload=${save('timer.mjs', text)}`;
  const file = path.join(folder, 'timer.json');
  t.like(await gate(file, [workload, '--accept']), { status: 0, scope: 'direct' });
  t.like(await gate(file, [workload]), { status: 0 });
  fs.copyFileSync(archive, file);
  t.like(await gate(file, [workload, '--accept']), { status: 1, outcome: 'not repeatable' });
});
