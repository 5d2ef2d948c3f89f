/** Lists the records of a range in the order of their keys: one query for each partition, merged page by page. */
import { QueryCommand, type QueryCommandOutput } from '@aws-sdk/client-dynamodb';
import { hostTime } from '../../workers/system/host-time.ts';
import type { RequestSettings } from '../api/client/client.ts';
import type { ItemScan } from '../api/map/item-reads.ts';
import { isBefore, type PartitionId, type RecordKey } from '../core/base/address.ts';
import { binaryStringOf, bytesOfBinaryString } from '../core/base/bytes.ts';
import { checkAborted } from '../core/errors.ts';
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

/** Records of a first page, unless fewer are wanted. Each further page has twice as many. */
const PAGE_COUNT_FIRST = 128;
const PAGE_COUNT_MAX = 2048;

/** Its `limit` only says how many records are likely to be needed. */
export interface RecordScan extends ItemScan {
  /** All values come empty. */
  readonly keysOnly: boolean;
  /** If false the records may be old, and cost half. */
  readonly isConsistent: boolean;
}

export interface ListedTableRecord {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  readonly record: TableRecord;
}

export class TableLists {
  private readonly requests: TableRequests;
  private readonly partitions: readonly PartitionId[];
  private readonly sweeper: TombstoneSweeper;

  constructor(requests: TableRequests, partitionCount: number, sweeper: TombstoneSweeper) {
    this.sweeper = sweeper;
    this.requests = requests;
    this.partitions = Array.from({ length: partitionCount }, (_, at) => at as PartitionId);
  }

  /** Also lists the records of items that were deleted or have ended. */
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
    { from, to, order, limit, keysOnly, isConsistent }: RecordScan,
    partition: PartitionId,
    settings: RequestSettings,
  ): AsyncGenerator<ListedTableRecord, undefined, void> {
    const start = startOf(from);
    const query = {
      TableName: this.requests.table,
      ...keyConditionOf(start, partition, from, to),
      ConsistentRead: isConsistent,
      ScanIndexForward: order === 'ascending',
      ProjectionExpression: keysOnly ? KEY_PROJECTION : undefined,
    };
    let after: Attributes | undefined;
    // The condition lets the key at the end of the range through.
    let count = Math.min(limit + 1, PAGE_COUNT_FIRST);
    do {
      const command = new QueryCommand({ ...query, Limit: count, ExclusiveStartKey: after });
      const page = await this.requests.read<QueryCommandOutput>(command, callOf('scan', settings));
      for (const item of page.Items ?? []) {
        const key = (start + binaryStringOf(item.s!.B!)) as RecordKey;
        if (key < from || key >= to) continue;
        const record = recordOf(item);
        if (record.expiresMs <= hostTime.wallMs)
          this.sweeper.enqueue({ partition, recordKey: key }, record);
        yield { key, partition, record };
      }
      after = page.LastEvaluatedKey;
      count = Math.min(Math.max(2 * count, PAGE_COUNT_FIRST), PAGE_COUNT_MAX);
    } while (after !== undefined);
  }
}

/** A condition that all keys of a range meet, and few others: the service has no empty or longer bounds. */
function keyConditionOf(start: string, partition: PartitionId, from: RecordKey, to: RecordKey) {
  const values: Attributes = { ':p': partitionKeyOf(start, partition) };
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
