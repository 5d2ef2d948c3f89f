/**
 * Reads of items that another process makes in one round of its event loop, as one call. A message of its own costs a
 * read many times what the keeper needs for it.
 *
 * Invariants:
 * 1. Each read is carried out after it was made, and for itself. So it finds every change that had ended before.
 * 2. A read that has ended does not wait for the others of its batch, which may wait for changes of their items.
 */

import type { RequestSettings } from '../../lib/api/client/client.ts';
import type { Item } from '../../lib/api/map/item.ts';
import type { ItemLocation } from '../../lib/api/map/item-requests.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import type { Replication } from '../../lib/core/config/replication.ts';
import { decodeError, encodeError } from '../../lib/core/error-serialization.ts';
import { setImmediate } from '../system/host-time.ts';
import type { ReadResults } from './item-messages.ts';

/** With more the keeper's process would begin later, and do nothing else for longer. */
export const BATCH_COUNT_MAX = 128;

/** For each item: its index in the batch, its ticket, its end, and the length of its value or -1. */
const NUMBER_COUNT = 4;

interface Reader {
  resolve(item: Item): void;
  reject(error: unknown): void;
}

/** Reads with the same settings. */
interface Batch {
  readonly settings: RequestSettings;
  readonly locations: ItemLocation[];
  readonly readers: Reader[];
}

/** How reads get to the keeper. */
interface ReadSender {
  /** True if requests are under way. */
  isBusy(): boolean;
  readOne(location: ItemLocation, settings: RequestSettings): Promise<Item>;
  /** @returns the reads whose ends were not given to {@link ReadBatches.end} */
  readMany(
    batch: number,
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Promise<ReadResults>;
}

/** The end of the process that reads. */
export class ReadBatches {
  private readonly sender: ReadSender;
  private open: Batch | null = null;
  private isScheduled = false;
  private readonly sent = new Map<number, Batch>();
  private lastBatch = 0;
  /** Reads that are under way and have no call of their own. */
  count = 0;

  constructor(sender: ReadSender) {
    this.sender = sender;
  }

  /** @param settings Without a signal. */
  read(location: ItemLocation, settings: RequestSettings): Promise<Item> {
    if (this.open !== null && !fits(this.open, settings)) this.send();
    this.open ??= { settings, locations: [], readers: [] };
    const { locations, readers } = this.open;
    // Reads that come one at a time do not wait for the end of the round.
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

  /** Sends the reads that wait. Call this before any other request, so that all keep their order. */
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
      // Each caller gets an error of its own, which it may change.
      const data = encodeError(error);
      for (const { reject } of readers) reject(decodeError(data));
    } finally {
      this.count -= readers.length - 1;
      this.sent.delete(id);
    }
  }

  /** Ends reads of a batch, unless that was given up. */
  end(batch: number, { numbers, values, failures }: ReadResults): void {
    const readers = this.sent.get(batch)?.readers;
    if (readers === undefined) return;
    let offset = 0;
    for (let at = 0; at < numbers.length; at += NUMBER_COUNT) {
      const length = numbers[at + 3]!;
      // A copy, because a program that keeps one value would keep all.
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

/** Each map has an object of its own. */
function isSameReplication(one: Replication, other: Replication): boolean {
  return (
    one === other ||
    (Object.keys(one) as (keyof Replication)[]).every((name) => one[name] === other[name])
  );
}

/**
 * The keeper's end: waits for the reads of a batch.
 *
 * @param sendEarly Gets the reads that have ended in a round of the event loop after which others are still under way.
 * @returns the rest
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

/** Objects and byte arrays cost a message much more than numbers do. */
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
