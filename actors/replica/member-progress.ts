/**
 * How far each member's store has got, as this node has heard. A store's progress is its
 * incarnation and the number of its last commit. If a store is put back to an earlier time,
 * together with everything by which it could notice that itself, its peers still remember more of
 * it (Dynamo §4.6 leaves this open).
 *
 * Every probe, and every copy of a write from its coordinator, carries the sender's progress. The
 * answer to a probe carries the answering node's progress and the furthest progress that it has
 * heard of the asker. A node that starts probes all members, and takes part only when they have
 * answered.
 *
 * Invariant: the remembered progress of an incarnation never goes back. Messages may arrive late
 * and out of order, so a member's last few incarnations are remembered.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { StoreProgress } from '../../lib/core/protocol/messages.ts';
import type { PartitionStore } from '../../lib/core/store/contract.ts';

/** Incarnations that are remembered of each member. */
const INCARNATION_COUNT_MAX = 4;

export class MemberProgress {
  private readonly store: PartitionStore;
  /**
   * For each member the furthest progress in each incarnation. The incarnation heard of last comes
   * first.
   */
  private readonly observed = new Map<ActorAddress, StoreProgress[]>();

  constructor(store: PartitionStore) {
    this.store = store;
  }

  /** This node's progress. A message that carries it leaves only when the commit is durable. */
  get own(): StoreProgress {
    const { incarnation, commitNumber } = this.store;
    return { incarnation, commitNumber };
  }

  /**
   * This node's progress after this turn's commit, for the copies of a write. They may leave before
   * that commit is durable. If the power then fails, the store may lose the commit that its peers
   * have heard of; it begins a new incarnation in any case: see `lib/core/store/opening.ts`.
   * A turn may commit nothing, if the node already has a write that was passed on to it.
   */
  get next(): StoreProgress {
    const { incarnation, commitNumber, hasUncommitted } = this.store;
    return { incarnation, commitNumber: hasUncommitted ? commitNumber + 1 : commitNumber };
  }

  /** A message of the member said how far its store has got. */
  observe(member: ActorAddress, progress: StoreProgress): void {
    const known = this.observed.get(member) ?? [];
    // The usual case, with every copy of a write.
    if (known[0]?.incarnation === progress.incarnation) {
      if (known[0].commitNumber < progress.commitNumber) known[0] = progress;
      return;
    }
    const same = known.find(({ incarnation }) => incarnation === progress.incarnation);
    const isOlder = same !== undefined && same.commitNumber > progress.commitNumber;
    const furthest = isOlder ? same : progress;
    const others = known.filter((other) => other !== same);
    this.observed.set(member, [furthest, ...others].slice(0, INCARNATION_COUNT_MAX));
  }

  /**
   * The furthest progress of a member in the incarnation heard of last; `null` if nothing was heard
   * of it.
   */
  of(member: ActorAddress): StoreProgress | null {
    return this.observed.get(member)?.[0] ?? null;
  }

  /**
   * True if a peer has heard of a later commit than this store has: the store was put back to an
   * earlier time.
   */
  isBehind(observed: StoreProgress | null): boolean {
    const { incarnation, commitNumber } = this.own;
    return (
      observed !== null &&
      observed.incarnation === incarnation &&
      observed.commitNumber > commitNumber
    );
  }
}
