/**
 * Reads the sound copies of a key whose other copies are damaged, so that the key can be replaced
 * or deleted. An ordinary read fails there, because what it returns must come from a whole quorum.
 *
 * Invariant: a key counts as empty only while every owner is up. A sound copy on an owner that is
 * down would come back later.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import type { HostTime } from '../../core/base/time.ts';
import { isRingletError } from '../../core/errors.ts';
import type { Client, RequestSettings } from '../client/client.ts';

/** Like a `GetResult`, but `preferred` is `null` if no node answered with a record. */
export interface SoundCopies {
  readonly record: Uint8Array | null;
  readonly preferred: ActorAddress | null;
}

export interface SoundCopiesEnvironment {
  readonly client: Pick<Client, 'get'>;
  readonly ring: { readonly members: readonly unknown[] };
  readonly time: Pick<HostTime, 'nowMs'>;
}

/**
 * Merges the sound copies, even if they are too few for a quorum.
 *
 * @param error What a read of the key has just failed with.
 * @param endMs When the read that failed would have timed out, by the environment's clock.
 * @throws `error`, unless it is RINGLET_RECORD_CORRUPT; {RingletError} RINGLET_UNAVAILABLE if no
 * copy is sound and an owner is down
 */
export async function readSoundCopies(
  error: unknown,
  { client, ring, time }: SoundCopiesEnvironment,
  { partition, recordKey }: { readonly partition: PartitionId; readonly recordKey: RecordKey },
  settings: RequestSettings,
  endMs: number,
): Promise<SoundCopies> {
  if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
  const { replication } = settings;
  const ownerCount = Math.min(replication.n, ring.members.length);
  // Smaller quorums, the greatest first; the first that succeeds returns all sound copies. The last
  // attempt asks every owner, and is refused if one is down.
  const fewer = Array.from({ length: replication.r - 1 }, (_, index) => replication.r - 1 - index);
  const quorums = [
    ...fewer.map((r) => ({ r, pr: Math.min(r, replication.pr) })),
    { r: ownerCount, pr: ownerCount, strict: true },
  ];
  for (const quorum of quorums) {
    const timeoutMs = Math.max(1, endMs - time.nowMs);
    const own = { ...replication, ...quorum };
    const asked = { ...settings, timeoutMs, replication: own, countsExcused: true };
    try {
      return await client.get(partition, recordKey, 'quorum', asked);
    } catch (problem) {
      if (!isRingletError(problem, 'RINGLET_RECORD_CORRUPT')) throw problem;
    }
  }
  return { record: null, preferred: null };
}
