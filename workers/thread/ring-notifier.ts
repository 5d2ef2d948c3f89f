/**
 * Notifies the host when a node of this thread has a new view of the ring, or has completed a ring
 * change. The host needs this to save the membership and to retire nodes that have left.
 *
 * Invariant: the host is notified only of ring state that is already durable in the node's store.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { MembershipState, MembershipView } from '../../lib/core/ring/membership.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import type { TurnRunner } from '../../lib/core/runtime/turn.ts';
import { nodeOf } from './open-node.ts';

/**
 * The minimum interval between checks of the nodes, because checking whether a ring change is
 * complete is expensive.
 */
const CHECK_INTERVAL_MS = 50;

/** The ring state of a node that was last reported to the host. */
interface RingNotice {
  readonly view: MembershipView;
  readonly isAtRest: boolean;
}

export class RingNotifier {
  private readonly notify: (
    address: ActorAddress,
    state: MembershipState,
    isAtRest: boolean,
  ) => void;
  private readonly notified = new Map<ActorAddress, RingNotice>();
  /** The nodes that the current round of checks has not reached, because an fsync was pending. */
  private readonly postponed = new Set<ActorAddress>();
  private nextRoundMs = 0;

  constructor(notify: RingNotifier['notify']) {
    this.notify = notify;
  }

  /**
   * Reports each node whose ring state has changed. Call this before every turn. A node with a
   * pending fsync is checked again on each call, because under a steady stream of writes
   * its store is durable only for a moment after each fsync.
   */
  send(nowMs: number, nodes: Pick<TurnRunner, 'all'>): void {
    const isNewRound = nowMs >= this.nextRoundMs;
    if (isNewRound) {
      this.nextRoundMs = nowMs + CHECK_INTERVAL_MS;
      this.postponed.clear();
    } else if (this.postponed.size === 0) return;
    for (const cell of nodes.all()) {
      if (isNewRound || this.postponed.delete(cell.self)) this.check(cell);
    }
  }

  private check(cell: NodeCell): void {
    const { self: address, store, hasStarted } = cell;
    if (!hasStarted) return;
    const actor = nodeOf(cell);
    const view = actor.ring.current;
    const notified = this.notified.get(address);
    // A node that has completed its ring change stays in that state until its view changes, so the
    // slow check below is skipped.
    if (notified?.view === view && notified.isAtRest) return;
    if (store.durableNumber < store.commitNumber) {
      this.postponed.add(address);
      return;
    }
    const isAtRest = actor.isRingAtRest;
    if (notified?.view === view && !isAtRest) return;
    this.notified.set(address, { view, isAtRest });
    this.notify(address, actor.gossip.record.state, isAtRest);
  }

  /**
   * Forgets what was reported for a node, so that its state is reported again. Call this when the
   * node starts.
   */
  forget(address: ActorAddress): void {
    this.notified.delete(address);
  }
}
