/**
 * The quorum state of a write as plain data: the acknowledgments that it needs and has, its
 * outcome, and which replicas are safe (Dynamo §4.5, §4.6). There are no messages or clocks here,
 * so tests can try every order of replies.
 *
 * Invariants:
 * 1. `stored` means that at least W distinct nodes, including PW replica nodes, have committed and
 *    acknowledged the write.
 * 2. A replica is safe once its replica node has the record, or a fallback node holds a hint for
 *    that node.
 */
import type { ClientPut, PutStatus } from '../../../lib/core/protocol/messages.ts';
import {
  addFallback,
  countReply,
  createTally,
  markSent,
  quorumOutcome,
  ReplyState,
  type Tally,
} from '../../../lib/core/protocol/quorum.ts';

/**
 * The number of acknowledgments that a write waits for, and how many must come from replica nodes.
 */
export interface PutQuorum {
  /** W. During a ring change, it is the lower of both rings. */
  readonly size: number;
  readonly needed: number;
  readonly primariesNeeded: number;
  /**
   * The reduced quorums that the write accepts if nodes are unresponsive. `leastNeeded` counts all
   * acknowledgments, and `leastPrimaries` counts those from replica nodes. They are lower than the
   * usual quorums only during a ring change, for a sloppy write or one with {@link rings}.
   */
  readonly leastNeeded: number;
  readonly leastPrimaries: number;
  /**
   * The joint quorum of a strict write with a quorum rule during a ring change, or else `null`. Any
   * `needed` acknowledgments satisfy it, but fewer can be enough.
   */
  readonly rings: readonly RingQuorum[] | null;
}

/** The tally slots of one ring's voters, and how many of them may miss a write. */
interface RingQuorum {
  readonly slots: readonly number[];
  readonly missedMax: number;
}

export interface PutCore {
  readonly quorum: PutQuorum;
  readonly tally: Tally;
  /** Entry i is the index of the replica node that the i-th fallback node stands in for. */
  readonly ownerSlots: number[];
  /**
   * A bitmask in which bit i is set once replica node i, or a fallback for it, has stored the
   * write.
   */
  safeMask: number;
}

/**
 * Computes the quorums of a write. During a ring change, a key has the replica nodes of both rings,
 * so there are more than N. The write waits for all but N - W of them, which guarantees W in each
 * ring. If some are unresponsive, W acknowledgments are enough unless the write is strict.
 *
 * For a local quorum, `ownerCount` and `replicationFactor` are those of the zone.
 */
export function putQuorum(
  requested: Pick<ClientPut, 'replicationFactor' | 'writeQuorum' | 'primaryQuorum' | 'isStrict'>,
  ownerCount: number,
  replicationFactor = requested.replicationFactor,
): PutQuorum {
  const { writeQuorum, primaryQuorum, isStrict } = requested;
  const extraCount = Math.max(0, ownerCount - replicationFactor);
  const needed = writeQuorum + extraCount;
  const primariesNeeded = primaryQuorum === 0 ? 0 : primaryQuorum + extraCount;
  return {
    size: writeQuorum,
    needed,
    primariesNeeded,
    leastNeeded: isStrict ? needed : writeQuorum,
    leastPrimaries: isStrict ? primariesNeeded : primaryQuorum,
    rings: null,
  };
}

export function createPutCore(
  ownerCount: number,
  quorum: PutQuorum,
  voterCount = ownerCount,
): PutCore {
  const tally = createTally(ownerCount, quorum.needed, quorum.primariesNeeded, voterCount);
  return { quorum, tally, ownerSlots: [], safeMask: 0 };
}

/**
 * Adds a fallback node that stands in for the replica node at index `owner`, and marks the fallback
 * as contacted. Returns the fallback's index in the quorum tally.
 */
export function addFallbackSlot(core: PutCore, owner: number): number {
  const slot = addFallback(core.tally);
  core.ownerSlots.push(owner);
  markSent(core.tally, slot);
  return slot;
}

/**
 * Returns the index of the replica node that a node stands in for. `slot` is the node's index in
 * the quorum tally. A replica node stands for itself.
 */
export function ownerOf({ tally, ownerSlots }: PutCore, slot: number): number {
  return slot < tally.primaryCount ? slot : ownerSlots[slot - tally.primaryCount]!;
}

/**
 * Counts a node's reply to the write.
 * @returns `false` for a duplicate reply
 */
export function addAcknowledgement(core: PutCore, slot: number, isStored: boolean): boolean {
  if (!countReply(core.tally, slot, isStored)) return false;
  if (isStored) core.safeMask |= 1 << ownerOf(core, slot);
  return true;
}

/** True if a replica node has stored the write, or a fallback node holds a hint for it. */
export function isSafe(core: PutCore, owner: number): boolean {
  return (core.safeMask & (1 << owner)) !== 0;
}

/** True if every replica node, or a fallback node for it, has stored the write. */
export function isEveryReplicaSafe({ tally, safeMask }: PutCore): boolean {
  return safeMask >>> 0 === 2 ** tally.primaryCount - 1;
}

/** True while a fallback node for this replica node has not replied. */
export function hasFallbackInFlight({ tally, ownerSlots }: PutCore, owner: number): boolean {
  return ownerSlots.some(
    (other, index) =>
      other === owner && tally.states[tally.primaryCount + index] === ReplyState.inFlight,
  );
}

/**
 * Returns the outcome of the write, assuming that no more nodes can be contacted. `quorum-unmet`
 * leaves the write in doubt: at least the coordinator has stored it, and it will spread.
 * @param hasUnresponsive True if a node is unresponsive, so the write settles for the lower
 * quorums.
 */
export function putStatus(core: PutCore, hasUnresponsive: boolean): PutStatus | 'pending' {
  if (core.quorum.rings !== null) return jointStatus(core, core.quorum.rings);
  const outcome = quorumOutcome(core.tally);
  if (outcome === 'met') return 'stored';
  if (outcome === 'pending' && !hasUnresponsive) return 'pending';
  if (hasEnough(core, 0, 0)) return 'stored';
  const { outstanding, primariesOutstanding } = core.tally;
  return hasEnough(core, outstanding, primariesOutstanding) ? 'pending' : 'quorum-unmet';
}

/** Returns the outcome of a write that needs a quorum in each ring. */
function jointStatus(core: PutCore, rings: readonly RingQuorum[]): PutStatus | 'pending' {
  const { states, outstanding, primariesOutstanding } = core.tally;
  const isMetBy = (...counted: ReplyState[]) =>
    rings.every(
      ({ slots, missedMax }) =>
        slots.filter((slot) => !counted.includes(states[slot]!)).length <= missedMax,
    );
  if (hasEnough(core, 0, 0) && isMetBy(ReplyState.succeeded)) return 'stored';
  const isPossible =
    hasEnough(core, outstanding, primariesOutstanding) &&
    isMetBy(ReplyState.succeeded, ReplyState.inFlight);
  return isPossible ? 'pending' : 'quorum-unmet';
}

/**
 * True if the write would reach its minimum quorums with `more` additional acknowledgments.
 * `morePrimaries` is how many of those come from replica nodes.
 */
function hasEnough({ quorum, tally }: PutCore, more: number, morePrimaries: number): boolean {
  const { succeeded, primariesSucceeded } = tally;
  return (
    succeeded + more >= quorum.leastNeeded &&
    primariesSucceeded + morePrimaries >= quorum.leastPrimaries
  );
}
