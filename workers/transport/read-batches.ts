/**
 * Batches the item reads that a client process makes in one iteration of its event loop into a
 * single call. A separate message would cost many times as much as the sequencer's work for the
 * read.
 *
 * Invariants:
 * 1. Each read is executed individually, after it was issued, so it sees every write that completed
 *    before it.
 * 2. A completed read does not wait for the rest of its batch, which may be blocked by updates of
 *    other items.
 */

import type { RequestSettings } from '../../lib/api/client/client.ts';
import type { Item } from '../../lib/api/map/item.ts';
import type { ItemLocation } from '../../lib/api/map/item-requests.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import type { Replication } from '../../lib/core/config/replication.ts';
import { decodeError, encodeError } from '../../lib/core/error-serialization.ts';
import { setImmediate } from '../system/host-time.ts';
import type { ReadResults } from './item-messages.ts';

/**
 * The maximum number of reads in a batch. Larger batches would reach the host process later and
 * block it for longer.
 */
export const BATCH_COUNT_MAX = 128;

/**
 * The count of numbers that encode each result: its index in the batch, sequence number, expiry
 * time, and value length or -1.
 */
const NUMBER_COUNT = 4;

interface Reader {
  resolve(item: Item): void;
  reject(error: unknown): void;
}

/** A batch of reads that share the same request settings. */
interface Batch {
  readonly settings: RequestSettings;
  readonly locations: ItemLocation[];
  readonly readers: Reader[];
}

/** The transport that sends reads to the sequencer. */
interface ReadSender {
  /** Returns true if other requests are in flight. */
  isBusy(): boolean;
  readOne(location: ItemLocation, settings: RequestSettings): Promise<Item>;
  /**
   * Sends a batch, and resolves to the results that were not already passed to
   * {@link ReadBatches.end}.
   */
  readMany(
    batch: number,
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Promise<ReadResults>;
}

/** The client side of batched reads, which collects reads and distributes their results. */
export class ReadBatches {
  private readonly sender: ReadSender;
  private open: Batch | null = null;
  private isScheduled = false;
  private readonly sent = new Map<number, Batch>();
  private lastBatch = 0;
  /**
   * The number of pending reads that the sender has not counted itself. The sender counts each call
   * in flight as one request, so this covers the queued reads and the other reads of each call.
   */
  count = 0;

  constructor(sender: ReadSender) {
    this.sender = sender;
  }

  /** Adds a read to the open batch. The settings must not have an abort signal. */
  read(location: ItemLocation, settings: RequestSettings): Promise<Item> {
    if (this.open !== null && !fits(this.open, settings)) this.send();
    this.open ??= { settings, locations: [], readers: [] };
    const { locations, readers } = this.open;
    // If nothing else is in flight, the batch is sent in a microtask, so sequential reads do not
    // wait for the event loop.
    if (!this.isScheduled) (this.sender.isBusy() ? setImmediate : queueMicrotask)(this.onScheduled);
    this.isScheduled = true;
    this.count++;
    locations.push(location);
    return new Promise((resolve, reject) => readers.push({ resolve, reject }));
  }

  private readonly onScheduled = (): void => {
    this.isScheduled = false;
    this.send();
  };

  /**
   * Sends the queued reads. Call this before any other request, so that all requests stay in order.
   */
  send(): void {
    const batch = this.open;
    if (batch === null) return;
    this.open = null;
    this.count -= batch.readers.length;
    if (batch.readers.length > 1) void this.sendMany(batch);
    else {
      const { resolve, reject } = batch.readers[0]!;
      this.sender.readOne(batch.locations[0]!, batch.settings).then(resolve, reject);
    }
  }

  private async sendMany(batch: Batch): Promise<void> {
    const { locations, settings, readers } = batch;
    const id = ++this.lastBatch;
    this.sent.set(id, batch);
    const response = this.sender.readMany(id, locations, settings);
    this.count += readers.length - 1;
    try {
      this.end(id, await response);
    } catch (error) {
      // Each caller gets its own error object, because callers may modify it.
      const data = encodeError(error);
      for (const { reject } of readers) reject(decodeError(data));
    } finally {
      this.count -= readers.length - 1;
      this.sent.delete(id);
    }
  }

  /** Settles reads of a batch with their results, unless the batch has been abandoned. */
  end(batch: number, { numbers, values, failures }: ReadResults): void {
    const readers = this.sent.get(batch)?.readers;
    if (readers === undefined) return;
    let offset = 0;
    for (let at = 0; at < numbers.length; at += NUMBER_COUNT) {
      const length = numbers[at + 3]!;
      // The value is copied, because an application that retains one view would retain the whole
      // batch.
      const value = length < 0 ? null : values.slice(offset, offset + length);
      offset += Math.max(0, length);
      readers[numbers[at]!]!.resolve({
        ticket: numbers[at + 1]!,
        expiresMs: numbers[at + 2]!,
        value,
      });
    }
    for (const { index, error } of failures) readers[index]!.reject(decodeError(error));
  }
}

function fits({ settings, readers }: Batch, other: RequestSettings): boolean {
  return (
    readers.length < BATCH_COUNT_MAX &&
    settings.timeoutMs === other.timeoutMs &&
    settings.coordinatorId === other.coordinatorId &&
    isSameReplication(settings.replication, other.replication)
  );
}

/** Compares replication settings by value, because each map has its own settings object. */
function isSameReplication(one: Replication, other: Replication): boolean {
  return (
    one === other ||
    (Object.keys(one) as (keyof Replication)[]).every((name) => one[name] === other[name])
  );
}

/**
 * Waits for the reads of a batch on the sequencer's side.
 *
 * @param sendEarly Receives the results that are ready at the end of an event loop iteration while
 * other reads are still in flight.
 * @returns the remaining results
 */
export function gatherReads(
  reads: readonly Promise<Item>[],
  sendEarly: (ends: ReadResults) => void,
): Promise<ReadResults> {
  const { promise, resolve } = Promise.withResolvers<ReadResults>();
  const found: [index: number, item: Item][] = [];
  const failures: ReadResults['failures'][number][] = [];
  let leftCount = reads.length;
  const take = () => ({ ...pack(found.splice(0)), failures: failures.splice(0) });
  const onRoundEnded = () => {
    if (leftCount > 0) sendEarly(take());
  };
  const onEnded = (waitingCount: number) => {
    if (--leftCount === 0) resolve(take());
    else if (waitingCount === 1) setImmediate(onRoundEnded);
  };
  for (const [index, read] of reads.entries()) {
    read.then(
      (item) => onEnded(found.push([index, item]) + failures.length),
      (error: unknown) =>
        onEnded(failures.push({ index, error: encodeError(error) }) + found.length),
    );
  }
  return promise;
}

/**
 * Encodes read results as one array of numbers and one of bytes, which is much cheaper to send than
 * many objects.
 */
function pack(found: readonly (readonly [number, Item])[]): Omit<ReadResults, 'failures'> {
  const values = new Uint8Array(
    found.reduce((sum, [, { value }]) => sum + (value?.length ?? 0), 0),
  );
  const numbers: number[] = [];
  let offset = 0;
  for (const [index, { ticket, expiresMs, value }] of found) {
    numbers.push(index, ticket, expiresMs, value?.length ?? -1);
    if (value === null) continue;
    values.set(value, offset);
    offset += value.length;
  }
  return { numbers, values };
}
