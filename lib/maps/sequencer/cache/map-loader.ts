/**
 * Loads a map of small items into the row cache in the background, once its gets keep missing. Lookup
 * tables, such as one from names to IDs, would otherwise miss once for each of their keys. The same
 * applies to an index in which single values are looked up or claimed.
 *
 * Invariant: each miss pays for a few rows, which together cost a fraction of that miss. Loading
 * therefore adds little to the cost of a map that is too large to cache.
 *
 * Without this, lookups in a cold map need 1.6 times the CPU time (ablation `map-loader`).
 */

import type { Client, RequestSettings } from '../../../client/client.ts';
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import {
  indexPrefix,
  keyAfter,
  mapPrefix,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';
import type { ItemWrite } from '../../contract/format/item.ts';
import { fillDirectly } from './range-filler.ts';
import type { RowCache } from './row-cache.ts';

/** A page is loaded after this many misses. */
const MISS_COUNT = 64;
/** A missed index entry counts as this many misses, because entries are small, and ranges cost more than gets. */
const ENTRY_MISS_WEIGHT = 4;
const PAGE_COUNT = 192;
/** Only misses of values up to this size count, and a page of larger ones is cut short. */
const VALUE_BYTES_MAX = 128;
const MAP_COUNT_MAX = 1024;

interface Progress {
  missCount: number;
  /** The start of the next page, or `null` while a page is in flight. */
  from: RecordKey | null;
}

export class MapLoader {
  private readonly rows: RowCache;
  private readonly client: Pick<Client, 'startRange'>;
  private readonly maps = new Map<string, Progress>();

  constructor(rows: RowCache, client: MapLoader['client']) {
    this.rows = rows;
    this.client = client;
  }

  /** Records a single get that had to read the nodes, and what it has found. */
  onMiss(key: RecordKey, { value }: ItemWrite, settings: RequestSettings): void {
    if ((value?.length ?? 0) > VALUE_BYTES_MAX || key.includes(GROUP_SEPARATOR)) return;
    const { kind, name } = splitRecordKey(key);
    if (kind === 'map') this.count(mapPrefix(name) as RecordKey, 1, settings);
  }

  /** Records that the entries of one value had to be read from the nodes. */
  onEntryMiss(from: RecordKey, settings: RequestSettings): void {
    const { length } = indexPrefix(splitRecordKey(from).name, 0);
    this.count(from.slice(0, length) as RecordKey, ENTRY_MISS_WEIGHT, settings);
  }

  /** @param start The prefix of the map or the index. */
  private count(start: RecordKey, weight: number, settings: RequestSettings): void {
    const { rows, maps } = this;
    if (!rows.admitsMiss('stream')) return;
    if (maps.size >= MAP_COUNT_MAX) maps.clear();
    const progress = maps.get(start) ?? { missCount: 0, from: start };
    maps.set(start, progress);
    const { from } = progress;
    progress.missCount += weight;
    if (progress.missCount < MISS_COUNT || from === null) return;
    progress.missCount = 0;
    progress.from = null;
    const to = keyAfterPrefix(start) as RecordKey;
    const page = {
      from,
      to,
      home: null,
      countMax: PAGE_COUNT,
      bytesMax: PAGE_COUNT * VALUE_BYTES_MAX,
    };
    fillDirectly(rows, this.client, page, { ...settings, signal: null }, (through) => {
      // After the last page, only the eviction or loss of rows causes enough misses to start over.
      if (through === undefined) progress.from = from;
      else progress.from = through === null ? start : keyAfter(through);
    });
  }
}
