/**
 * Merges deferred writes into the reads of a client. A deferred write belongs to an acknowledged commit of maps, but only
 * that commit's intent has made it durable so far (`lib/maps/sequencer/intents/deferred-writes.ts`).
 *
 * Invariant: a read returns what it would if the writes that were deferred at its start were on the nodes. No other
 * component therefore knows about them, and a quorum read never waits for a write, so a full disk does not stop it.
 */
import {
  type ActorAddress,
  INDEXED_END,
  INTENT_PREFIX,
  isBefore,
  type KeyOrder,
  keyAfter,
  MAP_START,
  type PartitionId,
  type RecordKey,
} from '../core/base/address.ts';
import { assert } from '../core/base/assert.ts';
import type { IntentWrite } from '../core/clock/intent-writes.ts';
import { encodeSequencedRecord } from '../core/clock/sequenced-record.ts';
import { expiryOfRecord, SiblingCursor } from '../core/clock/sibling-cursor.ts';
import type { RingletError } from '../core/errors.ts';
import type { PageRequest } from '../core/protocol/messages.ts';
import type { DirectPage, FoundRecord } from '../core/scan/compare-rows.ts';
import type { CountRequest, DirectCount } from './direct-counts.ts';
import type { RangeRequest } from './direct-ranges.ts';
import type { GetResult, RequestSettings, ScanResult } from './request.ts';

type Range = Pick<PageRequest, 'from' | 'to'>;

/** The last parameters of each read. */
type Ending<Result> = [
  settings: RequestSettings,
  onDone: (result: Result) => void,
  onFailed: (error: RingletError) => void,
];

export interface OverlaidClient {
  startGet(
    partition: PartitionId,
    key: RecordKey,
    fanout: 'quorum' | 'all',
    ...ending: Ending<GetResult>
  ): void;
  recall(
    location: IntentWrite['location'],
    settings: RequestSettings,
    onDone: (isRecalled: boolean) => void,
  ): void;
  startScan(wanted: PageRequest, ...ending: Ending<ScanResult>): void;
  startRange(wanted: RangeRequest, ...ending: Ending<DirectPage | null>): void;
  startCount(wanted: CountRequest, ...ending: Ending<DirectCount>): void;
}

export interface DeferredSource {
  /** It may return true although no write of the key or range is deferred. */
  mayHave(wanted: Range | RecordKey): boolean;
  /** Returns the deferred writes of a range in ascending order, and the time that this has taken. */
  find(
    range: Range,
    settings: RequestSettings,
    onDone: (writes: readonly IntentWrite[], waitedMs: number) => void,
    onFailed: (error: RingletError) => void,
  ): void;
  /**
   * Sends the deferred writes at once, and returns `null` if there are none. Otherwise, the promise resolves when the
   * nodes have them, or soon after that has failed. Only the sequencer's own source has this method.
   */
  flush?(): Promise<void> | null;
}

/** The node of a record that no node has returned. Only buckets use the nodes of their results. */
const NO_NODE = 0 as ActorAddress;
/** A count that has reached a deferred write lists this many keys, among which further ones are likely. */
const LISTED_COUNT_MAX = 256;

/** Each method works like the client's read of the same name. It returns false if the client must send that read itself. */
export class Overlay {
  readonly source: DeferredSource;
  private readonly client: OverlaidClient;

  constructor(client: OverlaidClient, source: DeferredSource) {
    this.client = client;
    this.source = source;
  }

  startGet(
    partition: PartitionId,
    key: RecordKey,
    fanout: 'quorum' | 'all',
    ...[given, onDone, onFailed]: Ending<GetResult>
  ): boolean {
    if (!mayHaveItems(key, key) || !this.mayHave(key, given)) return false;
    const start = ([found]: readonly IntentWrite[], waitedMs: number): void => {
      const settings = onNodes(given, waitedMs);
      const read = (...ending: [typeof onDone, typeof onFailed]) =>
        this.client.startGet(partition, key, fanout, settings, ...ending);
      if (found === undefined) return read(onDone, onFailed);
      const deliver = () =>
        onDone({ record: recordOf(found, settings), preferred: NO_NODE, isAgreed: true });
      // Like a cache, the overlay must not hide the faults and the latency of the key's replica nodes.
      this.client.recall(found.location, settings, (isRecalled) => {
        if (isRecalled) deliver();
        else
          read(deliver, (error) =>
            error.code === 'RINGLET_RECORD_CORRUPT' ? deliver() : onFailed(error),
          );
      });
    };
    this.source.find({ from: key, to: keyAfter(key) }, given, start, onFailed);
    return true;
  }

  startScan(wanted: PageRequest, ...[given, onDone, onFailed]: Ending<ScanResult>): boolean {
    return this.withWrites(wanted, given, onFailed, (all, settings) => {
      const writes = all.filter(({ location }) => wanted.partitions.includes(location.partition));
      if (writes.length === 0) this.client.startScan(wanted, settings, onDone, onFailed);
      else if (wanted.content === 'count') this.count(wanted, writes, settings, onDone, onFailed);
      else this.list(wanted, writes, settings, onDone, onFailed);
    });
  }

  startRange(
    wanted: RangeRequest,
    ...[given, onDone, onFailed]: Ending<DirectPage | null>
  ): boolean {
    return this.withWrites(wanted, given, onFailed, (writes, settings) => {
      const onPage = (page: DirectPage | null): void => {
        if (page === null || writes.length === 0) return onDone(page);
        // The caller reads the rest with scans, which merge their own writes.
        const covered = writes.filter(({ location: { partition, recordKey } }) => {
          const differing = page.differing.get(partition);
          if (differing && differing.from <= recordKey && recordKey < differing.to) return false;
          return !page.declined.has(partition) && partition === (wanted.home ?? partition);
        });
        const found = merge(page.found, covered, page.through, wanted.order, settings);
        onDone({ ...page, found });
      };
      this.client.startRange(wanted, settings, onPage, onFailed);
    });
  }

  /** A number does not show which keys it includes, so the caller counts the partitions of the writes with scans. */
  startCount(wanted: CountRequest, ...[given, onDone, onFailed]: Ending<DirectCount>): boolean {
    return this.withWrites(wanted, given, onFailed, (writes, settings) => {
      const deferred = writes.map(
        ({ location: { recordKey, partition }, write: { expiresMs } }) =>
          [recordKey, { partition, expiresMs }] as const,
      );
      const between = (from: RecordKey, to: RecordKey) =>
        new Map([...deferred, ...wanted.overrides.between(from, to)]);
      const own = { ...wanted, overrides: { between } };
      const onCounted = (result: DirectCount) =>
        onDone({ ...result, settings: { ...result.settings, readsOnlyNodes: false } });
      this.client.startCount(own, settings, onCounted, onFailed);
    });
  }

  private mayHave(wanted: Range | RecordKey, settings: RequestSettings): boolean {
    return settings.readsOnlyNodes !== true && this.source.mayHave(wanted);
  }

  private withWrites(
    { from, to }: Range,
    settings: RequestSettings,
    onFailed: (error: RingletError) => void,
    start: (writes: readonly IntentWrite[], settings: RequestSettings) => void,
  ): boolean {
    if (!mayHaveItems(from, to) || !this.mayHave({ from, to }, settings)) return false;
    this.source.find(
      { from, to },
      settings,
      (writes, waitedMs) => start(writes, onNodes(settings, waitedMs)),
      onFailed,
    );
    return true;
  }

  private list(
    wanted: PageRequest,
    writes: readonly IntentWrite[],
    ...[settings, onDone, onFailed]: Ending<ScanResult>
  ): void {
    const onPage = (result: ScanResult): void => {
      if (result.mustSplit) return onDone(result);
      const found = merge(rowsOf(result), writes, result.page.through, wanted.order, settings);
      onDone(withRows(result, found));
    };
    this.client.startScan(wanted, settings, onPage, onFailed);
  }

  /** Lets the nodes count the keys before the first write, and lists those from there on. */
  private count(
    wanted: PageRequest,
    writes: readonly IntentWrite[],
    ...[settings, onDone, onFailed]: Ending<ScanResult>
  ): void {
    const from = writes[0]!.location.recordKey;
    const listRest = (before: ScanResult | null): void => {
      if (before !== null && (before.mustSplit || before.page.through !== null))
        return onDone(before);
      const rest = { ...wanted, from, content: 'keys', countMax: LISTED_COUNT_MAX } as const;
      const onListed = (listed: ScanResult) =>
        onDone(listed.mustSplit ? listed : addToCount(before, listed, wanted.wallMs));
      this.list(rest, writes, settings, onListed, onFailed);
    };
    if (from === wanted.from) listRest(null);
    else this.client.startScan({ ...wanted, to: from }, settings, listRest, onFailed);
  }
}

/** False for the keys of buckets, and for the intents, fences and index definitions between the items and the entries. */
function mayHaveItems(from: RecordKey, to: RecordKey): boolean {
  return to > MAP_START && (from < INTENT_PREFIX || to > INDEXED_END);
}

/** Returns the settings of the request to the nodes, which has the rest of the timeout. */
function onNodes(settings: RequestSettings, waitedMs: number): RequestSettings {
  return {
    ...settings,
    timeoutMs: Math.max(1, settings.timeoutMs - waitedMs),
    readsOnlyNodes: true,
  };
}

function recordOf({ write }: IntentWrite, { replication }: RequestSettings): Uint8Array {
  return encodeSequencedRecord(write, replication.n);
}

function rowsOf({ page, coordinator }: ScanResult): FoundRecord[] {
  const { keys, partitions, records } = page;
  return keys.map((key, at) => ({
    key,
    partition: partitions[at]!,
    record: records[at]!,
    coordinator,
  }));
}

function withRows(result: ScanResult, rows: readonly FoundRecord[]): ScanResult {
  const keys = rows.map(({ key }) => key);
  const partitions = rows.map(({ partition }) => partition);
  const records = rows.map(({ record }) => record);
  return { ...result, page: { through: result.page.through, keys, partitions, records } };
}

/** Replaces the rows of a page with the writes that it covers. */
function merge(
  listed: readonly FoundRecord[],
  writes: readonly IntentWrite[],
  through: RecordKey | null,
  order: KeyOrder,
  settings: RequestSettings,
): FoundRecord[] {
  const covered = writes.filter(
    ({ location }) => through === null || !isBefore(through, location.recordKey, order),
  );
  const keys = new Set(covered.map(({ location }) => location.recordKey));
  assert(keys.size === covered.length, 'a key has two deferred writes');
  const found = listed.filter(({ key }) => !keys.has(key));
  for (const one of covered) {
    const { partition, recordKey: key } = one.location;
    if (one.write.value !== null)
      found.push({ key, partition, record: recordOf(one, settings), coordinator: NO_NODE });
  }
  return found.sort((one, other) => (isBefore(one.key, other.key, order) ? -1 : 1));
}

/** Returns the count of two consecutive ranges. A row stays in the page if only a get can tell whether it is live. */
function addToCount(before: ScanResult | null, listed: ScanResult, wallMs: number): ScanResult {
  let { count, countValidUntilMs } = before ?? listed;
  const rows = before === null ? [] : rowsOf(before);
  for (const row of rowsOf(listed)) {
    const { record } = row;
    if (record === null || new SiblingCursor(record).count !== 1) rows.push(row);
    else if (expiryOfRecord(record) > wallMs) {
      count++;
      countValidUntilMs = Math.min(countValidUntilMs, expiryOfRecord(record));
    }
  }
  return withRows({ ...listed, count, countValidUntilMs }, rows);
}
