/**
 * The items that a bulk update selects, in the order of their keys. An update cannot change that order,
 * so it meets no item twice, even if an array field or a changed field gives the item further index
 * entries. One key therefore also describes its progress.
 *
 * An index is in key order only if the conditions cover all of its fields. Otherwise, each pass over the
 * entries collects the lowest keys that remain. If that would need many passes, the map is scanned instead.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { type Batches, regroup } from '../../../core/base/batches.ts';
import type { CursorScope } from '../../../core/base/cursor.ts';
import { binaryKey } from '../../../core/base/key.ts';
import type { Item } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { readWindowOf } from '../../contract/reads/read-window.ts';
import type { ListedRecord } from '../../contract/store/item-reads.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { limitsOf } from '../index/entry-ranges.ts';
import type { CheckedQuery } from '../index/index-queries.ts';
import type { PreparedQuery } from '../index/prepared-query.ts';
import type { ClearOptions, IndexFilter } from '../options/options.ts';

export type UpdatedMap = Pick<MapParts<unknown>, 'environment' | 'format' | 'reads' | 'queries'>;

export interface UpdateSource extends KeyRange {
  readonly scope: CursorScope;
  /** The common prefix of the keys, which a cursor omits. */
  readonly prefix: string;
  /** The inclusive start of the selected keys or indexed values, and the exclusive end of those values, as far as they are limited. */
  readonly limits: readonly string[];
  /** Waits for the index, if there is one. It must be called before the other methods. */
  open?(): Promise<void>;
  /** Yields the selected items after a position. */
  list(after: string | null): Batches<ListedRecord>;
  /** True if an existing item in the key range is selected. */
  matches(key: RecordKey, item: Item): boolean;
}

/** The keys of a pass take this fraction of the memory budget, and twice that while they are collected. */
const PASS_FRACTION = 1 / 64;
/** The approximate memory of a key without its characters. */
const KEY_BYTES = 64;
const PASS_COUNT_MAX = 16;

/** @throws {RingletError} if the range is invalid. */
export function rangeSourceOf({ format, reads }: UpdatedMap, options: ClearOptions): UpdateSource {
  const { group, timeoutMs: _, signal: __, ...bounds } = options;
  const { from, to } = reads.rangeOf(group, bounds);
  const { scope, list } = reads.listing(options);
  const prefix = format.rangeOf(group).start;
  const start = from.slice(prefix.length);
  return {
    from,
    to,
    scope,
    prefix,
    limits: start === '' ? [] : [start],
    list: (after) => list(after, Number.POSITIVE_INFINITY),
    matches: () => true,
  };
}

export class QuerySource implements UpdateSource {
  readonly from: RecordKey;
  readonly to: RecordKey;
  readonly scope: CursorScope;
  readonly prefix: string;
  readonly limits: readonly string[];
  private readonly map: UpdatedMap;
  private readonly checked: CheckedQuery;
  private readonly entireMap: UpdateSource;
  private query: PreparedQuery | null = null;

  /** @throws {RingletError} if the query is invalid. */
  constructor(map: UpdatedMap, filter: IndexFilter) {
    const { timeoutMs, signal } = filter;
    this.map = map;
    this.checked = map.queries.check(filter, map.reads);
    this.entireMap = rangeSourceOf(map, { timeoutMs, signal });
    this.from = this.entireMap.from;
    this.to = this.entireMap.to;
    this.prefix = this.entireMap.prefix;
    const { name, conditions } = this.checked;
    this.limits = limitsOf(conditions);
    // With further alternatives, a call would skip their items before the cursor.
    const alternatives = conditions.alternatives.map((values) => values.join('')).sort();
    const index = binaryKey(`update ${JSON.stringify(String(name))}`, Number.POSITIVE_INFINITY);
    this.scope = { ...this.entireMap.scope, selection: index + alternatives.join('') };
  }

  async open(): Promise<void> {
    this.query = await this.map.queries.prepare(this.checked);
  }

  matches(key: RecordKey, item: Item): boolean {
    return item.value !== null && this.query!.matches(key, item);
  }

  async *list(after: string | null): Batches<ListedRecord> {
    const { prefix } = this;
    const query = this.query!;
    if (query.isInKeyOrder) return yield* this.read(query.candidates(after));
    for (let last = prefix + (after ?? ''); ; ) {
      const { keys, entryCount, isLast } = await this.collectKeysAfter(last);
      if (entryCount > PASS_COUNT_MAX * keys.length && !isLast) {
        for await (const batch of this.entireMap.list(last.slice(prefix.length) || null))
          yield this.matching(batch);
        return;
      }
      yield* this.read(oneBatchOf(keys));
      if (isLast) return;
      last = keys.at(-1)!;
    }
  }

  /** Returns the lowest distinct keys after `last` that fit in memory, and the number of all their entries. */
  private async collectKeysAfter(
    last: string,
  ): Promise<{ keys: RecordKey[]; entryCount: number; isLast: boolean }> {
    const bytesMax = PASS_FRACTION * this.map.environment.limits.memoryBytesMax;
    let keys = new Set<RecordKey>();
    let end = this.to;
    let [bytes, entryCount] = [0, 0];
    for await (const batch of this.query!.candidates(null)) {
      for (const { key } of batch) {
        if (key <= last) continue;
        entryCount++;
        if (key >= end || keys.has(key)) continue;
        keys.add(key);
        bytes += KEY_BYTES + key.length;
        if (bytes <= 2 * bytesMax || keys.size < 2) continue;
        const sorted = [...keys].sort();
        end = sorted[sorted.length >> 1]!;
        keys = new Set(sorted.slice(0, sorted.length >> 1));
        bytes = 0;
        for (const kept of keys) bytes += KEY_BYTES + kept.length;
      }
    }
    return { keys: [...keys].sort(), entryCount, isLast: end === this.to };
  }

  /** Reads the items of some keys, and yields those that match. */
  private async *read(keys: Batches<{ readonly key: RecordKey }>): Batches<ListedRecord> {
    const { environment, format } = this.map;
    const window = readWindowOf(environment, format.name);
    for await (const part of regroup(keys, window)) {
      const locations = part.map(({ key }) => ({
        recordKey: key,
        partition: format.partitionOf(key),
      }));
      const items = await this.checked.reader.readMany(locations, null);
      for (const { value } of items) window.onValue(value);
      yield this.matching(part.map(({ key }, at) => ({ key, item: items[at]! })));
    }
  }

  private *matching(records: Iterable<ListedRecord>): Iterable<ListedRecord> {
    for (const found of records) if (this.matches(found.key, found.item)) yield found;
  }
}

async function* oneBatchOf(keys: readonly RecordKey[]): Batches<{ readonly key: RecordKey }> {
  yield keys.map((key) => ({ key }));
}
