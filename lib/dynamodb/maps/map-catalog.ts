/**
 * The catalog of a table's maps. Each map has a record with its index definitions, its key type and a flag for
 * whether any of its items has an expiry time. A store caches each record for
 * {@link MapCatalog.leaseMs}.
 *
 * Invariant: a map's record is written before its first item. Indexes that are created together
 * with the record are therefore complete immediately. Emptying the table breaks this invariant, and
 * `emptied-table.ts` describes how it is restored.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { Constraint } from '../../client/request.ts';
import {
  INDEXED_END,
  INDEXED_PREFIX,
  type PartitionId,
  type RecordKey,
} from '../../core/base/address.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { asDefinite } from '../../core/errors.ts';
import { isQueueIndex } from '../../maps/contract/format/internal-indexes.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import {
  type KeySignature,
  keyTypeOfSignature,
  signatureOf,
} from '../../maps/contract/format/key-type.ts';
import { type DeclaredIndexes, hasUniqueIndex } from '../../maps/contract/format/map-index.ts';
import {
  decodeDefinitions,
  encodeDefinitions,
} from '../../maps/contract/format/stored-definitions.ts';
import { IndexRemovals, isInForce } from '../../maps/contract/store/constraints.ts';
import type { ItemScan } from '../../maps/contract/store/item-reads.ts';
import { withoutQueueSuffix } from '../../maps/contract/store/queue-maps.ts';
import { mergeRecords } from './emptied-table.ts';
import { uniqueUnsupportedError } from './table-errors.ts';
import type { TableRecord } from './table-format.ts';
import type { TableRecords } from './table-records.ts';
import type { Call } from './table-requests.ts';

/** The catalog record of a map. It is stored as JSON, so its property names must not change. */
export interface MapRecord extends DeclaredIndexes {
  /**
   * A random number that is chosen when the record is created. A changed number reveals that the
   * table was emptied and the record re-created. Older records do not have one.
   */
  readonly origin?: number;
  /**
   * True once any item of the map was written with an expiry time. Otherwise watches skip the scan
   * for expiry times.
   */
  readonly hasEnds: boolean;
  /**
   * The Unix time from which the map's tombstones may be moved to the archive (see
   * `tombstone-archive.ts`). Only the maps of job queues have this field. In such a map, a write
   * that depends on an item's absence must also check the archive. By this time, all writers have
   * learned that rule.
   */
  readonly archivesFromMs?: number;
}

export interface CachedMap {
  /** The map's catalog record, or {@link NO_MAP} if it has none. */
  readonly map: MapRecord;
  /** The time on the monotonic clock at which this cache entry expires. */
  readonly untilMs: number;
}

export const NO_MAP: MapRecord = Object.freeze({
  lastId: 0,
  indexes: [],
  dropped: [],
  hasEnds: false,
});

const HOME = 0 as PartitionId;

/** The scan that lists the catalog records of all maps. */
export const catalogScan: ItemScan = {
  from: INDEXED_PREFIX as RecordKey,
  to: INDEXED_END,
  order: 'ascending',
  limit: Number.POSITIVE_INFINITY,
  home: HOME,
  isHomeOnly: true,
};

/** The maximum number of cached records. Some applications create a map for each customer. */
const KNOWN_COUNT_MAX = 10_000;

/** The format of the records. A running process of an earlier format cannot parse them, so its writes to the map fail. */
const RECORD_FORMAT = 6;

/** The largest difference between the clocks of two processes that the table accepts. */
const CLOCK_SKEW_MS = 120_000;

/**
 * Reads, caches and updates catalog records. Methods take a map's name as it is encoded in record
 * keys.
 */
export class MapCatalog {
  readonly leaseMs: number;
  /** The maps that this store has opened as parts of a job queue. */
  readonly queueMaps = new Set<string>();
  readonly removals = new IndexRemovals();
  private readonly records: TableRecords;
  private readonly known = new Map<string, CachedMap>();
  private readonly onEmptied: (call: Call) => Promise<void>;
  private readonly queue = new KeyQueue({ time: hostTime });

  constructor(records: TableRecords, leaseMs: number, onEmptied: (call: Call) => Promise<void>) {
    this.records = records;
    this.leaseMs = leaseMs;
    this.onEmptied = onEmptied;
  }

  /** The names of the cached maps that have a catalog record. */
  get names(): string[] {
    return [...this.known].flatMap(([name, { map }]) => (map === NO_MAP ? [] : [name]));
  }

  /**
   * Returns the cached record if it is still valid at `timeMs`, or `null` if it must be read again.
   */
  recent(name: string, timeMs = hostTime.nowMs): CachedMap | null {
    const known = this.known.get(name);
    return known !== undefined && known.untilMs > timeMs ? known : null;
  }

  /** Reads a map's current record from the table. Concurrent callers share one request. */
  read(name: string, call: Call): Promise<CachedMap> {
    const untilMs = hostTime.nowMs + this.leaseMs;
    const ask = async () =>
      this.recent(name, untilMs) ?? this.changeLocked(name, call, (map) => map);
    return this.queue.run([name], call, ask);
  }

  /**
   * Lets the sender of a request declare its missing unique indexes again.
   *
   * @throws {RingletError} Always definite.
   */
  async restoreConstraints(constraints: readonly Constraint[], call: Call): Promise<void> {
    try {
      for (const constraint of constraints) {
        const { map } = await this.prepare(constraint.map, false, call);
        if (!isInForce(constraint, map.indexes)) await this.removals.report(constraint);
      }
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /**
   * Returns the job queue to which an auxiliary map belongs, or `null` for any other map.
   *
   * @throws {RingletError} Always definite.
   */
  async queueOf(name: string, call: Call): Promise<string | null> {
    const queue = withoutQueueSuffix(name);
    if (queue === null) return null;
    try {
      const { map } = this.recent(queue) ?? (await this.read(queue, call));
      return map.indexes.some(isQueueIndex) ? queue : null;
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /**
   * Updates a map's record, or creates it.
   *
   * @param change Returns the new record, or its argument to write nothing. It may be retried.
   */
  change(name: string, call: Call, change: (map: MapRecord) => MapRecord): Promise<CachedMap> {
    return this.queue.run([name], call, () => this.changeLocked(name, call, change));
  }

  /**
   * Prepares a map's catalog record for the write of an item. It creates the record if necessary.
   * It also records whether the map has expiring items, and whether it belongs to a job queue.
   *
   * @throws {RingletError} Always definite.
   */
  async prepare(name: string, hasExpiry: boolean, call: Call): Promise<CachedMap> {
    const complete = (map: MapRecord) =>
      map === NO_MAP || (hasExpiry && !map.hasEnds) || this.lacksGuards(name, map)
        ? { ...map, hasEnds: map.hasEnds || hasExpiry }
        : map;
    // The expiry of the cached record is compared with the start time of this call. With the
    // current time, a read that took longer than the cache lease would always return an expired
    // record.
    const { nowMs } = hostTime;
    const usable = () => {
      const known = this.recent(name, nowMs);
      return known !== null && complete(known.map) === known.map ? known : null;
    };
    // The cache is checked again after waiting in the map's queue, so that concurrent writes share
    // one read of the catalog record.
    const ask = async () => usable() ?? this.changeLocked(name, call, complete);
    try {
      return usable() ?? (await this.queue.run([name], call, ask));
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /**
   * Normally returns `found`, the catalog record that was just read. If the table was emptied since
   * this store's previous read, the result is instead restored from the cached record.
   */
  private async recover(name: string, found: MapRecord, call: Call): Promise<MapRecord> {
    const cached = this.known.get(name)?.map ?? NO_MAP;
    if (cached === NO_MAP || (found !== NO_MAP && found.origin === cached.origin)) return found;
    await this.onEmptied(call);
    if (found === NO_MAP) return { ...cached, dropped: [], keyType: undefined };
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
        const informedMs = Math.ceil(hostTime.wallMs + 2 * this.leaseMs + CLOCK_SKEW_MS);
        map = { ...map, archivesFromMs: found === NO_MAP ? 0 : informedMs };
      }
      if (hasUniqueIndex(map)) {
        // This read reveals whether the server supports transactions.
        await records.getIsolated([location], call);
        if (!records.hasTransactions) throw uniqueUnsupportedError();
      }
      const value = encodeDefinitions(map, RECORD_FORMAT);
      const record = records.next(before, { value, expiresMs: NO_EXPIRY });
      before = await records.put({ location, before, record }, call);
    }
    if (this.known.size >= KNOWN_COUNT_MAX) this.known.clear();
    const known = { map, untilMs };
    this.known.set(name, known);
    return known;
  }
}

/** Returns a record with this key type, or `map` itself if it has that type. */
export function withKeyType(map: MapRecord, keyType: KeySignature | null): MapRecord {
  if ((signatureOf(map.keyType) ?? null) === keyType) return map;
  return { ...map, keyType: keyType === null ? undefined : keyTypeOfSignature(keyType) };
}

function decode(value: Uint8Array): MapRecord {
  return decodeDefinitions<MapRecord>(value, RECORD_FORMAT);
}
