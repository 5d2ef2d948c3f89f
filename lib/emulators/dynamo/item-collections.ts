/**
 * Computes `ItemCollectionMetrics`, the sizes of the item collections that a request wrote to. In a
 * table with local secondary indexes, an item collection consists of the items of one partition key
 * and their index entries.
 */
import { isRingletError } from '../../core/errors.ts';
import type {
  BatchWriteItem,
  DeleteItem,
  PutItem,
  TransactWriteItems,
  UpdateItem,
} from './requests/item-requests.ts';
import type { Catalog } from './tables/catalog.ts';
import { entryKeyOf, projected } from './tables/secondary-index.ts';
import type { TableRecord } from './tables/table-record.ts';
import { attributeOf, type Item, readItem } from './values/attribute-value.ts';
import { itemSize } from './values/item-size.ts';
import { partitionBytes } from './values/key-schema.ts';

export type WriteRequest = PutItem | UpdateItem | DeleteItem | BatchWriteItem | TransactWriteItems;
type WriteResponse = { readonly UnprocessedItems?: BatchWriteItem['RequestItems'] };

interface CollectionSize {
  readonly ItemCollectionKey: Item;
  readonly SizeEstimateRangeGB: readonly [lower: number, upper: number];
}

/** Adds `ItemCollectionMetrics` to the response of a write. */
export async function withItemCollections(
  catalog: Catalog,
  request: WriteRequest,
  response: object,
): Promise<object> {
  const sizes: Record<string, readonly CollectionSize[]> = Object.create(null);
  try {
    const written = Map.groupBy(writtenItems(request, response), ([name]) => name);
    for (const [name, items] of written) {
      const found = await measure(catalog, name, items);
      if (found.length > 0) sizes[name] = found;
    }
  } catch (error) {
    // The write has been applied, so a cluster error is ignored. Reporting it would make the client
    // retry the write.
    if (!isRingletError(error)) throw error;
  }
  const [first] = Object.values(sizes);
  if (first === undefined) return response;
  return { ...response, ItemCollectionMetrics: 'TableName' in request ? first[0] : sizes };
}

/** A table name, and a written item or its key as it appears in the request. */
type Written = readonly [table: string, given: Readonly<Record<string, unknown>>];

function writtenItems(
  request: WriteRequest,
  { UnprocessedItems: unprocessed = {} }: WriteResponse,
): Written[] {
  if ('TableName' in request) return [writtenBy(request)];
  if ('TransactItems' in request) {
    const writes = request.TransactItems.map(({ Put, Update, Delete }) => Put ?? Update ?? Delete);
    return writes.filter((write) => write !== undefined).map(writtenBy);
  }
  return Object.entries(request.RequestItems).flatMap(([name, parts]) =>
    parts
      .filter((part) => !unprocessed[name]?.includes(part))
      .map(
        ({ PutRequest: put, DeleteRequest }): Written => [name, put?.Item ?? DeleteRequest!.Key],
      ),
  );
}

type SingleWrite = { readonly TableName: string } & (
  | Pick<PutItem, 'Item'>
  | Pick<DeleteItem, 'Key'>
);

function writtenBy(write: SingleWrite): Written {
  return [write.TableName, 'Item' in write ? write.Item : write.Key];
}

async function measure(
  catalog: Catalog,
  name: string,
  written: readonly Written[],
): Promise<CollectionSize[]> {
  const table = await catalog.find(name);
  if (!table?.record.indexes.some(({ kind }) => kind === 'local')) return [];
  const { record, items } = table;
  const { partition } = record.keys;
  const values = written.map(([, given]) => attributeOf(readItem(given), partition.name)!);
  const collections = new Map(
    values.map((value) => {
      const bytes = partitionBytes(partition, value);
      return [Buffer.from(bytes).toString('latin1'), { value, bytes }];
    }),
  );
  return Promise.all(
    [...collections.values()].map(async ({ value, bytes }) => ({
      ItemCollectionKey: { [partition.name]: value },
      SizeEstimateRangeGB: rangeOf(
        await collectionBytes(record, items.query(bytes, {}, { copy: 'any' })),
      ),
    })),
  );
}

/** Returns the total size of the items and their local index entries, in bytes. */
export async function collectionBytes(
  { indexes, keys }: Pick<TableRecord, 'indexes' | 'keys'>,
  items: AsyncIterable<Item>,
): Promise<number> {
  const local = indexes.filter(({ kind }) => kind === 'local');
  let bytes = 0;
  for await (const item of items) {
    bytes += itemSize(item);
    for (const index of local) {
      if (entryKeyOf(index, keys, item) !== null) bytes += itemSize(projected(index, keys, item));
    }
  }
  return bytes;
}

const GB = 2 ** 30;

/** Returns the whole numbers of gigabytes below and above a size. */
export function rangeOf(bytes: number): CollectionSize['SizeEstimateRangeGB'] {
  const lower = Math.floor(bytes / GB);
  return [lower, lower + 1];
}
