/**
 * Scans a key range of a table in key order. It runs one paginated Query per partition and merges
 * the results.
 */
import {
  type AttributeValue,
  QueryCommand,
  type QueryCommandOutput,
} from '@aws-sdk/client-dynamodb';
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import {
  allPartitions,
  isBefore,
  type PartitionId,
  type RecordKey,
} from '../../core/base/address.ts';
import { binaryStringOf, bytesOfBinaryString } from '../../core/base/bytes.ts';
import { checkAborted } from '../../core/errors.ts';
import type { ItemScan } from '../../maps/contract/store/item-reads.ts';
import {
  type Attributes,
  KEY_PROJECTION,
  partitionKeyOf,
  recordOf,
  SORT_BYTES_MAX,
  startOf,
  type TableRecord,
} from './table-format.ts';
import { callOf, type TableRequests } from './table-requests.ts';
import type { TombstoneSweeper } from './tombstone-sweeper.ts';

/**
 * The size of the first page, unless the scan needs fewer records. Each further page is twice as
 * large.
 */
const PAGE_COUNT_FIRST = 128;
const PAGE_COUNT_MAX = 2048;

/** A scan of table records. Its `limit` is only a hint for the page size. */
export interface RecordScan extends ItemScan {
  /** True if values are not fetched, so that every record has an empty value. */
  readonly keysOnly: boolean;
  /**
   * True for strongly consistent reads. Eventually consistent reads may be stale, and cost half as
   * much.
   */
  readonly isConsistent: boolean;
  /** True to list the claim records of an index instead of its entries. */
  readonly isOfClaims?: boolean;
}

export interface ListedTableRecord {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  readonly record: TableRecord;
  /** The wall-clock time at which the record's page was requested. */
  readonly fetchedMs: number;
}

export class TableLists {
  private readonly requests: TableRequests;
  private readonly partitions: readonly PartitionId[];
  private readonly sweeper: TombstoneSweeper;

  constructor(requests: TableRequests, partitionCount: number, sweeper: TombstoneSweeper) {
    this.sweeper = sweeper;
    this.requests = requests;
    this.partitions = allPartitions(partitionCount);
  }

  /** Yields the records in a range, including tombstones and expired items. */
  async *list(
    scan: RecordScan,
    settings: RequestSettings,
  ): AsyncGenerator<ListedTableRecord, void, void> {
    if (scan.from >= scan.to) return;
    const partitions = scan.isHomeOnly === true ? [scan.home!] : this.partitions;
    const lists = partitions.map((partition) => this.listPartition(scan, partition, settings));
    const heads = await Promise.all(lists.map(async (list) => (await list.next()).value));
    for (;;) {
      let first = -1;
      for (const [at, head] of heads.entries()) {
        if (head && (first < 0 || isBefore(head.key, heads[first]!.key, scan.order))) first = at;
      }
      if (first < 0) return;
      checkAborted('scan', settings.signal);
      yield heads[first]!;
      heads[first] = (await lists[first]!.next()).value;
    }
  }

  private async *listPartition(
    { from, to, order, limit, keysOnly, isConsistent, isOfClaims }: RecordScan,
    partition: PartitionId,
    settings: RequestSettings,
  ): AsyncGenerator<ListedTableRecord, undefined, void> {
    const start = startOf(from);
    const query = {
      TableName: this.requests.table,
      ...keyConditionOf(start, partitionKeyOf(start, partition, isOfClaims), from, to),
      ConsistentRead: isConsistent,
      ScanIndexForward: order === 'ascending',
      ProjectionExpression: keysOnly ? KEY_PROJECTION : undefined,
    };
    let after: Attributes | undefined;
    // One extra record is requested, because the key condition includes the range's exclusive upper
    // bound.
    let count = Math.min(limit + 1, PAGE_COUNT_FIRST);
    do {
      const command = new QueryCommand({ ...query, Limit: count, ExclusiveStartKey: after });
      const fetchedMs = hostTime.wallMs;
      const page = await this.requests.read<QueryCommandOutput>(command, callOf('scan', settings));
      for (const item of page.Items ?? []) {
        const key = (start + binaryStringOf(item.s!.B!)) as RecordKey;
        if (key < from || key >= to) continue;
        const record = recordOf(item);
        if (record.expiresMs <= hostTime.wallMs && !isOfClaims)
          this.sweeper.enqueue({ partition, recordKey: key }, record);
        yield { key, partition, record, fetchedMs };
      }
      after = page.LastEvaluatedKey;
      count = Math.min(Math.max(2 * count, PAGE_COUNT_FIRST), PAGE_COUNT_MAX);
    } while (after !== undefined);
  }
}

/**
 * Returns a key condition that matches all keys in a range, and possibly a few more. DynamoDB
 * accepts neither empty bounds nor bounds longer than a sort key.
 */
function keyConditionOf(
  start: string,
  partitionKey: AttributeValue,
  from: RecordKey,
  to: RecordKey,
) {
  const values: Attributes = { ':p': partitionKey };
  for (const [name, key] of Object.entries({ ':from': from, ':to': to })) {
    const bound = key.startsWith(start) ? key.slice(start.length).slice(0, SORT_BYTES_MAX) : '';
    if (bound !== '') values[name] = { B: bytesOfBinaryString(bound) };
  }
  const lower = ':to' in values ? ' AND s BETWEEN :from AND :to' : ' AND s >= :from';
  const upper = ':to' in values ? ' AND s <= :to' : '';
  return {
    KeyConditionExpression: `p = :p${':from' in values ? lower : upper}`,
    ExpressionAttributeValues: values,
  };
}
