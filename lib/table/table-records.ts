/**
 * Reads records of a table, and writes them on the condition that they are still as they were found.
 *
 * Invariants:
 * 1. A write takes place once at most, however often it is sent: its condition holds only before it.
 * 2. A write counts as refused only if it has not taken place and never will.
 */
import { randomUUID } from 'node:crypto';
import {
  BatchGetItemCommand,
  type BatchGetItemCommandOutput,
  DeleteItemCommand,
  GetItemCommand,
  type GetItemCommandOutput,
  PutItemCommand,
  TransactGetItemsCommand,
  type TransactGetItemsCommandOutput,
  type TransactWriteItem,
  TransactWriteItemsCommand,
} from '@aws-sdk/client-dynamodb';
import { hostTime } from '../../workers/system/host-time.ts';
import type { ItemValue } from '../api/map/item.ts';
import type { ItemLocation } from '../api/map/item-requests.ts';
import { binaryStringOf } from '../core/base/bytes.ts';
import { inParallel } from '../core/base/parallel.ts';
import type { Prng } from '../core/base/prng.ts';
import { indefinite, RingletError } from '../core/errors.ts';
import { rejectionOf, tableError } from './table-errors.ts';
import {
  type Attributes,
  archivedAt,
  attributesOf,
  conditionOf,
  keyOf,
  NO_RECORD,
  recordOf,
  type TableRecord,
} from './table-format.ts';
import type { Call, Doubt, TableRequests } from './table-requests.ts';

/** Limits of the service: the records of a batch or a transaction, and the bytes of a transaction. */
export const RECORD_COUNT_MAX = 100;
const TRANSACTION_BYTES_MAX = 4 * 1024 * 1024;

/** This many records of the maximum size, 400 KB, fit into a transaction. */
const LARGE_RECORD_COUNT_MAX = 10;

/** A record has no more bytes beside its key and its value. */
const RECORD_BYTES = 600;

const BATCH_COUNT_MAX = 4;

export interface FoundRecord {
  readonly location: ItemLocation;
  readonly before: TableRecord;
}

export interface RecordWrite extends FoundRecord {
  readonly record: TableRecord;
}

/** The parts of a transaction. */
export interface Transaction {
  readonly writes: readonly RecordWrite[];
  /** These must still be as they were found. */
  readonly checks: readonly FoundRecord[];
  /** Entries of indexes are written and deleted whatever they were. */
  readonly added: readonly Omit<RecordWrite, 'before'>[];
  readonly removed: readonly ItemLocation[];
}

export class TableRecords {
  /** False once the server has refused a transaction as unknown. */
  hasTransactions = true;
  private readonly requests: TableRequests;
  private readonly random: Prng;
  /** Names this store in the records that it writes. */
  private readonly writer: number;

  constructor(requests: TableRequests, random: Prng) {
    this.requests = requests;
    this.random = random;
    this.writer = random.uint32();
  }

  // ------------------------------------------------------------------------------- reads

  /** @param isConsistent If false the record may be old, and costs half. */
  async get(location: ItemLocation, call: Call, isConsistent = true): Promise<TableRecord> {
    const { requests } = this;
    const input = { TableName: requests.table, Key: keyOf(location), ConsistentRead: isConsistent };
    const { Item } = await requests.read<GetItemCommandOutput>(new GetItemCommand(input), call);
    return recordOf(Item);
  }

  /** Reads records, each as of its own moment. @param nextCall Gives each batch its time. */
  async getMany(
    locations: readonly ItemLocation[],
    nextCall: () => Call,
    isConsistent = true,
  ): Promise<TableRecord[]> {
    const keys = locations.map(keyOf);
    // A batch must not have a key twice.
    const distinct = [...new Map(keys.map((key) => [nameOf(key), key])).values()];
    const batches = Array.from({ length: Math.ceil(distinct.length / RECORD_COUNT_MAX) }, (_, at) =>
      distinct.slice(at * RECORD_COUNT_MAX, (at + 1) * RECORD_COUNT_MAX),
    );
    const found = new Map<string, TableRecord>();
    await inParallel(batches, BATCH_COUNT_MAX, async (batch) => {
      for (const item of await this.getBatch(batch, nextCall(), isConsistent)) {
        found.set(nameOf(item), recordOf(item));
      }
    });
    return keys.map((key) => found.get(nameOf(key)) ?? NO_RECORD);
  }

  private async getBatch(
    keys: Attributes[],
    call: Call,
    isConsistent: boolean,
  ): Promise<Attributes[]> {
    const { requests } = this;
    const { table } = requests;
    const items: Attributes[] = [];
    for (let [left, count] = [keys, 0]; ; count++) {
      const input = { RequestItems: { [table]: { Keys: left, ConsistentRead: isConsistent } } };
      const command = new BatchGetItemCommand(input);
      const response = await requests.read<BatchGetItemCommandOutput>(command, call);
      // The response has only this table, under its name or its ARN.
      items.push(...Object.values(response.Responses ?? {}).flat());
      left = Object.values(response.UnprocessedKeys ?? {})[0]?.Keys ?? [];
      if (left.length === 0) return items;
      await requests.pause(count, call);
    }
  }

  /**
   * Reads up to {@link RECORD_COUNT_MAX} records as a consistent snapshot. Plain reads cannot do
   * that, because they can see some writes of a transaction before the others.
   */
  async getSnapshot(locations: readonly ItemLocation[], call: Call): Promise<TableRecord[]> {
    if (locations.length === 1) return [await this.get(locations[0]!, call)];
    try {
      const found = await this.transactGet(locations, call);
      if (found !== null) return found;
    } catch (error) {
      // DynamoDB rejects a transaction whose items exceed its size limit.
      if (rejectionOf(error, 'ValidationException', 'ValidationError') === null) throw error;
    }
    // Tickets never repeat, so records that are read twice were all current between the two reads.
    let found = await this.withHistory(locations, await this.getMany(locations, () => call), call);
    for (;;) {
      const again = await this.withHistory(
        locations,
        await this.getIsolated(locations, call),
        call,
      );
      if (again.etags === found.etags) return again.items;
      found = again;
    }
  }

  /** An absent item may have been created and deleted since the last read. Its archived tombstone shows that. */
  private async withHistory(locations: readonly ItemLocation[], items: TableRecord[], call: Call) {
    const absent = locations.filter((_, at) => this.hasTransactions && items[at]!.etag === 0);
    const archived = await this.getMany(absent.map(archivedAt), () => call);
    return { items, etags: [...items, ...archived].map(({ etag }) => etag).join() };
  }

  /**
   * Reads each record at a time when no transaction is writing it. The result includes all writes
   * of a transaction that an earlier read has seen in part, but it is not a snapshot.
   */
  async getIsolated(locations: readonly ItemLocation[], call: Call): Promise<TableRecord[]> {
    const records: TableRecord[] = [];
    for (let at = 0; at < locations.length; at += LARGE_RECORD_COUNT_MAX) {
      const found = await this.transactGet(locations.slice(at, at + LARGE_RECORD_COUNT_MAX), call);
      if (found === null) return this.getMany(locations, () => call);
      records.push(...found);
    }
    return records;
  }

  /** @returns `null` if the server does not support transactions */
  private async transactGet(
    locations: readonly ItemLocation[],
    call: Call,
  ): Promise<TableRecord[] | null> {
    if (!this.hasTransactions) return null;
    const { requests } = this;
    const TransactItems = locations.map((location) => ({
      Get: { TableName: requests.table, Key: keyOf(location) },
    }));
    try {
      const command = new TransactGetItemsCommand({ TransactItems });
      const { Responses = [] } = await requests.read<TransactGetItemsCommandOutput>(command, call);
      return locations.map((_, at) => recordOf(Responses[at]?.Item));
    } catch (error) {
      this.detectNoTransactions(error);
      return null;
    }
  }

  /** @throws the error, unless it says that the server has no transactions */
  private detectNoTransactions(error: unknown): void {
    if (rejectionOf(error, 'UnknownOperationException') === null) throw error;
    this.hasTransactions = false;
  }

  // ------------------------------------------------------------------------------- writes

  /** A ticket is a whole number from 1 on, of which no two writes of a record have the same. */
  newEtag(): number {
    return 1 + Math.floor(this.random.float() * (Number.MAX_SAFE_INTEGER - 1));
  }

  /** The record that follows another. */
  next(before: TableRecord, { value, expiresMs }: ItemValue, etag = this.newEtag()): TableRecord {
    const writers = withWrite(before.writers, this.writer, etag);
    return { etag, value, expiresMs, writers, isGuarded: before.isGuarded };
  }

  /**
   * Writes a record unless somebody else has done so since it was found. One write of a record at a time.
   *
   * @returns `null` if it is written; otherwise the record that was in its way
   */
  async put(write: RecordWrite, call: Call): Promise<TableRecord | null> {
    const doubt = { mayHaveApplied: false };
    const input = { ...this.putOf(write), ReturnValuesOnConditionCheckFailure: 'ALL_OLD' } as const;
    try {
      await this.requests.write(new PutItemCommand(input), call, doubt);
      return null;
    } catch (error) {
      const rejection = rejectionOf(error, 'ConditionalCheckFailedException');
      if (rejection === null) throw error;
      return this.resolveOutcome(write, (rejection as { Item?: Attributes }).Item, call, doubt);
    }
  }

  /**
   * Finds out whether a write whose condition has failed stood in its own way.
   *
   * @param returned The record, if the server has sent it along.
   * @returns as {@link put}
   */
  private async resolveOutcome(
    { location, record }: RecordWrite,
    returned: Attributes | undefined,
    call: Call,
    doubt: Doubt,
  ): Promise<TableRecord | null> {
    let present: TableRecord;
    let latest: TableRecord;
    try {
      present = returned === undefined ? await this.get(location, call) : recordOf(returned);
      const mayBeArchived = present.etag === 0 && record.isGuarded === true;
      latest = mayBeArchived ? await this.get(archivedAt(location), call) : present;
    } catch (error) {
      throw doubt.mayHaveApplied ? indefinite(error) : error;
    }
    // Even without a doubt: something on the way may have sent it twice.
    const isWritten =
      latest.etag === record.etag ||
      (record.writers.length > 0 && wasApplied(record.writers, latest.writers));
    if (isWritten === null && doubt.mayHaveApplied) {
      throw tableError(call.operation, this.requests.table, null, false);
    }
    return isWritten ? null : present;
  }

  /** Deletes a record for good, unless somebody has written it since it was found. */
  async delete({ location, before }: FoundRecord, call: Call): Promise<void> {
    const input = { TableName: this.requests.table, Key: keyOf(location), ...conditionOf(before) };
    try {
      await this.requests.write(new DeleteItemCommand(input), call);
    } catch (error) {
      if (rejectionOf(error, 'ConditionalCheckFailedException') === null) throw error;
    }
  }

  /**
   * Carries out all of a transaction, or nothing.
   *
   * @returns `false` if a record has changed since it was found, or {@link hasTransactions} has turned out false
   * @throws {RingletError} RINGLET_VALUE_TOO_LARGE
   */
  async transact(transaction: Transaction, call: Call): Promise<boolean> {
    const { writes, checks, added, removed } = transaction;
    const bytes = bytesOf(transaction);
    if (bytes > TRANSACTION_BYTES_MAX) {
      const problem = `${call.operation}(): the items total ${bytes} bytes, but the limit for a DynamoDB transaction is ${TRANSACTION_BYTES_MAX}`;
      const advice = 'Write fewer or smaller items in each transaction.';
      throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
    }
    const { table: TableName } = this.requests;
    const { wallMs } = hostTime;
    const TransactItems: TransactWriteItem[] = [
      ...writes.map((write) => ({ Put: this.putOf(write) })),
      ...checks.map(({ location, before }) => ({
        ConditionCheck: { TableName, Key: keyOf(location), ...conditionOf(before) },
      })),
      ...added.map(({ location, record }) => ({
        Put: { TableName, Item: attributesOf(location, record, wallMs) },
      })),
      ...removed.map((location) => ({ Delete: { TableName, Key: keyOf(location) } })),
    ];
    const doubt = { mayHaveApplied: false };
    try {
      const input = { TransactItems, ClientRequestToken: randomUUID() };
      await this.requests.write(new TransactWriteItemsCommand(input), call, doubt);
      return true;
    } catch (error) {
      if (rejectionOf(error, 'ConditionalCheckFailed') === null) {
        this.detectNoTransactions(error);
        return false;
      }
      // The service knows a transaction by its token, but only for ten minutes.
      return (
        doubt.mayHaveApplied &&
        (await this.resolveOutcome(writes[0]!, undefined, call, doubt)) === null
      );
    }
  }

  private putOf({ location, before, record }: RecordWrite) {
    const Item = attributesOf(location, record, hostTime.wallMs);
    return { TableName: this.requests.table, Item, ...conditionOf(before) };
  }
}

/** True if the service takes a transaction of this size. */
export function isWithinLimits(transaction: Transaction): boolean {
  const count = Object.values(transaction).reduce((sum, parts) => sum + parts.length, 0);
  return count <= RECORD_COUNT_MAX && bytesOf(transaction) <= TRANSACTION_BYTES_MAX;
}

function bytesOf({ writes, added }: Transaction): number {
  return [...writes, ...added].reduce(
    (sum, { location, record }) =>
      sum + RECORD_BYTES + location.recordKey.length + (record.value?.length ?? 0),
    0,
  );
}

function nameOf({ p, s }: Attributes): string {
  return `${p!.S!.length} ${p!.S}${binaryStringOf(s!.B!)}`;
}

// The last write of each store that has written a record, kept in that record. By it a store knows a write whose
// answer got lost, also if others have written since. The ticket alone does not tell that.
//
// Each has four bytes for the store and eight for the ticket, and the newest comes first.

const WRITE_BYTES = 12;
const COUNT_MAX = 32;

/** The writes of a record after one more. */
function withWrite(writes: Uint8Array, writer: number, etag: number): Uint8Array {
  const next = new Uint8Array(Math.min(writes.length + WRITE_BYTES, COUNT_MAX * WRITE_BYTES));
  const view = new DataView(next.buffer);
  view.setUint32(0, writer);
  view.setFloat64(4, etag);
  const old = new DataView(writes.buffer, writes.byteOffset, writes.length);
  let end = WRITE_BYTES;
  for (let at = 0; at < writes.length && end < next.length; at += WRITE_BYTES) {
    if (old.getUint32(at) === writer) continue;
    next.set(writes.subarray(at, at + WRITE_BYTES), end);
    end += WRITE_BYTES;
  }
  return next.subarray(0, end);
}

/**
 * Tells whether a write has taken place. Its store must not have written the record since.
 *
 * @param sent The writes that it would have left in the record.
 * @param found Those that the record has now.
 * @returns `null` if so many others have written that no trace of it would be left
 */
function wasApplied(sent: Uint8Array, found: Uint8Array): boolean | null {
  const [own, ...earlier] = split(sent);
  const present = new Set(split(found));
  if (present.has(own!)) return true;
  // The oldest goes first, so it would have outlasted the earlier ones.
  const isKnown = present.size < COUNT_MAX || earlier.some((write) => present.has(write));
  return isKnown ? false : null;
}

function split(writes: Uint8Array): string[] {
  return Array.from({ length: writes.length / WRITE_BYTES }, (_, index) =>
    binaryStringOf(writes.subarray(index * WRITE_BYTES, (index + 1) * WRITE_BYTES)),
  );
}
