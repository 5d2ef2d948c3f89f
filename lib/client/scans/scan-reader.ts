/**
 * Fetches the pages of a scan in key order. A page normally comes directly from the replica nodes.
 *
 * Whatever such a page leaves out is read through coordinators before the next one. For that, the reader
 * has a cursor for each group of partitions with the same replica nodes, and merges their pages.
 *
 * Invariants:
 * 1. A key is returned only if it sorts before the unread ranges of all cursors.
 * 2. A cursor holds only a few bounded pages.
 */
import {
  isBefore,
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../core/base/address.ts';
import { inParallel } from '../../core/base/parallel.ts';
import type { HostTime } from '../../core/base/time.ts';
import type { PageRequest } from '../../core/protocol/messages.ts';
import type { DirectPage, FoundRecord } from '../../core/scan/compare-rows.ts';
import { type PartitionGroup, partitionGroups } from '../../core/scan/partition-groups.ts';
import type { Client, RequestSettings, ScanResult } from '../client.ts';
import { remainingSettings } from '../read-exchanges.ts';

/** The maximum number of pages that a scan requests concurrently. */
const PARALLEL_COUNT = 64;

/**
 * A scan without a limit starts with this many keys, in case the caller stops early, and doubles the
 * number in each round.
 */
const FIRST_KEY_COUNT = 128;

/** The bounds for the number of keys in a page, and the target for the pages of all cursors together. */
const PAGE_COUNT_MIN = 4;
const PAGE_COUNT_MAX = 256;
const KEY_COUNT_MAX = 16_384;

/** A direct page has the limits of one coordinated page for each partition, up to this many. */
const DIRECT_PAGES_MAX = 8;
/** A direct page costs a request to most nodes, so in a large cluster it has this many keys for each. */
export const NODE_KEY_COUNT = 16;

/** After this many rounds through coordinators, a scan tries the replica nodes again. */
const COORDINATED_ROUNDS_MAX = 16;

/**
 * The total size in bytes of one page from every cursor. The partitions share this budget equally. Each
 * page still gets at least {@link PAGE_BYTES_MIN}, because a smaller page is not worth a message.
 */
const PAGES_BYTES = 8 * 1024 * 1024;
const PAGE_BYTES_MIN = 1024;
export const PAGE_BYTES_MAX: number = 64 * 1024;

/** A client that changes how pages are read omits `startRange`. */
export type PageClient = Pick<Client, 'scan' | 'ring'> & Partial<Pick<Client, 'startRange'>>;

/** A key range, which includes `from` and excludes `to`. */
interface KeyRange {
  from: RecordKey;
  to: RecordKey;
}

/** The unread range of one group of partitions. It is empty once the cursor is complete. */
interface Cursor extends KeyRange {
  readonly partitions: PartitionGroup;
  /** The records that have been fetched but not yet returned, in scan order. */
  readonly found: FoundRecord[];
}

interface ScanRange extends Pick<PageRequest, 'from' | 'to' | 'order'> {
  readonly limit: number;
  readonly expectedCount?: number;
  readonly keysOnly: boolean;
}

export class ScanReader {
  private readonly client: PageClient;
  private readonly time: Pick<HostTime, 'nowMs'>;
  private readonly order: KeyOrder;
  private readonly settings: RequestSettings;
  private readonly partitionCount: number;
  private readonly home: PartitionId | null;
  private readonly content: PageRequest['content'];
  /** The part of the scan's range that neither a direct page nor a cursor has covered. */
  private readonly rest: KeyRange;
  /** The cursors that still have keys to fetch or to return. */
  private cursors: Cursor[] = [];
  /** The number of keys that the next pages of all cursors should cover together. */
  private keyCount: number;
  /** The average size of the latest page's entries. Nodes need not list more keys than fit a page. */
  private entryBytes = 1;
  private coordinatedCount = 0;
  /** The bound of the range whose records have not been returned yet. */
  position: RecordKey;

  /** @param home The only partition of the range, or `null` if it spans all partitions. */
  constructor(
    { client, time }: { readonly client: PageClient; readonly time: Pick<HostTime, 'nowMs'> },
    home: PartitionId | null,
    { from, to, order, limit, expectedCount = limit, keysOnly }: ScanRange,
    settings: RequestSettings,
  ) {
    this.client = client;
    this.time = time;
    this.order = order;
    this.settings = settings;
    this.home = home;
    this.rest = { from, to };
    this.position = order === 'ascending' ? from : to;
    this.partitionCount = home === null ? client.ring.partitionCount : 1;
    this.keyCount = Number.isFinite(expectedCount)
      ? Math.min(expectedCount, KEY_COUNT_MAX)
      : FIRST_KEY_COUNT;
    this.content = keysOnly ? 'keys' : 'values';
  }

  get isComplete(): boolean {
    return this.cursors.length === 0 && !hasKeys(this.rest);
  }

  /** True if the next read can return records that an earlier one has fetched. */
  get mayHoldRecords(): boolean {
    return this.cursors.length > 0;
  }

  /** Returns the next records in order, up to the first key that might not have been fetched. */
  async read(): Promise<FoundRecord[]> {
    let { settings } = this;
    let found: FoundRecord[] = [];
    if (this.cursors.length === 0) {
      const beganMs = this.time.nowMs;
      const page = await this.readDirectly();
      found = this.addDirect(page);
      if (page !== null && found.length === 0)
        settings = remainingSettings({ settings, beganMs }, this.time.nowMs);
    }
    if (found.length === 0 && this.cursors.length > 0) {
      const isLow = (cursor: Cursor) =>
        hasKeys(cursor) && cursor.found.length <= this.countMaxOf(cursor.partitions) / 2;
      await this.fill(this.cursors.filter(isLow), settings);
      found = this.take();
    }
    this.keyCount = Math.min(KEY_COUNT_MAX, 2 * Math.max(this.keyCount, PAGE_COUNT_MIN));
    return found;
  }

  private readDirectly(): Promise<DirectPage | null> | null {
    const { client, home, rest, order, content, settings } = this;
    if (client.startRange === undefined) return null;
    const neededCount = Math.ceil((NODE_KEY_COUNT * client.ring.members.length) / PAGE_COUNT_MAX);
    const pageCount = Math.min(this.partitionCount, Math.max(DIRECT_PAGES_MAX, neededCount));
    const bytesMax = pageCount * PAGE_BYTES_MAX;
    // Several nodes supply the records of many partitions, so more fit than in one reply.
    const fitting = Math.ceil(((home === null ? 2 : 1) * bytesMax) / this.entryBytes);
    const countMax = Math.min(this.keyCount, pageCount * PAGE_COUNT_MAX, fitting);
    const wanted = { home, from: rest.from, to: rest.to, order, countMax, bytesMax, content };
    return new Promise((resolve, reject) => client.startRange!(wanted, settings, resolve, reject));
  }

  /** Creates cursors for what a direct page leaves out, and returns the records that precede them. */
  private addDirect(page: DirectPage | null): FoundRecord[] {
    const { client, home, rest, cursors } = this;
    const { from, to } = rest;
    const found = page?.found ?? [];
    this.advance(rest, found, page?.through ?? null);
    if (page?.declined.size === 0 && page.differing.size === 0) {
      this.position = this.order === 'ascending' ? rest.from : rest.to;
      return found;
    }
    const covered = this.order === 'ascending' ? { from, to: rest.from } : { from: rest.to, to };
    const groups =
      home === null ? partitionGroups(client.ring, this.settings.replication) : [[home]];
    for (const group of groups) {
      const partitions = page === null ? group : group.filter((id) => page.declined.has(id));
      if (partitions.length > 0) cursors.push(createCursor(partitions, covered));
    }
    for (const [partition, range] of page?.differing ?? [])
      cursors.push(createCursor([partition], range));
    cursors.push({ partitions: [], from, to: from, found });
    this.coordinatedCount = 0;
    return this.take();
  }

  /** Reads the next page of each cursor through a coordinator. */
  private async fill(cursors: readonly Cursor[], settings: RequestSettings): Promise<void> {
    const beganMs = this.time.nowMs;
    const split: Cursor[] = [];
    let leftMs = settings.timeoutMs;
    await inParallel(cursors, PARALLEL_COUNT, async (cursor) => {
      const result = await this.client.scan(this.requestOf(cursor), settings);
      // A response is overdue only if this thread was blocked, which must not fail the next attempt.
      const unusedMs = Math.ceil((result.deadlineMs ?? 0) - this.time.nowMs);
      if (unusedMs > 0) leftMs = Math.min(leftMs, unusedMs);
      if (!result.mustSplit) return this.add(cursor, result);
      for (const partition of cursor.partitions) split.push(createCursor([partition], cursor));
      cursor.to = cursor.from;
    });
    if (split.length === 0) return;
    this.cursors = this.cursors.concat(split);
    const { timeoutMs } = remainingSettings({ settings, beganMs }, this.time.nowMs);
    await this.fill(split, { ...settings, timeoutMs: Math.min(timeoutMs, leftMs) });
  }

  private requestOf({ partitions, from, to }: Cursor): PageRequest {
    const { order, content } = this;
    const countMax = this.countMaxOf(partitions);
    const bytesMax = this.bytesMaxOf(partitions);
    return { partitions, from, to, order, countMax, bytesMax, content, wallMs: 0 };
  }

  /**
   * Returns the number of keys for a page. Keys are distributed randomly, so some partitions rarely
   * exceed their share by two standard deviations. A single partition needs its margin for tombstones.
   */
  private countMaxOf(partitions: PartitionGroup): number {
    const mean = (this.keyCount * partitions.length) / this.partitionCount;
    const enough = mean + (this.partitionCount === 1 ? 4 : 2) * Math.sqrt(mean) + 1;
    const fitting = this.bytesMaxOf(partitions) / this.entryBytes;
    return Math.max(PAGE_COUNT_MIN, Math.ceil(Math.min(PAGE_COUNT_MAX, enough, fitting)));
  }

  private bytesMaxOf({ length }: PartitionGroup): number {
    const share = Math.floor((PAGES_BYTES * length) / this.partitionCount);
    return Math.max(PAGE_BYTES_MIN, Math.min(PAGE_BYTES_MAX, share));
  }

  private add(cursor: Cursor, { page, coordinator }: ScanResult): void {
    const { through, keys, partitions, records } = page;
    const found = keys.map((key, at) => ({
      key,
      partition: partitions[at]!,
      record: records[at]!,
      coordinator,
    }));
    cursor.found.push(...found);
    this.advance(cursor, found, through);
  }

  /** Removes a page from the start of an unread range. */
  private advance(range: KeyRange, found: readonly FoundRecord[], through: RecordKey | null): void {
    let bytes = 0;
    for (const { key, record } of found) bytes += key.length + (record?.length ?? 0);
    this.entryBytes = found.length === 0 ? 1 : bytes / found.length;
    if (this.order === 'ascending') range.from = through === null ? range.to : keyAfter(through);
    else range.to = through ?? range.from;
  }

  /** Removes and returns the records that precede the unread ranges of all cursors. */
  private take(): FoundRecord[] {
    const isAscending = this.order === 'ascending';
    const bound = isAscending ? 'from' : 'to';
    const starts = this.cursors.filter(hasKeys).map((cursor) => cursor[bound]);
    const start = starts.sort().at(isAscending ? 0 : -1) ?? this.rest[bound];
    this.position = start;
    const taken = this.cursors.flatMap(({ found }) => {
      const end = found.findIndex(({ key }) => (isAscending ? key >= start : key < start));
      return found.splice(0, end < 0 ? found.length : end);
    });
    this.cursors = this.cursors.filter((cursor) => hasKeys(cursor) || cursor.found.length > 0);
    if (
      this.coordinatedCount++ === COORDINATED_ROUNDS_MAX &&
      this.client.startRange !== undefined
    ) {
      this.rest[bound] = start;
      this.cursors = [];
    }
    return taken.sort((a, b) => (isBefore(a.key, b.key, this.order) ? -1 : 1));
  }
}

function hasKeys({ from, to }: KeyRange): boolean {
  return from < to;
}

function createCursor(partitions: PartitionGroup, { from, to }: KeyRange): Cursor {
  return { partitions, from, to, found: [] };
}
