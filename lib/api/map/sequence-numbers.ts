/**
 * Tickets: numbers that name writes to items in their order.
 *
 * Invariant: a ticket is greater than all that were given out before, also by earlier processes. So
 * each process reserves some, and the next one begins after them, even if the clock was set back.
 */
import { type PartitionId, SEQUENCE_KEY } from '../../core/base/address.ts';
import { ByteReader, ByteWriter } from '../../core/base/bytes.ts';
import type { Clocks } from '../../core/base/time.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { isRingletError, RingletError } from '../../core/errors.ts';
import type { FoundItem } from './item.ts';
import type { ItemRequests, TimedSettings } from './item-requests.ts';
import { runInBackground, type Steps } from './steps.ts';

/** Tickets for each millisecond. They follow the clock. */
const NUMBERS_PER_MS = 1024;

/** The number of tickets for ten minutes. */
const RESERVED_COUNT = 600_000 * NUMBERS_PER_MS;

const CLOSED = 1;

const NONE: FoundItem = {
  sequenceNumber: 0,
  value: null,
  expiresMs: 0,
  context: null,
  isOnMajority: false,
};

interface SequenceNumbersOptions {
  readonly requests: ItemRequests;
  readonly time: Clocks;
  /** The partition of the record whose ticket is the last that was reserved. */
  readonly partition: PartitionId;
  /** The number of copies of all items. The record has it too. */
  readonly replicationFactor: number;
  /** The settings of requests in the background. */
  readonly settings: () => TimedSettings;
}

export class SequenceNumbers {
  private readonly options: SequenceNumbersOptions;
  private last = 0;
  private reserved = 0;
  private isReserving = false;
  /**
   * Transactions with tickets up to this one have taken effect, or never will. Their intents may still
   * turn up, at a node that nobody asked when the process began.
   */
  resolvedUpTo = 0;
  /** The context for the next write of the record. */
  private context: FoundItem['context'] = null;
  /** The ticket of the last record that this process has tried to store. */
  private tried = 0;
  /** All tickets of earlier processes are at most this. `Infinity` until that is known. */
  earlierMax = Number.POSITIVE_INFINITY;
  /** The process before has closed, or there was none. So all that it began has ended. */
  isClean = false;
  /** No earlier process has written items. */
  isFirst = false;

  constructor(options: SequenceNumbersOptions) {
    this.options = options;
  }

  take(above: number): number {
    // If the clock leaps, tickets do not: half of those that are reserved are left to count.
    const half = this.reserved - RESERVED_COUNT / 2;
    const atLeast = Math.min(Math.floor(this.options.time.wallMs) * NUMBERS_PER_MS, half);
    this.last = Math.max(this.last + 1, above + 1, atLeast);
    if (this.last > half && !this.isReserving) {
      // If this fails, the next ticket tries again.
      runInBackground(this.reserve(this.options.settings()));
    }
    return this.last;
  }

  /** Call this when the transactions of earlier processes are carried out. */
  *markEarlierResolved(settings: TimedSettings): Steps<void> {
    this.resolvedUpTo = this.last;
    yield* this.reserve(settings);
  }

  /** Reserves further tickets. Call this once before the first ticket is taken. */
  *reserve(settings: TimedSettings): Steps<void> {
    const { requests, replicationFactor } = this.options;
    this.isReserving = true;
    try {
      const found = yield* this.find(settings);
      const before = decodeRecord(found.value);
      checkReplicationFactor(before.replicationFactor ?? replicationFactor, replicationFactor);
      this.resolvedUpTo = Math.max(this.resolvedUpTo, before.resolvedUpTo);
      const isOwn = found.sequenceNumber === this.reserved;
      const atLeast = Math.floor(this.options.time.wallMs) * NUMBERS_PER_MS;
      const from = Math.max(this.last, atLeast, isOwn ? 0 : found.sequenceNumber);
      // The first attempt may have been stored although it failed.
      if (this.reserved === 0 && (this.tried === 0 || found.sequenceNumber !== this.tried)) {
        this.earlierMax = from;
        this.isFirst = found.sequenceNumber === 0 && found.isOnMajority;
        this.isClean = found.sequenceNumber === 0 ? found.isOnMajority : before.isClosed;
      }
      const value = encodeRecord(replicationFactor, this.resolvedUpTo, false);
      const write = { sequenceNumber: from + RESERVED_COUNT, value, expiresMs: NO_EXPIRY };
      this.tried = write.sequenceNumber;
      const stored = yield* requests.store(this.location, write, found.context, settings);
      this.context = stored.context;
      this.last = Math.max(this.last, from);
      this.reserved = write.sequenceNumber;
    } finally {
      this.isReserving = false;
    }
  }

  /** Notes that all writes of this process have ended. Afterwards no ticket may be taken. */
  *close(settings: TimedSettings): Steps<void> {
    if (this.isReserving) return;
    const { requests, replicationFactor } = this.options;
    const value = encodeRecord(replicationFactor, this.resolvedUpTo, true);
    const write = { sequenceNumber: this.reserved + 1, value, expiresMs: NO_EXPIRY };
    yield* requests.store(this.location, write, this.context, settings);
  }

  private get location() {
    return { partition: this.options.partition, recordKey: SEQUENCE_KEY };
  }

  /** If every copy of the record is damaged, the clock has to do. */
  private *findIntact(settings: TimedSettings): Steps<FoundItem> {
    try {
      return yield* this.options.requests.readReplicas(this.location, 1, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      return NONE;
    }
  }

  private *find(settings: TimedSettings): Steps<FoundItem> {
    const { requests } = this.options;
    let none: FoundItem;
    try {
      none = yield* requests.read(this.location, settings);
      if (none.sequenceNumber > 0) return none;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      return yield* this.findIntact(settings);
    }
    try {
      // With fewer copies than now, one owner alone may have it. Half of the time is for the rest.
      const { nowMs } = this.options.time;
      const endMs = nowMs + (settings.endMs - nowMs) / 2;
      return yield* requests.readAllReplicas(this.location, { ...settings, endMs });
    } catch {
      return { ...NONE, isOnMajority: none.isOnMajority };
    }
  }
}

/**
 * The number of copies, {@link SequenceNumbers.resolvedUpTo}, and a byte that only a process that has closed
 * leaves.
 */
function encodeRecord(
  replicationFactor: number,
  resolvedUpTo: number,
  isClosed: boolean,
): Uint8Array {
  const writer = new ByteWriter(16);
  writer.uint8(replicationFactor);
  writer.varint(resolvedUpTo);
  if (isClosed) writer.uint8(CLOSED);
  return writer.take();
}

function decodeRecord(stored: Uint8Array | null) {
  if (stored === null) return { replicationFactor: null, resolvedUpTo: 0, isClosed: false };
  const reader = new ByteReader(stored);
  const replicationFactor = reader.uint8();
  const resolvedUpTo = reader.isAtEnd ? 0 : reader.varint();
  return {
    replicationFactor,
    resolvedUpTo,
    isClosed: !reader.isAtEnd && reader.uint8() === CLOSED,
  };
}

/**
 * With more copies than before, most of the owners would not have the items.
 *
 * @throws {RingletError} RINGLET_OPTION_N
 */
function checkReplicationFactor(before: number, replicationFactor: number): void {
  if (before === replicationFactor) return;
  const problem = `The maps in this data directory have a replication factor of ${before}, but \`replication.n\` is ${replicationFactor}`;
  throw new RingletError('RINGLET_OPTION_N', problem, {
    advice: `Open the cluster with \`replication: { n: ${before} }\`. To change it, export the data and import it into a new data directory.`,
  });
}
