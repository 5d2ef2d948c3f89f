/**
 * Decides when a get or a scan must be repeated on all replica nodes. A majority has every
 * acknowledged write of a map only if none of its nodes has lost records. The client applies this
 * rule to every response of a coordinator, so its callers need not check for a loss.
 */
import { isBucketKey } from '../core/base/address.ts';
import { ALL_REPLICAS, MAJORITY, quorumSize } from '../core/base/quorum-size.ts';
import { MessageKind } from '../core/protocol/messages.ts';
import type { Ring } from '../core/ring/ring.ts';
import type { Reply } from './client-link.ts';
import type { ClientRequest } from './request.ts';

/**
 * Returns the request that repeats a read whose nodes may have lost records, or `null` if the reply
 * stands. Reads of buckets, and reads of less than a majority, are allowed to be stale.
 */
export function rereadAfterLoss(
  request: ClientRequest,
  reply: Reply,
  { members }: Ring,
  nowMs: number,
): ClientRequest | null {
  if (request.kind !== MessageKind.ClientGet && request.kind !== MessageKind.ClientScan)
    return null;
  if (!('isWhole' in reply) || reply.isWhole || !request.hasResult(reply)) return null;
  const { settings, subject, deadlineMs } = request;
  const { n, r } = settings.replication;
  const ownerCount = Math.min(n, members.length);
  const size = quorumSize(r, ownerCount);
  const isPartialMajority = r === MAJORITY || (2 * size > ownerCount && size < ownerCount);
  if (isBucketKey(subject) || !isPartialMajority) return null;
  const replication = { ...settings.replication, r: ALL_REPLICAS };
  return request.copyWith({ ...settings, replication, timeoutMs: Math.max(1, deadlineMs - nowMs) });
}
