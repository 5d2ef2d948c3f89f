/**
 * Tracks the latest commit that this node has seen from each member's store, so that a member can
 * detect that it was rolled back. A store's progress is its incarnation and the number of its last
 * commit. If a store is restored together with all its own evidence of later commits, its peers
 * still remember them. Dynamo §4.6 leaves this open.
 *
 * Every probe, and every write that a coordinator replicates, carries the sender's progress. The
 * reply to a probe carries the responder's progress and the latest progress that the responder has
 * seen from the sender. A restarting node probes all members, and serves requests only after they
 * have replied. Clients pass on the progress of direct writes.
 *
 * Invariant: the recorded progress of an incarnation never decreases. Messages can arrive late and
 * out of order, so the last few incarnations of each member are kept.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { StoreProgress } from '../../lib/core/protocol/messages.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';

/** The number of each member's store incarnations for which the latest commit is remembered. */
const INCARNATION_COUNT_MAX = 4;

export class MemberProgress {
  private readonly store: PartitionStore;
  /**
   * For each member, the latest commit seen in each incarnation of its store. The most recently
   * seen incarnation comes first.
   */
  private readonly observed = new Map<ActorAddress, StoreProgress[]>();

  constructor(store: PartitionStore) {
    this.store = store;
  }

  /**
   * The incarnation and last commit of this node's store. A message that carries them is sent only
   * after the commit is durable.
   */
  get own(): StoreProgress {
    const { incarnation, commitNumber } = this.store;
    return { incarnation, commitNumber };
  }

  /**
   * The store's incarnation and last commit number as they will be after the current turn.
   * Replicated writes carry these values. The number stays the same if the turn commits nothing, as
   * when the node already has a forwarded write.
   *
   * A replicated write may be sent before its commit is durable, so a power loss can lose a commit
   * that peers have seen. The store always starts a new incarnation in that case (see
   * `lib/core/store/opening.ts`).
   */
  get next(): StoreProgress {
    const { incarnation, commitNumber, hasUncommitted } = this.store;
    return { incarnation, commitNumber: hasUncommitted ? commitNumber + 1 : commitNumber };
  }

  /** Records the store incarnation and commit number that a member reported in a message. */
  observe(member: ActorAddress, progress: StoreProgress): void {
    const known = this.observed.get(member) ?? [];
    // This is the fast path, which every replicated write takes.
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
   * Returns the most recently seen incarnation of a member's store with its latest commit, or
   * `null` if none is known.
   */
  of(member: ActorAddress): StoreProgress | null {
    return this.observed.get(member)?.[0] ?? null;
  }

  /**
   * True if a peer has seen a later commit than this store has, which means that the store was
   * rolled back.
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
