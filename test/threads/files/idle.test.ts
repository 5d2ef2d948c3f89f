/** An idle cluster returns disk space and memory while it stays open. */

import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { Worker } from 'node:worker_threads';
import { bytes, Cluster } from '../../../lib/index.ts';
import { CollectionSchedule } from '../../../workers/thread/collection-schedule.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const MIB = 2 ** 20;

for (const threads of [0, 1]) {
  test(`a cluster with ${threads} threads returns the space of deleted items while it serves reads`, async (t) => {
    const dataDir = quickFolder(t);
    const background = { idleMs: 50, collectMs: 50 };
    await using cluster = await Cluster.open({
      dataDir,
      nodes: 1,
      partitions: 8,
      threads,
      background,
      requestTimeoutMs: 60_000,
    });
    const sizeOf = (name: string) =>
      fs.statSync(path.join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0;
    const files = cluster.map('files', { codec: bytes });
    const bucket = cluster.bucket('b', { codec: bytes });
    await bucket.put('kept', Uint8Array.of(1));
    await files.setMany(
      Array.from({ length: 50 }, (_, n) => [`${n}`, new Uint8Array(100_000)] as const),
    );
    await askUntil(() => sizeOf('a.db') > 4 * MIB);
    await files.clear();
    await askUntil(async () => {
      t.is((await bucket.get('kept')).siblings.length, 1);
      return fs.readdirSync(dataDir).reduce((sum, name) => sum + sizeOf(name), 0) < 2 * MIB;
    });
  });
}

test('a worker thread with bursts of load collects rarely, and after they end', (t) => {
  const schedule = new CollectionSchedule(1);
  const collectionTimes: number[] = [];
  for (let nowMs = 0; nowMs <= 150; nowMs += 3) {
    schedule.onBusy(nowMs);
    if (schedule.tryStart(nowMs + 1)) collectionTimes.push(nowMs + 1);
  }
  t.deepEqual(collectionTimes, [1, 4, 121, 124]);
  t.false(schedule.tryStart(161));
  t.true(schedule.tryStart(162));
});

test('an idle worker thread collects its garbage', async (t) => {
  const worker = new Worker(new URL('../../helpers/cluster/idle-heap-thread.ts', import.meta.url));
  t.teardown(() => worker.terminate());
  t.deepEqual(await once(worker, 'message'), ['collected']);
});
