/**
 * Notifies the host when a node of this thread has a new view of the ring, or has completed a ring
 * change. The host needs this to save the membership and to retire nodes that have left.
 *
 * Invariant: the host is notified only of ring state that is already durable in the node's store.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { MembershipState, MembershipView } from '../../lib/core/ring/membership.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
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
  /** The time at which {@link send} should next check the nodes for ring changes. */
  dueMs = 0;

  constructor(notify: RingNotifier['notify']) {
    this.notify = notify;
  }

  /**
   * Reports each node whose ring state has changed. Call this before a turn. Nodes with a commit
   * that is not durable yet wait for a later call.
   */
  send(nowMs: number, cells: Iterable<NodeCell>): void {
    this.dueMs = nowMs + CHECK_INTERVAL_MS;
    for (const cell of cells) {
      const { self: address, store, hasStarted } = cell;
      if (store.durableNumber < store.commitNumber || !hasStarted) continue;
      const actor = nodeOf(cell);
      const view = actor.ring.current;
      const notified = this.notified.get(address);
      // A node that has completed its ring change stays in that state until its view changes, so
      // the slow check below is skipped.
      if (notified?.view === view && notified.isAtRest) continue;
      const isAtRest = actor.isRingAtRest;
      if (notified?.view === view && !isAtRest) continue;
      this.notified.set(address, { view, isAtRest });
      this.notify(address, actor.gossip.record.state, isAtRest);
    }
  }

  /**
   * Forgets what was reported for a node, so that its state is reported again. Call this when the
   * node starts.
   */
  forget(address: ActorAddress): void {
    this.notified.delete(address);
  }
}
