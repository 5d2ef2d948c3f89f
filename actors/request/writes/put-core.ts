/**
 * A write as a value: the copies that it needs, the acknowledgements that came, whether they decide
 * it, and which owners' copies are safe (Dynamo §4.5, §4.6). No messages and no time, so that every
 * order of replies can be tested.
 *
 * Invariants:
 * 1. `stored` means that at least W distinct nodes, PW owners among them, said after their commit
 *    that they hold the write.
 * 2. An owner's copy is safe once the owner holds it, or a fallback that keeps it for this owner.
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
} from '../quorum.ts';

/** The number of copies that a write waits for, and how many of them must be owners'. */
export interface PutQuorum {
  readonly needed: number;
  readonly primariesNeeded: number;
  /** These are enough if no further answer comes. */
  readonly leastNeeded: number;
  readonly leastPrimaries: number;
}

export interface PutCore {
  readonly quorum: PutQuorum;
  readonly tally: Tally;
  /** For each fallback in the order of their slots: the slot of the owner that it stands in for. */
  readonly ownerSlots: number[];
  /** Bit i is set once the copy of owner i is safe. */
  safeMask: number;
}

/**
 * While the ring changes a key has the owners of two rings, so more than N. If all but N - W of them
 * have the write, then W owners of each ring have it. This many are waited for. If some are silent,
 * W copies are enough unless the write is strict.
 */
export function putQuorum(
  asked: Pick<ClientPut, 'replicationFactor' | 'writeQuorum' | 'primaryQuorum' | 'isStrict'>,
  ownerCount: number,
): PutQuorum {
  const { replicationFactor, writeQuorum, primaryQuorum, isStrict } = asked;
  const extraCount = Math.max(0, ownerCount - replicationFactor);
  const needed = writeQuorum + extraCount;
  const primariesNeeded = primaryQuorum === 0 ? 0 : primaryQuorum + extraCount;
  return {
    needed,
    primariesNeeded,
    leastNeeded: isStrict ? needed : writeQuorum,
    leastPrimaries: isStrict ? primariesNeeded : primaryQuorum,
  };
}

export function createPutCore(ownerCount: number, quorum: PutQuorum): PutCore {
  const tally = createTally(ownerCount, quorum.needed, quorum.primariesNeeded);
  return { quorum, tally, ownerSlots: [], safeMask: 0 };
}

/** Another fallback is asked to stand in for an owner. @returns the fallback's slot */
export function addFallbackSlot(core: PutCore, owner: number): number {
  const slot = addFallback(core.tally);
  core.ownerSlots.push(owner);
  markSent(core.tally, slot);
  return slot;
}

/** The owner whose copy the node of this slot was sent. */
export function ownerOf({ tally, ownerSlots }: PutCore, slot: number): number {
  return slot < tally.primaryCount ? slot : ownerSlots[slot - tally.primaryCount]!;
}

/** A node's answer. @returns `false` if it had replied before */
export function addAcknowledgement(core: PutCore, slot: number, isStored: boolean): boolean {
  if (!countReply(core.tally, slot, isStored)) return false;
  if (isStored) core.safeMask |= 1 << ownerOf(core, slot);
  return true;
}

/** The copy of an owner is where it belongs, or with a fallback that keeps it for the owner. */
export function isSafe(core: PutCore, owner: number): boolean {
  return (core.safeMask & (1 << owner)) !== 0;
}

/** The copies of all owners are safe. */
export function isEveryReplicaSafe({ tally, safeMask }: PutCore): boolean {
  return safeMask >>> 0 === 2 ** tally.primaryCount - 1;
}

/** True while a fallback that stands in for this owner has not answered. */
export function hasFallbackInFlight({ tally, ownerSlots }: PutCore, owner: number): boolean {
  return ownerSlots.some(
    (other, index) =>
      other === owner && tally.states[tally.primaryCount + index] === ReplyState.inFlight,
  );
}

/**
 * The outcome of the write, if no more nodes can be asked. `quorum-unmet` is indefinite: at least the
 * coordinator holds the write, and it spreads.
 *
 * @param hasUnresponsive A node has been silent for long, so the write ends as soon as it may.
 */
export function putStatus(core: PutCore, hasUnresponsive: boolean): PutStatus | 'pending' {
  const outcome = quorumOutcome(core.tally);
  if (outcome === 'met') return 'stored';
  if (outcome === 'pending' && !hasUnresponsive) return 'pending';
  if (hasEnough(core, 0, 0)) return 'stored';
  const { outstanding, primariesOutstanding } = core.tally;
  return hasEnough(core, outstanding, primariesOutstanding) ? 'pending' : 'quorum-unmet';
}

/**
 * True if the write may end as `stored` once this many more copies, and owners' copies, are there.
 */
function hasEnough({ quorum, tally }: PutCore, more: number, morePrimaries: number): boolean {
  const { succeeded, primariesSucceeded } = tally;
  return (
    succeeded + more >= quorum.leastNeeded &&
    primariesSucceeded + morePrimaries >= quorum.leastPrimaries
  );
}
