/**
 * Starts a burst of each given kind of call, and prints the numbers of calls that were rejected at once. The arguments are the
 * memory budget, the size of a burst, a shared directory that another process hosts or '', and the kinds.
 */
import { setImmediate } from 'node:timers/promises';
import { Cluster, type RingletError } from '../../../lib/index.ts';
import { queuedCallsOf } from './queued-calls.ts';

const [budget, callCount, dataDir, ...kinds] = process.argv.slice(2);
const rejectedCounts: number[] = [];
for (const kind of kinds) {
  const cluster = await Cluster.open({
    ...{ nodes: 3, warmUpMs: 0, limits: { memoryBytesMax: Number(budget) } },
    ...(dataDir
      ? { dataDir, shared: true, host: false, durability: 'normal' }
      : { durability: 'memory' }),
  });
  const call = queuedCallsOf(cluster)[kind]!;
  let rejectedCount = 0;
  const onFailed = ({ code, definite }: RingletError) => {
    if (code === 'RINGLET_OVERLOADED' && definite) rejectedCount++;
  };
  for (let id = 0; id < Number(callCount); id++) call(id).catch(onFailed);
  await setImmediate();
  await setImmediate();
  rejectedCounts.push(rejectedCount);
  await cluster.close();
}
console.log(JSON.stringify(rejectedCounts));
