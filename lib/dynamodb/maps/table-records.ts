/**
 * Reads the records of a table, and writes them conditionally on their etag (compare-and-set).
 *
 * Invariants:
 *
 * 1. A write is applied at most once, however often it is sent, because its condition holds only
 *    before it is applied.
 * 2. A write is reported as rejected only if it was not applied and never will be.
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
import { hostTime } from '../../../workers/system/host-time.ts';
import { binaryStringOf } from '../../core/base/bytes.ts';
import { inParallel } from '../../core/base/parallel.ts';
import type { Prng } from '../../core/base/prng.ts';
import { indefinite, RingletError } from '../../core/errors.ts';
import type { ItemLocation, ItemValue } from '../../maps/contract/format/item.ts';
import { wasApplied, withWrite } from './recent-writers.ts';
import { rejectionOf, tableError } from './table-errors.ts';
import {
  type Attributes,
  archivedAt,
  attributesOf,
  conditionOf,
  keyOf,
  NO_RECORD,
  recordOf,
  type TableLocation,
  type TableRecord,
  valueConditionOf,
} from './table-format.ts';
import type { Call, InDoubtFlag, TableRequests } from './table-requests.ts';

/**
 * DynamoDB's limits on the records in a batch or transaction, and on the bytes in a transaction.
 */
export const RECORD_COUNT_MAX = 100;
const TRANSACTION_BYTES_MAX = 4 * 1024 * 1024;

/** This many records of the maximum size, 400 KB, fit into a transaction. */
const LARGE_RECORD_COUNT_MAX = 10;

/** An upper bound on the size of a record without its key and value. */
const RECORD_BYTES = 600;

const BATCH_COUNT_MAX = 4;

export interface FoundRecord {
  readonly location: ItemLocation;
  readonly before: TableRecord;
}

export interface RecordWrite extends FoundRecord {
  readonly record: TableRecord;
}

/** A write of a claim record (see `claim-records.ts`). */
export interface ClaimWrite {
  readonly location: TableLocation;
  readonly record: TableRecord;
  /** The record as it was read, or the value that an unread record must have unless it is absent. */
  readonly expected: TableRecord | Uint8Array;
}

/** The operations of one TransactWriteItems request. */
export interface Transaction {
  readonly writes: readonly RecordWrite[];
  /** Records that are not written, but must be unchanged since they were read. */
  readonly checks: readonly FoundRecord[];
  /** The index entries to put. They, and those in `removed`, are written without a condition. */
  readonly added: readonly Omit<RecordWrite, 'before'>[];
  readonly removed: readonly ItemLocation[];
  readonly claims?: readonly ClaimWrite[];
}

export class TableRecords {
  /** False once the server has rejected a transaction as an unknown operation. */
  hasTransactions = true;
  private readonly requests: TableRequests;
  private readonly random: Prng;
  /** The random ID that identifies this store in the records that it writes. */
  private readonly writer: number;

  constructor(requests: TableRequests, random: Prng) {
    this.requests = requests;
    this.random = random;
    this.writer = random.uint32();
  }

  // ---------------------------------------------------------------- Reading records and snapshots

  /**
   * Reads one record.
   *
   * @param isConsistent If false, the read is eventually consistent and costs half as much.
   */
  async get(location: ItemLocation, call: Call, isConsistent = true): Promise<TableRecord> {
    const { requests } = this;
    const input = { TableName: requests.table, Key: keyOf(location), ConsistentRead: isConsistent };
    const { Item } = await requests.read<GetItemCommandOutput>(new GetItemCommand(input), call);
    return recordOf(Item);
  }

  /**
   * Reads records in batches. The result is not a snapshot.
   *
   * @param nextCall Returns a new deadline for each batch.
   */
  async getMany(
    locations: readonly ItemLocation[],
    nextCall: () => Call,
    isConsistent = true,
  ): Promise<TableRecord[]> {
    const keys = locations.map(keyOf);
    // DynamoDB rejects a batch that contains a key twice.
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
    // The records are read repeatedly until two consecutive passes return the same etags. Etags
    // never repeat, so all records were then current at the same time between those passes.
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

  /**
   * Returns the items together with a fingerprint of their etags. For an absent item, the
   * fingerprint includes its archived tombstone. The fingerprint therefore changes even if an item
   * is created and deleted between two reads.
   */
  private async withHistory(locations: readonly ItemLocation[], items: TableRecord[], call: Call) {
    const absent = locations.filter((_, at) => this.hasTransactions && items[at]!.etag === 0);
    const archived = await this.getMany(absent.map(archivedAt), () => call);
    return { items, etags: [...items, ...archived].map(({ etag }) => etag).join() };
  }

  /**
   * Reads each record at a time when no transaction is writing it. If an earlier read has seen part
   * of a transaction, this read sees all of that transaction's writes. The result is still not a
   * snapshot.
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

  /**
   * Reads records with TransactGetItems. Returns `null` if the server does not support
   * transactions.
   */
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

  /**
   * Records that the server has no transactions if the error says so, and otherwise rethrows the
   * error.
   */
  private detectNoTransactions(error: unknown): void {
    if (rejectionOf(error, 'UnknownOperationException') === null) throw error;
    this.hasTransactions = false;
  }

  // ---------------------------------------------------------- Conditional writes and transactions

  /**
   * Returns a new etag: a random positive integer, which in practice never repeats for a record.
   */
  newEtag(): number {
    return 1 + Math.floor(this.random.float() * (Number.MAX_SAFE_INTEGER - 1));
  }

  /**
   * Returns the record that replaces `before`, with this store's write added to its recent writers.
   */
  next(before: TableRecord, { value, expiresMs }: ItemValue, etag = this.newEtag()): TableRecord {
    const writers = withWrite(before.writers, this.writer, etag);
    return { etag, value, expiresMs, writers, isGuarded: before.isGuarded };
  }

  /**
   * Writes a record unless it has changed since it was read. A store must not write the same record
   * concurrently.
   *
   * @returns `null` if the write was applied, and otherwise the conflicting record.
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
   * Determines whether a write failed its condition only because an earlier attempt of it had been
   * applied.
   *
   * @param returned The current record, if the server included it in the error.
   * @returns `null` if the write was applied, and otherwise the conflicting record.
   */
  private async resolveOutcome(
    { location, record }: RecordWrite,
    returned: Attributes | undefined,
    call: Call,
    doubt: InDoubtFlag,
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
    // The write may have been applied even if no attempt is in doubt, because a proxy may have
    // duplicated the request.
    const isWritten =
      latest.etag === record.etag ||
      (record.writers.length > 0 && wasApplied(record.writers, latest.writers));
    if (isWritten === null && doubt.mayHaveApplied) {
      throw tableError(call.operation, this.requests.table, null, false);
    }
    return isWritten ? null : present;
  }

  /** Removes a record without leaving a tombstone, unless it has changed since it was read. */
  async delete({ location, before }: FoundRecord, call: Call): Promise<void> {
    const input = { TableName: this.requests.table, Key: keyOf(location), ...conditionOf(before) };
    try {
      await this.requests.write(new DeleteItemCommand(input), call);
    } catch (error) {
      if (rejectionOf(error, 'ConditionalCheckFailedException') === null) throw error;
    }
  }

  /**
   * Applies a transaction atomically.
   *
   * @returns `false` if a record has changed since it was read, or if the server turned out not to
   * support transactions.
   * @throws {RingletError} RINGLET_VALUE_TOO_LARGE
   */
  async transact(transaction: Transaction, call: Call): Promise<boolean> {
    const { writes, checks, added, removed, claims = [] } = transaction;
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
      ...claims.map(({ location, record, expected }) => ({
        Put: {
          TableName,
          Item: attributesOf(location, record, wallMs),
          ...('etag' in expected ? conditionOf(expected) : valueConditionOf(expected)),
        },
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
      // DynamoDB deduplicates a transaction by its idempotency token for only ten minutes, so the
      // condition may have failed because an earlier attempt was applied.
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

/** True if the transaction is within DynamoDB's limits on its items and bytes. */
export function isWithinLimits(transaction: Transaction): boolean {
  const count = Object.values(transaction).reduce((sum, parts) => sum + parts.length, 0);
  return count <= RECORD_COUNT_MAX && bytesOf(transaction) <= TRANSACTION_BYTES_MAX;
}

function bytesOf({ writes, added, claims = [] }: Transaction): number {
  return [...writes, ...added, ...claims].reduce(
    (sum, { location, record }) =>
      sum + RECORD_BYTES + location.recordKey.length + (record.value?.length ?? 0),
    0,
  );
}

function nameOf({ p, s }: Attributes): string {
  return `${p!.S!.length} ${p!.S}${binaryStringOf(s!.B!)}`;
}
