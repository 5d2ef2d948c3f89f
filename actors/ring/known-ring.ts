/**
 * A node's persistent view of the ring and its members, which is kept in its store and survives
 * restarts. `lib/core/ring/membership.ts` describes the membership protocol and why it is safe.
 *
 * Invariant: state that cannot be stored because the disk is full is not sent to other nodes.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { Membership, type MembershipRecord } from '../../lib/core/ring/membership.ts';
import {
  decodeMembershipRecord,
  encodeMembershipRecord,
} from '../../lib/core/ring/membership-codec.ts';
import type { RingCache } from '../../lib/core/ring/ring-cache.ts';
import { RingView } from '../../lib/core/ring/ring-view.ts';
import type { RecordSpace } from '../../lib/core/store/partition-store.ts';

/** The metadata key of the membership record, which is stored under partition 0. */
const RING = 'ring' as RecordKey;
const NODE = 0 as PartitionId;

export class KnownRing {
  private readonly metadata: RecordSpace;
  readonly membership: Membership;
  /** The ring that this node uses to route its requests. */
  readonly view: RingView;
  /**
   * True if the membership state is persisted, except perhaps for recent progress of other members.
   * Only then may the node send it to others.
   */
  isSaved: boolean;

  /** @param known The membership as the host knows it, which is merged with the stored state. */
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
    this.isSaved = record === known || !this.membership.merge(known.state);
    this.view = new RingView(this.membership.view, rings);
  }

  save(): void {
    this.isSaved ||= this.metadata.put(NODE, RING, encodeMembershipRecord(this.membership.record));
  }
}
