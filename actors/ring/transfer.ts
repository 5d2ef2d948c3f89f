/**
 * Transfers: fill the partitions that this node comes to own with the records of their present
 * owners (Dynamo §4.9). The new owner asks one present owner for records in the order of their
 * keys, batch after batch. An owner sends only what it was asked for, and keeps no state, so no
 * range comes from two nodes at a time.
 *
 * A transfer is a shortcut. The comparison with all other owners that follows it proves that
 * everything has arrived. So whatever is lost, late or damaged costs time alone.
 *
 * The node asks for the next batch before it merges the last one, so one side reads while the other
 * writes. It asks in a turn of its own, because messages of a turn with writes wait for a sync.
 * Several partitions are read at a time, since most are small.
 *
 * Invariants:
 * 1. At most {@link READ_COUNT_MAX} batches are on their way, and as many wait to be merged, of
 *    about {@link BATCH_BYTES_MAX} each.
 * 2. A batch is taken only if it answers the last question about its partition. It continues where
 *    the one before ended.
 * 3. A partition is compared with others only when it is filled, or when its transfer was given up.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import {
  emptyPage,
  type TransferRead,
  type TransferReadReply,
  transferRead,
  transferReadReply,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type {
  TransferAction,
  TransferState,
  TransferStatus,
} from '../../lib/core/runtime/transfer.ts';
import { CORRUPT } from '../../lib/core/store/contract.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import { type RecordSource, RecordWalk } from '../replica/record-walk.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';

interface TransfersOptions {
  readonly self: ActorAddress;
  /** N of buckets that do not set it. Its owners have most of the records. */
  readonly replicationFactor: number;
  readonly ring: Pick<
    RingView,
    'present' | 'readers' | 'firstFactor' | 'settledFactor' | 'isNewOwner'
  >;
  readonly replica: RecordSource & Pick<Replica, 'repairAll' | 'epochOf' | 'observeEpoch'>;
  readonly metadata: Pick<PartitionMetadata, 'isBehind'>;
  readonly trees: Pick<RangeTrees, 'isComplete' | 'factorsOf' | 'markCorrupt'>;
  readonly peers: Pick<FailureDetector, 'healthOf'>;
  readonly admission: Pick<Admission, 'admit' | 'fraction' | 'follow'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<Limits, 'mailboxBytesMax'>;
}

/** A node's counters for partition transfers during ring changes. */
export interface TransferCounters {
  /**
   * The number of records that this node received for partitions that were newly assigned to it.
   */
  transferRecordCount: number;
  /** The total size in bytes of the records that this node received in partition transfers. */
  transferBytes: number;
  /** The number of records that this node sent to other nodes in partition transfers. */
  transferSentCount: number;
  /**
   * The number of this node's requests for records that failed while it was copying newly assigned
   * partitions from other nodes.
   */
  transferFailedCount: number;
}

interface Transfer {
  readonly partition: PartitionId;
  /** This node becomes an owner of the records whose N is in this range. */
  readonly factorMin: number;
  readonly factorMax: number;
  state: TransferState;
  source: ActorAddress | null;
  /**
   * When the question under way is given up. If there is none: the earliest time of the next one.
   */
  dueMs: number;
  /** The next batch begins after this key. */
  after: RecordKey | null;
  recordCount: number;
  bytes: number;
  /**
   * Owners that did not answer in time, or are behind. They are asked only if there is no other.
   */
  readonly avoided: Set<ActorAddress>;
  /**
   * Questions in a row without an answer. Each makes the next batch smaller and gives it more time.
   */
  timeoutCount: number;
}

/** A batch that has arrived, and is merged in the next turn. */
interface Batch {
  readonly transfer: Transfer;
  /** All keys of the batch come after this one. */
  readonly after: RecordKey | null;
  readonly content: TransferReadReply;
}

export const READ_COUNT_MAX = 4;
const BATCH_BYTES_MAX = 256 * 1024;
/**
 * The size of a batch while background work has to give way. A batch is merged in one go, and
 * requests wait for that.
 */
const BATCH_BYTES_MIN = 4 * 1024;
/** A batch takes at most this share of the mailbox, so that all batches fit. */
const MAILBOX_FRACTION = 1 / 8;
/** Records that are read for a batch at most. */
const BATCH_COUNT_MAX = 4096;
/** Records in a batch that count as one unit of background work: batches are cheap for each record. */
const RECORDS_PER_UNIT = 16;
/**
 * The time for an answer, and what is added to it for each question before that was not answered.
 */
const REPLY_TIMEOUT_MS = 2000;
const TIMEOUT_COUNT_MAX = 8;
const RETRY_MS = 50;
/** Milliseconds until the next call while there are transfers under way. */
const WORK_MS = 10;

export class Transfers {
  private readonly options: TransfersOptions;
  private readonly walk: RecordWalk;
  private transfers = new Map<PartitionId, Transfer>();
  /** Transfers that wait for a batch, by the question under way. */
  private readonly reads = new Map<RequestId, Transfer>();
  private batches: Batch[] = [];
  /** The epoch of the settled ring when the transfers began. */
  private epoch = 0;
  /** Units of background work that the last batch cost: the estimate for the next one. */
  private units = 1;
  /** The average size of a key and its record, in the last batch that this node sent. */
  private entryBytes = 128;
  /** While this is set, nothing is asked for. */
  isPaused = false;
  readonly counters: TransferCounters = {
    transferRecordCount: 0,
    transferBytes: 0,
    transferSentCount: 0,
    transferFailedCount: 0,
  };

  constructor(options: TransfersOptions) {
    this.options = options;
    this.walk = new RecordWalk(options.replica, { bytes: BATCH_BYTES_MAX / 4, countMax: 512 });
  }

  /** No batch is under way, and none can be asked for now. */
  get isIdle(): boolean {
    const transfers = [...this.transfers.values()];
    return (
      this.reads.size === 0 &&
      this.batches.length === 0 &&
      transfers.every((transfer) => this.sourceFor(transfer) === null)
    );
  }

  /**
   * True while the partition is being filled. Comparing it before that would send its records one
   * by one.
   */
  isFilling(partition: PartitionId): boolean {
    const transfer = this.transfers.get(partition);
    return transfer !== undefined && !hasEnded(transfer);
  }

  /** The transfers of the present ring change, those that have ended included. */
  list(): TransferStatus[] {
    return [...this.transfers.values()].map(({ partition, state, source, recordCount, bytes }) => {
      return { partition, state, source, recordCount, bytes };
    });
  }

  /** @returns `false` if there is no such transfer, or if it has all records already */
  control(partition: PartitionId, action: TransferAction): boolean {
    const transfer = this.transfers.get(partition);
    if (transfer === undefined || hasEnded(transfer) || transfer.state === 'merging') return false;
    if (action === 'switch' && transfer.source !== null) transfer.avoided.add(transfer.source);
    if (action === 'resume' && transfer.state !== 'paused') return true;
    const isPaused = action === 'pause' || (action === 'switch' && transfer.state === 'paused');
    this.cancelRead(transfer);
    transfer.dueMs = 0;
    transfer.state = action === 'cancel' ? 'canceled' : isPaused ? 'paused' : 'waiting';
    return true;
  }

  /**
   * The node comes to own these partitions. Transfers that are under way, or have ended since the
   * ring changed last, are kept.
   */
  fill(partitions: readonly PartitionId[]): void {
    const { ring, self } = this.options;
    const known = this.transfers;
    this.transfers = new Map();
    this.epoch = ring.present.settled.epoch;
    for (const partition of partitions) {
      const factorMin = ring.firstFactor(partition, self);
      const factorMax = Math.min(REPLICATION_FACTOR_MAX, ring.settledFactor(partition, self) - 1);
      const before = known.get(partition);
      const transfer = before?.factorMin === factorMin ? before : null;
      this.transfers.set(partition, transfer ?? createTransfer(partition, factorMin, factorMax));
    }
    this.prune();
  }

  /** Ends the transfers of partitions that the node does not come to own any more. */
  onRingChanged(): void {
    const { ring, self } = this.options;
    const isSettled = ring.present.settled.epoch !== this.epoch;
    for (const { partition, factorMin } of [...this.transfers.values()]) {
      const isNew = ring.isNewOwner(partition, self);
      const isSame = isNew && ring.firstFactor(partition, self) === factorMin;
      if (isSettled || !isSame) this.transfers.delete(partition);
    }
    this.prune();
  }

  /**
   * Forgets questions and batches of transfers that were ended: their records may not belong to
   * this node.
   */
  private prune(): void {
    const isKnown = (transfer: Transfer) => this.transfers.get(transfer.partition) === transfer;
    for (const [requestId, transfer] of this.reads) {
      if (!isKnown(transfer)) this.reads.delete(requestId);
    }
    this.batches = this.batches.filter(({ transfer }) => isKnown(transfer));
  }

  /** Ignores the answer to the question under way. */
  private cancelRead(transfer: Transfer): void {
    for (const [requestId, other] of this.reads) {
      if (other === transfer) this.reads.delete(requestId);
    }
  }

  // ---------------------------------------------------------------------------------------------- asking

  /**
   * Merges what has come, begins transfers, and gives up on owners that do not answer. @returns
   * milliseconds until the next call
   */
  tick(context: Context): number {
    for (let batch = this.batches.shift(); batch !== undefined; batch = this.batches.shift()) {
      this.merge(context, batch);
    }
    for (const [requestId, transfer] of this.reads) {
      const isDown = this.options.peers.healthOf(transfer.source!) === 'down';
      if (!isDown && context.nowMs < transfer.dueMs) continue;
      context.probe.sometimes('transfer: an owner does not answer', true);
      this.reads.delete(requestId);
      transfer.avoided.add(transfer.source!);
      transfer.timeoutCount = Math.min(TIMEOUT_COUNT_MAX, transfer.timeoutCount + 1);
      this.fail(context, transfer);
    }
    this.advance(context);
    return [...this.transfers.values()].every(hasEnded) ? Number.POSITIVE_INFINITY : WORK_MS;
  }

  /** Asks for more batches, up to {@link READ_COUNT_MAX}. */
  private advance(context: Context): void {
    if (this.reads.size >= READ_COUNT_MAX) return;
    for (const transfer of this.transfers.values()) {
      if (transfer.state !== 'waiting' || context.nowMs < transfer.dueMs) continue;
      const source = this.sourceFor(transfer);
      // All present owners may be gone for good. The comparison then brings what the other new
      // owners have.
      if (this.sourcesOf(transfer).length === 0) transfer.state = 'canceled';
      if (source === null) continue;
      if (!this.options.admission.admit('transfer', this.units, context.nowMs)) return;
      this.requestBatch(context, transfer, source);
      if (this.reads.size >= READ_COUNT_MAX) return;
    }
  }

  /**
   * The present owner that is up and least busy; `null` if there is none, or if nothing is to be
   * asked for.
   */
  private sourceFor(transfer: Transfer): ActorAddress | null {
    if (this.isPaused || transfer.state !== 'waiting') return null;
    const { peers } = this.options;
    const loadOf = (owner: ActorAddress) => {
      let load = transfer.avoided.has(owner) ? 4 * READ_COUNT_MAX : 0;
      if (peers.healthOf(owner) === 'slow') load += 2 * READ_COUNT_MAX;
      for (const { source } of this.reads.values()) if (source === owner) load++;
      return load;
    };
    let [best, bestLoad] = [null as ActorAddress | null, Number.POSITIVE_INFINITY];
    for (const owner of this.sourcesOf(transfer)) {
      if (peers.healthOf(owner) === 'down') continue;
      const load = loadOf(owner);
      if (load < bestLoad) [best, bestLoad] = [owner, load];
    }
    return best;
  }

  /** The present owners of the partition, without this node. */
  private sourcesOf({ partition, factorMin }: Transfer): ActorAddress[] {
    const { ring, self, replicationFactor } = this.options;
    const owners = ring.readers(partition, Math.max(replicationFactor, factorMin));
    return owners.filter((owner) => owner !== self);
  }

  private requestBatch(context: Context, transfer: Transfer, source: ActorAddress): void {
    const { ids, replica } = this.options;
    const { partition, factorMin, factorMax, after, timeoutCount } = transfer;
    transfer.state = 'reading';
    transfer.source = source;
    transfer.dueMs = context.nowMs + REPLY_TIMEOUT_MS * (1 + timeoutCount);
    const epoch = replica.epochOf(partition);
    const bytesMax = Math.ceil(this.batchBytes(context) / 2 ** timeoutCount);
    const requestId = ids.take();
    this.reads.set(requestId, transfer);
    context.send(
      source,
      transferRead({ requestId, partition, epoch, factorMin, factorMax, after, bytesMax }),
    );
  }

  private batchBytes(context: Context): number {
    const { admission, limits } = this.options;
    const bytes = Math.max(BATCH_BYTES_MIN, BATCH_BYTES_MAX * admission.fraction(context.nowMs));
    return Math.floor(Math.min(bytes, limits.mailboxBytesMax * MAILBOX_FRACTION));
  }

  private fail(context: Context, transfer: Transfer): void {
    this.counters.transferFailedCount++;
    transfer.state = 'waiting';
    transfer.dueMs = context.nowMs + RETRY_MS;
  }

  /**
   * @returns `true` if there is a batch to merge: {@link tick} is then to be called in the next
   * turn
   */
  onTransferReadReply(context: Context, source: ActorAddress, message: TransferReadReply): boolean {
    const transfer = this.reads.get(message.requestId);
    const isLate = transfer === undefined || transfer.source !== source;
    context.probe.sometimes('transfer: a batch comes late', isLate);
    if (isLate) return false;
    this.reads.delete(message.requestId);
    transfer.timeoutCount = 0;
    const { status, sharePercent, page } = message;
    this.options.admission.follow(sharePercent / 100, context.nowMs);
    if (status !== 'read') {
      this.fail(context, transfer);
      if (status === 'behind') this.avoidBehind(context, transfer, source);
      return false;
    }
    this.batches.push({ transfer, after: transfer.after, content: message });
    this.units = unitsOf(page.keys.length);
    transfer.after = page.through;
    transfer.dueMs = 0;
    transfer.state = page.through === null ? 'merging' : 'waiting';
    this.advance(context);
    return true;
  }

  /**
   * Ends the transfer if all owners are behind, so that they and this node are compared with each
   * other at once.
   */
  private avoidBehind(context: Context, transfer: Transfer, source: ActorAddress): void {
    transfer.avoided.add(source);
    const { peers } = this.options;
    const isHopeless = this.sourcesOf(transfer).every(
      (owner) => transfer.avoided.has(owner) || peers.healthOf(owner) === 'down',
    );
    context.probe.sometimes('transfer: all owners are behind', isHopeless);
    if (isHopeless) transfer.state = 'canceled';
  }

  private merge(context: Context, { transfer, after, content }: Batch): void {
    const { keys, records, through } = content.page;
    const { partition } = transfer;
    const { replica } = this.options;
    if (!replica.repairAll(context, partition, after, keys, records, content.epoch)) {
      context.probe.sometimes('transfer: a batch is refused', true);
      if (hasEnded(transfer)) return;
      this.cancelRead(transfer);
      this.batches = this.batches.filter((batch) => batch.transfer !== transfer);
      transfer.after = after;
      if (transfer.state !== 'paused') this.fail(context, transfer);
      return;
    }
    const bytes = records.reduce((sum, record) => sum + record.length, 0);
    this.counters.transferRecordCount += keys.length;
    this.counters.transferBytes += bytes;
    transfer.recordCount += keys.length;
    transfer.bytes += bytes;
    if (through !== null || transfer.state !== 'merging') return;
    transfer.state = 'filled';
    context.probe.sometimes('transfer: a partition is filled', true);
  }

  // --------------------------------------------------------------------------------------------- answering

  onTransferRead(context: Context, source: ActorAddress, message: TransferRead): void {
    const { replica, metadata, admission, ring, self } = this.options;
    const { requestId, partition } = message;
    const isEpochSaved = replica.observeEpoch(context, partition, message.epoch);
    const epoch = replica.epochOf(partition);
    const sharePercent = Math.ceil(100 * admission.fraction(context.nowMs));
    // This node may own the partition only since N has grown. Then it lacks only keys of the new N,
    // and can still give away the others.
    const isBehind = metadata.isBehind(partition) && !ring.isNewOwner(partition, self);
    if (isBehind || !isEpochSaved || !admission.admit('transfer', this.units, context.nowMs)) {
      const status = isBehind ? 'behind' : 'busy';
      context.send(
        source,
        transferReadReply({ requestId, status, sharePercent, epoch, page: emptyPage }),
      );
      return;
    }
    const keys: RecordKey[] = [];
    const records: Uint8Array[] = [];
    const through = this.read(context, message, keys, records);
    this.counters.transferSentCount += keys.length;
    this.units = unitsOf(keys.length);
    const page = { through, keys, records };
    context.send(
      source,
      transferReadReply({ requestId, status: 'read', sharePercent, epoch, page }),
    );
  }

  /** @returns the last key that was looked at; `null` if there is nothing after it */
  private read(
    context: Context,
    { partition, factorMin, factorMax, after, bytesMax }: TransferRead,
    keys: RecordKey[],
    records: Uint8Array[],
  ): RecordKey | null {
    const { trees } = this.options;
    const isWanted = (factor: number) => factorMin <= factor && factor <= factorMax;
    if (trees.isComplete(partition) && !trees.factorsOf(partition).some(isWanted)) return null;
    const bytesLeft = Math.min(bytesMax, this.batchBytes(context));
    // Records that are read beyond the end of a batch are read again for the next one, so not many
    // more are read than fit.
    const countMax = Math.min(BATCH_COUNT_MAX, Math.ceil(bytesLeft / this.entryBytes));
    let bytes = 0;
    const through = this.walk.walk(partition, { after, through: null }, countMax, (entry) => {
      const { key, record } = entry;
      if (record === CORRUPT) {
        trees.markCorrupt(partition, key);
        return true;
      }
      if (!isWanted(replicationFactorOf(record))) return true;
      keys.push(key);
      records.push(record);
      bytes += key.length + record.length;
      return bytes < bytesLeft;
    });
    if (keys.length > 0) this.entryBytes = bytes / keys.length;
    return through;
  }
}

function createTransfer(partition: PartitionId, factorMin: number, factorMax: number): Transfer {
  return {
    partition,
    factorMin,
    factorMax,
    state: 'waiting',
    source: null,
    dueMs: 0,
    after: null,
    recordCount: 0,
    bytes: 0,
    avoided: new Set(),
    timeoutCount: 0,
  };
}

function hasEnded({ state }: Transfer): boolean {
  return state === 'filled' || state === 'canceled';
}

function unitsOf(recordCount: number): number {
  return Math.max(1, recordCount / RECORDS_PER_UNIT);
}
