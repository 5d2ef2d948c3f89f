/**
 * The items that the callback of a snapshot or a transaction sees: those of the snapshot, and on top of
 * them the transaction's own writes, which stay here until the commit.
 *
 * Invariant: once the view has ended, every read and write fails, including those that were in flight.
 */

import type { CallOrigin } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/client.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { withYield } from '../../../core/base/yielding-calls.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type { CallbackPlace } from '../../contract/admission/place.ts';
import type { ItemLocation, ItemState } from '../../contract/format/item.ts';
import { type Item, writeAsItem } from '../../contract/format/item.ts';
import { type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';
import { rangeOfKey } from '../../contract/format/range-set.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import { withConstraints } from '../../contract/store/constraints.ts';
import type { ExpiringRange } from '../../contract/store/isolation-access.ts';
import { type NewValue, writeOf } from '../../contract/store/item-change.ts';
import type { WantedRows } from '../../contract/store/item-reads.ts';
import type { ListRequest, ListResult } from '../../contract/store/listing.ts';
import { coveredBy } from '../../contract/store/listing.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';
import { BufferBudget } from './buffer-budget.ts';
import type { DrainedRanges } from './drained-ranges.ts';
import { LATEST, OwnWrites } from './own-writes.ts';
import { RunningCalls } from './running-calls.ts';

export type ViewKind = 'snapshot' | 'transaction';

/** Beyond this many ranges with expiring items, a transaction depends on their entire maps. */
const EXPIRING_COUNT_MAX = 1024;

export class ViewState {
  drained: DrainedRanges | null = null;
  readonly kind: ViewKind;
  readonly source: SnapshotSource;
  readonly writes: OwnWrites = new OwnWrites();
  readonly calls: RunningCalls;
  /** False if `calls` omits the reads, as it does for a snapshot unless admission control follows them. */
  tracksReads: boolean;
  /** The mark of the listing that is taking its first step (`own-writes.ts`). */
  startingMark: number = LATEST;
  /** The transaction's session if it is a retry. */
  enclosing: number | undefined;
  readonly usedReads = new Set<object>();
  bypassError: unknown = null;
  /** See `UsedItems`. */
  readonly readItems: ItemLocation[] = [];
  readonly unchangedItems: ItemLocation[] = [];
  listedMaps: Set<string> | null = null;
  /** The ranges in which the transaction has seen items that expire, by their bounds. */
  readonly expiring: Map<string, ExpiringRange> = new Map();
  /** The error of a write that has exceeded a limit. The transaction fails even if its callback catches it. */
  overflow: unknown = null;
  /** The error with which the snapshot has failed. The callback may have caught it. */
  expiry: RingletError | null = null;
  /** The settings of the first map that the callback has used, with the constraints of all its writes. */
  settings: RequestSettings | null = null;
  readonly environment: MapServices;
  /** The call to which the reads report their waits. */
  readonly origin: CallOrigin | undefined;
  private endReason: (() => RingletError) | null = null;

  constructor(
    kind: ViewKind,
    source: SnapshotSource,
    environment: MapServices,
    place?: CallbackPlace,
  ) {
    this.kind = kind;
    this.tracksReads = kind === 'transaction';
    this.source = source;
    this.environment = environment;
    this.calls = new RunningCalls();
    this.origin = place;
    if (place !== undefined) this.calls.onAllEnded = () => place.endWait(environment.time);
  }

  get hasEnded(): boolean {
    return this.endReason !== null;
  }

  /** @param reason Returns the error of later calls. By default, it says that the callback has ended. */
  end(reason: () => RingletError = () => endedError(this.kind)): void {
    this.endReason ??= reason;
  }

  checkActive(): void {
    if (this.endReason === null) return this.environment.time.onProgress?.();
    throw this.endReason();
  }

  // -------------------------------------------------------------------------------------- Reads

  async read(
    locations: readonly ItemLocation[],
    settings: RequestSettings,
    mark: number = LATEST,
  ): Promise<Item[]> {
    this.checkActive();
    const { writes } = this;
    const unwritten =
      writes.size === 0
        ? locations
        : locations.filter(({ recordKey }) => writes.get(recordKey, mark) === null);
    if (this.kind === 'transaction') for (const one of unwritten) this.readItems.push(one);
    const found =
      unwritten.length === 0 ? [] : await this.use(this.source.read(unwritten, settings));
    let at = 0;
    return locations.map((location) => {
      const item = unwritten[at] === location ? found[at++] : undefined;
      if (item?.value && item.expiresMs !== NO_EXPIRY)
        this.dependOn(rangeOfKey(location.recordKey), item.expiresMs);
      return ownCopy(writes.get(location.recordKey, mark)?.item ?? item!);
    });
  }

  /** @throws {RingletError} RINGLET_OPTION_INVALID if the store cannot read a range in a snapshot */
  checkRanges(): void {
    this.checkActive();
    if (this.source.replacedIn !== undefined) return;
    const problem = `A ${this.kind} on a DynamoDB table cannot list, count, query or clear items, because DynamoDB cannot read a range atomically`;
    const advice =
      'Read named keys with get() or getMany(), and keep a total in an item of its own.';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }

  /** See `SnapshotSource.replacedIn`. */
  replacedIn(
    scanned: readonly KeyRange[],
    settings: RequestSettings,
  ): Promise<readonly ItemState[]> {
    if (scanned.length > 0) this.onListed(splitRecordKey(scanned[0]!.from).name);
    return this.use(this.source.replacedIn!(scanned, settings));
  }

  private onListed(map: string): void {
    if (this.kind === 'transaction') this.listedMaps = (this.listedMaps ?? new Set()).add(map);
  }

  /** Reads a short listing, whose states include the transaction's own writes. */
  async list(
    request: ListRequest,
    wanted: WantedRows,
    mark: number,
    settings: RequestSettings,
  ): Promise<ListResult> {
    this.onListed(request.map);
    const listing = await this.use(this.source.list!(request, settings));
    if (listing === null || this.kind === 'snapshot') return listing;
    const { rows, items, wallMs } = listing;
    const covered = coveredBy(request, listing);
    const states = new Map(listing.states.map((state) => [state.location.recordKey, state]));
    let firstMs = NO_EXPIRY;
    const see = (key: RecordKey, expiresMs: number): void => {
      const own = this.writes.get(key, mark);
      if (own !== null) states.set(key, own);
      else if (expiresMs > wallMs) firstMs = Math.min(firstMs, expiresMs);
    };
    for (const { location, item } of listing.states)
      see(location.recordKey, item!.value ? item!.expiresMs : 0);
    for (const [at, { location, listed }] of rows.entries()) {
      const item = items[at - rows.length + items.length];
      if (!states.has(location.recordKey))
        see(location.recordKey, item?.value === null ? 0 : (item?.expiresMs ?? listed.expiresMs!));
    }
    for (const range of covered) {
      this.dependOn(range, firstMs);
      for (const write of this.writes.within({ ...range, ...wanted, order: request.order }, mark))
        states.set(write.location.recordKey, write);
    }
    return states.size === 0 ? listing : { ...listing, states: [...states.values()] };
  }

  /** Records that the callback has seen an item in a range which expires at a time. */
  dependOn(range: KeyRange, expiresMs: number): void {
    if (expiresMs === NO_EXPIRY || this.kind === 'snapshot') return;
    const { from, to } = this.expiring.size < EXPIRING_COUNT_MAX ? range : mapRangeOf(range.from);
    const bounds = `${from.length} ${from}${to}`;
    if (expiresMs < (this.expiring.get(bounds)?.expiresMs ?? NO_EXPIRY))
      this.expiring.set(bounds, { from, to, expiresMs });
  }

  /** Starts a listing, whose reader takes the mark that this returns. The caller must call {@link endListing}. */
  beginListing(start: () => void): number {
    const mark = this.writes.count;
    this.writes.marks.push(mark);
    this.startingMark = mark;
    try {
      start();
      return mark;
    } finally {
      this.startingMark = LATEST;
    }
  }

  endListing(mark: number): void {
    const { marks } = this.writes;
    marks.splice(marks.lastIndexOf(mark), 1);
  }

  /** Runs a read method of a map. A transaction waits for it, even if its callback does not. */
  runRead<Result>(read: Promise<Result>): Promise<Result> {
    return !this.tracksReads || this.hasEnded ? read : this.calls.addRead(read);
  }

  /** Waits for a read of the snapshot. */
  async use<Result>(reading: Promise<Result>): Promise<Result> {
    try {
      const result = await reading;
      this.checkActive();
      return result;
    } catch (error) {
      this.checkActive();
      if (isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED')) this.expiry ??= error;
      throw error;
    }
  }

  // ------------------------------------------------------------------------------------- Writes

  /** Runs a write method of a map. The transaction waits for it, even if its callback does not. */
  runWrite<Result>(start: () => Promise<Result>, isBulk = false): Promise<Result> {
    const { writes, environment } = this;
    const { count } = writes;
    const run = async (): Promise<Result> => {
      this.checkWritable();
      const result = await start();
      const pause = this.hasEnded
        ? null
        : BufferBudget.of(environment).charge(this, writes.keyBytes + writes.valueBytes);
      if (pause !== null) await pause;
      return result;
    };
    const write = withYield(environment.time, run());
    // A call after the end belongs to no transaction, so its error must stay unhandled.
    if (this.hasEnded || this.kind === 'snapshot') return write;
    return this.calls.addWrite(write, () => isBulk && writes.count > count);
  }

  /** Buffers a write, and returns the version that the item has until the commit. */
  write(
    location: ItemLocation,
    given: NewValue,
    { constraints }: RequestSettings,
    old?: Item,
  ): number {
    const { writes } = this;
    this.checkWritable();

    this.settings = withConstraints(this.settings!, constraints);
    const { value, ttlMs, expiresMs, indexer, keyType } = given;
    // Stored versions are far below this one, so a provisional version never matches after the commit.
    const version = Number.MAX_SAFE_INTEGER - writes.count;
    // An expiry time that the write keeps is compared with the snapshot's time, or the write could hide its item.
    const isKept = ttlMs === NO_EXPIRY && expiresMs === old?.expiresMs;
    const { wallMs } = isKept ? this.source : this.environment.time;
    const item = writeAsItem(writeOf(given, version, wallMs));
    try {
      writes.add(
        location,
        { value, ttlMs, expiresMs, indexer, keyType },
        item,
        this.environment.limits,
      );
    } catch (error) {
      if (isRingletError(error, 'RINGLET_VALUE_TOO_LARGE')) this.overflow ??= error;
      throw error;
    }
    return version;
  }

  checkWritable(): void {
    this.checkActive();
    if (this.kind === 'transaction') return;
    throw new RingletError('RINGLET_OPTION_INVALID', 'A snapshot is read-only', {
      advice: 'Write through the map itself, or use `transaction(async (tx) => ...)`.',
    });
  }
}

function endedError(kind: ViewKind): RingletError {
  const problem = `The ${kind} was used after its callback had ended`;
  const advice =
    'Await all reads and writes inside the callback, and finish iterating there. Do not keep its maps.';
  return new RingletError('RINGLET_CLOSED', problem, { advice });
}
