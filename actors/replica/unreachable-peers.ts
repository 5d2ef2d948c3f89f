/**
 * The members that a node believes to be on the other side of a network partition, according to a
 * reachability survey (see `reachability-survey.ts`).
 *
 * Unlike the verdict `down`, this belief may come from another node, so it never causes a request to be
 * rejected. Requests are still sent to unreachable replica nodes, but a sloppy quorum does not wait for them.
 *
 * Invariant: a reply from any of the members empties the list, because the partition has changed.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { includesSorted } from '../../lib/core/base/search.ts';

export class UnreachablePeers {
  /** The members, in address order. */
  members: readonly ActorAddress[] = [];

  get isEmpty(): boolean {
    return this.members.length === 0;
  }

  has(peer: ActorAddress): boolean {
    return includesSorted(this.members, peer);
  }

  /** Removes one member, without any conclusion about the others. */
  delete(peer: ActorAddress): void {
    if (this.has(peer)) this.members = this.members.filter((member) => member !== peer);
  }

  onReply(peer: ActorAddress): void {
    if (this.has(peer)) this.members = [];
  }
}
