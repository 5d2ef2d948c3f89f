/**
 * Tests the durability of direct map writes on real files. The nodes run in this thread, because
 * `SyncedFiles` observes only its fsyncs.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, string } from '../../../lib/index.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import test from '../../helpers/runner/serial.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import {
  type FolderImage,
  SyncedFiles,
  watchHandles,
  writeImage,
} from '../../helpers/store/synced-files.ts';

const NODE_IDS = ['a', 'b', 'c'];
const options = { ...neverIdle, nodes: 3, threads: 0, partitions: 8, requestTimeoutMs: 60_000 };

/** Opens a cluster with `durability: 'full'`, and completes the sequencer's recovery. */
async function openWatched(t: ExecutionContext) {
  t.timeout(120_000);
  await watchHandles();
  const dataDir = temporaryFolder(t);
  const files = new SyncedFiles(t, dataDir);
  const cluster = await Cluster.open({ ...options, dataDir, durability: 'full' });
  t.teardown(() => cluster.close());
  const map = cluster.map('m', { codec: string });
  await map.set('k', 'first');
  return { map, files };
}

/** Opens a copy of a data directory, without the lock of the cluster that is still running. */
function openImage(t: ExecutionContext, image: FolderImage): Promise<Cluster> {
  const dataDir = path.join(temporaryFolder(t), 'image');
  writeImage(image, dataDir);
  fs.rmSync(path.join(dataDir, 'ringlet.lock'), { force: true });
  return Cluster.open({ ...options, dataDir });
}

/** Returns the nodes whose files contain a text. */
function holdersOf(image: FolderImage, text: string): string[] {
  return NODE_IDS.filter((id) =>
    [...image].some(([name, bytes]) => name.startsWith(`${id}.db`) && bytes.includes(text)),
  );
}

test('an acknowledged map write is fsynced on two nodes, and survives a power loss', async (t) => {
  const { map, files } = await openWatched(t);
  const random = new Prng(1);
  const losses: { image: FolderImage; value: string }[] = [];
  for (let count = 1; count <= 30; count++) {
    const value = `<value ${count}>`;
    await map.set('k', value);
    t.true(holdersOf(files.image(), value).length >= 2, value);
    if (count % 10 === 0) losses.push({ image: files.image(() => random.chance(0.3)), value });
  }
  for (const { image, value } of losses) {
    await using survivor = await openImage(t, image);
    t.is(await survivor.map('m', { codec: string }).get('k'), value);
  }
});

test('a node notices that its log has lost the last commit of map writes', async (t) => {
  const { map, files } = await openWatched(t);
  for (let count = 0; count < 5; count++) await map.set('k', `<value ${count}>`);
  await map.set('k', '<last>');
  const image = new Map(files.image(() => true));
  const [id] = holdersOf(image, '<last>');
  for (const name of logSuffixes.map((suffix) => `${id}.db${suffix}`)) {
    const end = image.get(name)?.lastIndexOf('<last>') ?? -1;
    if (end >= 0) image.set(name, image.get(name)!.subarray(0, end));
  }
  await using survivor = await openImage(t, image);
  const rolledBack = survivor.events.recent.flatMap((event) =>
    event.type === 'store' && event.status === 'rolled-back' ? [event.node] : [],
  );
  t.deepEqual(rolledBack, [id]);
  t.is(await survivor.map('m', { codec: string }).get('k'), '<last>');
});
