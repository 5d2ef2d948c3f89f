/**
 * Read coalescing: identical reads that arrive in the same turn share one quorum read, whose
 * response goes to all their clients. A hot key therefore costs little more than any other. Hot
 * keys get no additional replicas, because with W=N a read of any one replica must see every
 * acknowledged write.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { ClientGet } from '../../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { CoordinatedGet } from './coordinated-get.ts';

/** The number of entries in the table of reads that others can join. */
const JOINABLE_COUNT = 256;

export class CoalescedReads {
  /**
   * A hash table of the reads that identical reads can still join. Each entry holds the latest read
   * with that {@link indexOf}, until the read responds.
   */
  private readonly latest = new Array<CoordinatedGet | null>(JOINABLE_COUNT).fill(null);

  /** Allows identical reads to join this read. */
  open(request: CoordinatedGet): void {
    this.latest[indexOf(request.message)] = request;
  }

  /** Stops other reads from joining this read, which has responded. */
  close(request: CoordinatedGet): void {
    const index = indexOf(request.message);
    if (this.latest[index] === request) this.latest[index] = null;
  }

  /**
   * Adds a client to an identical read that began in the same turn.
   *
   * The client cannot miss a write. Its request was in the mailbox when the turn began, so every
   * write that was acknowledged before the request had reached W nodes before this turn. The other
   * read accesses the local replica in this turn and the other replicas after it, so it finds such
   * a write. That does not hold in a later turn, because a write can be acknowledged between a
   * replica's reply and the next read.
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

/**
 * Returns the table index for a read. All keys of a partition share an index, which still coalesces
 * reads of a hot key often enough.
 */
function indexOf({ partition }: ClientGet): number {
  return partition % JOINABLE_COUNT;
}

/**
 * True if read `b` can share the result of read `a`. Both must have the same key, quorums and
 * timeout. In addition, `b` must not require a minimum version for its session.
 */
function isEqual(a: ClientGet, b: ClientGet): boolean {
  return (
    a.key === b.key &&
    a.replicationFactor === b.replicationFactor &&
    a.readQuorum === b.readQuorum &&
    a.quorumRule === b.quorumRule &&
    a.primaryQuorum === b.primaryQuorum &&
    a.isStrict === b.isStrict &&
    a.zone === b.zone &&
    a.fanout === b.fanout &&
    a.timeoutMs === b.timeoutMs &&
    b.required.length === 0
  );
}
