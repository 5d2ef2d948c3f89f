/** Prepares and runs the index queries of an open map. */

import { indexPrefix, type KeyOrder, type RecordKey } from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { checkBoolean, show } from '../../../core/base/check.ts';
import { type Codec, decodeShared } from '../../../core/base/codec.ts';
import type { CursorScope } from '../../../core/base/cursor.ts';
import { binaryKey } from '../../../core/base/key.ts';
import { reportSuspicious } from '../../../core/base/suspicious-call.ts';
import { type Listing, rangeAfter } from '../../bucket/page.ts';
import { reportIfUndefined } from '../../bucket/undefined-options.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { MapFormat } from '../format/map-format.ts';
import { mapRangeOf } from '../isolation/isolation-access.ts';
import { type ListingUse, listInOneState } from '../isolation/one-state.ts';
import type { IndexQuery } from '../options.ts';
import type { MapReads } from '../reads/map-reads.ts';
import { readWindowOf } from '../reads/read-window.ts';
import { isInRange } from '../sequencer/commit/write-tracker.ts';
import type { ItemLocation } from '../sequencer/item-requests.ts';
import type { Item } from '../store/item.ts';
import type { ItemReader, ItemScan } from '../store/item-reads.ts';
import type { MapServices } from '../store/map-environment.ts';
import { CHECK_TIMEOUT_MS, ConditionTypes, type QueriedIndex } from './condition-types.ts';
import type { EntrySelection } from './entry-counter.ts';
import { entryBytesMax } from './entry-keys.ts';
import {
  type Conditions,
  encodeConditions,
  hasNullBound,
  mixesTypes,
  selectEntries,
} from './entry-ranges.ts';
import type { IndexAccess } from './index-access.ts';
import {
  type DecodedValue,
  type IndexedRecord,
  locateEntriesOf,
  type ScannedMap,
  scanIndex,
} from './index-scan.ts';
import { isInternalIndex } from './internal-indexes.ts';
import type { MapIndex } from './map-index.ts';
import type { MapIndexes } from './map-indexes.ts';
import { isJsonVariant } from './value-indexer.ts';

/** A validated query on a complete index. */
export interface PreparedQuery {
  /** Yields up to `limit` items. */
  items(limit: number): Batches<IndexedRecord>;
  /** Yields the keys of up to `limit` items. */
  keys(limit: number): Batches<Pick<IndexedRecord, 'key'>>;
  count(limit: number): Promise<number>;
  /** Adapts the query for pagination. */
  listing(): Listing<IndexedRecord>;
}

/** After this many attempts to count entries, a count lists them instead. */
const COUNT_ATTEMPT_COUNT_MAX = 8;

/** All map objects of a client share its checks, because applications may open a map for each request. */
const typeChecks = new WeakMap<IndexAccess, ConditionTypes>();

export class IndexQueries {
  private readonly environment: MapServices;
  private readonly map: ScannedMap;
  private readonly mapName: string;
  private readonly codec: Codec<never>;
  private readonly indexes: MapIndexes;
  private readonly reads: MapReads;
  /** The advice for a condition of the wrong type. */
  typeAdvice =
    'Pass a value of the indexed type. If the field can have several types, pass `mixedTypes: true`.';

  constructor(
    environment: MapServices,
    format: MapFormat,
    codec: Codec<never>,
    indexes: MapIndexes,
    reads: MapReads,
  ) {
    this.environment = environment;
    this.map = { ...indexes.map, decode: (value, index) => this.decode(value, index) };
    this.mapName = format.publicName;
    this.codec = codec;
    this.indexes = indexes;
    this.reads = reads;
  }

  /**
   * Prepares a query, which lists items in the order of an index.
   *
   * @param waitMs How long to wait for the backfill of the index.
   */
  async prepare(
    query: Omit<IndexQuery, 'limit'>,
    waitMs: number,
    reader: ItemReader,
    settings: RequestSettings,
  ): Promise<PreparedQuery> {
    const { index: name, reverse = false, mixedTypes = false } = query;
    checkBoolean('mixedTypes', mixedTypes);
    const { limits, time } = this.environment;
    const order = checkBoolean('reverse', reverse) ? 'descending' : 'ascending';
    // The conditions are encoded first, because the caller may modify a Date or an array meanwhile.
    const conditions = encodeConditions(query, limits.keyBytesMax);
    if (query.equals === undefined)
      reportIfUndefined(time, this.mapName, 'Index query', query, 'prefix');
    else if (conditions.equals.length === 0) {
      const problem = `A query of the index ${show(name)} of the map ${show(this.mapName)} has an empty array for \`equals\`, which matches every item`;
      const advice = 'Pass the values of the leading fields, or omit `equals`.';
      reportSuspicious(time, 'RINGLET_INDEX_EMPTY_EQUALS', problem, advice);
    }
    const hasMixedBounds = mixesTypes(conditions);
    if (hasMixedBounds && !mixedTypes) {
      const problem = `The bounds of a query of the index ${show(name)} of the map ${show(this.mapName)} have different types, so at least one of them does not limit the values`;
      reportSuspicious(
        time,
        'RINGLET_OPTION_SUSPICIOUS',
        problem,
        'Give both the type of the field. If it can have several types, pass `mixedTypes: true`.',
      );
    }
    const index = await this.indexes.awaitComplete(name, waitMs, settings);
    const { start, ranges, isHomeOnly } = selectEntries(this.map.name, index, conditions);
    if (order === 'descending') ranges.reverse();
    const isChecked = !mixedTypes && !hasMixedBounds && !isInternalIndex(index);
    // Such a range also matches `null` and all lower types, so a wrong type need not leave it empty.
    const spansTypes = hasNullBound(conditions);
    if (isChecked && spansTypes) await this.checkTypes(index, conditions, settings);
    const onEmpty =
      isChecked && !spansTypes ? () => this.checkTypes(index, conditions, settings) : undefined;
    const batches = (after: string | null, limit: number, keysOf?: EntrySelection) => {
      const scans = ranges.map(({ from, to }) =>
        rangeAfter<ItemScan>({ from, to, order, limit, isHomeOnly }, start, after),
      );
      return this.scan(
        index,
        scans,
        reader,
        settings,
        keysOf,
        after === null ? onEmpty : undefined,
      );
    };
    const positionOf = ({ entryKey }: IndexedRecord) => entryKey.slice(start.length);
    const rowsOf = ({ recordKey: key }: ItemLocation, item: Item): IndexedRecord[] =>
      locateEntriesOf(this.map, index, key, item)
        .filter(({ recordKey }) => ranges.some((range) => isInRange(range, recordKey)))
        .map(({ recordKey: entryKey }) => ({ key, item, decoded: null, entryKey }));
    const read = (
      after: string | null,
      limit: number,
      use: ListingUse,
      keysOf?: EntrySelection,
    ) => {
      if (reader.mayBeStale) return batches(after, limit, keysOf);
      const list = (from: string | null, count: number) => batches(from, count, keysOf);
      const items = mapRangeOf(start as RecordKey);
      const source = { order, items, keyStart: null, list, positionOf, rowsOf } as const;
      return listInOneState(this.environment, source, after, limit, settings, use);
    };
    const listing = (): Listing<IndexedRecord> => ({
      scope: this.scopeOf(index, start, order),
      list: (after, limit) => read(after, limit, 'page'),
      positionOf,
    });
    const select = (): EntrySelection => {
      const partition = isHomeOnly ? this.map.partitionOfEntry(index, start as RecordKey) : null;
      return {
        map: this.map.name,
        id: index.id,
        ranges: ranges.map((range) => ({ ...range, partition })),
      };
    };
    const needsItems = reader.mayBeStale || isJsonVariant(this.codec);
    const keys = (limit: number, use: ListingUse = 'iterator') =>
      read(null, limit, use, needsItems ? undefined : select());
    const count = async (limit: number): Promise<number> => {
      const isListed = needsItems || limit !== Number.POSITIVE_INFINITY;
      const counted = isListed ? null : await this.countEntries(select(), settings);
      if (counted === 0) await onEmpty?.();
      if (counted !== null) return counted;
      let total = 0;
      for await (const batch of keys(limit, 'count')) for (const _ of batch) total++;
      return total;
    };
    return { items: (limit) => read(null, limit, 'iterator'), keys, count, listing };
  }

  private checkTypes(
    index: MapIndex,
    conditions: Conditions,
    query: RequestSettings,
  ): Promise<void> {
    const { map, environment } = this;
    const { indexes } = environment.items;
    if (!typeChecks.has(indexes)) typeChecks.set(indexes, new ConditionTypes());
    return typeChecks
      .get(indexes)!
      .check(environment.time, indexPrefix(map.name, index.id), conditions, this.typeAdvice, () =>
        this.queriedIndex(index, query),
      );
  }

  private queriedIndex(index: MapIndex, query: RequestSettings): QueriedIndex {
    const { map } = this;
    const settings = { ...query, timeoutMs: Math.min(query.timeoutMs, CHECK_TIMEOUT_MS) };
    const reader = (): ItemReader => this.reads.readerOf(undefined, settings);
    const scanOf = (from: string, to: string, limit: number): ItemScan => {
      const home = map.partitionOfEntry(index, from as RecordKey);
      return { from: from as RecordKey, to: to as RecordKey, order: 'ascending', limit, home };
    };
    return {
      map: map.name,
      publicName: this.mapName,
      index,
      entries: async (from, to, limit) => {
        const keys: RecordKey[] = [];
        for await (const batch of reader().keys(scanOf(from, to, limit)))
          for (const { key } of batch) keys.push(key);
        return keys;
      },
      hasItem: async (from, to) => {
        for await (const batch of this.scan(index, [scanOf(from, to, 1)], reader(), settings))
          for (const _ of batch) return true;
        return false;
      },
    };
  }

  /** Returns `null` if the store cannot count the entries without their items. */
  private async countEntries(
    selection: EntrySelection,
    settings: RequestSettings,
  ): Promise<number | null> {
    const indexer = bindContext(this.map.indexer);
    for (let attempt = 0; attempt < COUNT_ATTEMPT_COUNT_MAX; attempt++) {
      const count = await this.environment.items.indexes.count(selection, indexer, settings);
      if (count !== 'retry') return count;
    }
    return null;
  }

  private decode(bytes: Uint8Array, index: MapIndex): DecodedValue | null {
    const { codec, map } = this;
    if (codec.name !== index.codec) return null;
    try {
      const value = decodeShared(codec, bytes);
      return { value, entries: map.indexer(bytes, [index], value)![0]! };
    } catch {
      // The scan then calls the indexer, whose error explains the problem.
      return null;
    }
  }

  private scopeOf(index: MapIndex, start: string, order: KeyOrder): CursorScope {
    // The cursor's scope omits the index ID, so that a cursor survives a rebuild of the index or a
    // migration.
    const equal = start.slice(indexPrefix(this.map.name, index.id).length);
    const definition = JSON.stringify([index.name, index.fields]);
    return {
      kind: 'map',
      name: this.mapName,
      selection: `index ${binaryKey(definition, Number.POSITIVE_INFINITY)}${equal}`,
      order,
      positionBytesMax: entryBytesMax(index, this.environment.limits.keyBytesMax),
    };
  }

  /**
   * Scans consecutive ranges of an index, which share one limit.
   *
   * @param keysOf The scanned entries, if the caller needs only the keys of their items.
   */
  private async *scan(
    index: MapIndex,
    scans: readonly ItemScan[],
    reader: ItemReader,
    settings: RequestSettings,
    keysOf?: EntrySelection,
    onEmpty?: () => Promise<void>,
  ): Batches<IndexedRecord> {
    const { environment, map } = this;
    const { indexes } = environment.items;
    const checkIndex = (): Promise<void> => this.indexes.checkUsable(index, settings);
    const window = readWindowOf(environment, map.name);
    const version = keysOf === undefined ? null : await indexes.exactVersion(keysOf, settings);
    const isExact =
      version === null
        ? undefined
        : async () => (await indexes.exactVersion(keysOf!, settings)) === version;
    const reading = { indexes, map, index, reader, window, settings, checkIndex, isExact };
    let foundCount = 0;
    for (const scan of scans) {
      const rest = { ...scan, limit: scan.limit - foundCount };
      foundCount += yield* scanIndex(reading, rest);
      if (foundCount === scan.limit) return;
    }
    // The scan may have ended early because the index was removed after the last batch.
    await checkIndex();
    if (foundCount === 0) await onEmpty?.();
  }
}
