/**
 * Reads the intact replicas of a key whose other replicas are corrupt, so that the key can be
 * overwritten or deleted. A normal read fails for such a key, because it needs a full quorum.
 *
 * Invariant: a key is reported as empty only if all of its replica nodes are up. Otherwise, an
 * intact replica on a node that is down could reappear later.
 */

import type { Client, RequestSettings } from '../client/client.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import { ALL_REPLICAS } from '../core/base/quorum-size.ts';
import type { HostTime } from '../core/base/time.ts';
import { currentQuorums } from '../core/config/replication.ts';
import { isRingletError } from '../core/errors.ts';

/** Like a `GetResult`, but `preferred` is `null` if no node returned a record. */
export interface IntactReplicas {
  readonly record: Uint8Array | null;
  readonly preferred: ActorAddress | null;
}

export interface IntactReplicasEnvironment {
  readonly client: Pick<Client, 'get' | 'ring'>;
  readonly time: Pick<HostTime, 'nowMs'>;
}

/**
 * Reads and merges the intact replicas, even if they are too few for a quorum.
 *
 * @param error The error of the normal read that has just failed.
 * @param endMs The deadline of that read, on the environment's clock.
 * @throws `error`, unless it is RINGLET_RECORD_CORRUPT; {RingletError} RINGLET_UNAVAILABLE if no
 * replica is intact and a replica node is down
 */
export async function readIntactReplicas(
  error: unknown,
  { client, time }: IntactReplicasEnvironment,
  { partition, recordKey }: { readonly partition: PartitionId; readonly recordKey: RecordKey },
  settings: RequestSettings,
  endMs: number,
): Promise<IntactReplicas> {
  if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
  const { replication } = settings;
  const { members } = client.ring;
  const ownerCount = Math.min(replication.n, members.length);
  // Smaller read quorums are tried in descending order, so the first success includes all intact
  // replicas. The last attempt requires every replica node, and fails if one is down.
  const below = (count: number) =>
    Array.from({ length: count - 1 }, (_, index) => count - 1 - index);
  // If a zone has no intact replica, the other zones may still have the versions to replace.
  const acrossZones = replication.local === true ? below(ownerCount) : [];
  const quorums = [
    ...below(currentQuorums(replication, members).r).map((r) => ({
      r,
      pr: Math.min(r, replication.pr),
    })),
    ...[...acrossZones, ALL_REPLICAS].map((r) => ({ r, pr: r, strict: true, local: false })),
  ];
  for (const quorum of quorums) {
    const timeoutMs = Math.max(1, endMs - time.nowMs);
    const own = { ...replication, ...quorum };
    const asked = { ...settings, timeoutMs, replication: own, countsExcluded: true };
    try {
      return await client.get(partition, recordKey, 'quorum', asked);
    } catch (problem) {
      if (!isRingletError(problem, 'RINGLET_RECORD_CORRUPT')) throw problem;
    }
  }
  return { record: null, preferred: null };
}
