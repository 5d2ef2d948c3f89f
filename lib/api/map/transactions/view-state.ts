/**
 * The items that the callback of a snapshot or a transaction sees: those of the snapshot, and on top of
 * them the transaction's own writes, which stay here until the commit.
 *
 * Invariant: once the view has ended, every read and write fails, including those that were in flight.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { mapPrefix } from '../../../core/base/address.ts';
import { withYield } from '../../../core/base/yielding-calls.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type { ItemLocation, ItemState } from '../../../map-contract/format/item.ts';
import { type Item, writeAsItem } from '../../../map-contract/format/item.ts';
import { isInRange, type KeyRange, mapRangeOf } from '../../../map-contract/format/key-ranges.ts';
import { ITEM_COUNT_MAX } from '../../../map-contract/format/transaction-limits.ts';
import { ownCopy } from '../../../map-contract/reads/named-items.ts';
import { withConstraints } from '../../../map-contract/store/constraints.ts';
import { type NewValue, writeOf } from '../../../map-contract/store/item-change.ts';
import type { ListRequest, ListResult } from '../../../map-contract/store/listing.ts';
import type { PlannedWrite } from '../../../map-contract/store/many-writes.ts';
import type { MapServices } from '../../../map-contract/store/map-environment.ts';
import type { SnapshotSource } from '../../../map-contract/store/snapshot-source.ts';
import type { RequestSettings } from '../../client/client.ts';
import { WatchedPromise } from './watched-promise.ts';

export type ViewKind = 'snapshot' | 'transaction';

interface OwnWrite extends PlannedWrite, ItemState {
  readonly item: Item;
}

interface FailedWrite {
  readonly call: WatchedPromise<unknown>;
  readonly error: unknown;
  /** True if the call may have buffered some of its writes, so that the transaction must not commit. */
  readonly isPartial: boolean;
}

export class ViewState {
  readonly kind: ViewKind;
  readonly source: SnapshotSource;
  readonly writes = new Map<RecordKey, OwnWrite>();
  /** The calls of write methods that have not ended. */
  readonly running = new Set<Promise<unknown>>();
  /** The calls of write methods that have failed. */
  readonly failures: FailedWrite[] = [];
  /** The number of calls of read methods that have not ended. */
  runningReadCount = 0;
  readonly usedReads = new Set<object>();
  /** No item that was read expires before this time. */
  validUntilMs: number = NO_EXPIRY;
  /** The error with which the snapshot has failed. The callback may have caught it. */
  expiry: RingletError | null = null;
  /** The settings of the first map that the callback has used, with the constraints of all its writes. */
  settings: RequestSettings | null = null;
  private readonly time: MapServices['time'];
  private endReason: (() => RingletError) | null = null;
  private writeCount = 0;

  constructor(kind: ViewKind, source: SnapshotSource, time: MapServices['time']) {
    this.kind = kind;
    this.source = source;
    this.time = time;
  }

  get hasEnded(): boolean {
    return this.endReason !== null;
  }

  /** @param reason Returns the error of later calls. By default, it says that the callback has ended. */
  end(reason: () => RingletError = () => endedError(this.kind)): void {
    this.endReason ??= reason;
  }

  checkActive(): void {
    if (this.endReason !== null) throw this.endReason();
  }

  // -------------------------------------------------------------------------------------- Reads

  async read(locations: readonly ItemLocation[], settings: RequestSettings): Promise<Item[]> {
    this.checkActive();
    const { writes } = this;
    const unwritten =
      writes.size === 0 ? locations : locations.filter(({ recordKey }) => !writes.has(recordKey));
    const found =
      unwritten.length === 0 ? [] : await this.use(this.source.read(unwritten, settings));
    for (const { value, expiresMs } of found) if (value !== null) this.dependOn(expiresMs);
    let at = 0;
    return locations.map((location) => {
      const item = unwritten[at] === location ? found[at++] : undefined;
      return ownCopy(writes.get(location.recordKey)?.item ?? item!);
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

  /** Returns the items of a scanned map that may differ from the store's current state, by their keys. */
  async differencesIn(
    scanned: KeyRange,
    settings: RequestSettings,
  ): Promise<ReadonlyMap<RecordKey, ItemState>> {
    const replaced = await this.use(this.source.replacedIn!(scanned, settings));
    const map = mapRangeOf(scanned.from);
    const own = [...this.writes].filter(([key]) => isInRange(map, key));
    return own.length === 0 ? replaced : new Map([...replaced, ...own]);
  }

  /** Reads a short listing, whose states include the transaction's own writes. */
  async list(request: ListRequest, settings: RequestSettings): Promise<ListResult> {
    const listing = await this.use(this.source.list!(request, settings));
    if (listing === null || this.kind === 'snapshot') return listing;
    const { rows, items, wallMs } = listing;
    const states = new Map(listing.states.map((state) => [state.location.recordKey, state]));
    for (const { item } of states.values())
      if (item!.value !== null && item!.expiresMs > wallMs) this.dependOn(item!.expiresMs);
    for (const [key, write] of this.writes)
      if (key.startsWith(mapPrefix(request.map))) states.set(key, write);
    for (const [at, { location, listed }] of rows.entries()) {
      const item = items[at - rows.length + items.length];
      if (item?.value !== null && !states.has(location.recordKey))
        this.dependOn(item?.expiresMs ?? listed.expiresMs!);
    }
    return { ...listing, states: [...states.values()] };
  }

  /** Records that the callback has seen an item which expires at a time. */
  dependOn(expiresMs: number): void {
    if (expiresMs < this.validUntilMs) this.validUntilMs = expiresMs;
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
    const { writeCount } = this;
    const write = withYield(
      this.time,
      (async () => {
        this.checkWritable();
        return await start();
      })(),
    );
    // A call after the end belongs to no transaction, so its error must stay unhandled.
    if (this.hasEnded || this.kind === 'snapshot') return write;
    const call = WatchedPromise.following(write);
    const end = () => this.running.delete(write);
    this.running.add(write);
    write.then(end, (error) => {
      this.failures.push({ call, error, isPartial: isBulk && this.writeCount > writeCount });
      end();
    });
    return call;
  }

  /** Buffers a write, and returns the version that the item has until the commit. */
  write(location: ItemLocation, given: NewValue, { constraints }: RequestSettings): number {
    const { writes } = this;
    this.checkWritable();
    if (writes.size >= ITEM_COUNT_MAX && !writes.has(location.recordKey)) {
      const problem = `transaction(): a transaction can write up to ${ITEM_COUNT_MAX} items`;
      throw new RingletError('RINGLET_OPTION_INVALID', problem, {
        advice: 'Split it into smaller transactions.',
      });
    }
    this.settings = withConstraints(this.settings!, constraints);
    const { value, ttlMs, expiresMs, indexer } = given;
    // Stored versions are far below this one, so a provisional version never matches after the commit.
    const version = Number.MAX_SAFE_INTEGER - this.writeCount++;
    const item = writeAsItem(writeOf(given, version, this.time.wallMs));
    writes.set(location.recordKey, { location, next: { value, ttlMs, expiresMs, indexer }, item });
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
