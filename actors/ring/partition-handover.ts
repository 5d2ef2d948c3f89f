/**
 * Handover: removes the records that this node no longer replicates, once all their replica nodes
 * have them (Dynamo §4.9: "upon the confirmation from X transfer the appropriate set of keys").
 * Those nodes usually have them already, so this node offers keys with digests, and sends only the
 * missing records.
 *
 * An offer lists keys of a single range, so they all have the same replica nodes. If a message is
 * lost or a replica node is down, the records stay and are offered again.
 *
 * Invariants:
 * 1. A record is removed only after each of its replica nodes has confirmed that it has committed
 *    that record or one that includes it. The first of them also verifies its value, because a
 *    stored digest does not prove that the value is intact.
 * 2. A record that has changed since it was offered stays.
 * 3. A leaving node requests its departure only when it stores neither records nor hints.
 * 4. Corrupt application data is removed only if the partition's first replica node has an intact
 *    record of the key. Until then, it blocks the end of the ring change.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import {
  type ReplicaPutReply,
  rangeOwed,
  replicaPut,
  statusOfWrite,
  type TransferOffer,
  type TransferOfferReply,
  transferOffer,
  transferOfferReply,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES, writeDigest } from '../../lib/core/store/digest.ts';
import { digestOfEntry, isDigestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import { CORRUPT, type OutlineSource } from '../../lib/core/store/partition-store.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import { isDataKey } from '../replica/partition-trees.ts';
import { PartitionWalk } from '../replica/partition-walk.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { RecordRemoval } from '../replica/record-removal.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { StoredKeyCursor } from '../replica/stored-key-cursor.ts';

interface PartitionHandoverOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'owners'>;
  readonly outlines: OutlineSource;
  readonly replica: Pick<Replica, 'read' | 'epochOf' | 'observeEpoch'>;
  readonly removal: Pick<RecordRemoval, 'release'>;
  readonly trees: Pick<RangeTrees, 'strayPartitions' | 'isOwner' | 'mayOwnCorrupt' | 'markCorrupt'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly losses: Pick<LossDetector, 'detectLoss'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<Limits, 'syncCountMax'>;
}

/** A node's counters for the records that it gives up after a ring change. */
export interface ReleaseCounters {
  /**
   * The number of records that this node deleted because a membership change assigned their keys to
   * other nodes.
   */
  releasedCount: number;
  /**
   * The number of records that this node copied to a newly responsible node after a membership
   * change, because that node was still missing them when this node was about to delete its own
   * replica.
   */
  releaseSentCount: number;
}

/** A batch of keys that this node has offered to all their replica nodes. */
interface Offer {
  readonly partition: PartitionId;
  readonly keys: readonly RecordKey[];
  /** The digest of each key's record. */
  readonly digests: Uint8Array;
  /** True if all the records are corrupt, so that their digests are unknown. */
  readonly isCorrupt: boolean;
  /** The replica nodes that have not yet reported which records they are missing. */
  readonly unanswered: Map<RequestId, ActorAddress>;
  /**
   * The indexes of the keys that some replica node did not store. These records are not removed.
   */
  readonly rejected: Set<number>;
  /** When the offer or the latest of its records was sent. */
  sentMs: number;
}

/** Loss detection starts if a replica node has not replied within this time. */
const REPLY_TIMEOUT_MS = 2000;
/**
 * The tick intervals while there are records to hand over, while the handover is paused, and after
 * a failed attempt.
 */
const WORK_MS = 10;
const PAUSED_POLL_MS = 200;
const RETRY_MS = 500;
/**
 * Limits the search for records to hand over. One step reads at most this many times the number of
 * keys that fit in an offer.
 */
const READS_PER_KEY = 4;
/** An offer ends once its records reach this size, which bounds what a receiver reads in one turn. */
const OFFER_BYTES_MAX = 1024 * 1024;

export class PartitionHandover {
  private readonly options: PartitionHandoverOptions;
  private readonly walk: PartitionWalk;
  private offer: Offer | null = null;
  /**
   * The records in flight to replica nodes that were missing them. `index` is the key's position in
   * the offer.
   */
  readonly sent = new Map<RequestId, { readonly owner: ActorAddress; readonly index: number }>();
  /**
   * True while rebalancing is paused, so that no further records are offered to their new replica
   * nodes.
   */
  isPaused = false;
  /** The position at which the search for misplaced records continues. */
  private position: { readonly partition: PartitionId; readonly after: RecordKey | null } | null =
    null;
  /** The partitions with a corrupt record that no replica node has confirmed. */
  private readonly unconfirmed = new Set<PartitionId>();
  private readonly abandoned = new Set<PartitionId>();
  readonly counters: ReleaseCounters = { releasedCount: 0, releaseSentCount: 0 };

  constructor(options: PartitionHandoverOptions) {
    this.options = options;
    // An offer usually ends early in a large page, whose rest would be read again.
    this.walk = new PartitionWalk(options.outlines);
  }

  get isIdle(): boolean {
    return this.offer === null && this.nextPartition(null) === null;
  }

  /** The partitions in which this node stores records that belong to other nodes. */
  get strays(): PartitionId[] {
    return this.options.trees.strayPartitions();
  }

  /** The partitions in {@link strays} with a corrupt record that may be its key's only replica. */
  get blocked(): PartitionId[] {
    return this.strays.filter((partition) => this.unconfirmed.has(partition));
  }

  /** Gives up the corrupt records of a {@link blocked} partition. The simulator uses this. */
  acceptLoss(partition: PartitionId): void {
    this.abandoned.add(partition);
  }

  /**
   * Abandons the batch of keys that is being offered to their replica nodes, because they may now
   * have different ones.
   */
  onRingChanged(): void {
    this.withdrawOffer();
    this.position = null;
    this.unconfirmed.clear();
    this.abandoned.clear();
  }

  private withdrawOffer(): void {
    this.offer = null;
    this.sent.clear();
  }

  /**
   * Advances the handover. If an offer of keys is in flight, this checks for a loss. Otherwise, it
   * offers the next batch of keys to their replica nodes.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { offer } = this;
    if (offer !== null) {
      if (!this.isLost(context, offer)) return context.sliceOf(WORK_MS);
      context.probe.sometimes('handover: a replica node does not respond', true);
      this.withdrawOffer();
      return RETRY_MS;
    }
    this.position ??= this.firstPosition();
    if (this.position === null) return Number.POSITIVE_INFINITY;
    if (this.isPaused) return PAUSED_POLL_MS;
    return this.makeOffer(context, this.position) ? context.sliceOf(WORK_MS) : RETRY_MS;
  }

  /** True if one of the replies that an offer still needs will not arrive. */
  private isLost(context: Context, { unanswered, sentMs }: Offer): boolean {
    if (context.nowMs - sentMs < REPLY_TIMEOUT_MS) return false;
    const owners = [
      ...unanswered.values(),
      ...Array.from(this.sent.values(), ({ owner }) => owner),
    ];
    return owners.some((owner) => this.options.losses.detectLoss(context, owner, sentMs));
  }

  private firstPosition(): PartitionHandover['position'] {
    const partition = this.nextPartition(null);
    return partition === null ? null : { partition, after: null };
  }

  /**
   * Returns the first partition after `after` with records that belong to other nodes. If `after`
   * is `null`, the search starts at the beginning.
   */
  private nextPartition(after: PartitionId | null): PartitionId | null {
    return this.strays.find((partition) => partition > (after ?? -1)) ?? null;
  }

  /**
   * Offers the next batch of misplaced records to their replica nodes.
   * @returns `false` if the next attempt should wait, because a node is down or records are corrupt
   */
  private makeOffer(
    context: Context,
    { partition, after }: NonNullable<PartitionHandover['position']>,
  ): boolean {
    const { trees, limits } = this.options;
    const keys: RecordKey[] = [];
    const digests = new Uint8Array(limits.syncCountMax * DIGEST_BYTES);
    const corruptKeys: RecordKey[] = [];
    let factor: number | null = null;
    let bytes = 0;
    const keyCountMax = context.sliceOf(limits.syncCountMax);
    const countMax = READS_PER_KEY * keyCountMax;
    const last = this.walk.walk(partition, { after, through: null }, countMax, (entry) => {
      const { key, record } = entry;
      if (record === CORRUPT) {
        // If this node may be a replica node of the corrupt record, it keeps the record for repair.
        // The record must be marked as corrupt, or it would count as belonging to other nodes.
        trees.markCorrupt(partition, key);
        if (trees.mayOwnCorrupt(partition)) return true;
        const isAbandoned = this.abandoned.has(partition);
        if (isDataKey(key) && !isAbandoned) corruptKeys.push(key);
        else this.discardCorrupt(context, partition, key);
        return corruptKeys.length < limits.syncCountMax;
      }
      const replicationFactor = replicationFactorOf(record);
      if (trees.isOwner({ partition, replicationFactor })) return true;
      factor ??= replicationFactor;
      // Records with another replication factor have different replica nodes, so a later pass
      // offers them.
      if (factor !== replicationFactor) return true;
      writeDigest(digests, keys.length * DIGEST_BYTES, digestOfEntry(entry));
      keys.push(key);
      bytes += sizeOfEntry(entry);
      return keys.length < keyCountMax && bytes < OFFER_BYTES_MAX;
    });
    const next = last === null ? this.nextPartition(partition) : partition;
    this.position = next === null ? null : { partition: next, after: last };
    if (factor !== null) {
      const offered = digests.slice(0, keys.length * DIGEST_BYTES);
      return this.sendOffer(context, factor, {
        partition,
        keys,
        digests: offered,
        isCorrupt: false,
      });
    }
    if (corruptKeys.length === 0) return true;
    // The replication factor is unreadable, but the first replica node is the same for all factors.
    const unknown = new Uint8Array(corruptKeys.length * DIGEST_BYTES);
    this.sendOffer(context, 1, { partition, keys: corruptKeys, digests: unknown, isCorrupt: true });
    return false;
  }

  /** @returns `false` if one of the replica nodes is down */
  private sendOffer(
    context: Context,
    factor: number,
    batch: Pick<Offer, 'partition' | 'keys' | 'digests' | 'isCorrupt'>,
  ): boolean {
    const { peers, ring, self, ids, replica } = this.options;
    const { partition, keys, digests, isCorrupt } = batch;
    const owners = ring.owners(partition, factor).filter((owner) => owner !== self);
    if (owners.some((owner) => peers.isDown(owner))) return false;
    const unanswered = new Map(owners.map((owner) => [ids.take(), owner]));
    const rejected = new Set<number>();
    this.offer = { ...batch, unanswered, rejected, sentMs: context.nowMs };
    const epoch = replica.epochOf(partition);
    for (const [requestId, owner] of unanswered) {
      const check = isCorrupt ? 'any' : owner === owners[0] ? 'value' : 'digest';
      context.send(owner, transferOffer({ requestId, partition, epoch, keys, digests, check }));
    }
    return true;
  }

  private discardCorrupt(context: Context, partition: PartitionId, key: RecordKey): void {
    context.probe.sometimes('handover: a record is corrupt', true);
    if (this.options.removal.release(partition, { key, record: CORRUPT }))
      this.requestSync(context, partition);
  }

  /** Asks the partition's first replica node to run anti-entropy. */
  private requestSync(context: Context, partition: PartitionId): void {
    const { ring, self } = this.options;
    for (const owner of ring.owners(partition, 1)) {
      if (owner !== self) context.send(owner, rangeOwed({ partition }));
    }
  }

  // ------------------------------------------------------ receiving other nodes' offers of records

  /** Replies to an offer with the keys for which this node does not have the offered record. */
  onTransferOffer(context: Context, source: ActorAddress, message: TransferOffer): void {
    const { replica, ring, self } = this.options;
    const { requestId, partition, epoch, keys, digests, check } = message;
    // If the offering node gets no reply, it keeps its records.
    if (!replica.observeEpoch(context, partition, epoch)) return;
    const wanted = new Uint8Array(Math.ceil(keys.length / 8));
    const stored = new StoredKeyCursor(this.options.outlines, partition).expect(keys.length);
    for (const [index, key] of keys.entries()) {
      const entry = stored.find(key);
      const isHeld =
        entry?.record instanceof Uint8Array &&
        (check === 'any' || isDigestOfEntry(digests, index * DIGEST_BYTES, entry)) &&
        ring.owners(partition, replicationFactorOf(entry.record)).includes(self) &&
        (check === 'digest' ||
          entry.complete === undefined ||
          replica.read(partition, key) !== CORRUPT);
      if (!isHeld) wanted[index >> 3]! |= 1 << (index & 7);
    }
    context.send(
      source,
      transferOfferReply({ requestId, wanted, epoch: replica.epochOf(partition) }),
    );
  }

  // ------------------------------------------------------- handling the replies to offered records

  onTransferOfferReply(context: Context, source: ActorAddress, message: TransferOfferReply): void {
    const { offer } = this;
    if (offer === null || offer.unanswered.get(message.requestId) !== source) return;
    const { replica, ids } = this.options;
    const { partition, keys, unanswered } = offer;
    // The reply is ignored if this node cannot store the reply's GC epoch. A node must store an
    // epoch before it sends records with that epoch.
    if (!replica.observeEpoch(context, partition, message.epoch)) return;
    unanswered.delete(message.requestId);
    for (const [index, key] of keys.entries()) {
      if ((message.wanted[index >> 3]! & (1 << (index & 7))) === 0) continue;
      const record = replica.read(partition, key);
      if (!(record instanceof Uint8Array)) {
        offer.rejected.add(index);
        continue;
      }
      context.probe.sometimes('handover: a replica node is missing a record', true);
      const requestId = ids.take();
      this.sent.set(requestId, { owner: source, index });
      offer.sentMs = context.nowMs;
      this.counters.releaseSentCount++;
      const epoch = replica.epochOf(partition);
      const copies = [{ partition, key, epoch, hintFor: null, record }];
      context.send(source, replicaPut({ requestId, progress: null, answer: 'synced', copies }));
    }
    this.endIfDone(context, offer);
  }

  /** Handles the reply to one of the records in {@link sent}. */
  onReplicaPutReply(context: Context, source: ActorAddress, message: ReplicaPutReply): void {
    const { offer } = this;
    const sent = this.sent.get(message.requestId);
    if (offer === null || sent?.owner !== source) return;
    this.sent.delete(message.requestId);
    const { status, epoch } = statusOfWrite(message, 0);
    if (status !== 'stored') offer.rejected.add(sent.index);
    this.options.replica.observeEpoch(context, offer.partition, epoch);
    this.endIfDone(context, offer);
  }

  private endIfDone(context: Context, offer: Offer): void {
    if (offer.unanswered.size > 0 || this.sent.size > 0) return;
    this.offer = null;
    const { outlines, removal } = this.options;
    const { partition, keys, digests, rejected, isCorrupt } = offer;
    if (isCorrupt && rejected.size > 0) {
      this.unconfirmed.add(partition);
      // Another replica node may have the records that the first one lacks.
      this.requestSync(context, partition);
    }
    const stored = new StoredKeyCursor(outlines, partition).expect(keys.length);
    for (const [index, key] of keys.entries()) {
      const entry = stored.find(key);
      if (rejected.has(index) || entry === null) continue;
      if (isCorrupt && entry.record === CORRUPT) this.discardCorrupt(context, partition, key);
      if (isCorrupt || entry.record === CORRUPT) continue;
      const isSame = isDigestOfEntry(digests, index * DIGEST_BYTES, entry);
      context.probe.sometimes('handover: a record changes after it is offered', !isSame);
      if (isSame && removal.release(partition, entry)) this.counters.releasedCount++;
    }
    context.probe.sometimes('handover: records move to their new replica nodes', true);
  }
}
