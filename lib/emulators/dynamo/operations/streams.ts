/**
 * The DynamoDB Streams operations ListStreams, DescribeStream, GetShardIterator and GetRecords,
 * which read a table's change log. A stream has a single shard, which closes when the stream is
 * disabled.
 */

import { DynamoError, validationError } from '../errors.ts';
import type {
  DescribeStream,
  GetRecords,
  GetShardIterator,
  ListStreams,
} from '../requests/table-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { NumberedChange } from '../tables/change-log.ts';
import type { Table } from '../tables/table.ts';
import { type StreamView, streamsOf } from '../tables/table-record.ts';
import {
  checkAccount,
  readStreamArn,
  type StreamName,
  streamArnOf,
  tableNameOf,
} from '../values/arns.ts';
import type { Item } from '../values/attribute-value.ts';
import { itemSize } from '../values/item-size.ts';
import { keyOf } from '../values/key-schema.ts';
import { describeKeys } from './describe-table.ts';

const LIST_COUNT_MAX = 100;
const RECORD_COUNT_MAX = 1000;
/** DynamoDB ends a page of stream records at this size. */
const RECORD_BYTES_MAX = 1024 * 1024;

const SHARD_ID = 'shardId-00000000000000000001-00000000';

interface Stream {
  readonly table: Table;
  readonly view: StreamView;
  readonly startMs: number;
  /** The sequence number of the stream's last change, or `Infinity` while the stream is enabled. */
  readonly lastNumber: number;
}

/** @throws {DynamoError} ValidationException, AccessDeniedException */
function readOwnArn(arn: string): StreamName {
  const name = readStreamArn(arn);
  if (name === null) throw validationError('Invalid StreamArn');
  checkAccount(name.account);
  return name;
}

/** @throws {DynamoError} ValidationException, AccessDeniedException, ResourceNotFoundException */
async function findStream(catalog: Catalog, arn: string): Promise<Stream> {
  const { table: name, label } = readOwnArn(arn);
  const table = await catalog.find(name);
  const stream = table && streamsOf(table.record).find((one) => one.label === label);
  if (table && stream) {
    const lastNumber = 'lastNumber' in stream ? stream.lastNumber : Number.POSITIVE_INFINITY;
    return { table, view: stream.view, startMs: Date.parse(`${label}Z`), lastNumber };
  }
  const problem = `Requested resource not found: Stream: ${arn} not found`;
  throw new DynamoError('ResourceNotFoundException', problem);
}

export async function listStreams(catalog: Catalog, request: ListStreams): Promise<object> {
  const { Limit: limit = LIST_COUNT_MAX, TableName, ExclusiveStartStreamArn: start } = request;
  const wanted = TableName && tableNameOf(TableName);
  const after = start === undefined ? null : readOwnArn(start);
  if (wanted !== undefined && after !== null && after.table !== wanted) {
    throw validationError(
      `Invalid StreamArn: ExclusiveStartStreamArn belongs to the table ${after.table}, not to ${wanted}`,
    );
  }
  const names =
    wanted === undefined
      ? [...(after ? [after.table] : []), ...(await catalog.names(after?.table))]
      : [wanted];
  const streams: object[] = [];
  let last = '';
  for (const name of names) {
    const table = await catalog.find(name);
    // The current stream is listed first, because applications often use a table's first stream.
    for (const { label } of table ? streamsOf(table.record) : []) {
      if (name === after?.table && label >= after.label) continue;
      if (streams.length === limit) return { Streams: streams, LastEvaluatedStreamArn: last };
      last = streamArnOf(name, label);
      streams.push({ StreamArn: last, TableName: name, StreamLabel: label });
    }
  }
  return { Streams: streams };
}

export async function describeStream(
  catalog: Catalog,
  { StreamArn: arn, ExclusiveStartShardId: after }: DescribeStream,
): Promise<object> {
  const { table, view, startMs, lastNumber } = await findStream(catalog, arn);
  const { name, keys } = table.record;
  const isOn = lastNumber === Number.POSITIVE_INFINITY;
  const shard = {
    ShardId: SHARD_ID,
    SequenceNumberRange: {
      StartingSequenceNumber: textOf(1),
      ...(isOn ? {} : { EndingSequenceNumber: textOf(lastNumber) }),
    },
  };
  return {
    StreamDescription: {
      StreamArn: arn,
      StreamLabel: readStreamArn(arn)!.label,
      StreamStatus: isOn ? 'ENABLED' : 'DISABLED',
      StreamViewType: view,
      CreationRequestDateTime: startMs / 1000,
      TableName: name,
      KeySchema: describeKeys(keys),
      Shards: after === undefined ? [shard] : [],
    },
  };
}

export async function getShardIterator(
  catalog: Catalog,
  request: GetShardIterator,
): Promise<object> {
  const { StreamArn: arn, ShardId: shard, ShardIteratorType: type, SequenceNumber } = request;
  const { table, lastNumber } = await findStream(catalog, arn);
  if (shard !== SHARD_ID) {
    const problem = `Requested resource not found: Shard: ${shard} in stream: ${arn} not found`;
    throw new DynamoError('ResourceNotFoundException', problem);
  }
  const isAt = type.endsWith('SEQUENCE_NUMBER');
  if (isAt !== (SequenceNumber !== undefined)) {
    throw validationError(
      isAt
        ? `SequenceNumber is required for ShardIteratorType ${type}`
        : `SequenceNumber cannot be specified for ShardIteratorType ${type}`,
    );
  }
  const after = async () => {
    if (type === 'TRIM_HORIZON') return 0;
    if (type === 'LATEST') return Math.min(await table.log.settled(), lastNumber);
    return readNumber(SequenceNumber!) - (type === 'AT_SEQUENCE_NUMBER' ? 1 : 0);
  };
  return { ShardIterator: writeIterator(arn, await after()) };
}

export async function getRecords(catalog: Catalog, request: GetRecords): Promise<object> {
  const { ShardIterator: iterator, Limit: limit = RECORD_COUNT_MAX } = request;
  const [arn, after] = readIterator(iterator);
  const stream = await findStream(catalog, arn);
  const { lastNumber, table } = stream;
  // The last changes of a disabled stream may still be in flight.
  const isComplete = (await table.log.settled()) >= lastNumber;
  const records: object[] = [];
  let last = after;
  let bytes = 0;
  let hasMore = true;
  // Clients treat an empty page as the current end of the stream. The loop therefore keeps reading
  // until it has a record to return, or reaches the end of the change log.
  while (records.length === 0 && hasMore) {
    hasMore = false;
    for await (const change of table.log.read(last, limit, lastNumber)) {
      hasMore = true;
      last = change.number;
      // The log can contain changes from an earlier stream of the table.
      if (change.timeMs < stream.startMs) continue;
      const size = itemSize(change.before ?? {}) + itemSize(change.after ?? {});
      records.push(describeChange(stream, change, size));
      bytes += size;
      if (bytes >= RECORD_BYTES_MAX) break;
    }
  }
  if (isComplete && !hasMore) return { Records: records };
  return { Records: records, NextShardIterator: writeIterator(arn, last) };
}

function describeChange(
  { table, view }: Stream,
  { number, before, after, timeMs, isExpiry }: NumberedChange,
  size: number,
): object {
  const item = (after ?? before)!;
  const shows = (image: StreamView) => view === image || view === 'NEW_AND_OLD_IMAGES';
  const images: Record<string, Item> = {};
  if (after !== null && shows('NEW_IMAGE')) images.NewImage = after;
  if (before !== null && shows('OLD_IMAGE')) images.OldImage = before;
  return {
    eventID: number.toString(16).padStart(32, '0'),
    eventName: before === null ? 'INSERT' : after === null ? 'REMOVE' : 'MODIFY',
    eventVersion: '1.1',
    eventSource: 'aws:dynamodb',
    awsRegion: 'ddblocal',
    dynamodb: {
      ApproximateCreationDateTime: Math.floor(timeMs / 1000),
      Keys: keyOf(table.record.keys, item),
      ...images,
      SequenceNumber: textOf(number),
      SizeBytes: size,
      StreamViewType: view,
    },
    // DynamoDB marks the stream record of a TTL deletion with this `userIdentity`, which
    // applications check.
    ...(isExpiry
      ? { userIdentity: { Type: 'Service', PrincipalId: 'dynamodb.amazonaws.com' } }
      : {}),
  };
}

/** Formats a sequence number. DynamoDB's have at least 21 digits. */
function textOf(number: number): string {
  return String(number).padStart(21, '0');
}

/** @throws {DynamoError} ValidationException */
function readNumber(text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw validationError(`Invalid SequenceNumber: ${text}`);
}

function writeIterator(arn: string, after: number): string {
  return Buffer.from(JSON.stringify([arn, after])).toString('base64url');
}

/** @throws {DynamoError} ValidationException */
function readIterator(text: string): readonly [arn: string, after: number] {
  try {
    const [arn, after] = JSON.parse(Buffer.from(text, 'base64url').toString()) as unknown[];
    if (typeof arn === 'string' && Number.isSafeInteger(after)) return [arn, after as number];
  } catch {
    // Invalid JSON gets the same error as any other invalid iterator.
  }
  throw validationError('Invalid ShardIterator');
}
