/**
 * Tests clusters in which several nodes lose their files at once. No store may be replaced by an empty one or
 * quarantined.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import type { ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { Cluster, type RingletError, string } from '../../../lib/index.ts';
import { salvageStore } from '../../../workers/storage/store/salvage/salvage-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { snapshotOf } from '../../helpers/store/data-folder.ts';
import { copyLiveDirectory } from '../../helpers/store/live-copy.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';

const KEY_COUNT = 20;

/** Creates a data directory with some keys, and closes it cleanly. */
async function filledFolder(t: ExecutionContext, nodes: number): Promise<string> {
  const dataDir = temporaryFolder(t);
  const cluster = await Cluster.open({ dataDir, nodes, threads: 1, requestTimeoutMs: 30_000 });
  const bucket = cluster.bucket('b', { codec: string });
  const keys = Array.from({ length: KEY_COUNT }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => bucket.put(key, key)));
  await cluster.close();
  return dataDir;
}

/** Opens the data directory and counts its keys. */
async function countKeys(dataDir: string): Promise<number> {
  await using cluster = await Cluster.open({ dataDir, threads: 1, requestTimeoutMs: 30_000 });
  let count = 0;
  for await (const _ of cluster.bucket('b', { codec: string }).keys()) count++;
  return count;
}

/** Damages the beginning of the page that contains a text. */
function damagePageOf(file: string, text: string): void {
  // Free pages may hold older copies of the text.
  new Database(file).exec('VACUUM').close();
  const bytes = fs.readFileSync(file);
  const start = Math.floor(bytes.indexOf(text) / PAGE_SIZE) * PAGE_SIZE;
  fs.writeFileSync(file, bytes.fill(0xff, start, start + 100));
}

function damagedFiles(dataDir: string): string[] {
  return snapshotOf(dataDir).filter((line) => !/^(\.|ringlet\.lock|marks.*) /.test(line));
}

const losses: Readonly<Record<string, (file: string) => void>> = {
  empty: (file) => fs.truncateSync(file, 0),
  truncated: (file) => fs.truncateSync(file, 3 * 8192),
  missing: (file) => fs.rmSync(file),
};

for (const [what, lose] of Object.entries(losses)) {
  test(`opening fails and changes no file if the stores of all nodes are ${what}`, async (t) => {
    const dataDir = await filledFolder(t, 3);
    const copy = `${temporaryFolder(t)}/copy`;
    fs.cpSync(dataDir, copy, { recursive: true });
    for (const id of ['a', 'b', 'c']) lose(`${dataDir}/${id}.db`);
    const before = damagedFiles(dataDir);
    const error = await t.throwsAsync(Cluster.open({ dataDir, nodes: 3 }), {
      code: what === 'missing' ? 'RINGLET_STORE_ROLLED_BACK' : 'RINGLET_STORE_CORRUPT',
    });
    t.regex(error!.message, /3 nodes have lost data/);
    t.deepEqual(damagedFiles(dataDir), before);

    for (const id of ['a', 'b', 'c']) fs.copyFileSync(`${copy}/${id}.db`, `${dataDir}/${id}.db`);
    t.is(await countKeys(dataDir), KEY_COUNT, 'all keys are readable after the files are restored');
  });
}

test('if all nodes detect corruption at run time, each salvages its store, and only lost keys fail', async (t) => {
  const dataDir = temporaryFolder(t);
  const before = await Cluster.open({ dataDir, nodes: 3, threads: 1, seed: 1 });
  const bucket = before.bucket('b', { codec: string });
  const keys = Array.from({ length: 500 }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => bucket.put(key, `value of ${key}, ${'x'.repeat(500)}`)));
  await before.close();
  for (const id of ['a', 'b', 'c']) damagePageOf(`${dataDir}/${id}.db`, 'value of k250,');

  const salvaged = new Set<string>();
  await using cluster = await Cluster.open({
    dataDir,
    threads: 1,
    requestTimeoutMs: 30_000,
    onMigrationProgress: ({ node, isSalvage, migratedBytes, totalBytes }) => {
      if (isSalvage && migratedBytes === totalBytes) salvaged.add(node);
    },
  });
  const after = cluster.bucket('b', { codec: string });
  await askUntil(
    async () => (await t.throwsAsync<RingletError>(after.get('k250', { r: 3 }))).code,
    (code) => salvaged.size === 3 && code === 'RINGLET_RECORD_CORRUPT',
  );
  t.regex((await after.get('k1')).siblings[0]!, /^value of k1,/);
});

test('a cluster in which two of three nodes lost their stores opens only after the loss is accepted', async (t) => {
  const dataDir = await filledFolder(t, 3);
  for (const id of ['a', 'b']) fs.truncateSync(`${dataDir}/${id}.db`, 0);
  await t.throwsAsync(Cluster.open({ dataDir }), { code: 'RINGLET_STORE_CORRUPT' });
  t.false(fs.readdirSync(dataDir).some((name) => name.includes('corrupt')));
  t.like(await runCommand(['recover', dataDir, '--yes']), { status: 0 });
  await countKeys(dataDir);
  t.true(fs.existsSync(`${dataDir}/a.db.corrupt-1`));
});

test('a two-node cluster keeps all keys when one node loses its store', async (t) => {
  const dataDir = await filledFolder(t, 2);
  fs.truncateSync(`${dataDir}/a.db`, 0);
  t.is(await countKeys(dataDir), KEY_COUNT);
});

test('a copy of a live data directory without its write-ahead logs is rejected as rolled back', async (t) => {
  const dataDir = temporaryFolder(t);
  const copy = `${temporaryFolder(t)}/copy`;
  await using cluster = await Cluster.open({ ...neverIdle, dataDir, nodes: 3, threads: 1 });
  await cluster.bucket('b', { codec: string }).put('k', 'v', { w: 3 });
  await copyLiveDirectory(dataDir, copy);
  for (const file of fs.globSync(`${copy}/*.db-{wal*,log?}`)) fs.rmSync(file);
  await t.throwsAsync(Cluster.open({ dataDir: copy }), { code: 'RINGLET_STORE_ROLLED_BACK' });
});

for (const what of ['stores', 'files of all kinds'] as const) {
  test(`no node restarts with an empty store if all ${what} are deleted while the cluster is open`, async (t) => {
    const dataDir = temporaryFolder(t);
    await using cluster = await Cluster.open({ dataDir, nodes: 3, threads: 1 });
    const bucket = cluster.bucket('b', { codec: string });
    await bucket.put('k', 'v', { w: 3 });
    const refused = new Set<string>();
    cluster.events.on('down', ({ node, reason }) => {
      if (reason.includes('the node failed to start')) refused.add(node);
    });
    const files = ['a', 'b', 'c'].map((id) => `${dataDir}/${id}.db`);
    // A cleanup tool also deletes the high-water marks, which would otherwise reveal the loss.
    const others = what === 'stores' ? [] : fs.globSync(`${dataDir}/{*.*,marks/*}`);
    for (const file of new Set([...files, ...others])) fs.rmSync(file);
    let count = 0;
    await askUntil(
      async () => {
        // The last node must get writes too, or it never looks for its file. A single key would soon have too many siblings.
        await bucket.put(`k${++count}`, 'w', { w: 1 }).catch(() => {});
        return refused;
      },
      ({ size }) => size === files.length,
    );
    t.false(files.some((file) => fs.existsSync(file)));
  });
}

test('a temporary cluster closes although its files were deleted', async (t) => {
  const cluster = await Cluster.open({ nodes: 1, threads: 0 });
  for (const file of fs.globSync(`${cluster.dataDir}/{*.*,marks/*}`)) fs.rmSync(file);
  await t.notThrowsAsync(cluster.close());
  t.false(fs.existsSync(cluster.dataDir));
});

test('a cluster stops its nodes without losing data when another process takes its directory lock', async (t) => {
  const dataDir = temporaryFolder(t);
  await using cluster = await Cluster.open({ dataDir, nodes: 3, threads: 1 });
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('k', 'v', { w: 3 });
  const reasons = new Set<string>();
  cluster.events.on('down', ({ reason }) => reasons.add(reason));
  const lockFile = `${dataDir}/ringlet.lock`;
  // Closing any descriptor of the file releases the lock, which a process in another container then takes.
  fs.readFileSync(lockFile);
  const sqlite = createRequire(import.meta.url).resolve('better-sqlite3');
  const program = `const database = new (require(${JSON.stringify(sqlite)}))(${JSON.stringify(lockFile)});
    database.exec('DELETE FROM owner; INSERT INTO owner VALUES (1)')`;
  execFileSync(process.execPath, ['--eval', program]);
  await askUntil(() => reasons.size > 0);
  t.deepEqual([...reasons], ['another process has taken the data folder']);
  await t.throwsAsync(bucket.get('k'));
  await cluster.close();
  await using next = await Cluster.open({ dataDir });
  t.deepEqual((await next.bucket('b', { codec: string }).get('k')).siblings, ['v']);
});

test('opening fails and changes no file if one store has a newer format', async (t) => {
  const dataDir = await filledFolder(t, 3);
  const bytes = fs.readFileSync(`${dataDir}/c.db`);
  bytes.writeUInt32BE(99, 60);
  fs.writeFileSync(`${dataDir}/c.db`, bytes);
  fs.truncateSync(`${dataDir}/a.db`, 0);
  const before = damagedFiles(dataDir);
  await t.throwsAsync(Cluster.open({ dataDir }), { code: 'RINGLET_FORMAT_NEWER' });
  t.deepEqual(damagedFiles(dataDir), before);
});

test("a cluster opens although one node's store file is older than its write-ahead log", async (t) => {
  const dataDir = temporaryFolder(t);
  const limits = { bufferCountMax: 500 };
  await using cluster = await Cluster.open({ dataDir, nodes: 3, threads: 1, limits });
  const bucket = cluster.bucket('b', { codec: string });
  const write = (value: string) =>
    Promise.all(Array.from({ length: 4000 }, (_, index) => bucket.set(`k${index}`, value)));
  await write('old');
  const older = fs.readFileSync(`${dataDir}/a.db`);
  await write('new');
  // A node finds such damage in its first moments, sometimes before the others have started.
  for (let count = 0; count < 3; count++) {
    const copy = `${temporaryFolder(t)}/copy`;
    await copyLiveDirectory(dataDir, copy);
    fs.writeFileSync(`${copy}/a.db`, older);
    const opened = await Cluster.open({ dataDir: copy, threads: 1 });
    try {
      const read = () => opened.bucket('b', { codec: string }).get('k1');
      // The node may stop while it coordinates the first read.
      const { value } = await read().catch(read);
      t.is(value, 'new');
    } finally {
      // The corrupt file cannot be closed cleanly. A cluster that stayed open would keep the test process
      // alive.
      await opened.close().catch(() => {});
    }
  }
});

test('requests do not wait for a node that repeatedly fails to start', async (t) => {
  const dataDir = temporaryFolder(t);
  const { cluster, host, nodesOf } = await openThreads(t, {
    nodes: 6,
    threads: 2,
    dataDir,
    requestTimeoutMs: 30_000,
  });
  const bucket = cluster.bucket('b', { codec: string });
  const keys = Array.from({ length: 60 }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => bucket.set(key, 'x')));
  const [victim, ...others] = nodesOf(0) as [string, ...string[]];
  for (let round = 1; round <= 2; round++) {
    await host.terminateThread(0);
    const file = `${dataDir}/${victim}.db`;
    if (round === 1) {
      for (const name of fs.readdirSync(dataDir)) {
        if (/^[.-]/.test(name.slice(victim.length)) && name.startsWith(victim)) {
          // The thread that is ending may just have removed its log.
          fs.rmSync(`${dataDir}/${name}`, { recursive: true, force: true });
        }
      }
      // A directory at this path prevents the database from opening.
      fs.mkdirSync(file);
    }
    await askUntil(() => others.every((id) => cluster.node(id).isUp));
    const reads = keys.map((key) => bucket.get(key, { r: 3 }));
    await t.notThrowsAsync(Promise.all(reads), `round ${round}`);
  }
});

function throwAway(dataDir: string, ids: readonly string[]): void {
  for (const id of ids)
    for (const file of [`${id}.db`, `marks/${id}.mark`]) fs.rmSync(`${dataDir}/${file}`);
}

/** Rewrites `cluster.json` in format 2, which does not record node starts. */
function downgrade(dataDir: string): void {
  const {
    clusterId,
    seed,
    partitions,
    nodes,
    replicationFactor,
    members,
    nextAddress,
    membership,
  } = JSON.parse(fs.readFileSync(`${dataDir}/cluster.json`, 'utf8'));
  const shape = { seed, partitions, nodes, replicationFactor };
  const old = { format: 2, clusterId, ...shape, members, nextAddress, membership };
  fs.writeFileSync(`${dataDir}/cluster.json`, JSON.stringify(old));
}

for (const format of [2, 3]) {
  test(`a node whose store and high-water mark are both missing is reported as rolled back (format ${format})`, async (t) => {
    const dataDir = await filledFolder(t, 3);
    if (format === 2) downgrade(dataDir);
    throwAway(dataDir, ['a']);
    {
      await using cluster = await Cluster.open({ dataDir });
      const detail = 'the file and its high-water mark are missing';
      const told = cluster.events.recent.filter(({ type }) => type === 'store');
      t.deepEqual(told, [{ type: 'store', node: 'a', status: 'rolled-back', detail }]);
      await cluster.repair();
    }
    if (format === 2) downgrade(dataDir);
    throwAway(dataDir, ['b', 'c']);
    // A refusal leaves nothing behind that would let the next attempt pass.
    for (let attempt = 0; attempt < 2; attempt++) {
      await t.throwsAsync(Cluster.open({ dataDir }), {
        code: 'RINGLET_STORE_ROLLED_BACK',
        message: /2 nodes have lost data/,
      });
    }
  });
}

test('a single-node cluster whose store and high-water mark are missing opens only if the node was wiped', async (t) => {
  const dataDir = await filledFolder(t, 1);
  const emptied = await filledFolder(t, 1);
  throwAway(dataDir, ['a']);
  await t.throwsAsync(Cluster.open({ dataDir }), { code: 'RINGLET_STORE_ROLLED_BACK' });
  {
    await using cluster = await Cluster.open({ dataDir: emptied });
    await cluster.node('a').wipe();
  }
  t.is(await countKeys(emptied), 0);
});

test('a directory that contains only high-water marks is rejected instead of becoming a new cluster', async (t) => {
  const dataDir = await filledFolder(t, 1);
  for (const file of ['a.db', 'cluster.json']) fs.rmSync(`${dataDir}/${file}`);
  await t.throwsAsync(Cluster.open({ dataDir }), { code: 'RINGLET_STORE_ROLLED_BACK' });
  t.false(fs.existsSync(`${dataDir}/cluster.json`));
});

test('a cluster completes a salvage that was interrupted between its renames', async (t) => {
  const dataDir = await filledFolder(t, 1);
  const file = `${dataDir}/a.db`;
  const { clusterId } = JSON.parse(fs.readFileSync(`${dataDir}/cluster.json`, 'utf8'));
  const options = storeOptions(file, { clusterId, markPath: `${dataDir}/marks/a.mark` });
  for (const _ of salvageStore(options, 'a test')) if (!fs.existsSync(file)) break;
  t.true(fs.existsSync(`${file}-salvaged`));
  t.is(await countKeys(dataDir), KEY_COUNT);
});

test('a single node loses no key with its metadata table, even for the second time', async (t) => {
  const dataDir = await filledFolder(t, 1);
  for (const number of [1, 2]) {
    damagePageOf(`${dataDir}/a.db`, 'snapshot 0');
    t.is(await countKeys(dataDir), KEY_COUNT);
    t.true(fs.existsSync(`${dataDir}/a.db.corrupt-${number}`));
  }
});
