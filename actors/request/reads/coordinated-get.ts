/** The state of one read at its coordinator, with the decisions that depend on this state alone. */
import type { ActorAddress, RequestId } from '../../../lib/core/base/address.ts';
import { mergeRecords } from '../../../lib/core/clock/version-set.ts';
import type { ClientGet, CollectionEpoch } from '../../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Linked } from '../../../lib/core/runtime/request-list.ts';
import { CORRUPT } from '../../../lib/core/store/contract.ts';
import { ReplyState } from '../quorum.ts';
import { type GetCore, mergedRecord } from './get-core.ts';

/** A client that waits for the read. */
interface WaitingClient {
  readonly client: ActorAddress;
  readonly requestId: RequestId;
}

/**
 * A read under way. Once answered it stays for a while if replies are outstanding, for read repair.
 */
export interface CoordinatedGet extends Linked<CoordinatedGet> {
  readonly id: RequestId;
  readonly client: ActorAddress;
  /** The client's request. */
  readonly message: ClientGet;
  /** The turn in which the request arrived. Only reads of one turn are joined. */
  readonly turn: number;
  /** Other clients that get the same answer; `null` if there are none. */
  joined: WaitingClient[] | null;
  owners: readonly ActorAddress[];
  /** The view of the ring from which the owners were taken. */
  view: MembershipView;
  /** A node that was asked uses a later ring. This node is about to hear of that ring too. */
  awaitsRing: boolean;
  /** The collection epoch of this node when the read began, or began anew. */
  epoch: CollectionEpoch;
  /** The fallbacks that were asked, in the order of their slots. */
  fallbacks: readonly ActorAddress[];
  /** The replies. It is another one once the read starts again. */
  core: GetCore;
  readonly startedMs: number;
  /** When a node was last asked. */
  sentMs: number;
  /** After this long without an answer the nodes are asked again, and then after twice as long. */
  resendDelayMs: number;
  /** Until the answer, the client's deadline. After it, the end of the wait for late replies. */
  deadlineMs: number;
  state: 'unanswered' | 'answered' | 'ended';
  /**
   * The node whose record came first, which is this node if it has a sound copy. The client's next
   * write goes there.
   */
  fastest: ActorAddress | null;
  isHedged: boolean;
  /** The clients were told that too few nodes answer. */
  isStalled: boolean;
  /** The read has its quorum, and asks further nodes for what its session has seen. */
  isSearching: boolean;
  /** The merged record of the first round, once all owners are asked a second time. */
  firstRound: { readonly record: Uint8Array | null } | null;
  /** A node that replied has lost some of the partition, and has not been repaired yet. */
  hasLoss: boolean;
}

/** The value of {@link CoordinatedGet.fallbacks} at first. */
export const NO_FALLBACKS: readonly ActorAddress[] = Object.freeze([]);

/**
 * True if a fallback may stand in for an owner that is down or has failed. No fallback makes up for
 * a damaged record.
 */
export function mayQueryFallback({ message, owners, fallbacks, core }: CoordinatedGet): boolean {
  if (message.isStrict) return false;
  const { states, needed } = core.tally;
  // If members were removed there may be fewer owners than copies, until the ring changes.
  let absentCount = Math.max(0, needed - owners.length);
  for (let owner = 0; owner < owners.length; owner++) {
    const isPresent =
      states[owner] === ReplyState.inFlight || states[owner] === ReplyState.succeeded;
    if (!isPresent && core.records[owner] !== CORRUPT) absentCount++;
  }
  return fallbacks.length < absentCount;
}

/**
 * True if what the session has seen may have been deleted and collected since. That is impossible
 * if the partition never had a collection. It cannot be decided while a node has lost something.
 */
export function mayBeCollected({ core, hasLoss }: CoordinatedGet): boolean {
  return core.epochMax > 0 && !hasLoss;
}

/** The merge of everything that was received, in both rounds. */
export function mergedOf({ core, firstRound }: CoordinatedGet): Uint8Array | null {
  const merged = mergedRecord(core);
  const earlier = firstRound === null ? null : firstRound.record;
  if (merged === null || earlier === null) return merged ?? earlier;
  return mergeRecords(earlier, merged);
}
