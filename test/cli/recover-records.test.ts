/** `ringlet recover` after a loss of single records or key ranges. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  INDEXED_END,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  isIndexKey,
  keyAfter,
  mapPrefix,
  type RecordKey,
  SEQUENCE_KEY,
  splitRecordKey,
} from '../../lib/core/base/address.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { entirePartitionGap, writeGap } from '../../lib/core/store/gaps.ts';
import { readUnconfirmed } from '../../lib/core/store/unconfirmed.ts';
import { Cluster } from '../../lib/index.ts';
import { JobQueue } from '../../lib/jobs/job-queue.ts';
import { entriesIn, partitionsOf } from '../../lib/recovery/store-set.ts';
import { findCluster, ringOf } from '../../workers/storage/directory/cluster-file.ts';
import { storeFilesIn } from '../../workers/storage/directory/directory-names.ts';
import type { LostRecords } from '../../workers/storage/inspect/lost-records.ts';
import { openOffline } from '../../workers/storage/inspect/offline-store.ts';
import { PAGE_SIZE } from '../../workers/storage/store/store-format.ts';
import { runCommand } from '../helpers/command/command.ts';
import { canInjectIoFaults, IO_FAULTS_PREREQUISITE, IoFaults } from '../helpers/disks/io-faults.ts';
import { listed } from '../helpers/jobs/simulated-process.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { snapshotOf } from '../helpers/store/data-folder.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';
import { FIRST_PAGES, rootOf, StoredRows, tables } from '../helpers/store/table-layout.ts';

interface User {
  readonly city: string;
}

/** A codec that the command does not have. */
const codec = {
  name: 'city',
  encode: ({ city }: User) => Buffer.from(city),
  decode: (bytes: Uint8Array): User => ({ city: Buffer.from(bytes).toString() }),
};

const usersOf = (cluster: Cluster) => cluster.map('users', { codec, indexes: { city: 'city' } });

async function usersIn(cluster: Cluster, city: string): Promise<unknown[]> {
  return await listed(usersOf(cluster).keys({ index: 'city', equals: city }));
}

async function create(
  t: ExecutionContext,
  nodes: number,
  fill: (cluster: Cluster) => Promise<unknown>,
): Promise<string> {
  const dataDir = temporaryFolder(t);
  await using cluster = await Cluster.open({ dataDir, nodes, partitions: 8, seed: 1 });
  await fill(cluster);
  await cluster.repair();
  return dataDir;
}

/** Corrupts every occurrence of a string in the files of some nodes. */
function corruptText(dataDir: string, nodes: string, text: string): void {
  for (const id of nodes) {
    const file = path.join(dataDir, `${id}.db`);
    const content = fs.readFileSync(file, 'latin1');
    fs.writeFileSync(file, content.replaceAll(text, '?'.repeat(text.length)), 'latin1');
  }
}

/** Replaces the selected records of some nodes with gaps, or only removes them. */
function loseRecords(
  dataDir: string,
  nodes: string,
  isLost: (key: RecordKey) => boolean,
  leavesGaps = true,
): void {
  for (const id of nodes) {
    const store = openOffline(findCluster(dataDir)!, id, storeFilesIn(dataDir, id), {});
    for (const partition of partitionsOf(store)) {
      const all = entirePartitionGap(partition);
      for (const { key } of entriesIn(store, all)) {
        if (!isLost(key)) continue;
        store.remove(partition, key);
        if (leavesGaps) writeGap(store.notes, { ...all, from: key, to: keyAfter(key) }, 1);
      }
    }
    store.close();
  }
}

/** Accepts the loss, and returns the lost records that the command has reported. */
async function accept(t: ExecutionContext, dataDir: string): Promise<LostRecords[]> {
  const { status, stdout, stderr } = await runCommand(['recover', dataDir, '--yes', '--json']);
  t.is(status, 0, stderr);
  return JSON.parse(stdout).lostRecords;
}

test.serial(
  'recover previews the keys without an intact replica, and keeps all others',
  async (t) => {
    const dataDir = await create(t, 3, async (cluster) => {
      await cluster.map('items').set(['group', 'large'], 'doomed'.padEnd(1000));
      await cluster.map('items').set('kept', 'survivor'.padEnd(1000));
      await cluster.map('items').set('small', 'survivor');
      await cluster.bucket('carts').put('small\u009b', Buffer.from('doomed'));
    });
    corruptText(dataDir, 'abc', 'doomed');
    corruptText(dataDir, 'ab', 'survivor');
    const before = snapshotOf(dataDir);
    for (const command of ['inspect', 'recover']) {
      const { status, stdout } = await runCommand([command, dataDir]);
      t.is(status, 1);
      t.regex(
        stdout,
        /^lost +bucket "carts"\n +key "small\\u\{9b\}"\nlost +map "items"\n +key \["group","large"\]\n\S/m,
      );
    }
    t.deepEqual(snapshotOf(dataDir), before);
    const { stdout } = await runCommand(['recover', dataDir, '--yes']);
    t.regex(stdout, /recovered\. Lost: 1 key of bucket "carts", 1 key of map "items"\.\n$/);
    t.like(await runCommand(['inspect', dataDir]), { status: 0 });
    await using cluster = await Cluster.open({ dataDir });
    t.is(await cluster.map('items').get(['group', 'large']), undefined);
    t.deepEqual(await listed(cluster.map('items').keys()), ['kept', 'small']);
    await t.notThrowsAsync(listed(cluster.export()));
  },
);

test.serial('recover reports the range of keys that a corrupt page has hidden', async (t) => {
  const keys = Array.from({ length: 8000 }, (_, n) => `key-${1000 + n}`);
  const dataDir = await create(t, 1, (cluster) =>
    cluster.map('items').setMany(keys.map((key) => [key, key])),
  );
  const file = path.join(dataDir, 'a.db');
  const { pageno } = new StoredRows(file)
    .pages()
    .filter(({ name, pagetype }) => name === tables.records && pagetype === 'leaf')[1]!;
  const start = (pageno - 1) * PAGE_SIZE;
  fs.writeFileSync(file, fs.readFileSync(file).fill(0, start, start + PAGE_SIZE));
  const { stdout } = await runCommand(['inspect', dataDir]);
  t.regex(stdout, /^a: the file is corrupt \(SQLite reports: [^*\n]+\)$/m);
  const preview = JSON.parse((await runCommand(['recover', dataDir, '--json'])).stdout);
  t.like(preview, { left: ['a'], mayMissWrites: true, isRecovered: false });
  const lost = await accept(t, dataDir);
  t.deepEqual(lost, preview.lostRecords);
  await using cluster = await Cluster.open({ dataDir });
  const kept = new Set(await listed(cluster.map('items').keys()));
  const missing = keys.filter((key) => !kept.has(key));
  t.is(
    missing.length,
    lost.reduce((sum, { count }) => sum + count!, 0),
  );
  t.true(missing.length > 0);
  t.true(missing.every((key) => lost.some(({ from, to }) => key >= `${from}` && key <= `${to}`)));
});

/** Zeroes the first pages of a file: the header, the pointer map, and then the roots of the tables. */
function zeroFirstPages(dataDir: string, nodes: string, count: number): void {
  for (const id of nodes) {
    const file = path.join(dataDir, `${id}.db`);
    fs.writeFileSync(file, fs.readFileSync(file).fill(0, 0, count * PAGE_SIZE));
  }
}

const orderKeys = Array.from({ length: 2000 }, (_, n) => `order-${n}`);
const orderOf = (key: string) => key.padEnd(key.endsWith('7') ? 9000 : 0);
const fillOrders = (cluster: Cluster) =>
  cluster.map('orders').setMany(orderKeys.map((key) => [key, orderOf(key)]));

for (const [pageCount, damaged, removed, amount] of [
  [rootOf('records'), 'a', '', /up to [\d,]+ keys/],
  [FIRST_PAGES.length, 'abc', '', /an unknown number of keys/],
  [FIRST_PAGES.length, 'a', 'bc', /an unknown number of keys/],
] as const) {
  const nodeCount = damaged.length + removed.length;
  const title = `the first ${pageCount} pages of ${damaged.length} of ${nodeCount} files`;
  test.serial(
    `recover names the map and keeps its intact pages after losing ${title}`,
    async (t) => {
      const dataDir = await create(t, nodeCount, fillOrders);
      zeroFirstPages(dataDir, damaged, pageCount);
      for (const id of removed) fs.rmSync(path.join(dataDir, `${id}.db`));
      const { stdout } = await runCommand(['recover', dataDir]);
      t.regex(
        stdout,
        new RegExp(`^missing +${amount.source} in \\d+ key ranges? of map "orders"`, 'm'),
      );
      t.notRegex(stdout, /small/);
      await accept(t, dataDir);
      t.like(await runCommand(['inspect', dataDir]), { status: 0 });
      await using cluster = await Cluster.open({ dataDir });
      const entries = await listed(cluster.map('orders').entries());
      t.true(entries.length > 0.97 * orderKeys.length, `${entries.length} items are left`);
      t.true(entries.every(([key, value]) => value === orderOf(key as string)));
    },
  );
}

test.serial('a map is named even if only its index entries survive', async (t) => {
  const dataDir = await create(t, 1, (cluster) => usersOf(cluster).set('ann', { city: 'Oslo' }));
  loseRecords(dataDir, 'a', (key) => key.startsWith(mapPrefix('users')), false);
  const store = openOffline(findCluster(dataDir)!, 'a', storeFilesIn(dataDir, 'a'), {});
  writeGap(store.notes, entirePartitionGap(store.nextPartition(null)!), 1);
  store.close();
  const { stdout } = await runCommand(['inspect', dataDir]);
  t.regex(stdout, /^lost +map "users"\n +an unknown number of keys/m);
});

test.serial('inspect reports the loss of a whole file as a loss of unknown size', async (t) => {
  const dataDir = await create(t, 1, (cluster) => cluster.map('items').set('key', 1));
  fs.truncateSync(path.join(dataDir, 'a.db'));
  const { stdout } = await runCommand(['inspect', dataDir]);
  t.regex(stdout, /^at risk +an unknown number of keys of every bucket and map$/m);
});

test.serial('a repair discards unconfirmed records instead of spreading them', async (t) => {
  const dataDir = await create(t, 3, fillOrders);
  // To its peers, the rows of node a now look like deleted items whose tombstones were collected.
  loseRecords(dataDir, 'bc', (key) => key.includes('order-1'), false);
  zeroFirstPages(dataDir, 'a', 8);
  {
    await using cluster = await Cluster.open({ dataDir });
    await cluster.repair();
    const keys = await listed(cluster.map('orders').keys());
    t.deepEqual(keys, orderKeys.filter((key) => !key.includes('order-1')).sort());
  }
  const store = openOffline(findCluster(dataDir)!, 'a', storeFilesIn(dataDir, 'a'), {});
  t.teardown(() => store.discard());
  t.deepEqual(
    [...partitionsOf(store)].flatMap((id) => [...readUnconfirmed(store.notes, id)]),
    [],
  );
});

test.serial('inspect and recover report no loss if corruption is repairable', async (t) => {
  const dataDir = await create(t, 3, (cluster) => cluster.map('items').set('key', 'survivor'));
  corruptText(dataDir, 'a', 'survivor');
  const inspected = await runCommand(['inspect', dataDir]);
  t.is(inspected.status, 1);
  t.regex(inspected.stdout, /^No writes are lost\. Run `ringlet recover`/m);
  const { stdout, stderr } = await runCommand(['recover', dataDir, '--yes']);
  t.regex(stdout, /No writes were lost/);
  t.notRegex(stderr, /lost data/);
});

test.serial('a listing that reaches a lost key names that key in its error', async (t) => {
  const dataDir = await create(t, 1, (cluster) => cluster.map('items').set('doomed', 1));
  loseRecords(dataDir, 'a', (key) => key.endsWith('doomed'));
  await using cluster = await Cluster.open({ dataDir });
  await t.throwsAsync(listed(cluster.map('items').keys()), {
    code: 'RINGLET_RECORD_CORRUPT',
    message: /map items\/doomed/,
  });
});

test.serial("a bucket's own replication factor decides whether its keys are lost", async (t) => {
  const dataDir = await create(t, 3, async (cluster) => {
    const bucket = cluster.bucket('cache', { replication: { n: 1 } });
    for (let n = 0; n < 20; n++) await bucket.put(`key-${n}`, Buffer.from('value'));
    await cluster.map('items').set('key', 1);
  });
  const store = openOffline(findCluster(dataDir)!, 'a', storeFilesIn(dataDir, 'a'), {});
  for (const partition of partitionsOf(store))
    writeGap(store.notes, entirePartitionGap(partition), 1);
  store.close();
  const { stdout } = await runCommand(['recover', dataDir]);
  t.regex(stdout, /^lost +bucket "cache"\n +an unknown number of keys, in /m);
  t.notRegex(stdout, /"items"/);
});

for (const [what, isLost] of [
  ['entries', (key: RecordKey) => isIndexKey(key) && key.endsWith('ann')],
  ['definition', (key: RecordKey) => key.startsWith(INDEXED_PREFIX)],
] as const) {
  test.serial(`an index is complete after the loss of its ${what}`, async (t) => {
    const dataDir = await create(t, 1, async (cluster) => {
      for (const name of ['ann', 'bob']) await usersOf(cluster).set(name, { city: 'Oslo' });
      await usersIn(cluster, 'Oslo');
    });
    loseRecords(dataDir, 'a', isLost);
    t.like(await accept(t, dataDir), [{ name: 'users' }]);
    await using cluster = await Cluster.open({ dataDir });
    t.deepEqual(await usersIn(cluster, 'Oslo'), ['ann', 'bob']);
  });
}

test.serial('an item reverts to its surviving replica, and its index follows', async (t) => {
  const dataDir = await create(t, 3, (cluster) => usersOf(cluster).set('ann', { city: 'Oslo' }));
  {
    await using cluster = await Cluster.open({ dataDir });
    await usersIn(cluster, 'Oslo');
    await cluster.node('c').kill();
    await usersOf(cluster).set('ann', { city: 'Rome' });
    t.deepEqual(await usersIn(cluster, 'Oslo'), []);
  }
  loseRecords(dataDir, 'ab', (key) => key === `${mapPrefix('users')}ann`);
  const { stdout } = await runCommand(['recover', dataDir]);
  t.regex(
    stdout,
    /^missing +1 key of map "users" \(1 with a surviving value that may be outdated\)$/m,
  );
  t.like(await accept(t, dataDir), [{ name: 'users', key: 'ann', hasSurvivor: true }]);
  await using cluster = await Cluster.open({ dataDir });
  t.deepEqual([await usersIn(cluster, 'Oslo'), await usersIn(cluster, 'Rome')], [['ann'], []]);
});

test.serial(
  'versions keep increasing after the reservation of sequence numbers was lost',
  async (t) => {
    const dataDir = await create(t, 1, (cluster) => cluster.map('items').set('first', 0));
    const write = async (key: string) => {
      await using cluster = await Cluster.open({ dataDir });
      await cluster.map('items').set(key, 0);
      return Number.parseInt((await cluster.map('items').entry(key)).version, 36);
    };
    // A restart moves the sequence numbers ahead of the clock.
    const before = await write('before');
    loseRecords(dataDir, 'a', (key) => key === SEQUENCE_KEY);
    await accept(t, dataDir);
    t.true((await write('after')) > before);
  },
);

test.serial('all surviving jobs run, although a lost job held their key', async (t) => {
  const dataDir = temporaryFolder(t);
  const queueOf = (cluster: Cluster) => new JobQueue<string>(cluster, 'mail', { runningMax: 1 });
  await create(t, 1, async (cluster) => {
    const queue = queueOf(cluster);
    for (const id of ['first', 'second', 'third']) await queue.add(id, { id, key: 'ann' });
    const stop = new AbortController();
    // The backup has the lease and the permits of the running job.
    await queue.work(
      async () => {
        await cluster.backup(dataDir);
        stop.abort();
      },
      { signal: stop.signal },
    );
  });
  loseRecords(
    dataDir,
    'a',
    (key) => key === `${mapPrefix('mail')}first` || (isIndexKey(key) && key.endsWith('second')),
  );
  // Crash recovery would restore the job from the intent of its claim.
  loseRecords(dataDir, 'a', (key) => splitRecordKey(key).kind === 'transaction');
  t.like(await accept(t, dataDir), [{ queue: 'mail', key: 'first' }, { kind: 'transaction' }]);
  await using cluster = await Cluster.open({ dataDir });
  const tasks: string[] = [];
  const stop = new AbortController();
  await queueOf(cluster).work(
    (task) => {
      tasks.push(task);
      if (task === 'third') stop.abort();
    },
    { signal: stop.signal },
  );
  t.deepEqual(tasks, ['second', 'third']);
});

/** Runs a process that is killed as soon as it has moved `ann` to Rome, so that only an intent has that write. */
async function moveAndKill(t: ExecutionContext, dataDir: string): Promise<void> {
  const source = `
    import { Cluster } from ${JSON.stringify(import.meta.resolve('../../lib/index.ts'))};
    const cluster = await Cluster.open({ dataDir: process.argv[1], threads: 0 });
    await cluster.map('people', { indexes: { city: 'city' } }).set('ann', { city: 'Rome' });
    process.kill(process.pid, 'SIGKILL');`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source, dataDir], {
    stdio: 'inherit',
  });
  t.deepEqual(await once(child, 'exit'), [null, 'SIGKILL']);
}

const peopleOf = (cluster: Cluster) => cluster.map<User>('people', { indexes: { city: 'city' } });

for (const nodes of ['a', 'abc']) {
  test.serial(
    `a lost intent blocks maps until recover resets all indexes (N=${nodes.length})`,
    async (t) => {
      const dataDir = await create(t, nodes.length, async (cluster) => {
        await peopleOf(cluster).set('ann', { city: 'Oslo' });
        await usersOf(cluster).set('bob', { city: 'Bern' });
        await usersIn(cluster, 'Bern');
      });
      await moveAndKill(t, dataDir);
      loseRecords(dataDir, nodes, (key) => key === `${INTENT_PREFIX}0`);
      // The lost intent could also have had the entry of an item that is already stored.
      loseRecords(dataDir, nodes, (key) => isIndexKey(key) && key.endsWith('bob'), false);
      for (let count = 0; count < 2; count++) {
        await using cluster = await Cluster.open({ dataDir });
        await t.throwsAsync(peopleOf(cluster).get('ann'), { code: 'RINGLET_RECORD_CORRUPT' });
        t.like(await cluster.repair(), { damagedTransactionCount: 1, isComplete: false });
        t.regex((await listed(cluster.export({ r: 1 }))).join(), /"Oslo"/);
      }
      for (const command of ['inspect', 'recover']) {
        const { status, stdout } = await runCommand([command, dataDir]);
        t.is(status, 1);
        t.regex(stdout, /^lost +transaction intents \(the latest acknowledged commits of any map/m);
      }
      const { stdout } = await runCommand(['recover', dataDir, '--yes']);
      t.regex(stdout, /^plan +reset all indexes/m);
      t.regex(
        stdout,
        /recovered\. Lost: possibly all or part of the latest commits of any map\.\n$/,
      );
      await using cluster = await Cluster.open({ dataDir });
      t.deepEqual(await peopleOf(cluster).get('ann'), { city: 'Oslo' });
      t.deepEqual(await usersIn(cluster, 'Bern'), ['bob']);
    },
  );
}

test.serial(
  'recover reports a lost intent as harmless only if a clean shutdown is certain',
  async (t) => {
    const dataDir = await create(t, 3, (cluster) => usersOf(cluster).set('ann', { city: 'Oslo' }));
    const preview = async () => (await runCommand(['recover', dataDir])).stdout;
    loseRecords(dataDir, 'ab', (key) => key === `${INTENT_PREFIX}0`);
    const harmless = await preview();
    t.regex(harmless, /^lost +transaction intents \(.*no commit is lost\)$/m);
    t.notRegex(harmless, /any map|indexes/);
    // The surviving record of the shutdown may be older than the lost ones.
    loseRecords(dataDir, 'ab', (key) => key === SEQUENCE_KEY);
    t.regex(await preview(), /^missing +possibly all or part of the latest commits/m);
  },
);

test.serial(
  'an export of single copies salvages maps whose internal records are all lost',
  async (t) => {
    const dataDir = await create(t, 1, (cluster) => peopleOf(cluster).set('ann', { city: 'Oslo' }));
    const cluster = findCluster(dataDir)!;
    const store = openOffline(cluster, 'a', storeFilesIn(dataDir, 'a'), {});
    const home = entirePartitionGap(partitionOf(ringOf(cluster), INTENT_PREFIX));
    const gap = { ...home, from: INTENT_PREFIX as RecordKey, to: INDEXED_END };
    for (const { key } of entriesIn(store, gap)) store.remove(gap.partition, key);
    writeGap(store.notes, gap, 1);
    store.close();
    await using opened = await Cluster.open({ dataDir });
    await t.throwsAsync(listed(opened.export()), { message: /latest commits of any map/ });
    t.regex((await listed(opened.export({ r: 1 }))).join(), /"Oslo"/);
  },
);

test.serial('a repeated recovery reports the loss that a killed one has accepted', async (t) => {
  const dataDir = await create(t, 1, (cluster) => cluster.map('items').set('key', 'doomed'));
  corruptText(dataDir, 'a', 'doomed');
  const killBeforeLastStep = `
    import fs from 'node:fs';
    const { rmSync } = fs;
    fs.rmSync = (file, options) =>
      String(file).endsWith('recovery.json') ? process.kill(process.pid, 'SIGKILL') : rmSync(file, options);`;
  const nodeOptions = [
    '--import',
    `data:text/javascript,${encodeURIComponent(killBeforeLastStep)}`,
  ];
  await runCommand(['recover', dataDir, '--yes'], { nodeOptions });
  t.regex((await runCommand(['inspect', dataDir])).stdout, /`ringlet recover` has not finished/);
  t.like(await accept(t, dataDir), [{ kind: 'map', name: 'items', key: 'key' }]);
  t.like(await runCommand(['inspect', dataDir]), { status: 0 });
});

const ioTest = needing(IO_FAULTS_PREREQUISITE, canInjectIoFaults(), test.serial);

ioTest('an unreadable block counts as lost only if it stays unreadable', async (t) => {
  const keys = Array.from({ length: 200 }, (_, n) => `key-${n}`);
  const dataDir = await create(t, 1, (cluster) =>
    cluster.map('items').setMany(keys.map((key) => [key, `value of ${key}`.padEnd(1000)])),
  );
  const file = path.join(dataDir, 'a.db');
  const start = fs.readFileSync(file).lastIndexOf('value of key-100');
  const io = IoFaults.create(temporaryFolder(t));
  const recover = async () =>
    JSON.parse((await runCommand(['recover', dataDir, '--yes', '--json'], { env: io.env })).stdout);
  const fault = { operation: 'read', file, start, end: start + 1 } as const;
  io.inject({ ...fault, times: 3 });
  t.deepEqual((await recover()).lostRecords, []);
  io.inject(fault);
  const lost = (await recover()).lostRecords.map(({ key }: LostRecords) => key);
  t.true(lost.includes('key-100'));
  await using cluster = await Cluster.open({ dataDir });
  const kept = await listed(cluster.map('items').keys());
  t.deepEqual([...kept, ...lost].sort(), keys.sort());
});
