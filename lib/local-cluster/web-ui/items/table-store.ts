/**
 * The Keys panel's adapter for a DynamoDB table. Writes take the same path as API requests, so they
 * also update indexes and streams.
 */
import { hash } from 'node:crypto';
import { DynamoError } from '../../../emulators/dynamo/errors.ts';
import {
  type PlannedWrite,
  planDelete,
  planPut,
} from '../../../emulators/dynamo/operations/planned-writes.ts';
import { type View, viewOf } from '../../../emulators/dynamo/operations/views.ts';
import { deleteItem, putItem } from '../../../emulators/dynamo/requests/item-requests.ts';
import { readRequest } from '../../../emulators/dynamo/requests/shapes.ts';
import type { Catalog } from '../../../emulators/dynamo/tables/catalog.ts';
import type { SortRange } from '../../../emulators/dynamo/tables/key-layout.ts';
import type { ReadConsistency } from '../../../emulators/dynamo/tables/table-items.ts';
import type { TableRecord } from '../../../emulators/dynamo/tables/table-record.ts';
import {
  type AttributeValue,
  contentOf,
  type Item,
  readAttributeValue,
  readItem,
} from '../../../emulators/dynamo/values/attribute-value.ts';
import {
  type KeyAttribute,
  keyOf,
  nameOfKey,
  namesOf,
  type PrimaryKey,
  partitionBytes,
  readKey,
  sortBytes,
} from '../../../emulators/dynamo/values/key-schema.ts';
import { itemOfText, plainItem, textOfItem } from './dynamo-json.ts';
import type { ItemKeyJson, ItemSummary } from './item-view.ts';
import { invalidInput, PAGE_COUNT, type ReadMode, type Store, stale } from './store.ts';
import { shortened } from './value-text.ts';

/**
 * The maximum number of items that are scanned for one page. Partition keys are unordered, so a
 * prefix filter needs a full scan, and the user decides whether to continue.
 */
const SCANNED_COUNT_MAX = 2000;

/**
 * The cursor of a listing. Items whose partition key equals the filter come first (`isExact`),
 * followed by those whose key only starts with it.
 */
interface ScanCursor {
  readonly key: Item;
  readonly isExact: boolean;
}

export function openTableStore(catalog: Catalog, name: string, copy?: ReadMode): Store {
  const consistency: ReadConsistency = { copy, lag: null };

  function primaryKey({ keys }: TableRecord, json: ItemKeyJson): PrimaryKey {
    return readKey(keys, readItem(readRequest(deleteItem, { TableName: name, Key: json }).Key));
  }

  /** Applies a planned write if the item still has the given version, and returns the old item. */
  async function write(planned: PlannedWrite, version: string | null): Promise<Item | undefined> {
    const { table, key, decide } = planned;
    let before: Item | undefined;
    catalog.transactionLocks.checkUnlocked(table.items, key);
    await table.items.change(key, (old) => {
      before = old;
      if (version === null && old !== undefined) throw stale('exists');
      if (version !== null && (old === undefined || versionOf(old) !== version)) {
        throw stale('changed');
      }
      return decide(old);
    });
    return before;
  }

  return {
    async list(filter, after) {
      const table = await catalog.table(name);
      const { keys } = table.record;
      const parts = { keyNames: namesOf(keys), exactParts: [false, keys.sort?.type === 'N'] };
      const items: ItemSummary[] = [];
      let scannedCount = 0;
      const found = find(viewOf(table, undefined), filter, after, consistency);
      for await (const { item, isExact } of found) {
        const summary = summaryOf(table.record, item);
        if (isExact || summary.label[0]!.startsWith(filter[0] ?? '')) items.push(summary);
        if (items.length < PAGE_COUNT && ++scannedCount < SCANNED_COUNT_MAX) continue;
        return { items, next: { key: keyOf(keys, item), isExact } satisfies ScanCursor, ...parts };
      }
      return { items, next: null, ...parts };
    },
    async read(key) {
      const { record, items } = await catalog.table(name);
      const item = await items.get(primaryKey(record, key), consistency);
      if (item === undefined) return null;
      return {
        ...summaryOf(record, item),
        values: [textOfItem(item)],
        lock: null,
        version: versionOf(item),
      };
    },
    async save(key, { version, value }) {
      const request = readRequest(putItem, { TableName: name, Item: itemOfText(value) });
      const planned = await planPut(catalog, request);
      const isSame = () =>
        nameOfKey(planned.key) === nameOfKey(primaryKey(planned.table.record, key));
      if (version !== null && !isSame()) {
        throw invalidInput(
          'The primary key of an item cannot be changed',
          'Add a new item with that key instead.',
        );
      }
      await write(planned, version);
    },
    async remove(key, version) {
      const request = readRequest(deleteItem, { TableName: name, Key: key });
      const before = await write(await planDelete(catalog, request), version);
      return async () => {
        await write(await planPut(catalog, { TableName: name, Item: before! }), null);
      };
    },
  };
}

async function* find(
  view: View,
  [first = '', second = '']: readonly string[],
  after: unknown,
  consistency: ReadConsistency,
) {
  const { partition, sort } = view.keys;
  const cursor = after as ScanCursor | null;
  const start = cursor === null ? null : view.readStart(readItem(cursor.key));
  const exact = first === '' ? null : bytesOf(partition, first, partitionBytes);
  if (exact !== null && cursor?.isExact !== false) {
    const range = sort === null || second === '' ? {} : rangeOf(sort, second);
    const options = { limit: undefined, reverse: false, consistency };
    if (range !== null) {
      for await (const item of view.query(exact, range, start, options))
        yield { item, isExact: true };
    }
  }
  if (first !== '' && second !== '') return;
  const rest = cursor?.isExact ? null : start;
  const all = { limit: undefined, consistency };
  for await (const item of view.scan({ index: 0, count: 1 }, rest, all)) {
    if (exact === null || textOf(item[partition.name]!) !== first) yield { item, isExact: false };
  }
}

/**
 * Encodes filter text as a key attribute. Returns `null` if the text is not a valid value of that
 * attribute.
 */
function bytesOf(
  attribute: KeyAttribute,
  text: string,
  encode: (attribute: KeyAttribute, value: AttributeValue) => Uint8Array,
): Uint8Array | null {
  try {
    return encode(attribute, readAttributeValue({ [attribute.type]: text }));
  } catch (error) {
    if (error instanceof DynamoError) return null;
    throw error;
  }
}

/** Returns the sort key range for a filter: a prefix match, or an exact match for numbers. */
function rangeOf(sort: KeyAttribute, text: string): SortRange | null {
  const bytes = bytesOf(sort, text, sortBytes);
  if (bytes === null) return null;
  return sort.type === 'N' ? { gte: bytes, lte: bytes } : { prefix: bytes };
}

function summaryOf({ keys, expiryAttribute }: TableRecord, item: Item): ItemSummary {
  const keyNames = namesOf(keys);
  const others = Object.entries(item).filter(([name]) => !keyNames.includes(name));
  return {
    key: keyOf(keys, item),
    label: keyNames.map((name) => textOf(item[name]!)),
    preview: shortened(JSON.stringify(plainItem(Object.fromEntries(others)))),
    siblingCount: 1,
    expiresMs: expiryOf(item, expiryAttribute),
  };
}

function textOf(value: AttributeValue): string {
  return String(contentOf(value));
}

/** Returns an item's expiry time in milliseconds from its TTL attribute, which is in seconds. */
function expiryOf(item: Item, attribute: string | null): number | null {
  const value = attribute === null ? undefined : item[attribute];
  return value !== undefined && 'N' in value ? Number(value.N) * 1000 : null;
}

function versionOf(item: Item): string {
  return hash('sha1', JSON.stringify(item));
}
