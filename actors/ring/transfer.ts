/**
 * Partition transfers: stream the records of newly assigned partitions from their current replica
 * nodes (Dynamo §4.9). The new node pulls batches in key order from one source. The source is
 * stateless and sends only what was requested, so a range never comes from two nodes at once.
 *
 * A transfer is only an optimization. The anti-entropy that follows it verifies that everything has
 * arrived, so lost, late or corrupt data costs only time.
 *
 * Batches are pipelined: the node requests the next one before it merges the last, so the source
 * reads while this node writes. It sends the request in a separate turn, because the messages of a
 * turn with writes wait for an fsync. Several partitions are transferred concurrently, because most
 * are small.
 *
 * Invariants:
 * 1. At most {@link READ_COUNT_MAX} batches are in flight and twice as many wait to be merged, each of
 *    about {@link BATCH_BYTES_MAX}.
 * 2. A batch is accepted only if it replies to the latest request for its partition. It continues
 *    where the previous batch ended.
 * 3. Anti-entropy compares a partition only after its transfer has finished or was canceled.
 * 4. A batch is requested again only if it was lost, however long it takes. Another source would not
 *    end the ring change sooner, because anti-entropy needs all of them.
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
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import { PartitionWalk, type RecordSource } from '../replica/partition-walk.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';

interface TransfersOptions {
  readonly self: ActorAddress;
  /**
   * The default replication factor. Most records have it, so it determines the nodes that a
   * partition is fetched from.
   */
  readonly replicationFactor: number;
  readonly ring: Pick<
    RingView,
    'current' | 'readers' | 'firstFactor' | 'settledFactor' | 'isNewOwner'
  >;
  readonly replica: RecordSource & Pick<Replica, 'repairAll' | 'epochOf' | 'observeEpoch'>;
  readonly metadata: Pick<PartitionMetadata, 'isBehind'>;
  readonly trees: Pick<RangeTrees, 'isComplete' | 'factorsOf' | 'markCorrupt'>;
  readonly peers: Pick<FailureDetector, 'healthOf'>;
  readonly losses: Pick<LossDetector, 'isGone' | 'detectLoss'>;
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
  /**
   * The range of replication factors for which this node becomes a replica node of the partition.
   */
  readonly factorMin: number;
  readonly factorMax: number;
  state: TransferState;
  source: ActorAddress | null;
  /**
   * The time at which the request in flight is overdue or, if there is none, the earliest time for
   * the next request.
   */
  dueMs: number;
  /** When the latest request was sent. */
  sentMs: number;
  /** The key after which the next batch starts. */
  after: RecordKey | null;
  recordCount: number;
  bytes: number;
  /**
   * The source nodes that timed out or are missing data of the partition. They are used only if
   * there is no other.
   */
  readonly avoided: Set<ActorAddress>;
  /** The number of consecutive timeouts. Each one halves the next batch and extends its timeout. */
  timeoutCount: number;
}

/** A batch of records that has arrived and is merged in the next turn. */
interface Batch {
  readonly transfer: Transfer;
  /** The key after which the batch starts. */
  readonly after: RecordKey | null;
  readonly content: TransferReadReply;
}

export const READ_COUNT_MAX = 4;
const BATCH_BYTES_MAX = 256 * 1024;
/** A batch uses at most this fraction of the mailbox, so that all batches in flight fit. */
const MAILBOX_FRACTION = 1 / 8;
/** The maximum number of records that are read for one batch. */
const BATCH_COUNT_MAX = 4096;
/** The same limit for a batch that must be merged within the longest time slice. */
const SLICED_COUNT_MAX = 512;
/** Loss detection starts after this time, which grows by the same amount with each loss in a row. */
const REPLY_TIMEOUT_MS = 2000;
const TIMEOUT_COUNT_MAX = 8;
const RETRY_MS = 50;
/** The tick interval while transfers are running, in milliseconds. */
const WORK_MS = 10;

export class Transfers {
  private readonly options: TransfersOptions;
  private readonly walk: PartitionWalk;
  private transfers = new Map<PartitionId, Transfer>();
  /** The transfers that are waiting for a batch, by request ID. */
  private readonly reads = new Map<RequestId, Transfer>();
  private batches: Batch[] = [];
  /** The epoch of the ring that was in effect when the transfers began. */
  private epoch = 0;
  /** The average size of a key and its record in the last batch that this node sent. */
  private entryBytes = 128;
  /** While true, no batches are requested. */
  isPaused = false;
  readonly counters: TransferCounters = {
    transferRecordCount: 0,
    transferBytes: 0,
    transferSentCount: 0,
    transferFailedCount: 0,
  };

  constructor(options: TransfersOptions) {
    this.options = options;
    this.walk = new PartitionWalk(options.replica, { bytes: BATCH_BYTES_MAX / 4, countMax: 512 });
  }

  /** True if no batch is waiting or expected from a node that is up, and none can be requested now. */
  get isIdle(): boolean {
    const transfers = [...this.transfers.values()];
    return (
      [...this.reads.values()].every(
        ({ source }) => this.options.peers.healthOf(source!) === 'down',
      ) &&
      this.batches.length === 0 &&
      (this.reads.size >= READ_COUNT_MAX ||
        transfers.every((transfer) => !this.canAdvance(transfer)))
    );
  }

  /** True if a transfer can request a batch, or must be canceled because it has no source left. */
  private canAdvance(transfer: Transfer): boolean {
    if (transfer.state === 'waiting' && this.sourcesOf(transfer).length === 0) return true;
    return this.sourceFor(transfer) !== null;
  }

  /**
   * True while the partition is being transferred. Anti-entropy must wait, because it would send
   * the records one by one.
   */
  isFilling(partition: PartitionId): boolean {
    const transfer = this.transfers.get(partition);
    return transfer !== undefined && !hasEnded(transfer);
  }

  /** Returns the transfers of the current ring change, including those that have ended. */
  list(): TransferStatus[] {
    return [...this.transfers.values()].map(({ partition, state, source, recordCount, bytes }) => {
      return { partition, state, source, recordCount, bytes };
    });
  }

  /**
   * Pauses, resumes or cancels a transfer, or switches its source.
   * @returns `false` if there is no such transfer, or if it has ended or already received all
   * records
   */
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
   * Starts transfers for newly assigned partitions. Transfers that are running, or have ended since
   * the last ring change, are kept.
   */
  fill(partitions: readonly PartitionId[]): void {
    const { ring, self } = this.options;
    const known = this.transfers;
    this.transfers = new Map();
    this.epoch = ring.current.settled.epoch;
    for (const partition of partitions) {
      const factorMin = ring.firstFactor(partition, self);
      const factorMax = Math.min(REPLICATION_FACTOR_MAX, ring.settledFactor(partition, self) - 1);
      const before = known.get(partition);
      const transfer = before?.factorMin === factorMin ? before : null;
      this.transfers.set(partition, transfer ?? createTransfer(partition, factorMin, factorMax));
    }
    this.prune();
  }

  /** Drops the transfers of partitions that are no longer newly assigned to this node. */
  onRingChanged(): void {
    const { ring, self } = this.options;
    const isSettled = ring.current.settled.epoch !== this.epoch;
    for (const { partition, factorMin } of [...this.transfers.values()]) {
      const isNew = ring.isNewOwner(partition, self);
      const isSame = isNew && ring.firstFactor(partition, self) === factorMin;
      if (isSettled || !isSame) this.transfers.delete(partition);
    }
    this.prune();
  }

  /**
   * Discards the requests and batches of dropped transfers, whose records may not belong on this
   * node.
   */
  private prune(): void {
    const isKnown = (transfer: Transfer) => this.transfers.get(transfer.partition) === transfer;
    for (const [requestId, transfer] of this.reads) {
      if (!isKnown(transfer)) this.reads.delete(requestId);
    }
    this.batches = this.batches.filter(({ transfer }) => isKnown(transfer));
  }

  /** Cancels a transfer's request in flight, so that its reply is ignored. */
  private cancelRead(transfer: Transfer): void {
    for (const [requestId, other] of this.reads) {
      if (other === transfer) this.reads.delete(requestId);
    }
  }

  // --------------------------------------------------------------------------- requesting batches

  /**
   * Merges the batches that have arrived, detects lost ones, and requests more batches.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    for (let batch = this.batches.shift(); batch !== undefined; batch = this.batches.shift()) {
      this.merge(context, batch);
      if (context.isContended && this.batches.length > 0) return 0;
    }
    for (const [requestId, transfer] of this.reads) {
      if (!this.isLost(context, transfer)) continue;
      context.probe.sometimes('transfer: a replica node does not respond', true);
      this.reads.delete(requestId);
      transfer.avoided.add(transfer.source!);
      transfer.timeoutCount = Math.min(TIMEOUT_COUNT_MAX, transfer.timeoutCount + 1);
      this.fail(context, transfer);
    }
    this.advance(context);
    return [...this.transfers.values()].every(hasEnded) ? Number.POSITIVE_INFINITY : WORK_MS;
  }

  /** True if a transfer's request in flight will get no reply, or its source has been removed. */
  private isLost(context: Context, transfer: Transfer): boolean {
    const { losses } = this.options;
    const source = transfer.source!;
    if (context.nowMs < transfer.dueMs) return losses.isGone(source);
    if (!this.sourcesOf(transfer).includes(source)) return true;
    return losses.detectLoss(context, source, transfer.sentMs);
  }

  /** Requests more batches, until {@link READ_COUNT_MAX} are in flight. */
  private advance(context: Context): void {
    if (this.reads.size >= READ_COUNT_MAX || this.batches.length > READ_COUNT_MAX) return;
    for (const transfer of this.transfers.values()) {
      if (transfer.state !== 'waiting' || context.nowMs < transfer.dueMs) continue;
      const source = this.sourceFor(transfer);
      // All current replica nodes may have been removed permanently. Anti-entropy then fetches
      // whatever the other new replica nodes have.
      if (this.sourcesOf(transfer).length === 0) transfer.state = 'canceled';
      if (source === null) continue;
      this.requestBatch(context, transfer, source);
      if (this.reads.size >= READ_COUNT_MAX) return;
    }
  }

  /**
   * Returns the least busy source that is up, or `null` if there is none or the transfer needs no
   * batch now.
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

  /** Returns the partition's current replica nodes, except this node. */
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
    transfer.sentMs = context.nowMs;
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
    const bytesMax = Math.floor(this.options.limits.mailboxBytesMax * MAILBOX_FRACTION);
    return Math.min(context.sliceOf(BATCH_BYTES_MAX), bytesMax);
  }

  private fail(context: Context, transfer: Transfer): void {
    this.counters.transferFailedCount++;
    transfer.state = 'waiting';
    transfer.dueMs = context.nowMs + RETRY_MS;
  }

  /**
   * Queues a batch that has arrived and requests the next one.
   * @returns `true` if the caller must run {@link tick} in the next turn to merge the batch
   */
  onTransferReadReply(context: Context, source: ActorAddress, message: TransferReadReply): boolean {
    const transfer = this.reads.get(message.requestId);
    const isLate = transfer === undefined || transfer.source !== source;
    context.probe.sometimes('transfer: a batch arrives late', isLate);
    if (isLate) return false;
    this.reads.delete(message.requestId);
    transfer.timeoutCount = 0;
    const { status, page } = message;
    if (status !== 'read') {
      this.fail(context, transfer);
      if (status === 'behind') this.avoidBehind(context, transfer, source);
      return false;
    }
    this.batches.push({ transfer, after: transfer.after, content: message });
    transfer.after = page.through;
    transfer.dueMs = 0;
    transfer.state = page.through === null ? 'merging' : 'waiting';
    this.advance(context);
    return true;
  }

  /**
   * Stops preferring a source node that is itself missing data of the partition. If no usable
   * source is left, the transfer is canceled so that anti-entropy can start immediately.
   */
  private avoidBehind(context: Context, transfer: Transfer, source: ActorAddress): void {
    transfer.avoided.add(source);
    const { peers } = this.options;
    const isHopeless = this.sourcesOf(transfer).every(
      (owner) => transfer.avoided.has(owner) || peers.healthOf(owner) === 'down',
    );
    context.probe.sometimes('transfer: all replica nodes are behind', isHopeless);
    if (isHopeless) transfer.state = 'canceled';
  }

  private merge(context: Context, { transfer, after, content }: Batch): void {
    const { keys, records, through } = content.page;
    const { partition } = transfer;
    const { replica } = this.options;
    if (!replica.repairAll(context, partition, after, keys, records, content.epoch)) {
      context.probe.sometimes('transfer: a batch is rejected', true);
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
    context.probe.sometimes('transfer: a partition is complete', true);
  }

  // ------------------------------------------------------------------------------ serving batches

  onTransferRead(context: Context, source: ActorAddress, message: TransferRead): void {
    const { replica, metadata, ring, self } = this.options;
    const { requestId, partition } = message;
    const isEpochSaved = replica.observeEpoch(context, partition, message.epoch);
    const epoch = replica.epochOf(partition);
    // A node that is missing data of the partition normally cannot be a source. The exception is a
    // node that is only waiting for additional keys from the next ring (keys with another
    // replication factor). It can still serve the keys that it already replicated.
    const isBehind = metadata.isBehind(partition) && !ring.isNewOwner(partition, self);
    if (isBehind || !isEpochSaved) {
      const status = isBehind ? 'behind' : 'busy';
      context.send(source, transferReadReply({ requestId, status, epoch, page: emptyPage }));
      return;
    }
    const keys: RecordKey[] = [];
    const records: Uint8Array[] = [];
    const through = this.read(context, message, keys, records);
    this.counters.transferSentCount += keys.length;
    const page = { through, keys, records };
    context.send(source, transferReadReply({ requestId, status: 'read', epoch, page }));
  }

  /**
   * Reads the next batch into `keys` and `records`.
   * @returns the last key that was examined, or `null` at the end of the partition
   */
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
    // The read is limited to about as many records as fit in the batch. Any extra records would
    // have to be read again for the next batch.
    const batchCount = context.isContended ? context.sliceOf(SLICED_COUNT_MAX) : BATCH_COUNT_MAX;
    const countMax = Math.min(batchCount, Math.ceil(bytesLeft / this.entryBytes));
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
    sentMs: 0,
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
