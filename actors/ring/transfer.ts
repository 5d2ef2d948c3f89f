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
 * turn with writes wait for an fsync.
 *
 * Stores are ordered by key, so transfers that have reached the same key and have a common source
 * share their requests. The resulting streams advance through the keys together, so that this node
 * writes each page of its store once. Each transfer keeps its own state, and continues separately if
 * it is paused or its source declines it.
 *
 * Invariants:
 * 1. At most {@link READ_COUNT_MAX} batches are in flight and twice as many wait to be merged, each of
 *    about {@link BATCH_BYTES_MAX}.
 * 2. A partition's records are accepted only from the reply to its latest request. They continue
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
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import {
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
import type { RangeTrees } from '../replica/range-trees.ts';
import { RecordWalk, type WalkSource } from '../replica/record-walk.ts';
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
  readonly store: WalkSource;
  readonly replica: Pick<Replica, 'repairAll' | 'epochOf' | 'observeEpoch'>;
  readonly metadata: Pick<PartitionMetadata, 'isBehind'>;
  readonly trees: Pick<RangeTrees, 'isComplete' | 'factorsOf' | 'markCorrupt'>;
  readonly peers: Pick<FailureDetector, 'healthOf'>;
  readonly losses: Pick<LossDetector, 'isGone' | 'detectLoss'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<InternalLimits, 'mailboxBytesMax'>;
  /** Overrides {@link SPLIT_COUNT_MIN}. */
  readonly splitCountMin?: number;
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
  /** The earliest time for the next request. */
  dueMs: number;
  /** The key after which the next batch starts. */
  after: RecordKey | null;
  /** The key after which the previous batch started. */
  previous: RecordKey | null;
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

/** A request for the next batch of several transfers. */
interface Read {
  /** The transfers that still want the batch, each with its index in the request. */
  readonly transfers: Map<Transfer, number>;
  readonly source: ActorAddress;
  /** The key after which the batch starts. */
  readonly after: RecordKey | null;
  readonly sentMs: number;
  readonly overdueMs: number;
}

/** A batch of records that has arrived and is merged in the next turn. */
interface Batch extends Read {
  readonly content: TransferReadReply;
}

export const READ_COUNT_MAX = 4;
/** The maximum number of partitions in a request, each of which it must list. */
const PARTITION_COUNT_MAX = 1024;
/** Up to this many partitions stay in one stream, because each stream costs its source a pass. */
const SPLIT_COUNT_MIN = 32;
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
  private readonly walk: RecordWalk;
  private transfers = new Map<PartitionId, Transfer>();
  /** The requests in flight. */
  private readonly reads = new Map<RequestId, Read>();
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
    this.walk = new RecordWalk(options.store, 'records');
  }

  /** True if no batch is waiting or expected from a node that is up, and none can be requested now. */
  get isIdle(): boolean {
    const transfers = [...this.transfers.values()];
    return (
      [...this.reads.values()].every(
        ({ source }) => this.options.peers.healthOf(source) === 'down',
      ) &&
      this.batches.length === 0 &&
      (this.reads.size >= READ_COUNT_MAX ||
        transfers.every((transfer) => !this.canAdvance(transfer)))
    );
  }

  /** True if a transfer can request a batch, or must be canceled because it has no source left. */
  private canAdvance(transfer: Transfer): boolean {
    if (transfer.state === 'waiting' && this.sourcesOf(transfer).length === 0) return true;
    return this.bestSourcesOf(transfer).length > 0;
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
    for (const { transfers } of [...this.reads.values(), ...this.batches]) {
      for (const transfer of transfers.keys()) {
        if (this.transfers.get(transfer.partition) !== transfer) this.discardBatches(transfer);
      }
    }
  }

  private discardBatches(transfer: Transfer): void {
    this.cancelRead(transfer);
    for (const { transfers } of this.batches) transfers.delete(transfer);
  }

  /** Removes a transfer from its request in flight, so that its part of the reply is ignored. */
  private cancelRead(transfer: Transfer): void {
    for (const [requestId, { transfers }] of this.reads) {
      if (transfers.delete(transfer) && transfers.size === 0) this.reads.delete(requestId);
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
    for (const [requestId, read] of this.reads) {
      if (!this.isLost(context, read)) continue;
      context.probe.sometimes('transfer: a replica node does not respond', true);
      this.reads.delete(requestId);
      this.counters.transferFailedCount++;
      for (const transfer of read.transfers.keys()) {
        transfer.avoided.add(read.source);
        transfer.timeoutCount = Math.min(TIMEOUT_COUNT_MAX, transfer.timeoutCount + 1);
        retryLater(context, transfer);
      }
    }
    this.advance(context);
    return [...this.transfers.values()].every(hasEnded) ? Number.POSITIVE_INFINITY : WORK_MS;
  }

  /** True if a request in flight will get no reply, or its source has been removed. */
  private isLost(context: Context, { transfers, source, sentMs, overdueMs }: Read): boolean {
    const { losses } = this.options;
    if (context.nowMs < overdueMs) return losses.isGone(source);
    if ([...transfers.keys()].some((each) => !this.sourcesOf(each).includes(source))) return true;
    return losses.detectLoss(context, source, sentMs);
  }

  /** Requests more batches, lowest keys first, until {@link READ_COUNT_MAX} are in flight. */
  private advance(context: Context): void {
    if (this.reads.size >= READ_COUNT_MAX || this.batches.length > READ_COUNT_MAX) return;
    const due = [...this.transfers.values()].filter(
      ({ state, dueMs }) => state === 'waiting' && dueMs <= context.nowMs,
    );
    const groups = [...Map.groupBy(due, ({ after }) => after)];
    for (const [, group] of groups.sort(([a], [b]) => (isEarlier(a, b) ? -1 : 1))) {
      for (const transfer of group) {
        if (transfer.state !== 'waiting') continue;
        if (this.isAhead(context, transfer)) break;
        // All current replica nodes may have been removed permanently. Anti-entropy then fetches
        // whatever the other new replica nodes have.
        if (this.sourcesOf(transfer).length === 0) transfer.state = 'canceled';
        const [best] = this.bestSourcesOf(transfer)
          .map((source) => ({ source, served: this.servedBy(source, group) }))
          .sort(
            (a, b) =>
              b.served.length - a.served.length || this.loadOf(a.source) - this.loadOf(b.source),
          );
        if (best !== undefined) this.requestBatch(context, best.served, best.source);
        if (this.reads.size >= READ_COUNT_MAX) return;
      }
    }
  }

  /** True if a transfer must wait for a stream that is more than one batch behind it. */
  private isAhead({ nowMs }: Context, { previous }: Transfer): boolean {
    return [...this.reads.values()].some(
      ({ after, overdueMs }) => nowMs < overdueMs && isEarlier(after, previous),
    );
  }

  private loadOf(source: ActorAddress): number {
    return [...this.reads.values()].filter((read) => read.source === source).length;
  }

  /**
   * Selects the transfers for one request to a source. Many transfers are split into several
   * streams, which hide the latency and spread the load.
   */
  private servedBy(source: ActorAddress, group: readonly Transfer[]): Transfer[] {
    const { splitCountMin = SPLIT_COUNT_MIN } = this.options;
    const share = Math.max(splitCountMin, this.transfers.size / READ_COUNT_MAX);
    const countMax = Math.min(PARTITION_COUNT_MAX, share);
    const served: Transfer[] = [];
    for (const transfer of group) {
      if (this.bestSourcesOf(transfer).includes(source)) served.push(transfer);
      if (served.length >= countMax) break;
    }
    return served;
  }

  /** Returns the healthiest sources that are up, or none if the transfer needs no batch now. */
  private bestSourcesOf(transfer: Transfer): ActorAddress[] {
    if (this.isPaused || transfer.state !== 'waiting') return [];
    const { peers } = this.options;
    const penaltyOf = (owner: ActorAddress): number =>
      (transfer.avoided.has(owner) ? 2 : 0) + (peers.healthOf(owner) === 'slow' ? 1 : 0);
    const up = this.sourcesOf(transfer).filter((owner) => peers.healthOf(owner) !== 'down');
    const penaltyMin = Math.min(...up.map(penaltyOf));
    return up.filter((owner) => penaltyOf(owner) === penaltyMin);
  }

  /** Returns the partition's current replica nodes, except this node. */
  private sourcesOf({ partition, factorMin }: Transfer): ActorAddress[] {
    const { ring, self, replicationFactor } = this.options;
    const owners = ring.readers(partition, Math.max(replicationFactor, factorMin));
    return owners.filter((owner) => owner !== self);
  }

  private requestBatch(context: Context, served: readonly Transfer[], source: ActorAddress): void {
    const { ids, replica } = this.options;
    const { after, timeoutCount } = served[0]!;
    for (const transfer of served) {
      transfer.state = 'reading';
      transfer.source = source;
    }
    const requestId = ids.take();
    const transfers = new Map(served.map((transfer, index) => [transfer, index]));
    const overdueMs = context.nowMs + REPLY_TIMEOUT_MS * (1 + timeoutCount);
    this.reads.set(requestId, { transfers, source, after, sentMs: context.nowMs, overdueMs });
    const request = transferRead({
      requestId,
      partitions: served.map(({ partition }) => partition),
      epochs: served.map(({ partition }) => replica.epochOf(partition)),
      factorMin: Uint8Array.from(served, ({ factorMin }) => factorMin),
      factorMax: Uint8Array.from(served, ({ factorMax }) => factorMax),
      after,
      bytesMax: Math.ceil(this.batchBytes(context) / 2 ** timeoutCount),
    });
    context.send(source, request);
  }

  private batchBytes(context: Context): number {
    const bytesMax = Math.floor(this.options.limits.mailboxBytesMax * MAILBOX_FRACTION);
    return Math.min(context.sliceOf(BATCH_BYTES_MAX), bytesMax);
  }

  /**
   * Queues a batch that has arrived and requests the next one.
   * @returns `true` if the caller must run {@link tick} in the next turn to merge the batch
   */
  onTransferReadReply(context: Context, source: ActorAddress, message: TransferReadReply): boolean {
    const read = this.reads.get(message.requestId);
    const isLate = read === undefined || read.source !== source;
    context.probe.sometimes('transfer: a batch arrives late', isLate);
    if (isLate) return false;
    this.reads.delete(message.requestId);
    const { statuses, page } = message;
    if (statuses.some((status) => status !== 'read')) this.counters.transferFailedCount++;
    for (const [transfer, index] of read.transfers) {
      transfer.timeoutCount = 0;
      if (statuses[index] === 'read') {
        transfer.previous = read.after;
        transfer.after = page.through;
        transfer.state = page.through === null ? 'merging' : 'waiting';
      } else {
        read.transfers.delete(transfer);
        retryLater(context, transfer);
        if (statuses[index] === 'behind') this.avoidBehind(context, transfer, source);
      }
    }
    if (read.transfers.size === 0) return false;
    this.batches.push({ ...read, content: message });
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

  private merge(context: Context, batch: Batch): void {
    const { transfers, content } = batch;
    const { keys, partitions, records, through } = content.page;
    const epochs = new Map(
      Array.from(transfers, ([{ partition }, index]) => [partition, content.epochs[index]!]),
    );
    const entries = keys
      .map((key, index) => ({ partition: partitions[index]!, key, record: records[index]! }))
      .filter(({ partition }) => epochs.has(partition));
    if (!this.options.replica.repairAll(context, entries, epochs))
      return this.rewind(context, batch);
    this.counters.transferRecordCount += entries.length;
    for (const { partition, record } of entries) {
      const transfer = this.transfers.get(partition)!;
      transfer.recordCount++;
      transfer.bytes += record.length;
      this.counters.transferBytes += record.length;
    }
    for (const transfer of transfers.keys()) {
      if (through !== null || transfer.state !== 'merging') continue;
      transfer.state = 'filled';
      context.probe.sometimes('transfer: a partition is complete', true);
    }
  }

  /** Returns the transfers of a rejected batch to its start, and discards their later batches. */
  private rewind(context: Context, { transfers, after }: Batch): void {
    context.probe.sometimes('transfer: a batch is rejected', true);
    this.counters.transferFailedCount++;
    for (const transfer of transfers.keys()) {
      if (hasEnded(transfer)) continue;
      this.discardBatches(transfer);
      transfer.after = after;
      if (transfer.state !== 'paused') retryLater(context, transfer);
    }
  }

  // ------------------------------------------------------------------------------ serving batches

  onTransferRead(context: Context, source: ActorAddress, message: TransferRead): void {
    const { replica, metadata, ring, self } = this.options;
    const { requestId, partitions } = message;
    const statuses = partitions.map((partition, index) => {
      const isEpochSaved = replica.observeEpoch(context, partition, message.epochs[index]!);
      // A node that is missing data of the partition normally cannot be a source. The exception is a
      // node that is only waiting for additional keys from the next ring (keys with another
      // replication factor). It can still serve the keys that it already replicated.
      if (metadata.isBehind(partition) && !ring.isNewOwner(partition, self)) return 'behind';
      return isEpochSaved ? 'read' : 'busy';
    });
    const epochs = partitions.map((partition) => replica.epochOf(partition));
    const page = this.read(context, message, statuses);
    this.counters.transferSentCount += page.keys.length;
    context.send(source, transferReadReply({ requestId, statuses, epochs, page }));
  }

  /** Reads the next batch of the partitions whose status is `read`. */
  private read(
    context: Context,
    message: TransferRead,
    statuses: TransferReadReply['statuses'],
  ): TransferReadReply['page'] {
    const { trees } = this.options;
    const { factorMin, factorMax, after, bytesMax } = message;
    const indexes = new Map(message.partitions.map((partition, index) => [partition, index]));
    const isWanted = (index: number, factor: number): boolean =>
      factorMin[index]! <= factor && factor <= factorMax[index]!;
    const walked = message.partitions.filter(
      (partition, index) =>
        statuses[index] === 'read' &&
        (!trees.isComplete(partition) ||
          trees.factorsOf(partition).some((n) => isWanted(index, n))),
    );
    const bytesLeft = Math.min(bytesMax, this.batchBytes(context));
    // The read is limited to about as many records as fit in the batch. Any extra records would
    // have to be read again for the next batch.
    const batchCount = context.isContended ? context.sliceOf(SLICED_COUNT_MAX) : BATCH_COUNT_MAX;
    const countMax = Math.min(batchCount, Math.ceil(bytesLeft / this.entryBytes));
    const keys: RecordKey[] = [];
    const partitions: PartitionId[] = [];
    const records: Uint8Array[] = [];
    let bytes = 0;
    const through = this.walk.walk(walked, { after, through: null }, countMax, (entry) => {
      const { partition, key, record } = entry;
      if (record === CORRUPT) {
        trees.markCorrupt(partition, key);
        return true;
      }
      if (!isWanted(indexes.get(partition)!, replicationFactorOf(record))) return true;
      keys.push(key);
      partitions.push(partition);
      records.push(record);
      bytes += key.length + record.length;
      return bytes < bytesLeft;
    });
    if (keys.length > 0) this.entryBytes = bytes / keys.length;
    return { through, keys, partitions, records };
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
    previous: null,
    recordCount: 0,
    bytes: 0,
    avoided: new Set(),
    timeoutCount: 0,
  };
}

function hasEnded({ state }: Transfer): boolean {
  return state === 'filled' || state === 'canceled';
}

function retryLater({ nowMs }: Context, transfer: Transfer): void {
  transfer.state = 'waiting';
  transfer.dueMs = nowMs + RETRY_MS;
}

/** Compares two positions of transfers, where `null` is the start. */
function isEarlier(a: RecordKey | null, b: RecordKey | null): boolean {
  return b !== null && (a === null || a < b);
}
