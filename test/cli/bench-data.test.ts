/** `ringlet bench --data` keeps an application's data, and may destroy only that of benchmarks. */
import fs from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { bytes, Cluster } from '../../lib/index.ts';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const WIPE = ['--at', '0s wipe b'];
const COPY = /runs on a temporary copy/;
const JOBS = import.meta.resolve('../../lib/embedding/adapters/jobs.ts');
const TEA = Buffer.from('tea');

function fixture(t: ExecutionContext) {
  t.timeout(300_000);
  const root = temporaryFolder(t);
  const dataDir = path.join(root, 'data');
  async function open<T>(work: (cluster: Cluster) => Promise<T>, subdirectory = ''): Promise<T> {
    const options = { threads: 0, requestTimeoutMs: 60_000 };
    await using cluster = await Cluster.open({
      ...options,
      dataDir: path.join(dataDir, subdirectory),
    });
    return await work(cluster);
  }
  return {
    dataDir,
    open,
    contents: (subdirectory = '') =>
      open(
        async (cluster) => [cluster.nodeIds, await Readable.from(cluster.export()).toArray()],
        subdirectory,
      ),
    bench: (...flags: readonly string[]) =>
      runCommand([
        ...['bench', '--data', dataDir, '--threads', '0', '--records', '20', '--clients', '1'],
        ...(flags.includes('--load-only') ? [] : ['--warmup', '0', '--duration', '0.2']),
        ...flags,
      ]),
    /** Returns the flags for a module that runs `setup` and then writes to the map "orders". */
    module(setup = ''): string[] {
      const file = path.join(root, 'workload.mjs');
      fs.writeFileSync(
        file,
        `export default {
          async setup({ cluster }) { ${setup} },
          operations: { order: { run: ({ cluster }) => cluster.map('orders').set('k', 'test') } },
        };`,
      );
      return ['--workload', file];
    },
  };
}

test.serial('events that discard files are rejected if there is application data', async (t) => {
  const { open, contents, bench, module } = fixture(t);
  await open((cluster) => cluster.bucket('usertable 2').put('user1', TEA));
  const before = await contents();
  for (const flags of [
    WIPE,
    [...module(), ...WIPE],
    [...module(), '--at', '0s kill b', '--at', '0s remove b'],
    ['--at', '0s replace b f', '--slo', 'p99<1s', '--target', '50'],
  ]) {
    const { status, stderr } = await bench(...flags);
    t.is(status, 2);
    t.regex(stderr, /could destroy "usertable 2"/);
  }
  t.deepEqual(await contents(), before);
});

test.serial('modules and timelines run on a copy of application data', async (t) => {
  const { dataDir, open, contents, bench, module } = fixture(t);
  await open((cluster) => cluster.map('orders').set('k', 'tea'));
  const before = await contents();
  const clear = `if (await cluster.map('orders').clear() !== 1) throw new Error('no data');`;
  for (const flags of [module(clear), ['--at', '0s leave b']]) {
    const { status, stderr } = await bench(...flags);
    t.is(status, 0, stderr);
    t.regex(stderr, COPY);
  }
  t.is((await bench(...module(`${clear} throw new Error('broken');`))).status, 2);
  t.deepEqual(await contents(), before);
  t.notRegex(fs.readdirSync(dataDir).join(), /benchmark/);
});

for (const [api, table, flags] of [
  ['map', 'users', ['-p', 'table=users']],
  ['bucket', 'usertable 3,1,1', ['--compare', '3,2,2 3,1,1']],
] as const) {
  test.serial(`YCSB does not overwrite an application's ${api} of the same name`, async (t) => {
    const { open, contents, bench } = fixture(t);
    await open<unknown>((cluster) =>
      api === 'map'
        ? cluster.map(table, { codec: bytes }).set('user1', TEA)
        : cluster.bucket(table, { lastWriterWins: true }).put('user1', TEA),
    );
    const before = await contents();
    const common = ['--api', api, '-p', 'insertorder=ordered'];
    t.like(await bench(...common, ...flags), { status: 0 });
    const load = await bench(...common, '-p', `table=${table}`, '--load-only');
    t.regex(load.stderr, /could overwrite/);
    t.deepEqual(await contents(), before);
  });
}

test.serial('YCSB can keep its own table next to application data', async (t) => {
  const { open, bench } = fixture(t);
  await open((cluster) => cluster.map('orders').set('k', 'tea'));
  t.like(await bench('--load-only'), { status: 0 });
  const { status, stderr } = await bench('--no-load');
  t.is(status, 0, stderr);
  t.notRegex(stderr, COPY);
  t.regex((await bench(...WIPE)).stderr, /could destroy "orders"/);
  t.regex((await bench(...WIPE, '--replication', '2,1,1')).stderr, /replication factor of 3/);
});

test.serial(
  'a timeline can wipe the records of benchmarks until an application writes',
  async (t) => {
    const { open, bench, module } = fixture(t);
    const setup = `
    const { JobQueue } = await import(${JSON.stringify(JOBS)});
    await new JobQueue(cluster, 'mail').add('hello');
    const carts = cluster.map('carts', { indexes: { bySize: ['size'] } });
    await carts.setMany([['a', { size: 1 }], ['b', { size: 2 }]]);`;
    t.like(await bench(...module(setup), ...WIPE), { status: 0 });
    // A deletion, like an expiry, adds no application data.
    await open((cluster) => cluster.map('carts').delete('a'));
    t.like(await bench('-p', 'fieldcount=1', '-p', 'fieldlength=1', ...WIPE), { status: 0 });
    const failing = `await cluster.map('carts').set('c', { size: 3 });
    await cluster.node('a').kill();
    throw new Error('broken');`;
    t.regex((await bench(...module(failing))).stderr, /broken/);
    t.like(await bench(...module(), ...WIPE), { status: 0 });

    await open((cluster) => cluster.map('orders').set('k', 'tea'));
    t.regex((await bench(...module())).stderr, COPY);
    t.regex((await bench(...module(), ...WIPE)).stderr, /could destroy "orders"/);
    t.is(await open((cluster) => cluster.map('orders').get('k')), 'tea');
  },
);

test.serial(
  'hashes in format 1 are read, and those in an unknown format are ignored',
  async (t) => {
    const { dataDir, open, bench } = fixture(t);
    await open((cluster) => cluster.map('orders').set('k', 'test'));
    for (const [format, status] of [
      [2, 2],
      [1, 0],
    ]) {
      const file = path.join(dataDir, 'benchmark-hashes');
      fs.writeFileSync(file, `ringlet benchmark hashes ${format}\n`);
      fs.appendFileSync(file, 'f4e73efb821a8128', 'hex');
      t.like(await bench(...WIPE), { status });
    }
  },
);

test.serial('a comparison protects application data in the directory of each side', async (t) => {
  const { open, contents, bench, module } = fixture(t);
  await open((cluster) => cluster.map('orders').set('k', 'tea'), 'nodes-5');
  const before = await contents('nodes-5');
  t.like(await bench(...module(), '--compare', 'nodes=5 nodes=3'), { status: 0 });
  t.deepEqual(await contents('nodes-5'), before);
});

test.serial('records without hashes are recognized if the workload reproduces them', async (t) => {
  const { dataDir, open, bench, module } = fixture(t);
  const flags = module(`await cluster.map('carts').set('a', 1, { ttlMs: 3_600_000 });`);
  for (const more of [['--load-only'], ['--load-only'], ['--no-load', ...WIPE]]) {
    t.like(await bench(...flags, ...more), { status: 0 });
    fs.rmSync(path.join(dataDir, 'benchmark-hashes'));
  }
  await open((cluster) => cluster.map('carts').set('a', 2));
  t.regex((await bench(...flags, '--load-only')).stderr, /could overwrite "carts".*--disposable/);
  t.is(await open((cluster) => cluster.map('carts').get('a')), 2);
  t.like(await bench(...flags, '--load-only', '--disposable'), { status: 0 });
});

test.serial(
  'loaded YCSB records with other field names are recognized without hashes',
  async (t) => {
    const { dataDir, bench } = fixture(t);
    const flags = ['-p', 'fieldnameprefix=column', '--load-only'];
    await bench(...flags);
    fs.rmSync(path.join(dataDir, 'benchmark-hashes'));
    t.like(await bench(...flags), { status: 0 });
  },
);

test.serial('setup runs once in a new directory, on known records and on a copy', async (t) => {
  const { dataDir, open, bench, module } = fixture(t);
  const log = `${dataDir}.log`;
  const flags = module(`process.getBuiltinModule('fs').appendFileSync(${JSON.stringify(log)}, 'x');
    await cluster.map('carts').set('a', 1);`);
  for (const more of [['--load-only'], ['--load-only'], WIPE])
    t.like(await bench(...flags, ...more), { status: 0 });
  await open((cluster) => cluster.map('carts').set('a', 2));
  t.like(await bench(...flags), { status: 0 });
  t.is(fs.readFileSync(log, 'utf8'), 'xxxx');
});
