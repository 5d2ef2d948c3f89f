/**
 * Executes a PartiQL SELECT as a Scan, or as one Query for each partition key in its condition.
 * Their pages are combined into the pages of the statement.
 */
import { validationError } from '../errors.ts';
import { type Path, valueAt } from '../expressions/paths.ts';
import { findReads, type Reads } from '../partiql/find-keys.ts';
import { columnName, type Select } from '../partiql/statement.ts';
import type { PreparedRequest, RequestFaults } from '../request-faults.ts';
import type { ExecuteStatement, Query } from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { emptyItem, type Item } from '../values/attribute-value.ts';
import { itemSize } from '../values/item-size.ts';
import type { KeySchema } from '../values/key-schema.ts';
import { addCapacities } from './capacity.ts';
import { digestOf } from './digests.ts';
import { prepareQuery, prepareScan } from './query-scan.ts';

/** A page ends once its items reach this size. */
const PAGE_BYTES_MAX = 1024 * 1024;
/** The maximum number of partition keys that one page queries. */
const PAGE_QUERY_COUNT_MAX = 10;

const DIGEST_BYTES = 16;

/** The start of a page: the index of the Query, and the key after which that Query resumes. */
interface Position {
  readonly index: number;
  readonly after: Item | null;
}

interface Page {
  readonly Items: readonly Item[];
  readonly ScannedCount: number;
  readonly LastEvaluatedKey?: Item;
  readonly ConsumedCapacity?: object;
}

/** @throws {DynamoError} ValidationException */
export async function prepareSelect(
  catalog: Catalog,
  record: TableRecord,
  statement: Select,
  request: ExecuteStatement,
): Promise<PreparedRequest> {
  const source = sourceOf(record, statement, request.ConsistentRead);
  const reads = findReads(statement, source.keys);
  const count = reads.keyConditions?.length ?? 1;
  const start = readToken(request, count);
  const check = (position: Position, limit: number | undefined) =>
    checkPage(catalog, source.request, reads, request, position, limit);
  const first = await check(start, request.Limit);
  return async (given) => {
    const faults = shareDraw(given, request.ConsistentRead);
    const pages: Page[] = [];
    let perform = first;
    let { index } = start;
    let limit = request.Limit;
    let size = 0;
    for (;;) {
      const page = (await perform(faults)) as Page;
      pages.push(page);
      const after = page.LastEvaluatedKey ?? null;
      if (after === null) index++;
      size += page.Items.reduce((sum, item) => sum + itemSize(item), 0);
      const isFull = pages.length === PAGE_QUERY_COUNT_MAX || size >= PAGE_BYTES_MAX;
      if (after !== null || index === count || isFull) {
        return toResponse(request, statement, pages, index === count ? null : { index, after });
      }
      limit = limit && limit - page.ScannedCount;
      perform = await check({ index, after }, limit);
    }
  };
}

/** The source of a SELECT: a table, or one of its indexes. */
interface Source {
  readonly keys: KeySchema;
  readonly request: Pick<Query, 'TableName' | 'IndexName' | 'Select'>;
}

function sourceOf(
  { name: TableName, keys, indexes }: TableRecord,
  { index: IndexName, paths }: Select,
  isConsistent: boolean | undefined,
): Source {
  if (IndexName === null) return { keys, request: { TableName } };
  const index = indexes.find(({ name }) => name === IndexName);
  if (index === undefined) throw validationError('The table does not have the specified index');
  if (index.keys.further !== undefined) {
    throw validationError(
      'PartiQL statements cannot be executed on tables with multi-attribute HASH keys or multi-attribute RANGE keys.',
    );
  }
  if (index.kind === 'global' && isConsistent) {
    throw validationError('Strongly consistent read is not supported on Global Secondary Indexes');
  }
  // A local index fetches unprojected attributes from the table if the statement lists its columns.
  const isWhole = index.kind === 'local' && paths !== null;
  const choice = isWhole ? ({ Select: 'ALL_ATTRIBUTES' } as const) : {};
  return { keys: index.keys, request: { TableName, IndexName, ...choice } };
}

function checkPage(
  catalog: Catalog,
  source: Source['request'],
  { keyConditions, filter, isReverse }: Reads,
  { ConsistentRead = false, ReturnConsumedCapacity = 'NONE' }: ExecuteStatement,
  { index, after }: Position,
  limit: number | undefined,
): Promise<PreparedRequest> {
  const request = {
    ...source,
    ConsistentRead,
    ReturnConsumedCapacity,
    ...(filter && { FilterExpression: filter }),
    ...(after && { ExclusiveStartKey: after }),
    ...(limit && { Limit: limit }),
  };
  if (keyConditions === null) return prepareScan(catalog, request);
  const KeyConditionExpression = keyConditions[index]!;
  const range = { KeyConditionExpression, ScanIndexForward: !isReverse };
  return prepareQuery(catalog, { ...request, ...range }, true);
}

/**
 * Decides once whether to inject a stale read into a SELECT, so that all of its queries use the
 * same decision.
 */
function shareDraw(faults: RequestFaults, isConsistent: boolean | undefined): RequestFaults {
  const isStale = !isConsistent && faults.draw('staleReads');
  return { ...faults, draw: (kind) => kind === 'staleReads' && isStale };
}

function toResponse(
  request: ExecuteStatement,
  { paths }: Select,
  pages: readonly Page[],
  next: Position | null,
): object {
  const items = pages.flatMap((page) => page.Items);
  const capacity = addCapacities(pages);
  return {
    Items: paths === null ? items : items.map((item) => columnsOf(item, paths)),
    ...(next && { NextToken: writeToken(request, next) }),
    ...(next?.after && { LastEvaluatedKey: next.after }),
    ...(capacity && { ConsumedCapacity: capacity }),
  };
}

function columnsOf(item: Item, paths: readonly Path[]): Item {
  const columns = emptyItem();
  for (const path of paths) {
    const value = valueAt(item, path);
    if (value !== undefined) columns[columnName(path)] = value;
  }
  return columns;
}

/**
 * Encodes a `NextToken` as a checksum followed by the position in JSON. The token is stateless, so
 * it stays valid across server restarts.
 */
function writeToken(request: ExecuteStatement, { index, after }: Position): string {
  const position = JSON.stringify([index, after]);
  return Buffer.concat([checksumOf(request, position), Buffer.from(position)]).toString('base64');
}

function readToken(request: ExecuteStatement, count: number): Position {
  if (request.NextToken === undefined) return { index: 0, after: null };
  const token = Buffer.from(request.NextToken, 'base64');
  if (token.length <= DIGEST_BYTES) throw validationError('Invalid NextToken');
  const position = token.toString('utf8', DIGEST_BYTES);
  const [index, after] = checksumOf(request, position).equals(token.subarray(0, DIGEST_BYTES))
    ? (JSON.parse(position) as [number, Item | null])
    : [count, null];
  // The token's position in the list of queries can be out of range if the table was re-created
  // with a different key schema.
  if (index < count) return { index, after };
  throw validationError('NextToken does not match request');
}

/** Returns the checksum that binds a token's position to one statement and its parameters. */
function checksumOf({ Statement, Parameters }: ExecuteStatement, position: string): Buffer {
  return digestOf([Statement, Parameters, position]).subarray(0, DIGEST_BYTES);
}
