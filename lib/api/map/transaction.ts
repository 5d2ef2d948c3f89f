/**
 * A change of several items that takes effect as a whole. First all its writes are stored together,
 * as one record, the intent. From then on the transaction takes effect, whatever fails. Then each
 * item is written, and in the end the intent is removed, or replaced by the next one.
 *
 * Intents that a process left behind are carried out when the next one begins. That may happen
 * again and again: each write has its ticket, and loses against newer ones.
 *
 * Invariants:
 * 1. No item is written before the intent is stored.
 * 2. An intent is removed or replaced only once all its items are written.
 */
import type { PartitionId, RecordKey } from '../../core/base/address.ts';
import { ByteReader, ByteWriter } from '../../core/base/bytes.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { isRingletError } from '../../core/errors.ts';
import type { FoundItem, ItemWrite } from './item.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from './item-requests.ts';
import { all, type Steps } from './steps.ts';

/** A write of a transaction. */
export interface LocatedWrite {
  readonly location: ItemLocation;
  readonly write: ItemWrite;
  /**
   * The writes that this one replaces: see {@link FoundItem}. It is `undefined` in the intent of an
   * earlier process.
   */
  readonly context?: FoundItem['context'];
}

export interface Intent {
  readonly location: ItemLocation;
  /** More than half of the owners have the record. */
  readonly isStored: boolean;
  readonly sequenceNumber: number;
  readonly writes: readonly LocatedWrite[];
  /** The writes that the record replaces: see {@link FoundItem}. */
  readonly context: FoundItem['context'];
}

export class Transaction {
  /** The items that its first attempt has stored, as the nodes have them. */
  readonly firstStored: [RecordKey, FoundItem][] = [];
  private readonly requests: ItemRequests;
  private readonly intent: Intent;
  private readonly onDone: (context: FoundItem['context']) => void;
  /** The state of the intent: not stored, perhaps stored, stored, or carried out. */
  private state: 'no' | 'maybe' | 'yes' | 'done';
  private hasTried = false;
  /** The context of the intent's record, which the next write to that record replaces. */
  private context: FoundItem['context'];

  /** @param onDone Called once, when all items are written, with the context of the intent's record. */
  constructor(requests: ItemRequests, intent: Intent, onDone: Transaction['onDone'] = () => {}) {
    this.requests = requests;
    this.intent = intent;
    this.onDone = onDone;
    this.context = intent.context;
    this.state = intent.isStored ? 'yes' : 'no';
  }

  /** False if it has not taken effect, and never will unless it is completed. */
  get mayBeCommitted(): boolean {
    return this.state !== 'no';
  }

  /** Stores the intent, unless it is already stored. {@link complete} does this too. */
  *begin(settings: TimedSettings): Steps<void> {
    if (this.state === 'no' || this.state === 'maybe') yield* this.storeIntent(settings);
  }

  /** Carries the transaction out, from where it stopped. Others may do the same meanwhile. */
  *complete(settings: TimedSettings): Steps<void> {
    if (this.state === 'done') return;
    yield* this.begin(settings);
    const isFirst = !this.hasTried;
    this.hasTried = true;
    yield* all(this.intent.writes.map((located) => this.write(located, isFirst, settings)));
    this.state = 'done';
    this.onDone(this.context);
  }

  private *write(located: LocatedWrite, isFirst: boolean, settings: TimedSettings): Steps<void> {
    const { location, write, context } = located;
    if (context === undefined) yield* this.replay(located, settings);
    else if (isFirst) {
      const stored = yield* this.requests.store(location, write, context, settings);
      this.firstStored.push([location.recordKey, stored]);
    } else yield* this.requests.completeInDoubt(location, write, context, settings);
  }

  /**
   * Applies a write of an earlier process. A corrupt item is skipped: it may have had a newer value, and
   * its error must not make all other items unavailable. Reads of that item report the corruption.
   */
  private *replay({ location, write }: LocatedWrite, settings: TimedSettings): Steps<void> {
    try {
      yield* this.requests.ensureStored(location, write, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
  }

  private *storeIntent(settings: TimedSettings): Steps<void> {
    const { location, sequenceNumber, writes, context } = this.intent;
    const write = { sequenceNumber, value: encodeWrites(writes), expiresMs: NO_EXPIRY };
    try {
      const stored =
        this.state === 'no'
          ? yield* this.requests.store(location, write, context, settings)
          : yield* this.storeAgain(write, settings);
      this.context = stored.context;
    } catch (error) {
      if (isRingletError(error) && !error.definite) this.state = 'maybe';
      throw error;
    }
    this.state = 'yes';
  }

  /** Stores an intent that some nodes may have, unless the record has a newer write. */
  private *storeAgain(write: ItemWrite, settings: TimedSettings): Steps<FoundItem> {
    const { location } = this.intent;
    const found = yield* this.requests.read(location, settings);
    const newest = found.sequenceNumber > write.sequenceNumber ? found : write;
    return yield* this.requests.store(location, newest, found.context, settings);
  }
}

const writer = new ByteWriter();

function encodeWrites(writes: readonly LocatedWrite[]): Uint8Array {
  writer.reset();
  writer.varint(writes.length);
  for (const { location, write } of writes) {
    const { sequenceNumber, value, expiresMs } = write;
    writer.uint16(location.partition);
    writer.binaryString(location.recordKey);
    writer.varint(sequenceNumber);
    writer.varint(expiresMs === NO_EXPIRY ? 0 : expiresMs);
    writer.varint(value === null ? 0 : value.length + 1);
    if (value !== null) writer.raw(value);
  }
  return writer.take();
}

/** The writes of a stored intent. @throws {MalformedError} */
export function decodeWrites(bytes: Uint8Array): LocatedWrite[] {
  const reader = new ByteReader(bytes);
  return Array.from({ length: reader.varint() }, () => {
    const partition = reader.uint16() as PartitionId;
    const recordKey = reader.binaryString() as RecordKey;
    const sequenceNumber = reader.varint();
    const expiresMs = reader.varint() || NO_EXPIRY;
    const size = reader.varint();
    const value = size === 0 ? null : reader.raw(size - 1);
    const location = { partition, recordKey };
    return { location, write: { sequenceNumber, value, expiresMs } };
  });
}
