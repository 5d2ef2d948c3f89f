/**
 * Fetches the pages of a scan, and merges them in key order. The reader has a cursor for each group of
 * partitions with the same replica nodes, and fetches a cursor's next page when few of its keys are left.
 *
 * A scan with a small limit needs only some of the keys on its first pages. Those pages therefore defer
 * the values that are stored apart from their keys. Where possible, they come directly from the replica
 * nodes, with one request for each node.
 *
 * Invariants:
 * 1. A key is returned only if it sorts before the unread ranges of all cursors.
 * 2. A cursor holds only a few bounded pages.
 */
import {
  type ActorAddress,
  isBefore,
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../core/base/address.ts';
import { inParallel } from '../../core/base/parallel.ts';
import type { HostTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { PageContent, PageRequest } from '../../core/protocol/messages.ts';
import { DirectScan } from '../../core/scan/direct-scan.ts';
import { type PartitionGroup, SCAN_PARTITION_COUNT_MAX } from '../../core/scan/partition-groups.ts';
import type { Client, RequestSettings, ScanResult } from '../client/client.ts';
import { TimeoutBudget } from './timeout-budget.ts';

/** The maximum number of pages that a scan requests concurrently. */
const PARALLEL_COUNT = 64;

/**
 * A scan without a limit starts with this many keys, in case the caller stops early, and doubles the
 * number in each round. Scans with a limit of up to this many keys defer their values.
 */
const FIRST_KEY_COUNT = 128;

/** The bounds for the number of keys in a page, and the target for the pages of all cursors together. */
const PAGE_COUNT_MIN = 4;
const PAGE_COUNT_MAX = 256;
const KEY_COUNT_MAX = 16_384;

/**
 * From this many keys for each partition, a scan reads the partitions separately. Each one then fills a
 * page by itself, and the nodes need not read ahead in order to merge them.
 */
const SEPARATE_COUNT_MIN = 64;

/**
 * The total size in bytes of one page from every cursor. The partitions share this budget equally. Each
 * page still gets at least {@link PAGE_BYTES_MIN}, because a smaller page is not worth a message.
 */
export const PAGES_BYTES: number = 8 * 1024 * 1024;
const PAGE_BYTES_MIN = 1024;
export const PAGE_BYTES_MAX: number = 64 * 1024;

/** A client that changes how pages are read omits `directReaders`. */
export type PageClient = Pick<Client, 'scan'> & Partial<Pick<Client, 'directReaders'>>;

/** An entry of a page. Its record is `null` or deferred until it has been fetched. */
export interface FoundRecord {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  record: Uint8Array | null;
  readonly coordinator: ActorAddress;
}

/** The state of a scan in one group of partitions. */
interface Cursor {
  readonly partitions: PartitionGroup;
  /** The unread part of the key range starts at `from` (inclusive) and ends at `to` (exclusive). */
  from: RecordKey;
  to: RecordKey;
  isComplete: boolean;
  /** The records that have been fetched but not yet returned, in scan order. */
  readonly found: FoundRecord[];
}

interface ScanRange extends Pick<PageRequest, 'from' | 'to' | 'order'> {
  readonly limit: number;
  readonly keysOnly: boolean;
}

export class ScanReader {
  private readonly client: PageClient;
  private readonly time: Pick<HostTime, 'nowMs'>;
  private readonly order: KeyOrder;
  private readonly settings: RequestSettings;
  private readonly partitionCount: number;
  private content: PageContent;
  /** The cursors that still have keys to fetch or to return. */
  private cursors: Cursor[];
  /** The number of keys that the next pages of all cursors should cover together. */
  private keyCount: number;
  /** The average size of the latest page's entries. Nodes need not list more keys than fit a page. */
  private entryBytes = 1;
  private isFirstRound = true;

  constructor(
    { client, time }: { readonly client: PageClient; readonly time: Pick<HostTime, 'nowMs'> },
    groups: readonly PartitionGroup[],
    { from, to, order, limit, keysOnly }: ScanRange,
    settings: RequestSettings,
  ) {
    this.client = client;
    this.time = time;
    this.order = order;
    this.settings = settings;
    this.cursors = groups.map((group) => createCursor(group, from, to));
    this.partitionCount = groups.reduce((sum, { length }) => sum + length, 0);
    this.keyCount = Number.isFinite(limit) ? Math.min(limit, KEY_COUNT_MAX) : FIRST_KEY_COUNT;
    const defersValues = this.partitionCount > 1 && limit <= FIRST_KEY_COUNT;
    this.content = keysOnly ? 'keys' : defersValues ? 'inline-values' : 'values';
  }

  get isComplete(): boolean {
    return this.cursors.length === 0;
  }

  /**
   * Fetches the next page of each cursor that has few buffered records left.
   *
   * @returns the next records in order, up to the first key that might not have been fetched
   */
  async read(): Promise<FoundRecord[]> {
    const { isFirstRound } = this;
    this.isFirstRound = false;
    if (!isFirstRound) {
      // A scan that needs more pages may be passing expired values, each of which would be fetched.
      if (this.content === 'inline-values') this.content = 'values';
      if (this.keyCount >= SEPARATE_COUNT_MIN * this.partitionCount) this.split(this.cursors);
    }
    const isLow = ({ isComplete, found, partitions }: Cursor) =>
      !isComplete && found.length <= this.countMaxOf(partitions) / 2;
    const isDirect = isFirstRound && this.mayReadDirectly;
    const budget = new TimeoutBudget(this.time, this.settings);
    const low = isDirect ? await this.fillDirectly(budget.first) : this.cursors.filter(isLow);
    const rejected = await this.fill(low, isDirect ? budget.rest() : this.settings, budget);
    if (rejected.length > 0) await this.fill(this.split(rejected), budget.rest(), budget);
    this.keyCount = Math.min(KEY_COUNT_MAX, 2 * Math.max(this.keyCount, PAGE_COUNT_MIN));
    const isSorted = this.cursors.length === 1;
    const taken = this.take();
    this.cursors = this.cursors.filter(({ isComplete, found }) => !isComplete || found.length > 0);
    return isSorted ? taken : taken.sort((a, b) => (isBefore(a.key, b.key, this.order) ? -1 : 1));
  }

  private get mayReadDirectly(): boolean {
    const { content, partitionCount } = this;
    return content !== 'values' && partitionCount > 1 && partitionCount <= SCAN_PARTITION_COUNT_MAX;
  }

  /** Reads the first pages without coordinators, and returns the cursors that still need one. */
  private async fillDirectly(settings: RequestSettings): Promise<Cursor[]> {
    const { client, cursors } = this;
    const scan = new DirectScan(
      cursors.map(({ partitions }) => partitions),
      (partition) => client.directReaders?.(partition, settings) ?? null,
    );
    const replies = Array.from(scan.requests, async ([reader, partitions]) => {
      const wanted = this.requestOf(partitions, cursors[0]!);
      try {
        scan.onReply(
          reader,
          await client.scan(wanted, { ...settings, reader, readsOwnPage: true }),
        );
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
    });
    await Promise.all(replies);
    const unread: Cursor[] = [];
    for (const cursor of cursors) {
      const result = scan.resultOf(cursor.partitions, this.order);
      if (result === null) unread.push(cursor);
      else this.add(cursor, result);
    }
    return unread;
  }

  /** Reads pages through coordinators, and returns the cursors that must be split first. */
  private async fill(
    cursors: readonly Cursor[],
    settings: RequestSettings,
    budget: TimeoutBudget,
  ): Promise<Cursor[]> {
    const rejected: Cursor[] = [];
    await inParallel(cursors, PARALLEL_COUNT, async (cursor) => {
      const result = await this.client.scan(this.requestOf(cursor.partitions, cursor), settings);
      budget.onResponse(result);
      if (result.mustSplit) rejected.push(cursor);
      else this.add(cursor, result);
    });
    return rejected;
  }

  /** Moves the unread ranges of groups to a new cursor for each partition, and returns those cursors. */
  private split(cursors: readonly Cursor[]): Cursor[] {
    const added: Cursor[] = [];
    for (const cursor of cursors) {
      const { partitions, from, to, isComplete } = cursor;
      if (isComplete || partitions.length === 1) continue;
      cursor.isComplete = true;
      for (const partition of partitions) added.push(createCursor([partition], from, to));
    }
    this.cursors = this.cursors.concat(added);
    return added;
  }

  private requestOf(partitions: PartitionGroup, { from, to }: Cursor): PageRequest {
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

  private add(
    cursor: Cursor,
    { page, coordinator }: Pick<ScanResult, 'page' | 'coordinator'>,
  ): void {
    const { through, keys, partitions, records } = page;
    let bytes = 0;
    for (let index = 0; index < keys.length; index++) {
      const key = keys[index]!;
      const record = records[index]!;
      cursor.found.push({ key, partition: partitions[index]!, record, coordinator });
      bytes += key.length + (record?.length ?? 0);
    }
    this.entryBytes = keys.length === 0 ? 1 : bytes / keys.length;
    if (through === null) cursor.isComplete = true;
    else if (this.order === 'ascending') cursor.from = keyAfter(through);
    else cursor.to = through;
  }

  private take(): FoundRecord[] {
    const unread = this.cursors.filter(({ isComplete }) => !isComplete);
    if (this.order === 'ascending') {
      const from = unread.map((cursor) => cursor.from).sort()[0];
      return this.takeWhile((key) => from === undefined || key < from);
    }
    const to = unread
      .map((cursor) => cursor.to)
      .sort()
      .at(-1);
    return this.takeWhile((key) => to === undefined || key >= to);
  }

  private takeWhile(isNext: (key: RecordKey) => boolean): FoundRecord[] {
    const taken: FoundRecord[] = [];
    for (const { found } of this.cursors) {
      const end = found.findIndex(({ key }) => !isNext(key));
      taken.push(...found.splice(0, end < 0 ? found.length : end));
    }
    return taken;
  }
}

function createCursor(partitions: PartitionGroup, from: RecordKey, to: RecordKey): Cursor {
  return { partitions, from, to, isComplete: false, found: [] };
}
