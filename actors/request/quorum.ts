/**
 * Counts the replies of nodes for a quorum, each node at most once (Dynamo §4.5, §4.6). Reads,
 * writes and scans share this arithmetic. It is plain data without messages or time;
 * `test/property/cluster/quorum.test.ts` compares it with naive counting.
 *
 * Each node has a slot: first the primaries, in the order of their preference list, then the
 * fallbacks, in the order in which they were asked.
 *
 * Invariants:
 * 1. A node counts once, by its first reply. A repeated reply changes nothing.
 * 2. Once the quorum is met, further replies do not change the outcome.
 * 3. A node that was given up still counts if it replies.
 */
import { assert } from '../../lib/core/base/assert.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';

/** While the ring changes a record has the owners of two rings. */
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
  /** The successes needed, and how many of them must be primaries'. */
  readonly needed: number;
  readonly primariesNeeded: number;
  /** The state of each slot. */
  readonly states: ReplyState[];
  /** Expected replies, and how many of them are primaries'. */
  outstanding: number;
  primariesOutstanding: number;
  succeeded: number;
  primariesSucceeded: number;
  /** Nodes that failed or were given up. */
  failed: number;
}

export function createTally(primaryCount: number, needed: number, primariesNeeded: number): Tally {
  assert(primaryCount >= 1 && primaryCount <= OWNER_COUNT_MAX, 'number of primaries');
  assert(needed >= 1 && primariesNeeded >= 0, 'something is needed');
  assert(primariesNeeded <= Math.min(needed, primaryCount), 'no more primaries than there are');
  return {
    primaryCount,
    needed,
    primariesNeeded,
    states: new Array<ReplyState>(primaryCount).fill(ReplyState.unsent),
    outstanding: 0,
    primariesOutstanding: 0,
    succeeded: 0,
    primariesSucceeded: 0,
    failed: 0,
  };
}

/** Adds a fallback. @returns its slot */
export function addFallback(tally: Tally): number {
  return tally.states.push(ReplyState.unsent) - 1;
}

/** The node is asked now. */
export function markSent(tally: Tally, slot: number): void {
  assert(tally.states[slot] === ReplyState.unsent, 'a node is asked once');
  tally.states[slot] = ReplyState.inFlight;
  addOutstanding(tally, slot, 1);
}

/**
 * The node's reply is no longer expected, or the node is not asked at all. @returns `false` if that
 * changes nothing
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

/** Counts a reply. @returns `false` if the node had replied before: the reply is to be ignored */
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
    if (slot < tally.primaryCount) tally.primariesSucceeded++;
  }
  return true;
}

function addOutstanding(tally: Tally, slot: number, change: 1 | -1): void {
  tally.outstanding += change;
  if (slot < tally.primaryCount) tally.primariesOutstanding += change;
}

/**
 * `short`: the quorum cannot be reached with the successes and the expected replies. More nodes
 * must be asked.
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
 * True if the replies have all that such a quorum has acknowledged: as many as are needed are of
 * nodes that have lost nothing, or all primaries have answered.
 *
 * @param behindCount Successes of nodes that may have lost records.
 */
export function isReliableQuorum(
  { needed, succeeded, primaryCount }: Tally,
  behindCount: number,
): boolean {
  return succeeded - behindCount >= needed || succeeded >= primaryCount;
}
