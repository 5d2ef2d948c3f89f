/** The state of one read on its coordinator, and the decisions that depend only on that state. */
import type { ActorAddress, RequestId } from '../../../lib/core/base/address.ts';
import { mergeRecords } from '../../../lib/core/clock/version-set.ts';
import type { ClientGet, CollectionEpoch } from '../../../lib/core/protocol/messages.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Linked } from '../../../lib/core/runtime/request-list.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { type GetCore, mergedRecord } from './get-core.ts';

/**
 * A read in flight. After the response to the client, it remains for a short time to collect
 * outstanding replies for read repair.
 */
export interface CoordinatedGet extends Linked<CoordinatedGet> {
  readonly id: RequestId;
  readonly client: ActorAddress;
  /** The client's request. */
  readonly message: ClientGet;
  /**
   * True if the read queries all replica nodes for read repair. It then sends no digest, so that
   * each node also verifies its value.
   */
  readonly queriesAll: boolean;
  owners: readonly ActorAddress[];
  /** The number of leading `owners` that count toward the quorum (see `quorum.ts`). */
  voterCount: number;
  /** R in the ring that the read uses. */
  readQuorum: number;
  /** The view of the ring from which the replica nodes were chosen. */
  view: MembershipView;
  /** True if a queried node uses a newer ring, which this node is about to receive. */
  awaitsRing: boolean;
  /** This node's GC epoch when the read began or last started over. */
  epoch: CollectionEpoch;
  /** The fallback nodes that were queried, in the order in which they were contacted. */
  fallbacks: readonly ActorAddress[];
  /** The replies so far. The object is replaced when the read restarts. */
  core: GetCore;
  readonly startedMs: number;
  /** When the read last sent a request to a node. */
  sentMs: number;
  /** The round-trip time to the farthest zone that the read has queried. */
  roundTripMs: number;
  /** The time without a reply after which the requests are resent. It doubles with each resend. */
  resendDelayMs: number;
  /**
   * The client's deadline, or, after the response, the time until which the read waits for late
   * replies.
   */
  deadlineMs: number;
  state: 'unanswered' | 'answered' | 'ended';
  /**
   * The node that replied first, which is this node unless its record is corrupt. The client sends
   * its next write there.
   */
  fastest: ActorAddress | null;
  /** The number of times that the read has been hedged. */
  hedgeCount: number;
  /** True if the client was notified that too few nodes respond. */
  isStalled: boolean;
  /**
   * True if the read has its quorum, but the result is older than what the client's session has
   * already seen. The read then queries more nodes.
   */
  isSearching: boolean;
  /**
   * Set while the read queries all replica nodes a second time, and `null` otherwise. It holds the
   * merged replies of the first attempt. A read is repeated if no node had the version that the
   * client's session has already seen.
   */
  firstRound: { readonly record: Uint8Array | null } | null;
  /** True if a node that replied has lost data in the partition and has not been repaired yet. */
  hasLoss: boolean;
  /** True if the read has started over after it sent a repair to the corrupt replicas. */
  hasRepaired: boolean;
}

/** The initial value of {@link CoordinatedGet.fallbacks}. */
export const NO_FALLBACKS: readonly ActorAddress[] = Object.freeze([]);

/**
 * True if a fallback node may replace a replica node that is down or has failed. A corrupt record
 * does not justify a fallback.
 */
export function mayQueryFallback({ message, owners, fallbacks, core }: CoordinatedGet): boolean {
  if (message.isStrict) return false;
  const { states, needed } = core.tally;
  // After members were removed, there may be fewer replica nodes than the quorum needs until the
  // ring changes. Fallback nodes may make up the difference.
  let absentCount = Math.max(0, needed - owners.length);
  for (let owner = 0; owner < owners.length; owner++) {
    const isPresent =
      states[owner] === ReplyState.inFlight || states[owner] === ReplyState.succeeded;
    if (!isPresent && core.records[owner] !== CORRUPT) absentCount++;
  }
  return fallbacks.length < absentCount;
}

/**
 * True if garbage collection (GC) may explain why no node has the version that the session has
 * seen. The partition must have had a GC round. The result is false if a replying node has lost
 * data, because the loss could also be the cause.
 */
export function mayBeCollected({ core, hasLoss }: CoordinatedGet): boolean {
  return core.epochMax > 0 && !hasLoss;
}

/**
 * Returns the merge of all records that the read received, including those from before it queried
 * the replica nodes a second time.
 */
export function mergedOf({ core, firstRound }: CoordinatedGet): Uint8Array | null {
  const merged = mergedRecord(core);
  const earlier = firstRound === null ? null : firstRound.record;
  if (merged === null || earlier === null) return merged ?? earlier;
  return mergeRecords(earlier, merged);
}
