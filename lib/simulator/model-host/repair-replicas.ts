/**
 * Forces all replicas to converge through read repair, before a check of the final state. Hinted
 * handoff and anti-entropy would achieve the same, but slowly (Dynamo §4.6, §4.7).
 */
import { inParallel } from '../../core/base/parallel.ts';
import { RingletError } from '../../core/errors.ts';
import type { RecordedClient } from './recorded-client.ts';
import type { VirtualTime } from './virtual-time.ts';
import {
  deliverableHintCount,
  isEqualEverywhere,
  type StoredKey,
  storedKeys,
} from './world/stored-keys.ts';
import type { World } from './world/world.ts';

const READ_MS_MAX = 10_000;
/** The maximum number of concurrent repair reads. */
const READ_COUNT_MAX = 256;
/** The delay between two rounds of reads, during which nodes deliver their hints. */
const PAUSE_MS = 500;
const ROUND_COUNT_MAX = 200;

/**
 * Reads every diverged key from all of its replicas, which triggers read repair. It repeats this
 * until all replicas are identical and no deliverable hint remains.
 * @throws {RingletError} RINGLET_TIMEOUT if replicas still differ after {@link ROUND_COUNT_MAX}
 * rounds
 */
export async function repairReplicas(
  world: World,
  client: RecordedClient,
  time: VirtualTime,
): Promise<void> {
  let cause: unknown;
  const read = async ({ key, partition, n }: StoredKey): Promise<void> => {
    const replication = { n, r: 1, w: 1, pr: 0, pw: 0, strict: true };
    const settings = { replication, timeoutMs: READ_MS_MAX, signal: null, required: [] };
    // A read can fail if too few replicas are up and intact. The next round then retries the key.
    await client.get(partition, key, 'all', settings).catch((error: unknown) => {
      cause = error;
    });
  };
  for (let round = 0; round < ROUND_COUNT_MAX; round++) {
    await time.runUntilQuiet();
    const different = storedKeys(world).filter((stored) => !isEqualEverywhere(world, stored));
    if (different.length === 0 && deliverableHintCount(world) === 0) return;
    cause = undefined;
    await time.settle(inParallel(different, READ_COUNT_MAX, read));
    await time.run(PAUSE_MS);
  }
  const problem = `repair(): the replicas did not converge after ${ROUND_COUNT_MAX} rounds of read repair`;
  const advice = 'Call heal() first to remove network partitions and other faults.';
  throw new RingletError('RINGLET_TIMEOUT', problem, { advice, cause });
}
