/** Tests that maps stay readable, linearizable and atomic while their nodes' disks are full. */
import test, { type ExecutionContext } from 'ava';
import { exportLines } from '../../lib/cluster/export.ts';
import { mapPrefix, recordKey } from '../../lib/core/base/address.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const STEP_MS = 1;
const NODES = ['a', 'b', 'c'];
const KEYS = ['added', 'changed', 'deleted', 'kept'];
const BEFORE: Record<string, number> = { changed: 1, deleted: 1, kept: 1 };
const AFTER: Record<string, number> = { added: 2, changed: 2, kept: 1 };

async function setUp(seed = 1) {
  const cluster = SimulatedCluster.open({
    seed,
    requestTimeoutMs: 1000,
    nodes: 3,
    partitions: 8,
    syncMs: STEP_MS,
  });
  let process = replaceSequencer(cluster);
  const map = () => cluster.map<{ n: number }>('m', { indexes: { n: 'n' } });
  await cluster.settle(map().setMany(Object.entries(BEFORE).map(([key, n]) => [key, { n }])));
  await cluster.run(1000);

  function fill(ids = NODES): void {
    for (const node of ids.map((id) => cluster.node(id))) {
      node.crash();
      node.fillDisk();
      node.restart();
    }
  }
  async function free(): Promise<void> {
    for (const id of NODES) cluster.node(id).fillDisk(false);
    await cluster.run(3000);
  }
  async function restartProcess(): Promise<void> {
    process.crash();
    // The simulated client outlives the process, so its requests must expire first.
    await cluster.run(3000);
    process = replaceSequencer(cluster);
  }
  const get = (key: string) => cluster.settle(map().get(key)).then((value) => value?.n);

  /** Advances time in short steps, because a cluster with a stale, full replica is never idle. */
  async function all<T>(source: AsyncIterable<T>): Promise<T[]> {
    const listed = listOf(source);
    let hasEnded = false;
    void Promise.allSettled([listed]).then(() => {
      hasEnded = true;
    });
    while (!hasEnded) await cluster.run(10);
    return listed;
  }

  /** Returns the items, after checking that all kinds of listings agree. */
  async function list(t: ExecutionContext): Promise<Record<string, number>> {
    const entries = await all(map().entries());
    t.deepEqual(await all(map().entries({ reverse: true })), entries.toReversed());
    t.deepEqual(await all(map().entries({ gte: 'b', limit: 1 })), [
      entries.find(([key]) => key >= 'b'),
    ]);
    t.deepEqual((await all(map().entries({ index: 'n' }))).sort(), entries);
    t.is(await cluster.settle(map().count()), entries.length);
    for (const r of [undefined, 2]) {
      const lines = (
        await all(exportLines({ ...process.environment, countHints: async () => new Map() }, { r }))
      ).map((line) => JSON.parse(line));
      t.deepEqual(
        lines.map(({ key, json }) => [key, json]),
        entries,
      );
    }
    return Object.fromEntries(entries.map(([key, { n }]) => [key, n]));
  }
  return { cluster, map, fill, free, restartProcess, get, list };
}

for (const isRestarted of [false, true]) {
  const reader = isRestarted ? 'the next process' : 'the same process';

  for (const full of [NODES, ['a', 'b']]) {
    test(`${reader} reads around a stale replica with ${full.length} full disks, and writes once they have space`, async (t) => {
      const { cluster, map, fill, free, restartProcess, get, list } = await setUp();
      fill(['a']);
      const keys = Array.from({ length: 12 }, (_, index) => `key ${index}`);
      await cluster.settle(map().setMany(keys.map((key) => [key, { n: 2 }])));
      fill(full);
      if (isRestarted) await restartProcess();
      for (const key of keys) t.is(await get(key), 2);
      const together = cluster.transaction(keys.map((key) => [map(), key] as const));
      t.deepEqual(
        await cluster.settle(together),
        keys.map(() => ({ n: 2 })),
      );
      t.is(await get('absent'), undefined);
      t.is(Object.keys(await list(t)).length, 15);
      await t.throwsAsync(cluster.settle(map().set('kept', { n: 3 })));
      await free();
      await cluster.settle(map().set('kept', { n: 4 }));
      t.is(await get('kept'), 4);
    });
  }

  test(`${reader} does not get a write that only a minority could store`, async (t) => {
    const { cluster, fill, free, restartProcess } = await setUp();
    const map = () => cluster.map('plain');
    await cluster.settle(map().set('key', 1));
    fill(['a', 'b']);
    await t.throwsAsync(cluster.settle(map().set('key', 2)));
    fill();
    if (isRestarted) await restartProcess();
    await t.throwsAsync(cluster.settle(map().get('key')), { code: 'RINGLET_DISK_FULL' });
    t.deepEqual(await cluster.settle(listOf(map().keys())), ['key']);
    await free();
    t.is(await cluster.settle(map().get('key')), 2);
  });

  test(`${reader} sees all or nothing of a transaction, whenever the disks fill up`, async (t) => {
    let unappliedCount = 0;
    for (let step = 0, isAcknowledged = false; !isAcknowledged; step++) {
      const { cluster, map, fill, free, restartProcess, get, list } = await setUp(step + 1);
      const items = KEYS.slice(0, 3).map((key) => [map(), key] as const);
      let isDone = false;
      cluster
        .transaction(items, () => [{ n: 2 }, { n: 2 }, undefined])
        .then(
          () => (isDone = true),
          () => {},
        );
      await cluster.run(step * STEP_MS);
      isAcknowledged = isDone;
      fill();
      await (isRestarted ? restartProcess() : cluster.run(3000));
      const listed = await list(t);
      const isCommitted = 'added' in listed;
      t.deepEqual(listed, isCommitted || isDone ? AFTER : BEFORE, `seed ${step + 1}`);
      const stored = cluster.world.nodes.flatMap((node) => [...cluster.world.store(node).all()]);
      const added = recordKey(mapPrefix('m'), 'added');
      if (isCommitted && !stored.some(({ key }) => key === added)) unappliedCount++;
      const seen = new Map<string, number | undefined>();
      for (const key of KEYS) {
        try {
          seen.set(key, await get(key));
        } catch (error) {
          const isDecided = key === 'kept' || isDone || (isCommitted && isRestarted);
          if (isDecided || !isRingletError(error, 'RINGLET_DISK_FULL')) throw error;
        }
      }
      await free();
      for (const [key, n] of seen) t.deepEqual([listed[key], await get(key)], [n, n]);
      if (isCommitted) t.deepEqual(await list(t), AFTER);
    }
    t.true(unappliedCount > 0);
  });
}

test('listings work on full disks after a crash while a node is down, and gets when it returns', async (t) => {
  const { cluster, map, fill, restartProcess, get } = await setUp();
  fill();
  cluster.node('c').crash();
  await restartProcess();
  t.deepEqual(await cluster.settle(listOf(map().keys())), Object.keys(BEFORE));
  await t.throwsAsync(get('kept'), { code: 'RINGLET_DISK_FULL' });
  cluster.node('c').restart();
  await cluster.run(5000);
  t.is(await get('kept'), 1);
});

test('after a crash, a read on a full disk waits for a slow replica instead of rewriting its item', async (t) => {
  const { cluster, map, fill, restartProcess, get } = await setUp();
  // Without anti-entropy, all partitions may still have in-doubt writes.
  cluster.network.rule('no-sync', { kinds: ['SyncRoots'] }, { type: 'drop' });
  await restartProcess();
  t.is(await get('changed'), 1);
  fill(['a', 'b']);
  await t.throwsAsync(cluster.settle(cluster.map('plain').set('key', 1)));
  cluster.network.rule('slow', { kinds: ['ReplicaGet'] }, { type: 'delay', delayMs: 600 });
  t.deepEqual(await cluster.settle(map().get('kept', { timeoutMs: 10_000 })), { n: 1 });
});

/**
 * After a crash, reads `key` and `absent` while node b is frozen. Only node c has space for their
 * rewrites. Node b then resumes.
 *
 * @param stateOfB The write of `key` that node b has, relative to the acknowledged one.
 */
async function interruptRewrites(t: ExecutionContext, stateOfB: 'same' | 'older' | 'newer') {
  const rig = await setUp();
  const { cluster, fill, restartProcess } = rig;
  const map = () => cluster.map<number>('plain');
  cluster.network.rule('no-sync', { kinds: ['SyncRoots'] }, { type: 'drop' });
  await cluster.settle(map().set('key', 0));
  if (stateOfB === 'older') fill(['b']);
  await cluster.settle(map().set('key', 1));
  const entry = await cluster.settle(map().entry('key'));
  if (stateOfB === 'newer') {
    fill(['a', 'c']);
    await t.throwsAsync(cluster.settle(map().set('key', 2)));
  }
  await restartProcess();
  fill(['b']);
  cluster.node('b').pause();
  for (const id of ['a', 'c']) cluster.node(id).fillDisk(false);
  await cluster.run(3000);
  await cluster.settle(map().set('other', 1, { timeoutMs: 10_000 }));
  // These gets store a marker for the whole map, so that the next ones write only their rewrites.
  const others = Array.from({ length: 300 }, (_, at) => `other ${at}`);
  await cluster.settle(map().getMany(others, { timeoutMs: 10_000 }));
  fill(['a']);
  await cluster.run(3000);
  for (const key of ['key', 'absent'])
    await t.throwsAsync(cluster.settle(map().get(key, { timeoutMs: 10_000 })));
  cluster.node('b').resume();
  await cluster.run(3000);
  return { ...rig, map, entry };
}

for (const stateOfB of ['same', 'older'] as const) {
  test(`an item stays readable if a full disk interrupts its rewrite, and the late replica has the ${stateOfB} write`, async (t) => {
    const { cluster, map, entry, free, restartProcess } = await interruptRewrites(t, stateOfB);
    for (const isRestarted of [false, true]) {
      if (isRestarted) await restartProcess();
      t.deepEqual(await cluster.settle(map().entry('key')), entry);
      t.is(await cluster.settle(map().get('absent')), undefined);
    }
    await free();
    const rewritten = await cluster.settle(map().entry('key'));
    t.is(rewritten.value, 1);
    t.not(rewritten.version, entry.version);
  });
}

test('a get fails on a full disk if an interrupted rewrite hides an in-doubt write', async (t) => {
  const { cluster, map, free } = await interruptRewrites(t, 'newer');
  await t.throwsAsync(cluster.settle(map().get('key')), { code: 'RINGLET_DISK_FULL' });
  await free();
  t.is(await cluster.settle(map().get('key')), 1);
});

test('after a crash, reads stop waiting for a frozen replica, and stop rewriting when it resumes', async (t) => {
  const { cluster, map, restartProcess, get } = await setUp();
  const before = await cluster.settle(map().entry('kept'));
  cluster.network.rule('no-sync', { kinds: ['SyncRoots'] }, { type: 'drop' });
  await restartProcess();
  await get('absent');
  cluster.node('b').pause();
  const values: unknown[] = [];
  for (const [key, limitMs] of [
    ['changed', 1500],
    ['deleted', 100],
  ] as const) {
    void map()
      .get(key, { timeoutMs: 10_000 })
      .then((value) => values.push(value));
    await cluster.run(limitMs);
    t.deepEqual(values.splice(0), [{ n: 1 }], key);
  }
  cluster.node('b').resume();
  await cluster.run(100);
  t.deepEqual(await cluster.settle(map().entry('kept')), before);
});

test('a `getMany` that a full disk has kept from its position never returns a later write', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, syncMs: STEP_MS });
  const { items } = replaceSequencer(cluster);
  Object.assign(items, { readInOrder: () => cluster.sleep(100).then(() => null) });
  const map = cluster.map<number>('m');
  const afterWrite = () =>
    Promise.all([map.set('a', 1), map.getMany(['a', 'b'])]).then(([, found]) => found);
  t.deepEqual(await cluster.settle(afterWrite()), [1, undefined]);
  await t.throwsAsync(cluster.settle(Promise.all([afterWrite(), map.set('b', 2)])), {
    code: 'RINGLET_DISK_FULL',
  });
});
