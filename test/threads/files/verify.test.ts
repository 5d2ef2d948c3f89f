/**
 * `cluster.verify()` on real files. It finds differences that the test has made, and notices when
 * they are repaired.
 */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import {
  decodeVersionSet,
  encodeVersionSet,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import { string } from '../../../lib/index.ts';
import { markPathIn, storePathIn } from '../../../workers/storage/directory/directory-names.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { keysOf, openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { patient } from '../../helpers/store/several-folders.ts';
import { bytesOf, storeOptions } from '../../helpers/store/store-fixture.ts';
import { StoredRows } from '../../helpers/store/table-layout.ts';

const KEY_COUNT = 40;

/** Opens the store of a node that is down. */
function openStoreOf(folder: string, nodeId: string): NodeStore {
  const cluster = JSON.parse(fs.readFileSync(path.join(folder, 'cluster.json'), 'utf8'));
  return openNodeStore(
    storeOptions(storePathIn(folder, nodeId), {
      clusterId: String(cluster.clusterId),
      nodeId,
      durability: 'normal',
      markPath: markPathIn(folder, nodeId),
    }),
  );
}

interface Located {
  readonly partition: PartitionId;
  readonly key: RecordKey;
}

function recordsOf(store: NodeStore): Located[] {
  const found: Located[] = [];
  let partition = store.nextPartition(null);
  for (; partition !== null; partition = store.nextPartition(partition)) {
    for (const { key } of store.entries(partition, null, KEY_COUNT)) found.push({ partition, key });
  }
  return found;
}

/** Adds a sibling to a record in one store alone. */
function change(store: NodeStore, { partition, key }: Located): void {
  const record = store.get(partition, key);
  assert(record instanceof Uint8Array, 'the record must be intact');
  const actor = createActorId(0, 12_345);
  const write = { value: bytesOf('planted'), timestamp: 0 };
  const changed = updateVersionSet(decodeVersionSet(record), [], actor, write);
  store.put(partition, key, encodeVersionSet(changed));
}

function damage(file: string, { partition, key }: Located): void {
  new StoredRows(file).corrupt({ partition, key }, 'zeroed');
}

test('verify() finds missing, diverged and corrupt replicas, and anti-entropy repairs them', async (t) => {
  const { cluster } = await openThreads(t, {
    nodes: 3,
    threads: 1,
    partitions: 8,
    durability: 'normal',
    requestTimeoutMs: 30_000,
    background: { ...patient, antiEntropyMs: 20 },
  });
  const bucket = cluster.bucket('b', { codec: string, replication: { w: 3, strict: true } });
  const keys = keysOf('key', KEY_COUNT);
  await Promise.all(keys.map((key) => bucket.put(key, key)));
  const clean = {
    keyCount: KEY_COUNT,
    divergedCount: 0,
    missingCount: 0,
    damagedCount: 0,
    strayCount: 0,
    hintCount: 0,
    downCount: 0,
  };
  t.deepEqual(await cluster.verify(), clean);

  await cluster.node('a').kill();
  t.deepEqual(await cluster.verify(), { ...clean, downCount: 1 });
  const store = openStoreOf(cluster.dataDir, 'a');
  const [removed, changed, damaged] = recordsOf(store);
  store.remove(removed!.partition, removed!.key);
  change(store, changed!);
  store.close();
  damage(storePathIn(cluster.dataDir, 'a'), damaged!);

  // Cut off from the others, the node cannot repair anything.
  await cluster.network.partition([['a'], ['b', 'c']]);
  await cluster.node('a').restart();
  t.deepEqual(await cluster.verify(), {
    ...clean,
    divergedCount: 3,
    missingCount: 1,
    damagedCount: 1,
  });

  const views = await Promise.all(keys.map((key) => cluster.replicas(bucket, key)));
  const found = views.map(([own, ...others]) => {
    t.true(others.every(({ state, siblings }) => state === 'stored' && siblings.length === 1));
    return `${own!.node} ${own!.state} ${own!.siblings.length}`;
  });
  const sound = found.filter((text) => text === 'a stored 1');
  t.is(sound.length, KEY_COUNT - 3);
  t.deepEqual(found.filter((text) => text !== 'a stored 1').sort(), [
    'a damaged 0',
    'a missing 0',
    'a stored 2',
  ]);

  await cluster.network.heal();
  const report = await askUntil(
    () => cluster.verify(),
    // A replaced record counts as corrupt until anti-entropy has confirmed that it is current.
    ({ divergedCount, damagedCount }) => divergedCount + damagedCount === 0,
  );
  t.deepEqual(report, clean);
  for (const key of keys) t.true((await bucket.get(key, { r: 3 })).siblings.includes(key));
});

test('verify(), replicas() and preferenceList() report invalid options, aborts and a closed cluster', async (t) => {
  const { cluster } = await openThreads(t, { nodes: 1, threads: 1, durability: 'memory' });
  const bucket = cluster.bucket('b', { codec: string });
  t.deepEqual(cluster.preferenceList(bucket, 'k'), ['a']);
  t.throws(() => cluster.preferenceList(bucket, 'k', 2), { code: 'RINGLET_OPTION_INVALID' });
  await cluster.node('a').kill();
  t.like(await cluster.replicas(bucket, 'k'), [{ node: 'a', state: 'down' }]);
  await t.throwsAsync(cluster.verify({ onProgres: () => {} } as object), {
    code: 'RINGLET_OPTION_UNKNOWN',
    message: /Did you mean `onProgress`/,
  });
  const signal = AbortSignal.abort();
  await t.throwsAsync(cluster.verify({ signal }), { code: 'RINGLET_ABORTED' });
  await cluster.close();
  await t.throwsAsync(cluster.replicas(bucket, 'k'), { code: 'RINGLET_CLOSED' });
});
