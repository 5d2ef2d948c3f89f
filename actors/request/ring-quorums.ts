/**
 * Sizes the quorum of a request with the coordinator's view of the ring. The client's ring can be
 * outdated, and does not show a change that is in progress.
 */
import type { ActorAddress, PartitionId } from '../../lib/core/base/address.ts';
import { NO_RULE, quorumSize } from '../../lib/core/base/quorum-size.ts';
import type { ClientGet, ClientPut, ClientScan } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import { type PutQuorum, putQuorum } from './writes/put-core.ts';

/** Returns R in the ring that serves reads. */
export function readQuorumOf(
  ring: RingView,
  partition: PartitionId,
  { readQuorum, quorumRule, replicationFactor, zone }: ClientGet | ClientScan,
): number {
  if (quorumRule === NO_RULE) return readQuorum;
  return ring.read.sizeOf(quorumRule, partition, replicationFactor, zone);
}

/** Returns PR or PW for a quorum of `needed` responses. */
export function primaryQuorumOf(
  { primaryQuorum, zone }: ClientGet | ClientPut,
  needed: number,
): number {
  return zone === null ? Math.min(primaryQuorum, needed) : needed;
}

/**
 * Returns the quorums of a write.
 *
 * @param voters The replica nodes of both rings that count, in the order of their tally slots.
 * @param zoneFactor For a local quorum, the number of replicas in the zone.
 */
export function writeQuorumOf(
  ring: RingView,
  message: ClientPut,
  voters: readonly ActorAddress[],
  zoneFactor: number | undefined,
): PutQuorum {
  const { quorumRule, partition, replicationFactor: n, zone, isStrict } = message;
  if (quorumRule === NO_RULE) return putQuorum(message, voters.length, zoneFactor);
  const { length } = ring.read.voters(partition, n, zone);
  const writeQuorum = quorumSize(quorumRule, length);
  const primaryQuorum = primaryQuorumOf(message, writeQuorum);
  const sized = { replicationFactor: length, writeQuorum, primaryQuorum, isStrict };
  if (ring.current.planned === null) return putQuorum(sized, voters.length);

  // The two rings can have different numbers of replicas, and therefore different quorums.
  const rings = ring.all.map((lists) => {
    const replicas = lists.voters(partition, n, zone);
    const size = quorumSize(quorumRule, replicas.length);
    const slots = replicas.map((node) => voters.indexOf(node)).filter((slot) => slot >= 0);
    return { size, slots, missedMax: Math.max(0, replicas.length - size) };
  });
  const largest = Math.max(...rings.map(({ size }) => size));
  const needed = Math.max(largest, ...rings.map(({ missedMax }) => voters.length - missedMax));
  const leastNeeded = isStrict ? largest : writeQuorum;
  const primariesNeeded = primaryQuorum === 0 ? 0 : primaryQuorum + needed - writeQuorum;
  return {
    size: Math.min(...rings.map(({ size }) => size)),
    needed,
    primariesNeeded: Math.min(primariesNeeded, voters.length),
    leastNeeded,
    leastPrimaries: primaryQuorumOf(message, leastNeeded),
    rings: isStrict ? rings : null,
  };
}

/** True if one of the rings has too many voters down for a joint quorum. */
export function lacksJointQuorum(
  { rings }: PutQuorum,
  voters: readonly ActorAddress[],
  peers: Pick<FailureDetector, 'isDown'>,
): boolean {
  if (rings === null) return false;
  const isDown = (slot: number) => peers.isDown(voters[slot]!);
  return rings.some(({ slots, missedMax }) => slots.filter(isDown).length > missedMax);
}
