/** Tests stores whose log has a round of tombstone garbage collection (GC) after lost commits. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import { EPOCH, EPOCHS } from '../../../lib/core/store/epoch-keys.ts';
import { Cluster, string } from '../../../lib/index.ts';
import { openNodeStore, openStoreSteps } from '../../../workers/storage/store/open-store.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import {
  bytesOf,
  damageText,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';

const partition = partitionId(0);

/** Returns enough keys to cover most partitions. */
function keysOf(prefix: string): string[] {
  return Array.from({ length: 20 }, (_, index) => `${prefix}${index}`);
}

/**
 * The tombstones of a bucket are collected at once. Those of a map must expire first, and even with
 * skewed clocks, a node searches a partition for expired values at most once a minute.
 */
function itemsOf(cluster: Cluster) {
  return cluster.bucket('items', { codec: string });
}

async function deleteAndCollect(cluster: Cluster, prefix: string): Promise<void> {
  const keys = keysOf(prefix);
  const { keyCount } = await cluster.verify();
  await Promise.all(keys.map((key) => itemsOf(cluster).delete(key)));
  await askUntil(async () => (await cluster.verify()).keyCount <= keyCount - keys.length);
}

test('an older file with a current log does not resurrect a deleted item', async (t) => {
  const dataDir = temporaryFolder(t);
  const file = path.join(dataDir, 'a.db');
  const background = { ...neverIdle.background, collectMs: 100, latencyMsMax: 60_000 };
  const open = () =>
    Cluster.open({
      dataDir,
      nodes: 3,
      partitions: 8,
      threads: 0,
      warmUpMs: 0,
      requestTimeoutMs: 30_000,
      background,
    });
  {
    await using cluster = await open();
    const keys = [...keysOf('first'), ...keysOf('second'), 'kept'];
    await Promise.all(keys.map((key) => itemsOf(cluster).set(key, 'value')));
    await cluster.repair();
  }
  const older = fs.readFileSync(file);
  {
    await using cluster = await open();
    await deleteAndCollect(cluster, 'first');
  }
  await using cluster = await open();
  await deleteAndCollect(cluster, 'second');
  await cluster.node('a').kill();
  fs.writeFileSync(file, older);
  await cluster.node('a').restart();
  await askUntil(async () => (await cluster.repair()).isComplete);
  for (const key of keysOf('first')) t.is((await itemsOf(cluster).get(key)).value, undefined);
  t.is((await itemsOf(cluster).get('kept')).value, 'value');
});

/** Returns the file of a crashed store whose log has GC epochs before and after a corrupt row. */
async function storeWithGap(t: ExecutionContext): Promise<string> {
  const file = path.join(temporaryFolder(t), 'a.db');
  const store = openNodeStore(storeOptions(file, { limits: defaultLimits }));
  for (let commit = 0; commit < 40; commit++) {
    for (const key of [EPOCH, EPOCHS]) store.notes.put(partition, key, bytesOf(`${commit}`));
    store.put(partition, keyOf('key'), bytesOf(`<value ${commit}>`.padEnd(12_000)));
    store.commit();
  }
  await untilDurable(store);
  store.discard();
  damageText(file, '<value 2>');
  return file;
}

function assertEpochs(t: ExecutionContext, file: string, expected: string): void {
  const store = openNodeStore(storeOptions(file, { limits: defaultLimits }));
  for (const key of [EPOCH, EPOCHS]) t.is(textOf(store.notes.get(partition, key)), expected);
  t.regex(`${textOf(store.get(partition, keyOf('key')))}`, /^<value 39>/);
  store.discard();
}

test('an interrupted replay skips the GC epochs after a lost commit', async (t) => {
  const file = await storeWithGap(t);
  const memory = { ...defaultMemoryPlan, writeBufferBytes: 0 };
  const copies = new Map<number | undefined, string>();
  const capture = (): void => {
    const walBytes = fs.statSync(`${file}-wal`, { throwIfNoEntry: false })?.size;
    if (copies.has(walBytes)) return;
    copies.set(walBytes, temporaryFolder(t));
    fs.cpSync(path.dirname(file), copies.get(walBytes)!, { recursive: true });
  };
  runBlocking(openStoreSteps(storeOptions(file, { memory })), capture).close();
  for (const copy of copies.values()) assertEpochs(t, path.join(copy, 'a.db'), '1');
  assertEpochs(t, file, '1');
});

test('a store keeps its GC epochs if the user has accepted the loss', async (t) => {
  const file = await storeWithGap(t);
  fs.rmSync(`${file}.mark`);
  assertEpochs(t, file, '39');
});
