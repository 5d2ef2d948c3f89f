/** A backup opens like a cleanly closed directory, unless it may contain in-doubt writes. */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { InDoubtWrites } from '../../../lib/maps/sequencer/recovery/in-doubt-writes.ts';
import { verifyCopies } from '../../../workers/storage/backup/writer/backup-verifier.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const POLL_MS = 20;
const POLL_COUNT_MAX = 3000;
const patient = { threads: 0, requestTimeoutMs: 60_000, controlTimeoutMs: 60_000 } as const;

function create(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
  return Cluster.open({ ...patient, nodes: 3, partitions: 8, dataDir: quickFolder(t), ...options });
}

async function backUp(t: ExecutionContext, cluster: Cluster): Promise<string> {
  return (await cluster.backup(quickFolder(t))).path;
}

/** Opens a copy of a backup. */
function restore(
  t: ExecutionContext,
  backup: string,
  options: ClusterOptions = {},
): Promise<Cluster> {
  const dataDir = quickFolder(t);
  fs.cpSync(backup, dataDir, { recursive: true });
  return Cluster.open({ ...patient, dataDir, ...options });
}

/** Returns whether the first map request of a cluster starts to resolve in-doubt writes. */
async function resolvesWrites(cluster: Cluster): Promise<boolean> {
  const { begin } = InDoubtWrites.prototype;
  let hasBegun = false;
  InDoubtWrites.prototype.begin = function (earlierMax) {
    hasBegun = true;
    begin.call(this, earlierMax);
  };
  try {
    await cluster.map('other').get('key');
    return hasBegun;
  } finally {
    InDoubtWrites.prototype.begin = begin;
  }
}

function copyNode(id: string, from: string, to: string): void {
  const marks = fs
    .readdirSync(path.join(from, 'marks'))
    .filter((name) => name.startsWith(`${id}.`));
  for (const file of [`${id}.db`, ...marks.map((name) => path.join('marks', name))])
    fs.copyFileSync(path.join(from, file), path.join(to, file));
}

async function countersOf(cluster: Cluster) {
  return (await cluster.stats()).flatMap(({ nodes }) => nodes.map(({ counters }) => counters));
}

for (const [name, size, shared] of [
  ['a small backup', 10, false],
  ['a backup that a worker thread has closed', 20_000, true],
] as const) {
  test(`${name} opens without crash recovery`, async (t) => {
    await using cluster = await create(t, { nodes: 4 });
    const keys = Array.from({ length: 50 }, (_, index) => `${index}`);
    for (const fill of 'ab')
      await cluster.map('m').setMany(keys.map((key) => [key, key.padEnd(size, fill)]));
    await cluster.repair();
    await cluster.node('d').kill();
    const backup = await backUp(t, cluster);
    t.deepEqual(
      fs.readdirSync(backup).filter((file) => file.includes('.db-')),
      [],
    );

    await using restored = await restore(t, backup, { shared });
    t.deepEqual(
      restored.events.recent.filter(({ type }) => type !== 'up'),
      [],
    );
    t.false(await resolvesWrites(restored));
    t.is(await restored.map('m').count(), keys.length);
    for (const key of keys) t.true((await restored.map('m').get(key)) === key.padEnd(size, 'b'));
    for (const counters of await countersOf(restored))
      t.like(counters, { uncountedCount: 0, scrubBuiltCount: 0 });
  });
}

test('logs that need several batches are flushed completely, also if that is repeated', async (t) => {
  const cluster = await create(t, { nodes: 1 });
  const { dataDir } = cluster;
  for (let index = 0; index < 30; index++) await cluster.map('m').set(`${index % 20}`, index);
  await cluster.node('a').kill();
  await cluster.close();
  const closing = { partitionCount: 8, spentCountMax: 0, bufferBytesMax: 500 };
  const task = { ...storeFilesIn(dataDir, 'a'), closing };
  t.like(await verifyCopies([task, task]), [{ problem: null }, { problem: null }]);
  await using reopened = await Cluster.open({ ...patient, dataDir });
  for (let index = 10; index < 30; index++)
    t.is(await reopened.map('m').get(`${index % 20}`), index);
});

test('the scrub confirms the Merkle trees of a backup [slow]', async (t) => {
  await using cluster = await create(t, { nodes: 1 });
  const sizes = Array.from({ length: 1200 }, (_, size) => size);
  await cluster.map('m').setMany(sizes.map((size) => [['group', `${size}`], 'x'.repeat(size)]));
  await using restored = await restore(t, await backUp(t, cluster));
  for (let left = POLL_COUNT_MAX; (await countersOf(restored))[0]!.scrubPassCount === 0; left--) {
    if (left === 0) throw new Error('The scrub has not finished.');
    await setTimeout(POLL_MS);
  }
  t.like(await countersOf(restored), [{ scrubBuiltCount: 0, scrubMismatchCount: 0 }]);
});

test('restores of one backup reuse no dots and no sequence numbers', async (t) => {
  await using cluster = await create(t, { nodes: 1 });
  await cluster.map('m').set('key', 1);
  const { version } = await cluster.map('m').entry('key');
  const backup = await backUp(t, cluster);
  const contexts = new Set([(await cluster.bucket('b').put('key', Buffer.of(1))).context]);
  for (const _ of [1, 2]) {
    await using restored = await restore(t, backup);
    contexts.add((await restored.bucket('b').put('key', Buffer.of(1))).context);
    await restored.map('m').set('new', 2);
    t.true((await restored.map('m').entry('new')).version > version);
  }
  t.is(contexts.size, 3);
});

for (const kind of ['update', 'insert']) {
  test(`a restore resolves an ${kind} that only one replica has`, async (t) => {
    await using cluster = await create(t, { partitions: 64, seed: 1 });
    await cluster.map('m').set(kind === 'update' ? 'key' : 'first', 'old');
    const backup = await backUp(t, cluster);
    await cluster.map('m').set('key', 'new');
    await cluster.repair();
    copyNode('a', await backUp(t, cluster), backup);
    // The mixture stands for a write in flight, but the manifest would reveal it as a torn copy.
    fs.rmSync(path.join(backup, 'marks', 'backup.json'));
    await using restored = await restore(t, backup);
    t.true(await resolvesWrites(restored));
    t.is(await restored.map('m').get('key'), 'new');
  });
}

test('a restore resolves in-doubt writes if a node was behind, or has no store', async (t) => {
  await using cluster = await create(t);
  await cluster.map('m').set('key', 'old');
  for (const fault of ['kill', 'wipe'] as const) {
    await cluster.node('a')[fault]();
    await cluster.map('m').set('key', fault);
    await using restored = await restore(t, await backUp(t, cluster));
    t.true(await resolvesWrites(restored));
    t.is(await restored.map('m').get('key'), fault);
  }
});

test('a node whose files are replaced with those of a backup is reported as rolled back', async (t) => {
  await using cluster = await create(t);
  await cluster.map('m').set('key', 'old');
  const backup = await backUp(t, cluster);
  await cluster.close();
  copyNode('a', backup, cluster.dataDir);
  await using reopened = await Cluster.open({ ...patient, dataDir: cluster.dataDir });
  t.like(
    reopened.events.recent.find(({ type }) => type === 'store'),
    { node: 'a', status: 'rolled-back' },
  );
});

test('a restore does not trust index entries that were exact before the source lost data', async (t) => {
  const open = (one: Cluster) => one.map<{ n: number }>('m', { indexes: { byN: 'n' } });
  for (const id of ['a', 'b', 'c']) {
    const first = await create(t, { replication: { n: 1 }, seed: 1 });
    await open(first).setMany(Array.from({ length: 40 }, (_, n) => [`${n}`, { n }]));
    t.is(await open(first).count({ index: 'byN' }), 40);
    await first.close();
    await using cluster = await Cluster.open({ ...patient, dataDir: first.dataDir });
    await cluster.node(id).wipe();
    await cluster.node(id).restart();
    await cluster.repair();
    await using restored = await restore(t, await backUp(t, cluster));
    const count = await open(restored).count({ index: 'byN' });
    t.is(count, (await open(restored).page({ index: 'byN', limit: 100 })).items.length);
  }
});

test('backups during transactions restore atomically, with exact index counts', async (t) => {
  await using cluster = await create(t, { threads: 2 });
  const open = (one: Cluster) => one.map<{ step: number }>('m', { indexes: { byStep: 'step' } });
  const map = open(cluster);
  const acknowledged = [0, 0, 0, 0];
  const advance = async (pair: number) => {
    const step = acknowledged[pair]! + 1;
    await cluster.transaction(
      [
        [map, `a${pair}`],
        [map, `b${pair}`],
      ],
      () => [{ step }, { step }],
    );
    acknowledged[pair] = step;
  };
  for (const pair of acknowledged.keys()) await advance(pair);
  for (let round = 0; round < 3; round++) {
    const before = [...acknowledged];
    let isRunning = true;
    const writers = before.map(async (_, pair) => {
      while (isRunning) await advance(pair);
    });
    const backup = await backUp(t, cluster).finally(() => {
      isRunning = false;
    });
    await Promise.all(writers);
    await using restored = await restore(t, backup);
    const copy = open(restored);
    t.is(await copy.count({ index: 'byStep' }), 2 * before.length);
    for (const [pair, step] of before.entries()) {
      const first = (await copy.get(`a${pair}`))!;
      t.true(first.step >= step);
      t.deepEqual(await copy.get(`b${pair}`), first);
    }
  }
});
