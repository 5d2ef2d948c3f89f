/**
 * The steps that follow the acceptance of a loss in the range workload. Once the nodes have repaired what they
 * can, `ringlet recover` resets the indexes, and each must then list all surviving items again. The map is finally
 * dropped, so that a new workload can check all guarantees.
 */
import type { MapKey } from '../../../lib/core/base/key.ts';
import type { RangeValue } from './range-queries.ts';
import type { Workload, WorkloadOptions } from './workload.ts';
import type { WorldDeployment } from './world-deployment.ts';

/** After this time, no value with a short TTL is left to expire between two listings. */
const EXPIRY_MS = 1000;

export function recoverySteps(
  deployment: WorldDeployment,
  { time, report, sometimes, keyType, requestTimeoutMs: timeoutMs }: WorkloadOptions,
): ReturnType<Workload['finalSteps']> {
  const recover = async (): Promise<boolean> => {
    if (!deployment.areReplicasEqual) return false;
    deployment.recover();
    await time.sleep(EXPIRY_MS);
    return true;
  };
  const compare = async (): Promise<boolean> => {
    const own = await deployment.enter();
    const map = own.map<RangeValue>({ indexes: { byColor: 'color' }, keyType });
    const listed = async (keys: AsyncIterable<MapKey>): Promise<string> => {
      const names: string[] = [];
      for await (const key of keys) names.push(String(key));
      return names.sort().join(' ');
    };
    const { result: stored } = await own.endOf(listed(map.keys()));
    const { result: indexed } = await own.endOf(listed(map.keys({ index: 'byColor', timeoutMs })));
    if (stored === undefined || indexed === undefined) return false;
    if (stored !== indexed) report(`after a recovery, the index has [${indexed}] of [${stored}]`);
    sometimes('ranges: indexes are reset after a loss', true);
    return true;
  };
  const drop = async (): Promise<boolean> => {
    const own = await deployment.enter();
    return (await own.endOf(own.map().drop())).status === 'completed';
  };
  return [recover, compare, drop];
}
