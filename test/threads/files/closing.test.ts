/** The progress reports of `cluster.close()`, and what it saves if a store fails to close. */
import fs from 'node:fs';
import path from 'node:path';
import { type CloseProgress, Cluster } from '../../../lib/index.ts';
import { findCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const options = { nodes: 3, threads: 0, requestTimeoutMs: 60_000, controlTimeoutMs: 60_000 };

for (const given of [{ threads: 0 }, { threads: 2, shared: true }]) {
  test(`close() reports its progress with ${JSON.stringify(given)}, although a listener throws`, async (t) => {
    const background = { idleMs: 600_000 };
    const cluster = await Cluster.open({
      ...options,
      background,
      dataDir: quickFolder(t),
      ...given,
    });
    await cluster.map('m').setMany(Array.from({ length: 100 }, (_, index) => [`${index}`, index]));
    const warned = nextWarning(/reports its progress/);
    const reports: CloseProgress[] = [];
    const fail = () => {
      throw new Error(t.title);
    };
    await Promise.all([
      cluster.close({ onProgress: fail }),
      cluster.close({ onProgress: (progress) => reports.push(progress) }),
    ]);
    t.like((await warned)[0], { code: 'RINGLET_LISTENER_FAILED' });
    const { totalCount } = reports[0]!;
    const counts = reports.map(({ flushedCount }) => flushedCount);
    t.true(totalCount >= 200);
    t.true(counts.some((count) => count > 0 && count < totalCount));
    t.deepEqual(
      counts,
      counts.toSorted((one, other) => one - other),
    );
    t.deepEqual(reports.at(-1), { flushedCount: totalCount, totalCount });
  });
}

test('close() rejects an invalid callback, but still works as a signal listener', async (t) => {
  const cluster = await Cluster.open(options);
  await t.throwsAsync(cluster.close({ onProgress: 1 as never }), {
    code: 'RINGLET_OPTION_INVALID',
  });
  await cluster.map('m').set('key', 1);
  const listener: (signal: string) => Promise<void> = cluster.close.bind(cluster);
  await listener('SIGTERM');
});

test('close() shuts the cluster down whatever else it receives', async (t) => {
  for (const argument of [{ onProgres() {} }, { force: true }, false, () => {}]) {
    const cluster = await Cluster.open(options);
    await cluster.close(argument as never);
    await t.throwsAsync(cluster.stats(), { code: 'RINGLET_CLOSED' });
  }
});

test('close() declares no parameter, which test runners would take for a `done` callback', (t) => {
  t.is(Cluster.prototype.close.length, 0);
});

test('if one store fails to close, the final commits of the others are saved', async (t) => {
  const dataDir = quickFolder(t);
  const cluster = await Cluster.open({ ...options, dataDir });
  await cluster.bucket('b').put('key', Buffer.of(1), { w: 3 });
  fs.rmSync(path.join(dataDir, 'a.db-log0'));
  await t.throwsAsync(cluster.close(), { code: 'RINGLET_STORE_FAILED' });
  const { commitNumber } = HighWaterMarkFile.peek(storeFilesIn(dataDir, 'b').markPath)!;
  t.like(findCluster(dataDir)!.started[1], { id: 'b', commitNumber });
});

test('a failed close does not write to a cluster.json that has been restored', async (t) => {
  const dataDir = quickFolder(t);
  const cluster = await Cluster.open({ ...options, dataDir });
  const backup = (await cluster.backup(quickFolder(t))).path;
  fs.copyFileSync(path.join(backup, 'cluster.json'), path.join(dataDir, 'cluster.json'));
  fs.rmSync(path.join(dataDir, 'a.db-log0'));
  await t.throwsAsync(cluster.close(), { code: 'RINGLET_STORE_FAILED' });
  t.deepEqual(findCluster(dataDir), findCluster(backup));
});
