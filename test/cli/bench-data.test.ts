/** `ringlet bench --data` measures a copy of a directory that has data, unless `--disposable` is given. */
import { hash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { bytes, Cluster } from '../../lib/index.ts';
import { runCommand } from '../helpers/command/command.ts';
import { unpackCluster } from '../helpers/migration/archived-cluster.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const WIPE = ['--at', '0s wipe b'];
const COPY = /runs on a temporary copy/;
const TEA = Buffer.from('tea');

/** Returns a digest of each file in a directory, by its relative path. */
function digestsOf(directory: string): Record<string, string> {
  const digests = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
    const file = path.join(directory, name);
    return [name, fs.statSync(file).isFile() ? hash('sha256', fs.readFileSync(file)) : ''];
  });
  return Object.fromEntries(digests);
}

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

test.serial('modules and timelines run on a copy of application data', async (t) => {
  const { dataDir, open, contents, bench, module } = fixture(t);
  await open((cluster) => cluster.map('orders').set('k', 'tea'));
  const before = await contents();
  const clear = `if (await cluster.map('orders').clear() !== 1) throw new Error('no data');`;
  for (const flags of [module(clear), ['--at', '0s leave b'], WIPE]) {
    const { status, stderr } = await bench(...flags);
    t.is(status, 0, stderr);
    t.regex(stderr, COPY);
  }
  t.is((await bench(...module(`${clear} throw new Error('broken');`))).status, 2);
  t.deepEqual(await contents(), before);
  t.notRegex(fs.readdirSync(dataDir).join(), /ringlet-/);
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

test.serial('a new directory keeps its records, and only --disposable changes them', async (t) => {
  const { contents, bench } = fixture(t);
  const load = await bench('--load-only');
  t.is(load.status, 0, load.stderr);
  const loaded = await contents();
  const copied = await bench('--no-load', '-P', 'workloada');
  t.is(copied.status, 0, copied.stderr);
  t.regex(copied.stderr, COPY);
  t.like(await bench('--load-only'), { status: 2 });
  t.deepEqual(await contents(), loaded);
  const inPlace = await bench('--load-only', '--disposable', '--records', '30');
  t.is(inPlace.status, 0, inPlace.stderr);
  t.notRegex(inPlace.stderr, COPY);
  t.notDeepEqual(await contents(), loaded);
});

test.serial('the files of an earlier release stay unchanged', async (t) => {
  const { dataDir, bench, module } = fixture(t);
  unpackCluster(dataDir, 6);
  const before = digestsOf(dataDir);
  const check = `if (!await cluster.map('teas').has('1')) throw new Error('no data');`;
  const { status, stderr } = await bench(...module(check));
  t.is(status, 0, stderr);
  t.deepEqual(digestsOf(dataDir), before);
});

test.serial('a directory that an application has open is rejected', async (t) => {
  const { open, bench } = fixture(t);
  const { status, stderr } = await open(() => bench());
  t.is(status, 2, stderr);
  t.regex(stderr, /is in use/);
});

test.serial('a comparison protects application data in the directory of each side', async (t) => {
  const { open, contents, bench, module } = fixture(t);
  await open((cluster) => cluster.map('orders').set('k', 'tea'), 'nodes-5');
  const before = await contents('nodes-5');
  t.like(await bench(...module(), '--compare', 'nodes=5 nodes=3'), { status: 0 });
  t.deepEqual(await contents('nodes-5'), before);
});
