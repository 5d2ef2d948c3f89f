/**
 * A record for each map of a table: that there is such a map, its indexes, and whether any of its items has an end.
 * A store goes by what it has read for {@link MapCatalog.leaseMs}, and then reads it again.
 *
 * Invariant: a map has its record before its first item. So indexes that come with the record are whole at once.
 * Emptying the table breaks this invariant, and `emptied-table.ts` describes how it is restored.
 */

import { hostTime } from '../../workers/system/host-time.ts';
import { keyAfterPrefix } from '../api/bucket/scan.ts';
import type { DeclaredIndexes } from '../api/map/index/map-index.ts';
import type { ItemScan } from '../api/map/item-reads.ts';
import type { ItemLocation } from '../api/map/item-requests.ts';
import { INDEXED_PREFIX, type PartitionId, type RecordKey } from '../core/base/address.ts';
import { KeyQueue } from '../core/base/key-queue.ts';
import { NO_EXPIRY } from '../core/clock/version-set.ts';
import { asDefinite } from '../core/errors.ts';
import { mergeRecords } from './emptied-table.ts';
import type { TableRecord } from './table-format.ts';
import type { TableRecords } from './table-records.ts';
import type { Call } from './table-requests.ts';

/** Stored as JSON. */
export interface MapRecord extends DeclaredIndexes {
  /** A random number that is chosen when the record is created. Older records do not have one. */
  readonly origin?: number;
  /** If false, watches need not look for items that will end. */
  readonly hasEnds: boolean;
  /**
   * Present if the map belongs to a job queue, so that writers must use guards. It is the time from
   * which all of them know that, and tombstones may be archived. See `tombstone-archive.ts`.
   */
  readonly archivesFromMs?: number;
}

export interface CachedMap {
  /** {@link NO_MAP} if there is no record. */
  readonly map: MapRecord;
  /** Until then it may be used, by the monotonic clock. */
  readonly untilMs: number;
}

export const NO_MAP: MapRecord = Object.freeze({
  lastId: 0,
  indexes: [],
  dropped: [],
  hasEnds: false,
});

const HOME = 0 as PartitionId;

/** The records of all maps. */
export const catalogScan: ItemScan = {
  from: INDEXED_PREFIX as RecordKey,
  to: keyAfterPrefix(INDEXED_PREFIX) as RecordKey,
  order: 'ascending',
  limit: Number.POSITIVE_INFINITY,
  home: HOME,
  isHomeOnly: true,
};

/** Maps that are remembered. Some programs have one for each customer. */
const KNOWN_COUNT_MAX = 10_000;

/**
 * Precedes the JSON of a map that needs guards. A running process that knows only format 1 cannot
 * parse such a record, so its writes to the map fail instead of bypassing the guards.
 */
const GUARDED_PREFIX = 'Format 2: ';

/** The largest difference between the clocks of two processes that the table accepts. */
const CLOCK_SKEW_MS = 120_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** `name` is that of a map as record keys have it. */
export class MapCatalog {
  readonly leaseMs: number;
  /** The maps that this store has opened as parts of a job queue. */
  readonly queueMaps = new Set<string>();
  private readonly records: TableRecords;
  private readonly raiseFormat: (call: Call) => Promise<void>;
  private readonly known = new Map<string, CachedMap>();
  private readonly onEmptied: (call: Call) => Promise<void>;
  private readonly queue = new KeyQueue({ time: hostTime });

  constructor(
    records: TableRecords,
    leaseMs: number,
    onEmptied: (call: Call) => Promise<void>,
    raiseFormat: (call: Call) => Promise<void>,
  ) {
    this.raiseFormat = raiseFormat;
    this.records = records;
    this.leaseMs = leaseMs;
    this.onEmptied = onEmptied;
  }

  /** The maps that had a record when this store last looked. */
  get names(): string[] {
    return [...this.known].flatMap(([name, { map }]) => (map === NO_MAP ? [] : [name]));
  }

  /** The record if it may still be used at a moment; `null` if it has to be read. */
  recent(name: string, timeMs = hostTime.nowMs): CachedMap | null {
    const known = this.known.get(name);
    return known !== undefined && known.untilMs > timeMs ? known : null;
  }

  /** Reads the record as it is now. Callers that wait at the same time share a request. */
  read(name: string, call: Call): Promise<CachedMap> {
    const untilMs = hostTime.nowMs + this.leaseMs;
    const ask = async () =>
      this.recent(name, untilMs) ?? this.changeLocked(name, call, (map) => map);
    return this.queue.run([name], call, ask);
  }

  /** Changes the record, or makes it. @param change Returns the same object to leave it. It may be called again. */
  change(name: string, call: Call, change: (map: MapRecord) => MapRecord): Promise<CachedMap> {
    return this.queue.run([name], call, () => this.changeLocked(name, call, change));
  }

  /** Call this before an item is written. @throws {RingletError} definite */
  async prepare(name: string, hasExpiry: boolean, call: Call): Promise<CachedMap> {
    const complete = (map: MapRecord) =>
      map === NO_MAP || (hasExpiry && !map.hasEnds) || this.lacksGuards(name, map)
        ? { ...map, hasEnds: map.hasEnds || hasExpiry }
        : map;
    // If reads take longer than a lease, none would be recent when it arrives.
    const { nowMs } = hostTime;
    const usable = () => {
      const known = this.recent(name, nowMs);
      return known !== null && complete(known.map) === known.map ? known : null;
    };
    // Writes that wait in the queue use the record that the first one has read.
    const ask = async () => usable() ?? this.changeLocked(name, call, complete);
    try {
      return usable() ?? (await this.queue.run([name], call, ask));
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /** Returns `found`, unless the table was emptied since this store last read the map's record. */
  private async recover(name: string, found: MapRecord, call: Call): Promise<MapRecord> {
    const cached = this.known.get(name)?.map ?? NO_MAP;
    if (cached === NO_MAP || (found !== NO_MAP && found.origin === cached.origin)) return found;
    await this.onEmptied(call);
    if (found === NO_MAP) return { ...cached, dropped: [] };
    const merged = mergeRecords(found, cached);
    return cached.hasEnds && !merged.hasEnds ? { ...merged, hasEnds: true } : merged;
  }

  private lacksGuards(name: string, map: MapRecord): boolean {
    return map.archivesFromMs === undefined && this.queueMaps.has(name);
  }

  private async changeLocked(
    name: string,
    call: Call,
    change: (map: MapRecord) => MapRecord,
  ): Promise<CachedMap> {
    const { records } = this;
    const location: ItemLocation = {
      partition: HOME,
      recordKey: (INDEXED_PREFIX + name) as RecordKey,
    };
    const untilMs = hostTime.nowMs + this.leaseMs;
    let before: TableRecord | null = await records.get(location, call);
    let map = NO_MAP;
    while (before !== null) {
      const found: MapRecord = before.value ? decode(before.value) : NO_MAP;
      map = change(await this.recover(name, found, call));
      if (map === found) break;
      if (found === NO_MAP) map = { ...map, origin: records.newEtag() };
      if (this.lacksGuards(name, map)) {
        await this.raiseFormat(call);
        const informedMs = Math.ceil(hostTime.wallMs + 2 * this.leaseMs + CLOCK_SKEW_MS);
        map = { ...map, archivesFromMs: found === NO_MAP ? 0 : informedMs };
      }
      const value = encode(map);
      const record = records.next(before, { value, expiresMs: NO_EXPIRY });
      before = await records.put({ location, before, record }, call);
    }
    if (this.known.size >= KNOWN_COUNT_MAX) this.known.clear();
    const known = { map, untilMs };
    this.known.set(name, known);
    return known;
  }
}

function encode(map: MapRecord): Uint8Array {
  const prefix = map.archivesFromMs === undefined ? '' : GUARDED_PREFIX;
  return encoder.encode(prefix + JSON.stringify(map));
}

function decode(value: Uint8Array): MapRecord {
  const text = decoder.decode(value);
  return JSON.parse(text.startsWith(GUARDED_PREFIX) ? text.slice(GUARDED_PREFIX.length) : text);
}
