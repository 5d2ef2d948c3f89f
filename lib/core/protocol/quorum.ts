/**
 * Quorum counting, shared by the coordinators and by the client's direct writes (Dynamo §4.5, §4.6).
 * A tally counts each node's reply at most once. It is plain data without messages or clocks, and
 * `test/property/cluster/quorum.test.ts` checks it against a naive count.
 *
 * Each node has a slot. The primaries (replica nodes) come first, in the order of the preference
 * list, followed by the fallback nodes in the order in which they were contacted.
 *
 * The **voters** are the primaries that count toward the primary quorum, normally all of them. A local
 * quorum is a primary quorum whose voters are the primaries in one zone, which get the first slots.
 *
 * Invariants:
 * 1. Only a node's first reply counts. A duplicate changes nothing.
 * 2. Once the quorum is met, further replies do not change the outcome.
 * 3. An abandoned node still counts if it replies.
 */
import { assert } from '../base/assert.ts';
import { REPLICATION_FACTOR_MAX } from '../config/replication.ts';

/** During a ring change, a key has the replica nodes of both rings. */
const OWNER_COUNT_MAX = 2 * REPLICATION_FACTOR_MAX;

/** The state of one node's reply. */
export const ReplyState = {
  unsent: 0,
  inFlight: 1,
  /** The node was found to be down, so its reply is no longer expected. */
  abandoned: 2,
  succeeded: 3,
  failed: 4,
} as const;
export type ReplyState = (typeof ReplyState)[keyof typeof ReplyState];

export interface Tally {
  readonly primaryCount: number;
  /** The number of voters. The three counts of primaries below include only voters. */
  readonly voterCount: number;
  /** The number of successful replies needed, and how many of them must come from primaries. */
  readonly needed: number;
  readonly primariesNeeded: number;
  /** The reply state of each node, indexed by slot: replica nodes first, then fallback nodes. */
  readonly states: ReplyState[];
  /** The number of outstanding replies, and how many of them are from primaries. */
  outstanding: number;
  primariesOutstanding: number;
  succeeded: number;
  primariesSucceeded: number;
  /** The number of nodes that failed or were abandoned. */
  failed: number;
}

export function createTally(
  primaryCount: number,
  needed: number,
  primariesNeeded: number,
  voterCount = primaryCount,
): Tally {
  assert(primaryCount >= 1 && primaryCount <= OWNER_COUNT_MAX, 'number of primaries');
  assert(needed >= 1 && primariesNeeded >= 0, 'something is needed');
  assert(primariesNeeded <= Math.min(needed, primaryCount), 'no more primaries than there are');
  return {
    primaryCount,
    voterCount,
    needed,
    primariesNeeded,
    states: createSlots<ReplyState>(primaryCount, ReplyState.unsent),
    outstanding: 0,
    primariesOutstanding: 0,
    succeeded: 0,
    primariesSucceeded: 0,
    failed: 0,
  };
}

/** Returns an array with one value for each node. For so few, a loop is cheaper than `fill()`. */
export function createSlots<Value>(count: number, value: Value): Value[] {
  const slots = new Array<Value>(count);
  for (let slot = 0; slot < count; slot++) slots[slot] = value;
  return slots;
}

/** Adds a fallback node to the tally and returns the node's index (slot) in it. */
export function addFallback(tally: Tally): number {
  return tally.states.push(ReplyState.unsent) - 1;
}

/** Records that the request was sent to a node. `slot` is the node's index in the tally. */
export function markSent(tally: Tally, slot: number): void {
  assert(tally.states[slot] === ReplyState.unsent, 'a node is asked once');
  tally.states[slot] = ReplyState.inFlight;
  addOutstanding(tally, slot, 1);
}

/**
 * Stops expecting a node's reply, or skips a node that was never contacted.
 * @returns `false` if the node has already replied or was already abandoned
 */
export function abandon(tally: Tally, slot: number): boolean {
  const state = tally.states[slot];
  assert(state !== undefined, 'the slot of a node');
  if (state !== ReplyState.unsent && state !== ReplyState.inFlight) return false;
  if (state === ReplyState.inFlight) addOutstanding(tally, slot, -1);
  tally.states[slot] = ReplyState.abandoned;
  tally.failed++;
  return true;
}

/**
 * Counts a node's reply.
 * @returns `false` for a duplicate reply, which the caller must ignore
 */
export function countReply(tally: Tally, slot: number, hasSucceeded: boolean): boolean {
  const state = tally.states[slot];
  assert(state !== undefined, 'the slot of a node');
  if (state === ReplyState.succeeded || state === ReplyState.failed) return false;
  if (state === ReplyState.inFlight) addOutstanding(tally, slot, -1);
  if (state === ReplyState.abandoned) tally.failed--;
  tally.states[slot] = hasSucceeded ? ReplyState.succeeded : ReplyState.failed;
  if (!hasSucceeded) tally.failed++;
  else {
    tally.succeeded++;
    if (slot < tally.voterCount) tally.primariesSucceeded++;
  }
  return true;
}

/** Returns the number of successful replies that count toward the quorum. */
export function receivedCount(tally: Tally): number {
  return tally.voterCount < tally.primaryCount ? tally.primariesSucceeded : tally.succeeded;
}

function addOutstanding(tally: Tally, slot: number, change: 1 | -1): void {
  tally.outstanding += change;
  if (slot < tally.voterCount) tally.primariesOutstanding += change;
}

/**
 * The state of a quorum. `short` means that the successful and outstanding replies cannot reach it,
 * so more nodes must be contacted.
 */
type QuorumOutcome = 'pending' | 'met' | 'short';

export function quorumOutcome(tally: Tally): QuorumOutcome {
  const missing = tally.needed - tally.succeeded;
  const primariesMissing = tally.primariesNeeded - tally.primariesSucceeded;
  if (missing <= 0 && primariesMissing <= 0) return 'met';
  const isShort = missing > tally.outstanding || primariesMissing > tally.primariesOutstanding;
  return isShort ? 'short' : 'pending';
}

/**
 * True if the quorum can be trusted although some nodes may have lost data. Either enough replies
 * come from nodes without a loss, or all primaries have replied. The replies then include every
 * write that an overlapping quorum acknowledged.
 * @param behindCount The number of successful replies from nodes that may have lost records.
 */
export function isReliableQuorum(
  { needed, succeeded, primaryCount, voterCount, primariesOutstanding }: Tally,
  behindCount: number,
): boolean {
  // Another zone may not have a local write yet, so its replies cannot replace that of a voter.
  if (behindCount > 0 && voterCount < primaryCount && primariesOutstanding > 0) return false;
  return succeeded - behindCount >= needed || succeeded >= primaryCount;
}
