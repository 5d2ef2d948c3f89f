/** What the processes of a shared directory do during a deployment: they replace the host, and declare new indexes. */
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const ITEM_COUNT = 2000;

/** Declares an index and queries it. The process suspends itself at its decode number `stopCount`. */
async function declare(cluster: Cluster, stopCount: number) {
  let decodeCount = 0;
  const codec = {
    name: 'issue',
    encode: (value: { rank: number }) => Buffer.from(JSON.stringify(value)),
    decode: (bytes: Uint8Array) => {
      if (++decodeCount === stopCount) process.kill(process.pid, 'SIGSTOP');
      return JSON.parse(Buffer.from(bytes).toString());
    },
  };
  const issues = cluster.map('issues', { codec });
  if (stopCount < 0)
    await issues.setMany(
      Array.from({ length: -stopCount }, (_, rank) => [`k${rank}`, { rank }] as const),
    );
  const count =
    stopCount < 0 ? 0 : await issues.withIndexes({ byRank: 'rank' }).count({ index: 'byRank' });
  return { count, decodeCount };
}

test('several processes that declare an index build it once [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  await declare(cluster, -ITEM_COUNT);
  const workers = await Promise.all([1, 2, 3].map(() => SharedProcess.start(t, { dataDir })));
  const results = await Promise.all(workers.map((worker) => worker.call(declare, 0)));
  t.like(results, Array(3).fill({ count: ITEM_COUNT }));
  const decodeCount = results.reduce((sum, result) => sum + result.decodeCount, 0);
  t.true(decodeCount < 2 * ITEM_COUNT, `The processes decoded ${decodeCount} values.`);
});

test('another process finishes an index whose builder has exited [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({
    ...sharedOptions,
    dataDir,
    requestTimeoutMs: WAIT_MS_MAX,
  });
  await declare(cluster, -ITEM_COUNT);
  const builder = await SharedProcess.start(t, { dataDir });
  builder.call(declare, ITEM_COUNT / 2).catch(() => {});
  await builder.untilSuspended();
  const waiting = declare(cluster, 0);
  await builder.kill();
  t.like(await waiting, { count: ITEM_COUNT });
});
