/**
 * The ring and its members as a node knows them. It is kept in the node's store, so that the node
 * goes by it after a restart too. `lib/core/ring/membership.ts` says what members agree on, and why that
 * is safe.
 *
 * Invariant: what cannot be stored, because the disk is full, is not told to others.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { Membership, type MembershipRecord } from '../../lib/core/ring/membership.ts';
import {
  decodeMembershipRecord,
  encodeMembershipRecord,
} from '../../lib/core/ring/membership-codec.ts';
import type { RingCache } from '../../lib/core/ring/ring-cache.ts';
import { RingView } from '../../lib/core/ring/ring-view.ts';
import type { RecordSpace } from '../../lib/core/store/contract.ts';

/** The note of the ring is kept with partition 0. */
const RING = 'ring' as RecordKey;
const NODE = 0 as PartitionId;

export class KnownRing {
  private readonly metadata: RecordSpace;
  readonly membership: Membership;
  /** Where this node's requests go. */
  readonly view: RingView;
  /** The store has all that the node knows. Only then may the node tell others. */
  isSaved: boolean;

  /**
   * @param known What the host knows of the ring. It is merged with what the store has.
   */
  constructor(
    self: ActorAddress,
    known: MembershipRecord,
    metadata: RecordSpace,
    rings: RingCache,
  ) {
    const saved = metadata.get(NODE, RING);
    const record = saved instanceof Uint8Array ? decodeMembershipRecord(saved) : known;
    this.metadata = metadata;
    this.membership = new Membership(self, record, rings.applyChanges);
    this.isSaved = !this.membership.merge(known.state);
    this.view = new RingView(this.membership.view, rings);
  }

  save(): void {
    this.isSaved ||= this.metadata.put(NODE, RING, encodeMembershipRecord(this.membership.record));
  }
}
