/**
 * Handover: removes the records that this node no longer replicates, once all their replica nodes
 * have them (Dynamo §4.9: "upon the confirmation from X transfer the appropriate set of keys").
 * Those nodes usually have them already, so this node offers keys with digests, and sends only the
 * missing records.
 *
 * One pass over the store covers all partitions with such records. An offer has the next keys of that
 * pass, and each replica node receives its share of them. If a message is lost or a replica node is
 * down, the affected records stay and the next pass offers them again. A node is not offered the keys
 * that it has confirmed by their Merkle leaves (`handover-leaves.ts`).
 *
 * The newest replica node verifies the values, because it has just stored them next to each other. On
 * the other nodes, they are scattered over the entire store. It also keeps the handovers of several
 * nodes at nearby keys (`offer-positions.ts`).
 *
 * Invariants:
 * 1. A record is removed only after each of its replica nodes has confirmed that it has committed
 *    that record or one that includes it. One of them also verifies its value, because a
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
import {
  type OfferCheck,
  type ReplicaPutReply,
  rangeOwed,
  replicaPut,
  statusOfWrite,
  type TransferOffer,
  type TransferOfferReply,
  transferOffer,
  transferOfferReply,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  DIGEST_BYTES,
  type Digest,
  encodeDigests,
  isEqualDigest,
} from '../../lib/core/store/digest.ts';
import { digestOfEntry, isDigestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type PartitionEntry,
  type PartitionKey,
} from '../../lib/core/store/partition-store.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import { isDataKey } from '../replica/partition-trees.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { RecordRemoval } from '../replica/record-removal.ts';
import { RecordWalk } from '../replica/record-walk.ts';
import type { Replica } from '../replica/replica.ts';
import { HandoverLeaves, type HandoverLeavesOptions } from './handover-leaves.ts';
import { OfferPositions } from './offer-positions.ts';

interface PartitionHandoverOptions extends HandoverLeavesOptions {
  readonly store: BatchReader;
  readonly replica: Pick<Replica, 'read' | 'epochOf' | 'observeEpoch'>;
  readonly removal: Pick<RecordRemoval, 'release'>;
  readonly trees: HandoverLeavesOptions['trees'] &
    Pick<RangeTrees, 'strayPartitions' | 'mayOwnCorrupt' | 'markCorrupt'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly losses: Pick<LossDetector, 'detectLoss'>;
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

interface OfferedRecord extends PartitionKey {
  readonly replicationFactor: number;
  readonly entry: PartitionEntry;
  /** The record's digest, or `null` if it is corrupt. */
  readonly digest: Digest | null;
  /** The replica nodes to which the record is offered. */
  readonly owners: readonly ActorAddress[];
  /** The number of those replica nodes that have confirmed the record. */
  confirmedCount: number;
}

/** The records of an offer that one node replicates. */
interface Share {
  readonly owner: ActorAddress;
  readonly records: OfferedRecord[];
}

/** A pass over the partitions that had misplaced records when it began. */
interface Pass {
  readonly partitions: readonly PartitionId[];
  readonly after: RecordKey | null;
}

/** A batch of keys that this node has offered to all their replica nodes. */
interface Offer {
  readonly records: readonly OfferedRecord[];
  /** The shares whose replica nodes have not yet reported which records they are missing. */
  readonly unanswered: Map<RequestId, Share>;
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
/** A handover that is ahead of others pauses for this many times the duration of its last offer. */
const AHEAD_PAUSE_FACTOR = 3;
const UNKNOWN_DIGEST: Digest = { high: 0, low: 0 };
/** An offer ends once its records reach this size, which bounds what a receiver reads in one turn. */
const OFFER_BYTES_MAX = 1024 * 1024;

export class PartitionHandover {
  private readonly options: PartitionHandoverOptions;
  private readonly walk: RecordWalk;
  readonly leaves: HandoverLeaves;
  private readonly positions = new OfferPositions();
  private offer: Offer | null = null;
  /** The earliest time of the next offer. */
  private dueMs = 0;
  /** The records in flight to replica nodes that were missing them. */
  readonly sent = new Map<
    RequestId,
    { readonly owner: ActorAddress; readonly offered: OfferedRecord }
  >();
  /**
   * True while rebalancing is paused, so that no further records are offered to their new replica
   * nodes.
   */
  isPaused = false;
  private pass: Pass | null = null;
  /** The partitions with a corrupt record that no replica node has confirmed. */
  private readonly unconfirmed = new Set<PartitionId>();
  private readonly abandoned = new Set<PartitionId>();
  readonly counters: ReleaseCounters = { releasedCount: 0, releaseSentCount: 0 };

  constructor(options: PartitionHandoverOptions) {
    this.options = options;
    this.leaves = new HandoverLeaves(options);
    this.walk = new RecordWalk(options.store, 'outlines');
  }

  get isIdle(): boolean {
    return this.offer === null && this.strays.length === 0;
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
    this.pass = null;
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
      this.endOffer(context, offer);
      return RETRY_MS;
    }
    const pass = this.pass ?? { partitions: this.strays, after: null };
    if (pass.partitions.length === 0) return Number.POSITIVE_INFINITY;
    if (this.isPaused) return PAUSED_POLL_MS;
    if (context.nowMs < this.dueMs) return Math.max(1, this.dueMs - context.nowMs);
    if (this.pass === null) this.leaves.beginPass(context, pass.partitions);
    else this.leaves.dropChanged();
    this.leaves.renewIfExpired(context);
    return this.makeOffer(context, pass) ? context.sliceOf(WORK_MS) : RETRY_MS;
  }

  /** True if one of the replies that an offer still needs will not arrive. */
  private isLost(context: Context, { unanswered, sentMs }: Offer): boolean {
    if (context.nowMs - sentMs < REPLY_TIMEOUT_MS) return false;
    const owners = new Set(
      [...unanswered.values(), ...this.sent.values()].map(({ owner }) => owner),
    );
    return [...owners].some((owner) => this.options.losses.detectLoss(context, owner, sentMs));
  }

  /**
   * Offers the next batch of misplaced records to their replica nodes.
   * @returns `false` if the next attempt should wait, because a node is down or records are corrupt
   */
  private makeOffer(context: Context, { partitions, after }: Pass): boolean {
    const { trees, limits, ring, peers, self } = this.options;
    const records: OfferedRecord[] = [];
    let [strayCount, bytes] = [0, 0];
    const countMax = context.sliceOf(limits.syncCountMax);
    const last = this.walk.walk(partitions, { after, through: null }, countMax, (entry) => {
      const { partition, key, record } = entry;
      const isCorrupt = record === CORRUPT;
      // A corrupt record's replication factor is unreadable, but the first replica node is the same
      // for all factors.
      const replicationFactor = isCorrupt ? 1 : replicationFactorOf(record);
      if (isCorrupt && !this.handleCorrupt(context, entry)) return true;
      const range = { partition, replicationFactor };
      if (trees.isOwner(range)) return true;
      strayCount++;
      const all = ring
        .ownersNewestFirst(partition, replicationFactor)
        .filter((one) => one !== self);
      if (all.length === 0 || all.some((owner) => peers.isDown(owner))) return true;
      const owners = all.filter(
        (owner) => isCorrupt || !this.leaves.isConfirmed(range, key, owner),
      );
      const digest = isCorrupt ? null : digestOfEntry(entry);
      records.push({ partition, key, replicationFactor, entry, digest, owners, confirmedCount: 0 });
      if (!isCorrupt) bytes += sizeOfEntry(entry);
      return bytes < OFFER_BYTES_MAX;
    });
    this.pass = last === null ? null : { partitions, after: last };
    if (records.length > 0) this.sendOffer(context, records);
    return strayCount === 0 || bytes > 0;
  }

  /** Keeps or discards a corrupt record, or returns `true` if it must be offered. */
  private handleCorrupt(context: Context, { partition, key }: PartitionKey): boolean {
    const { trees } = this.options;
    // If this node may be a replica node of the corrupt record, it keeps the record for repair.
    // The record must be marked as corrupt, or it would count as belonging to other nodes.
    trees.markCorrupt(partition, key);
    if (trees.mayOwnCorrupt(partition)) return false;
    if (isDataKey(key) && !this.abandoned.has(partition)) return true;
    this.discardCorrupt(context, partition, key);
    return false;
  }

  private sendOffer(context: Context, all: readonly OfferedRecord[]): void {
    const { ids, replica } = this.options;
    const shares = new Map<ActorAddress, Share>();
    for (const offered of all) {
      for (const owner of offered.owners) {
        if (!shares.has(owner)) shares.set(owner, { owner, records: [] });
        shares.get(owner)!.records.push(offered);
      }
    }
    const unanswered = new Map(Array.from(shares.values(), (share) => [ids.take(), share]));
    this.offer = { records: all, unanswered, sentMs: context.nowMs };
    for (const [requestId, { owner, records }] of unanswered) {
      const offer = transferOffer({
        requestId,
        keys: records.map(({ key }) => key),
        partitions: records.map(({ partition }) => partition),
        epochs: records.map(({ partition }) => replica.epochOf(partition)),
        digests: encodeDigests(records.map(({ digest }) => digest ?? UNKNOWN_DIGEST)),
        checks: records.map((offered) => checkOf(offered, owner)),
      });
      context.send(owner, offer);
    }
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
    const { store, replica, ring, self } = this.options;
    const { requestId, partitions, digests, checks } = message;
    const keys = message.keys.map((key, index) => ({ partition: partitions[index]!, key }));
    // If the offering node gets no reply, it keeps its records.
    if (!this.observeEpochs(context, keys, message.epochs)) return;
    const wanted = new Uint8Array(Math.ceil(keys.length / 8));
    const want = (index: number) => (wanted[index >> 3]! |= 1 << (index & 7));
    const entries = store.getOutlines(keys);
    const unverified: number[] = [];
    for (const [index, entry] of entries.entries()) {
      const { partition, key } = keys[index]!;
      const check = checks[index];
      const isHeld =
        entry?.record instanceof Uint8Array &&
        (check === 'any' || isDigestOfEntry(digests, index * DIGEST_BYTES, entry)) &&
        ring.owners(partition, replicationFactorOf(entry.record)).includes(self) &&
        // The size of a corrupt record is unknown to the offer, so its value is read on its own.
        (check !== 'any' || replica.read(partition, key) !== CORRUPT);
      if (!isHeld) want(index);
      else if (check === 'value') unverified.push(index);
    }
    store.readRecords(unverified.map((index) => entries[index]!)).forEach((record, at) => {
      if (record === CORRUPT) want(unverified[at]!);
    });
    const epochs = partitions.map((partition) => replica.epochOf(partition));
    const isAhead =
      unverified.length > 0 && this.positions.advance(context.nowMs, source, message.keys);
    context.send(source, transferOfferReply({ requestId, wanted, epochs, isAhead }));
  }

  /** Adopts the GC epoch of each key's partition. Returns `false` if the disk is full. */
  private observeEpochs(
    context: Context,
    keys: readonly PartitionKey[],
    epochs: readonly number[],
  ): boolean {
    const { replica } = this.options;
    return keys.every(({ partition }, index) =>
      replica.observeEpoch(context, partition, epochs[index]!),
    );
  }

  // ------------------------------------------------------- handling the replies to offered records

  onTransferOfferReply(context: Context, source: ActorAddress, message: TransferOfferReply): void {
    const { offer } = this;
    const share = offer?.unanswered.get(message.requestId);
    if (offer === null || share?.owner !== source) return;
    const { replica, ids } = this.options;
    // The reply is ignored if this node cannot store the reply's GC epoch. A node must store an
    // epoch before it sends records with that epoch.
    if (!this.observeEpochs(context, share.records, message.epochs)) return;
    offer.unanswered.delete(message.requestId);
    if (message.isAhead) {
      const tookMs = Math.max(context.sliceOf(WORK_MS), context.nowMs - offer.sentMs);
      this.dueMs = context.nowMs + Math.min(RETRY_MS, AHEAD_PAUSE_FACTOR * tookMs);
    }
    const unconfirmed = new Set<PartitionId>();
    for (const [index, offered] of share.records.entries()) {
      if ((message.wanted[index >> 3]! & (1 << (index & 7))) === 0) {
        offered.confirmedCount++;
        continue;
      }
      const { partition, key } = offered;
      const record = replica.read(partition, key);
      if (!(record instanceof Uint8Array)) {
        if (offered.digest === null) unconfirmed.add(partition);
        continue;
      }
      context.probe.sometimes('handover: a replica node is missing a record', true);
      const requestId = ids.take();
      this.sent.set(requestId, { owner: source, offered });
      offer.sentMs = context.nowMs;
      this.counters.releaseSentCount++;
      const epoch = replica.epochOf(partition);
      const copies = [{ partition, key, epoch, hintFor: null, record }];
      context.send(source, replicaPut({ requestId, progress: null, answer: 'synced', copies }));
    }
    for (const partition of unconfirmed) {
      this.unconfirmed.add(partition);
      // Another replica node may have the records that the first one lacks.
      this.requestSync(context, partition);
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
    if (status === 'stored') sent.offered.confirmedCount++;
    this.options.replica.observeEpoch(context, sent.offered.partition, epoch);
    this.endIfDone(context, offer);
  }

  private endIfDone(context: Context, offer: Offer): void {
    if (offer.unanswered.size === 0 && this.sent.size === 0) this.endOffer(context, offer);
  }

  /** Removes the unchanged records that all their replica nodes have confirmed. */
  private endOffer(context: Context, { records }: Offer): void {
    this.withdrawOffer();
    const { store, removal } = this.options;
    const confirmed = records.filter((each) => each.confirmedCount === each.owners.length);
    const uncertain: OfferedRecord[] = [];
    this.leaves.dropChanged();
    for (const offered of confirmed) {
      if (offered.digest === null || !this.leaves.isUnchanged(offered)) uncertain.push(offered);
      else if (removal.release(offered.partition, offered.entry)) this.counters.releasedCount++;
    }
    for (const [index, entry] of store.getOutlines(uncertain).entries()) {
      const { partition, key, digest } = uncertain[index]!;
      if (entry === null) continue;
      if (digest === null && entry.record === CORRUPT) this.discardCorrupt(context, partition, key);
      if (digest === null || entry.record === CORRUPT) continue;
      const isSame = isEqualDigest(digest, digestOfEntry(entry));
      context.probe.sometimes('handover: a record changes after it is offered', !isSame);
      if (isSame && removal.release(partition, entry)) this.counters.releasedCount++;
    }
    this.leaves.onRemoved();
    context.probe.sometimes(
      'handover: records move to their new replica nodes',
      confirmed.length > 0,
    );
  }
}

function checkOf({ digest, owners }: OfferedRecord, owner: ActorAddress): OfferCheck {
  if (digest === null) return 'any';
  return owner === owners[0] ? 'value' : 'digest';
}
