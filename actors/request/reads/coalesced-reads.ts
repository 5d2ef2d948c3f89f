/**
 * Answers equal reads of one turn together: the first one asks the replicas, and its answer goes to
 * all clients. So a key that every client reads costs little more than any other. There are no extra
 * copies of such keys on further nodes: with W=N a read of one copy sees every acknowledged write, and
 * an extra copy would break that.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { ClientGet } from '../../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { CoordinatedGet } from './coordinated-get.ts';

/** This many reads can be joined at a time. */
const JOINABLE_COUNT = 256;

export class CoalescedReads {
  /** The latest read of each index, until it is answered. */
  private readonly latest = new Array<CoordinatedGet | null>(JOINABLE_COUNT).fill(null);

  /** From now on equal reads can join this one. */
  open(request: CoordinatedGet): void {
    this.latest[indexOf(request.message)] = request;
  }

  /** The read is answered, so none can join it. */
  close(request: CoordinatedGet): void {
    const index = indexOf(request.message);
    if (this.latest[index] === request) this.latest[index] = null;
  }

  /**
   * Adds a client to an equal read that began in the same turn.
   *
   * The client misses no write by that. Its request was in the mailbox when the turn began. So
   * every write that was acknowledged before the request was sent had reached W nodes before this
   * turn. The other read looks at this node's copy in this turn and asks the replicas after it, so
   * it finds such a write. In a later turn that does not hold: a write may be acknowledged between
   * a replica's answer and the next read.
   *
   * @returns `false` if there is no such read
   */
  join(context: Context, client: ActorAddress, message: ClientGet, view: MembershipView): boolean {
    const request = this.latest[indexOf(message)]!;
    if (request === null || request.turn !== context.turn) return false;
    if (request.view !== view || !isEqual(request.message, message)) {
      return false;
    }
    context.probe.sometimes('coordinator: a read joins another one', true);
    request.joined ??= [];
    request.joined.push({ client, requestId: message.requestId });
    return true;
  }
}

/** The keys of a partition share an index. Reads of a popular key still meet there often enough. */
function indexOf({ partition }: ClientGet): number {
  return partition % JOINABLE_COUNT;
}

/** True if both reads ask for the same, with the same timeout. */
function isEqual(a: ClientGet, b: ClientGet): boolean {
  return (
    a.key === b.key &&
    a.replicationFactor === b.replicationFactor &&
    a.readQuorum === b.readQuorum &&
    a.primaryQuorum === b.primaryQuorum &&
    a.isStrict === b.isStrict &&
    a.fanout === b.fanout &&
    a.timeoutMs === b.timeoutMs &&
    b.required.length === 0
  );
}
