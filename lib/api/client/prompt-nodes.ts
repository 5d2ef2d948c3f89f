/**
 * Selects the nodes that must acknowledge a round of direct writes without delay. Each of them costs
 * a log write and an fsync, so the selection reuses the same nodes for as many writes as it can.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { RingDisks } from '../../core/ring/disks.ts';
import type { NodeDelays } from '../../core/runtime/node-delays.ts';

/** A node that has kept a write waiting is selected last for this long. */
const SLOW_MS = 1000;

export class PromptNodes {
  private readonly selected: ActorAddress[] = [];
  /** For each node, the time until which it counts as slow. */
  private readonly slowUntilMs: number[] = [];
  private readonly delays: NodeDelays;

  constructor(delays: NodeDelays) {
    this.delays = delays;
  }

  get isEmpty(): boolean {
    return this.selected.length === 0;
  }

  has(node: ActorAddress): boolean {
    return this.selected.includes(node);
  }

  add(node: ActorAddress): void {
    if (!this.has(node)) this.selected.push(node);
  }

  clear(): void {
    this.selected.length = 0;
  }

  /** Records that a node has kept a write waiting. */
  onSlow(node: ActorAddress, nowMs: number): void {
    this.slowUntilMs[node] = nowMs + SLOW_MS;
  }

  /**
   * Ensures that the selection contains a quorum for a write.
   *
   * @param owners The write's replica nodes.
   * @param disks If given, the quorum must include nodes on two of these disks.
   */
  addQuorum(
    owners: readonly ActorAddress[],
    quorum: number,
    disks: RingDisks | null,
    nowMs: number,
  ): void {
    if (disks === null && this.hasFastQuorum(owners, quorum, nowMs)) return;
    let first: ActorAddress | null = null;
    let hasTwoDisks = disks === null;
    /** A bitmask of the replica nodes that the quorum has so far. */
    let taken = 0;
    for (let count = 0; count < quorum || !hasTwoDisks; count++) {
      const needsOtherDisk = !hasTwoDisks && first !== null && count >= quorum - 1;
      let best = -1;
      let bestRank = Number.POSITIVE_INFINITY;
      for (let slot = 0; slot < owners.length; slot++) {
        const node = owners[slot]!;
        if ((taken & (1 << slot)) !== 0) continue;
        if (needsOtherDisk && !disks!.areApart(first!, node)) continue;
        const rank = this.rankOf(node, owners, nowMs);
        if (rank >= bestRank) continue;
        best = slot;
        bestRank = rank;
      }
      if (best < 0) return;
      const node = owners[best]!;
      taken |= 1 << best;
      first ??= node;
      hasTwoDisks ||= disks!.areApart(first, node);
      this.add(node);
    }
  }

  /** Returns true if enough selected nodes have no delay, as they do for most writes of a large round. */
  private hasFastQuorum(owners: readonly ActorAddress[], quorum: number, nowMs: number): boolean {
    let count = 0;
    for (let slot = 0; slot < owners.length && count < quorum; slot++) {
      if (this.rankOf(owners[slot]!, owners, nowMs) < 2 ** 16) count++;
    }
    return count === quorum;
  }

  /**
   * Returns a node's rank, of which the lowest is the best. Slow nodes come last, and nodes that are
   * already selected come first. The address breaks ties, so that all writes prefer the same nodes.
   */
  private rankOf(node: ActorAddress, owners: readonly ActorAddress[], nowMs: number): number {
    if (this.delays.isSlow(node, owners, nowMs)) return 2 ** 18 + this.delays.of(node, nowMs);
    const isSlow = nowMs < (this.slowUntilMs[node] ?? 0);
    return (isSlow ? 2 ** 17 : 0) + (this.has(node) ? 0 : 2 ** 16) + node;
  }
}
