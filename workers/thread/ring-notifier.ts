/** Notifies the host of ring changes. */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { MembershipState, MembershipView } from '../../lib/core/ring/membership.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import { nodeOf } from './open-node.ts';

/** Nodes are checked at most this often, because checking whether one is at rest takes time. */
const CHECK_INTERVAL_MS = 50;

/** The last news of a node that the host was told. */
interface RingNotice {
  readonly view: MembershipView;
  readonly isAtRest: boolean;
}

/**
 * Tells the host when a node of this thread has learned something about the ring, or has completed
 * a ring change. The host needs this to save the membership and to retire nodes that have left.
 */
export class RingNotifier {
  private readonly notify: (
    address: ActorAddress,
    state: MembershipState,
    isAtRest: boolean,
  ) => void;
  private readonly notified = new Map<ActorAddress, RingNotice>();
  /** When {@link send} is to be called next. */
  dueMs = 0;

  constructor(notify: RingNotifier['notify']) {
    this.notify = notify;
  }

  /** Call this before a turn. Nodes with a commit that is not synced yet are left for the next time. */
  send(nowMs: number, cells: Iterable<NodeCell>): void {
    this.dueMs = nowMs + CHECK_INTERVAL_MS;
    for (const cell of cells) {
      const { self: address, store, hasStarted } = cell;
      if (store.durableNumber < store.commitNumber || !hasStarted) continue;
      const actor = nodeOf(cell);
      const view = actor.ring.current;
      const notified = this.notified.get(address);
      // A node at rest stays so until its view changes, so the slow check below is not needed.
      if (notified?.view === view && notified.isAtRest) continue;
      const isAtRest = actor.isRingAtRest;
      if (notified?.view === view && !isAtRest) continue;
      this.notified.set(address, { view, isAtRest });
      this.notify(address, actor.gossip.record.state, isAtRest);
    }
  }

  /** Call this when a node starts: the host then knows nothing of its new life. */
  forget(address: ActorAddress): void {
    this.notified.delete(address);
  }
}
