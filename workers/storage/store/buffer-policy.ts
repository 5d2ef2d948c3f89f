/**
 * Decides how large a store's write buffers, logs and page cache may become.
 *
 * The memory plan has one pool for all write buffers and one for all page caches. Each node gets an
 * equal share of both, which changes when a node joins or leaves. Nodes do not borrow from each other,
 * so one that cannot flush never stalls the others, and one that restarts finds its share free.
 *
 * A buffer is full when it reaches a configured limit, its part of the node's share, or a multiple of
 * the store's live data. The last bound keeps the logs of a small data set small.
 *
 * A large buffer saves work for overwrites and for keys in random order, which touch pages throughout the
 * store. It saves little for new keys in ascending order, so such a bulk load fills a buffer much sooner.
 *
 * A busy store reuses the memory of a flushed buffer for its next one, if that memory fits in the share beside a
 * full buffer. A new block would cost a major garbage collection, and a page fault for every few records.
 *
 * Invariant: the bounds change only in {@link BufferPolicy.update} and when a buffer is created.
 * Otherwise a store could become stalled without a commit that starts its flush.
 */

import { BASE_NODE_COUNT } from '../../../lib/core/config/memory-minimum.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import { freeBlock } from '../wal/memory-blocks.ts';
import { INDEX_BYTES_PER_KEY, type SpareBlock, WriteBuffer } from '../wal/write-buffer.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { StoreDatabase } from './store-database.ts';

const MIB = 2 ** 20;

/** The smallest share of each pool. The budget counts this as part of a node's fixed state. */
const SHARE_BYTES_MIN = MIB / 4;

/**
 * The range of {@link BufferPolicy.flushedAt}. A slower flush disturbs requests less, and a faster one
 * leaves more of a small share for the active buffer.
 */
const FLUSHED_AT_MIN = 1 / 3;
const FLUSHED_AT_MAX = 3 / 4;
/** A buffer whose records are mostly overwritten is cheap to flush, so it is freed sooner. */
const OVERWRITTEN_FLUSHED_AT = 1 / 2;

/**
 * The total size that the active logs of all nodes may reach however little data they hold, and the
 * minimum for one node.
 */
const BASE_LOGS_BYTES = 37.5 * MIB;
const BASE_LOG_BYTES_MIN = 1.5 * MIB;
/** A log keeps its base size while the live data is at most this fraction of that size. */
const BASE_LIVE_FRACTION = 0.6;
/** The bytes by which a log may grow for each further byte of live data. */
const LOG_GROWTH_FACTOR = 4;

/** The size of the appended records that fill a buffer. */
const APPENDED_BYTES_MIN = 4 * MIB;
/**
 * A flush writes at most one record for this many appended bytes. With fewer bytes, a few large values
 * would wait for the whole flush of a buffer of small records, and could time out on a slow disk.
 */
const APPENDED_BYTES_PER_FLUSHED_RECORD = 192;

/** The size of SQLite's WAL that starts a checkpoint, relative to the buffer limit and the log. */
const CHECKPOINT_LIMIT_FRACTION = 1 / 16;
const CHECKPOINT_LOG_FRACTION = 1 / 4;

/** The part of a node's share that the rows of a replayed log may take. */
const REPLAY_FRACTION = 0.8;

type PolicyOptions = Pick<NodeStoreOptions, 'limits' | 'memory' | 'nodeCount'>;

export class BufferPolicy {
  private readonly database: StoreDatabase;
  private readonly options: PolicyOptions;
  private nodeCount = 0;
  /** The fraction of a second buffer that fits in the share beside a full one. */
  private overlap = FLUSHED_AT_MAX;
  /** The maximum size of one buffer and its index. */
  private memoryBytesMax = 0;
  private cacheBytesMax = 0;
  private baseLogBytes = 0;
  private appendedBytesMax = APPENDED_BYTES_MIN;
  /** An estimate of the store's live data, which does not decrease while a buffer fills. */
  private liveBytes = 0;
  private spare: SpareBlock | null = null;
  /** True if the active buffer has replaced a full one, so another is expected to follow. */
  private isBusy = false;

  constructor(database: StoreDatabase, options: PolicyOptions) {
    this.database = database;
    this.options = options;
    this.updateShares();
  }

  /** Adapts the bounds to the active buffer and the number of nodes. Call this after a commit. */
  update(buffer: WriteBuffer): void {
    this.liveBytes = Math.max(this.liveBytes, buffer.bytes);
    this.updateShares();
  }

  private updateShares(): void {
    const nodeCount = this.options.nodeCount?.() ?? BASE_NODE_COUNT;
    if (nodeCount === this.nodeCount) return;
    this.nodeCount = nodeCount;
    this.freeSpare();
    const { memory = defaultMemoryPlan, limits } = this.options;
    const shareBytes = Math.max(SHARE_BYTES_MIN, memory.writeBufferBytes / nodeCount);
    const spareFraction = shareBytes / limits.bufferBytesMax - 1;
    this.overlap = Math.min(FLUSHED_AT_MAX, Math.max(FLUSHED_AT_MIN, spareFraction));
    this.memoryBytesMax = shareBytes / (1 + this.overlap);
    this.baseLogBytes = Math.max(BASE_LOG_BYTES_MIN, BASE_LOGS_BYTES / nodeCount);
    this.cacheBytesMax = Math.max(SHARE_BYTES_MIN, Math.floor(memory.pageCacheBytes / nodeCount));
    this.database.cacheBytesMax = this.cacheBytesMax;
  }

  /** An estimate of the page cache's size, which better-sqlite3 does not report. */
  get pageCacheBytes(): number {
    return Math.min(this.cacheBytesMax, this.liveBytes);
  }

  /** The size of a log that is in proportion to the live data. */
  private get logBytesMax(): number {
    const excessBytes = Math.max(0, this.liveBytes - BASE_LIVE_FRACTION * this.baseLogBytes);
    return this.baseLogBytes + LOG_GROWTH_FACTOR * excessBytes;
  }

  /**
   * The size of SQLite's WAL at which a checkpoint is due. Smaller checkpoints need more fsyncs, and
   * larger ones make requests wait longer. That WAL takes no memory, so the budget has no effect.
   */
  get checkpointBytes(): number {
    return Math.min(
      CHECKPOINT_LIMIT_FRACTION * this.options.limits.bufferBytesMax,
      CHECKPOINT_LOG_FRACTION * this.logBytesMax,
    );
  }

  /** The size of the largest log that recovery keeps in memory. The rest of the share is for its index. */
  get replayBytesMax(): number {
    return REPLAY_FRACTION * (1 + this.overlap) * this.memoryBytesMax;
  }

  /** Returns the fraction of a buffer that is filled, which is at least 1 if the buffer is full. */
  usedFraction({ count, walBytes, appendedBytes }: WriteBuffer): number {
    const { bufferCountMax, bufferBytesMax } = this.options.limits;
    return Math.max(
      count / bufferCountMax,
      walBytes / Math.min(bufferBytesMax, this.logBytesMax),
      (walBytes + count * INDEX_BYTES_PER_KEY) / this.memoryBytesMax,
      appendedBytes / this.appendedBytesMax,
    );
  }

  /** Returns the fraction of the active buffer that may fill before a frozen one must be flushed. */
  flushedAt({ bytes, walBytes }: WriteBuffer): number {
    const isOverwritten = walBytes >= Math.max(this.baseLogBytes, 2 * bytes);
    return isOverwritten ? Math.min(this.overlap, OVERWRITTEN_FLUSHED_AT) : this.overlap;
  }

  /** True if an active buffer has taken all the memory that a frozen buffer leaves of the share. */
  exceedsShare(active: WriteBuffer, frozen: WriteBuffer): boolean {
    const leftBytes = (1 + this.overlap) * this.memoryBytesMax - frozen.memoryBytes;
    // A frozen buffer may exceed the share after a large commit or a join. The node then keeps
    // serving requests while it flushes.
    return active.memoryBytes > Math.max(leftBytes, this.overlap * this.memoryBytesMax);
  }

  /**
   * Returns an empty write buffer. A store that has outgrown one buffer is expected to fill more.
   *
   * @param full The full buffer that the new one replaces, if there is one.
   */
  createBuffer(full?: WriteBuffer): WriteBuffer {
    this.liveBytes = Math.max(this.database.bytes, full?.bytes ?? 0);
    const pacedBytes = APPENDED_BYTES_PER_FLUSHED_RECORD * (full?.count ?? 0);
    this.appendedBytesMax = Math.max(APPENDED_BYTES_MIN, pacedBytes);
    const bytesMax = Math.min(this.options.limits.bufferBytesMax, this.memoryBytesMax);
    if (full === undefined && this.liveBytes < bytesMax) return new WriteBuffer();
    const { spare } = this;
    const isReused = spare !== null && spare.block.length >= (full?.walBytes ?? 0);
    if (isReused) this.spare = null;
    else this.freeSpare();
    this.isBusy = full !== undefined;
    if (isReused) return WriteBuffer.reusing(spare);
    return WriteBuffer.preallocated(Math.min(bytesMax, this.logBytesMax));
  }

  /** Releases a buffer that has been flushed. */
  onFlushed(buffer: WriteBuffer): void {
    this.spare = buffer.releaseForReuse(this.isBusy ? this.overlap * this.memoryBytesMax : -1);
  }

  /** The physical memory that is kept for the next buffer. */
  get spareBytes(): number {
    return this.spare?.residentBytes ?? 0;
  }

  /** Frees that memory, and keeps none until a buffer has filled up again. */
  freeSpare(): void {
    if (this.spare !== null) freeBlock(this.spare.block);
    this.spare = null;
    this.isBusy = false;
  }
}
