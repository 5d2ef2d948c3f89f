/**
 * BatchGetItem and BatchWriteItem, which run independent single-item requests concurrently.
 * Requests that fail in the cluster are returned as unprocessed, for the client to retry.
 */
import { isRingletError } from '../../../core/errors.ts';
import { validationError } from '../errors.ts';
import { readOwnProjection } from '../expressions/expression-reader.ts';
import {
  chooseConsistency,
  drawUnprocessed,
  type PreparedRequest,
  type RequestFaults,
} from '../request-faults.ts';
import type { BatchGetItem, BatchWriteItem } from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import { checkIndexKeys } from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import { type Item, readItem } from '../values/attribute-value.ts';
import { checkItemSize, ITEM_BYTES_MAX, itemSize } from '../values/item-size.ts';
import { keyOf, nameOfKey, type PrimaryKey, readKey } from '../values/key-schema.ts';
import {
  addCapacities,
  type CapacityMode,
  capacityOf,
  consumedByWrite,
  readUnits,
  returnsCapacity,
} from './capacity.ts';

const GET_COUNT_MAX = 100;
const WRITE_COUNT_MAX = 25;
/**
 * The maximum response size. The first item that exceeds it and all later items are left
 * unprocessed.
 */
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;

export async function prepareBatchGet(
  catalog: Catalog,
  request: BatchGetItem,
): Promise<PreparedRequest> {
  const requests = Object.entries(request.RequestItems);
  const count = requests.reduce((sum, [, { Keys: keys }]) => sum + keys.length, 0);
  if (count > GET_COUNT_MAX) {
    throw validationError('Too many items requested for the BatchGetItem call');
  }
  const plans = await Promise.all(
    requests.map(async ([name, part]) => {
      const show = readOwnProjection(part);
      const given = part.Keys.map((key) => readItem(key));
      const table = await catalog.table(name);
      const keys = given.map((key) => readKey(table.record.keys, key));
      checkDistinct(keys);
      return { name, part, show, table, keys };
    }),
  );
  const refs = plans.flatMap(({ table, keys }) => keys.map((key) => ({ table, key })));
  return async (faults) => {
    const consistencies = plans.map(({ part }) => chooseConsistency(faults, part.ConsistentRead));
    const isUnprocessed = drawUnprocessed(faults, refs);
    const reader = new BatchReader();
    const responses: Record<string, Item[]> = Object.create(null);
    const unprocessed: Record<string, unknown> = Object.create(null);
    const capacities: object[] = [];
    for (const [index, { name, part, show, table, keys }] of plans.entries()) {
      const reads = keys.map((key) =>
        isUnprocessed.shift() ? null : () => table.items.get(key, consistencies[index]!),
      );
      const found: Item[] = [];
      const left: unknown[] = [];
      let units = 0;
      for (const [index, result] of (await reader.read(reads)).entries()) {
        if (result === null) {
          left.push(part.Keys[index]);
          continue;
        }
        const { value: item } = result;
        units += readUnits(item === undefined ? 0 : itemSize(item), part.ConsistentRead);
        if (item !== undefined) found.push(show(item));
      }
      responses[name] = found;
      if (left.length > 0) unprocessed[name] = { ...part, Keys: left };
      capacities.push(capacityOf(request.ReturnConsumedCapacity, name, units));
    }
    return {
      Responses: responses,
      UnprocessedKeys: unprocessed,
      ...(returnsCapacity(request.ReturnConsumedCapacity) ? { ConsumedCapacity: capacities } : {}),
    };
  };
}

/** The result of one read, or `null` if the key is left unprocessed. */
type Result = { readonly value: Item | undefined } | null;

/**
 * Reads items until the response is full. It limits concurrency so that the items in flight always
 * fit into the response.
 */
class BatchReader {
  private size = 0;
  private isFull = false;

  /** @param reads One function for each key, or `null` to leave that key unprocessed. */
  async read(reads: readonly ((() => Promise<Item | undefined>) | null)[]): Promise<Result[]> {
    const results: Result[] = [];
    while (results.length < reads.length && !this.isFull) {
      const count = Math.max(1, Math.floor((RESPONSE_BYTES_MAX - this.size) / ITEM_BYTES_MAX));
      const next = reads.slice(results.length, results.length + count);
      const found = await Promise.all(next.map((read) => (read === null ? null : attempt(read))));
      results.push(...found.map((result) => this.take(result)));
    }
    return reads.map((_, index) => results[index] ?? null);
  }

  private take(result: Result): Result {
    const { value: item } = result ?? {};
    const size = this.size + (item === undefined ? 0 : itemSize(item));
    this.isFull ||= size > RESPONSE_BYTES_MAX;
    if (this.isFull) return null;
    this.size = size;
    return result;
  }
}

/** One write of a batch. An `item` of `undefined` deletes the key. */
interface Write {
  readonly key: PrimaryKey;
  readonly item: Item | undefined;
}

export async function prepareBatchWrite(
  catalog: Catalog,
  request: BatchWriteItem,
): Promise<PreparedRequest> {
  const requests = Object.entries(request.RequestItems);
  const count = requests.reduce((sum, [, parts]) => sum + parts.length, 0);
  if (count > WRITE_COUNT_MAX) {
    throw validationError('Too many items requested for the BatchWriteItem call');
  }
  const given = requests.map(([name, parts]) => ({
    name,
    parts,
    contents: parts.map(readContent),
  }));
  const plans = await Promise.all(
    given.map(async ({ name, parts, contents }) => {
      const table = await catalog.table(name);
      const writes = contents.map((content) => readWrite(table, content));
      checkDistinct(writes.map(({ key }) => key));
      return { name, parts, table, writes };
    }),
  );
  const refs = plans.flatMap(({ table, writes }) => writes.map(({ key }) => ({ table, key })));
  return async (faults) => {
    const isUnprocessed = drawUnprocessed(faults, refs);
    const { ReturnConsumedCapacity: mode } = request;
    const unprocessed: Record<string, unknown> = Object.create(null);
    const capacities = await Promise.all(
      plans.map(async ({ name, parts, table, writes }) => {
        const results = await Promise.all(
          writes.map((write) =>
            isUnprocessed.shift() ? null : attempt(() => writeOne(table, write, mode, faults)),
          ),
        );
        const left = parts.filter((_, index) => results[index] === null);
        if (left.length > 0) unprocessed[name] = left;
        const processed = results.flatMap((result) => result?.value ?? []);
        return addCapacities(processed) ?? capacityOf(mode, name, 0);
      }),
    );
    return {
      UnprocessedItems: unprocessed,
      ...(returnsCapacity(mode) ? { ConsumedCapacity: capacities } : {}),
    };
  };
}

/**
 * Applies one write of a batch. Returns the consumed capacity only if it was requested, because
 * that requires reading the old item.
 */
async function writeOne(
  { items, record }: Table,
  { key, item }: Write,
  mode: CapacityMode | undefined,
  { sender, reportWrite }: RequestFaults,
): Promise<{ readonly ConsumedCapacity?: object }> {
  if (returnsCapacity(mode) || reportWrite !== undefined) {
    const decide = () => item;
    const changed = await items.change(key, decide, sender);
    reportWrite?.({ table: record.name, decide, paths: [], ...changed });
    return consumedByWrite(mode, record, changed);
  }
  await items.put(key, item, sender);
  return {};
}

type WriteRequest = BatchWriteItem['RequestItems'][string][number];

/** One write of a batch, before it is validated against the table's schema. */
type Content = { readonly put: Item } | { readonly deleted: Item };

/**
 * Parses one write, and performs the checks that do not need the table's schema.
 * @throws {DynamoError} ValidationException
 */
function readContent({ PutRequest, DeleteRequest }: WriteRequest): Content {
  if ((PutRequest === undefined) === (DeleteRequest === undefined)) {
    throw validationError(
      'Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported datatypes',
    );
  }
  if (PutRequest === undefined) return { deleted: readItem(DeleteRequest!.Key) };
  const put = readItem(PutRequest.Item);
  checkItemSize(put);
  return { put };
}

/** @throws {DynamoError} ValidationException */
function readWrite({ record }: Table, content: Content): Write {
  if ('deleted' in content) return { key: readKey(record.keys, content.deleted), item: undefined };
  const { put: item } = content;
  // The key of the put item is validated like a `Key` parameter. In a batch, DynamoDB reports the
  // same error for both.
  const key = readKey(record.keys, keyOf(record.keys, item));
  checkIndexKeys(record.indexes, item);
  return { key, item };
}

function checkDistinct(keys: readonly PrimaryKey[]): void {
  if (new Set(keys.map(nameOfKey)).size === keys.length) return;
  throw validationError('Provided list of item keys contains duplicates');
}

/** Runs a request and returns its result, or `null` if it failed in the cluster. */
async function attempt<T>(request: () => Promise<T>): Promise<{ readonly value: T } | null> {
  try {
    return { value: await request() };
  } catch (error) {
    if (isRingletError(error)) return null;
    throw error;
  }
}
