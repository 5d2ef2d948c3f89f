/**
 * Query and Scan, with pagination. As in DynamoDB, filters are applied after a page has been read.
 */
import { DynamoError, invalidParameter, validationError } from '../errors.ts';
import { readCondition } from '../expressions/condition.ts';
import type { Condition } from '../expressions/condition-nodes.ts';
import { matchesCondition } from '../expressions/evaluate.ts';
import { readProjection } from '../expressions/expression-reader.ts';
import { type KeyCondition, readKeyParts, toKeyCondition } from '../expressions/key-condition.ts';
import { attributesIn, type Path, project } from '../expressions/paths.ts';
import { Placeholders } from '../expressions/placeholders.ts';
import { chooseConsistency, type PreparedRequest, type RequestFaults } from '../request-faults.ts';
import type { Query, Scan } from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import { segmentOf } from '../tables/key-layout.ts';
import { type KeyRange, sortPartsOf } from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import { type Item, readItem } from '../values/attribute-value.ts';
import { equalValues } from '../values/compare.ts';
import { itemSize } from '../values/item-size.ts';
import {
  type KeySchema,
  namesOf,
  partitionAttributes,
  partitionBytesOf,
  sortAttributes,
  sortBytes,
} from '../values/key-schema.ts';
import { PageSize } from '../values/page-size.ts';
import { type CapacityMode, consumed, readUnits } from './capacity.ts';
import { type StartKey, shownBy, type View, viewOf } from './views.ts';

/**
 * The filter that selects the items to return, and the projection that selects their attributes.
 */
interface Output {
  readonly filter: Condition | null;
  readonly paths: readonly Path[] | null;
}

/** @param mayFilterKeys Allows the filter to refer to key attributes, as PartiQL statements can. */
export async function prepareQuery(
  catalog: Catalog,
  request: Query,
  mayFilterKeys = false,
): Promise<PreparedRequest> {
  const { KeyConditionExpression, FilterExpression, ProjectionExpression } = request;
  const expressions = { FilterExpression, KeyConditionExpression, ProjectionExpression };
  const placeholders = new Placeholders(request, expressions);
  const after = readStartKey(request);
  if (KeyConditionExpression === undefined) {
    throw validationError(
      'Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.',
    );
  }
  const output = readOutput(request, placeholders);
  const read = readCondition('KeyConditionExpression', KeyConditionExpression, placeholders);
  placeholders.checkUnused();
  const parts = readKeyParts(read);
  const table = await catalog.table(request.TableName);
  const view = readView(request, table, output);
  const { keys } = view;
  const condition = toKeyCondition(parts, keys);
  if (!mayFilterKeys) checkFilter(output.filter, keys);
  const partition = partitionBytesOf(keys, condition.partition);
  const range = rangeOf(keys, condition);
  const start = after === null ? null : readStart(after, view, condition);
  const options = { limit: request.Limit, reverse: request.ScanIndexForward === false };
  return (faults) => {
    const consistency = chooseConsistency(
      faults,
      request.ConsistentRead,
      view.index?.kind === 'global',
    );
    const { client } = faults;
    const items = view.query(partition, range, start, { ...options, consistency, client });
    return readPage(request, table, view, items, output, faults);
  };
}

function rangeOf(keys: KeySchema, { sort }: KeyCondition): KeyRange {
  const last = sort.at(-1);
  if (last === undefined) return {};
  const { operator, values } = last;
  const attribute = sortAttributes(keys)[sort.length - 1]!;
  const before = sort.slice(0, -1).map((condition) => condition.values[0]!);
  const equal = before.length === 0 ? {} : { equal: sortPartsOf(keys, before) };
  if (operator === 'begins_with') {
    if (attribute.type !== 'N') return { ...equal, prefix: sortBytes(attribute, values[0]!) };
    throw invalidParameter('begins_with is not supported for a sort key of type N');
  }
  const [first, second] = values.map((value) => sortBytes(attribute, value));
  switch (operator) {
    case '=':
      return { ...equal, gte: first, lte: first };
    case '<':
      return { ...equal, lt: first };
    case '<=':
      return { ...equal, lte: first };
    case '>':
      return { ...equal, gt: first };
    case '>=':
      return { ...equal, gte: first };
    case 'BETWEEN':
      return { ...equal, gte: first, lte: second };
  }
}

/** Parses `ExclusiveStartKey`, and performs the checks that do not need the table's schema. */
function readStartKey({ ExclusiveStartKey: given }: Query | Scan): Item | null {
  if (given === undefined) return null;
  try {
    return readItem(given);
  } catch (error) {
    if (!(error instanceof DynamoError) || !error.message.startsWith('Supplied')) throw error;
    throw validationError(`The provided starting key is invalid: ${error.message}`);
  }
}

/**
 * Validates `ExclusiveStartKey` against the key condition, and returns the position at which the
 * page starts.
 */
function readStart(item: Item, view: View, condition: KeyCondition): StartKey {
  const start = view.readStart(item);
  const isWithin = partitionAttributes(view.keys).every(({ name }, index) =>
    equalValues(item[name]!, condition.partition[index]!),
  );
  if (!isWithin) {
    throw validationError(
      'The provided starting key is outside query boundaries based on provided conditions',
    );
  }
  if (condition.sort.every((one) => matchesCondition(one.condition, item))) return start;
  throw validationError('The provided starting key does not match the range key predicate');
}

export async function prepareScan(catalog: Catalog, request: Scan): Promise<PreparedRequest> {
  const { FilterExpression, ProjectionExpression, Segment: index, TotalSegments: count } = request;
  const placeholders = new Placeholders(request, { FilterExpression, ProjectionExpression });
  const after = readStartKey(request);
  if (index === undefined && count !== undefined) {
    throw validationError(
      'The Segment parameter is required but was not present in the request when parameter TotalSegments is present',
    );
  }
  if (index !== undefined && count === undefined) {
    throw validationError(
      'The TotalSegments parameter is required but was not present in the request when Segment parameter is present',
    );
  }
  const segment = { index: index ?? 0, count: count ?? 1 };
  if (segment.index >= segment.count) {
    throw validationError(
      `The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: ${index} is not less than TotalSegments: ${count}`,
    );
  }
  const output = readOutput(request, placeholders);
  placeholders.checkUnused();
  const table = await catalog.table(request.TableName);
  const view = readView(request, table, output);
  const start = after === null ? null : view.readStart(after);
  if (start !== null && segmentOf(start.viewKey.partition, segment.count) !== segment.index) {
    throw validationError(
      `The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment. TotalSegments: ${count} Segment: ${index}`,
    );
  }
  return (faults) => {
    const consistency = chooseConsistency(
      faults,
      request.ConsistentRead,
      view.index?.kind === 'global',
    );
    const options = { limit: request.Limit, consistency, client: faults.client };
    const items = view.scan(segment, start, options);
    return readPage(request, table, view, items, output, faults);
  };
}

/**
 * Returns the table or index that a request reads.
 * @throws {DynamoError} ValidationException if a global index cannot provide the requested
 * attributes or consistency
 */
function readView(request: Query | Scan, table: Table, { paths }: Output): View {
  const view = viewOf(table, request.IndexName);
  const { index } = view;
  if (index?.kind !== 'global') return view;
  if (request.ConsistentRead) {
    throw validationError('Consistent reads are not supported on global secondary indexes');
  }
  if (index.projection === 'ALL') return view;
  if (request.Select === 'ALL_ATTRIBUTES') {
    throw invalidParameter(
      `Select type ALL_ATTRIBUTES is not supported for global secondary index ${index.name} because its projection type is not ALL`,
    );
  }
  const lacking = unprojectedAttributes(view, paths);
  if (lacking.length === 0) return view;
  const problem = `Global secondary index ${index.name} does not project [${lacking.join(', ')}]`;
  throw invalidParameter(problem);
}

/**
 * Returns the requested attributes that are missing from the projection of the index being read.
 */
function unprojectedAttributes(
  { index, keyNames }: View,
  paths: readonly Path[] | null,
): readonly string[] {
  if (index === null || index.projection === 'ALL' || paths === null) return [];
  const shown = new Set([...keyNames, ...index.included]);
  return paths.map(([name]) => name).filter((name) => !shown.has(name));
}

function readOutput(request: Query | Scan, placeholders: Placeholders): Output {
  const { FilterExpression: filter, ProjectionExpression: projection, Select: select } = request;
  const isSpecific = select === 'SPECIFIC_ATTRIBUTES';
  if (select === 'ALL_PROJECTED_ATTRIBUTES' && request.IndexName === undefined) {
    throw invalidParameter(
      'ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName',
    );
  }
  if (projection !== undefined && select !== undefined && !isSpecific) {
    throw validationError(
      `Cannot specify the ProjectionExpression when choosing to get ${select === 'COUNT' ? 'only the Count' : select}`,
    );
  }
  if (projection === undefined && isSpecific) {
    throw validationError(
      'Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES',
    );
  }
  return {
    filter: filter === undefined ? null : readCondition('FilterExpression', filter, placeholders),
    paths: projection === undefined ? null : readProjection(projection, placeholders),
  };
}

/** Rejects a filter on key attributes, which belong in the key condition. */
function checkFilter(filter: Condition | null, keys: KeySchema): void {
  if (filter === null) return;
  const names = namesOf(keys);
  const name = attributesIn(filter).find((attribute) => names.includes(attribute));
  if (name === undefined) return;
  const rule = 'Filter Expression can only contain non-primary key attributes';
  throw validationError(`${rule}: Primary key attribute: ${name}`);
}

async function readPage(
  request: Query | Scan,
  { record }: Table,
  view: View,
  items: AsyncIterable<Item>,
  { filter, paths }: Output,
  faults: RequestFaults,
): Promise<object> {
  const { Limit: limit = Number.POSITIVE_INFINITY, ReturnConsumedCapacity: mode } = request;
  const isSmall = mayBeSmall(request, faults) && faults.draw('smallPages');
  const found: Item[] = [];
  let scannedCount = 0;
  // A local index fetches the full items from the table if it does not project all requested
  // attributes.
  const isPartial = view.index?.kind === 'local' && view.index.projection !== 'ALL';
  const isFetching =
    isPartial &&
    (request.Select === 'ALL_ATTRIBUTES' || unprojectedAttributes(view, paths).length > 0);
  const size = new PageSize(view.keys.sort?.name);
  let fetchedUnits = 0;
  let previous: Item | null = null;
  let last: Item | null = null;
  for await (const item of items) {
    if (isSmall && previous !== null && faults.inject('smallPages')) {
      last = previous;
      break;
    }
    previous = item;
    scannedCount++;
    const entry = isPartial ? shownBy(view, record.keys, item) : item;
    size.add(entry);
    if (isFetching) fetchedUnits += readUnits(itemSize(item), request.ConsistentRead);
    if (filter === null || matchesCondition(filter, item)) {
      const shown = isFetching ? item : entry;
      found.push(paths === null ? shown : project(shown, paths));
    }
    if (scannedCount < limit && !size.isFull) continue;
    // Like DynamoDB, this returns a `LastEvaluatedKey` without checking whether more items follow.
    last = item;
    break;
  }
  // A table with one item in a test has more in production, so `ringlet try` also ends the page of
  // such a Scan early. A Query for one item may be a lookup by a unique key.
  const isScan = !('KeyConditionExpression' in request);
  if (isSmall && last === null && previous !== null && isScan && faults.isTried) {
    if (faults.inject('smallPages')) last = previous;
  }
  return {
    ...(request.Select === 'COUNT' ? {} : { Items: found }),
    Count: found.length,
    ScannedCount: scannedCount,
    ...(last === null ? {} : { LastEvaluatedKey: keyIn(last, view) }),
    ...consumedBy(view, mode, record.name, {
      units: readUnits(size.itemBytes, request.ConsistentRead),
      fetchedUnits,
    }),
  };
}

/**
 * True if the `smallPages` fault may end this page after its first item. With the option
 * `retriesSucceed`, only the first page of a Query or Scan may be shortened.
 */
function mayBeSmall(
  { Limit: limit, ExclusiveStartKey: start }: Query | Scan,
  { options }: RequestFaults,
): boolean {
  return limit === undefined && !(options.retriesSucceed && start !== undefined);
}

function keyIn(item: Item, { keyNames }: View): Item {
  return Object.fromEntries(keyNames.map((name) => [name, item[name]!]));
}

function consumedBy(
  { index }: View,
  mode: CapacityMode | undefined,
  table: string,
  { units, fetchedUnits }: { readonly units: number; readonly fetchedUnits: number },
): object {
  return index === null
    ? consumed(mode, table, units)
    : consumed(mode, table, fetchedUnits, [{ index, units }]);
}
