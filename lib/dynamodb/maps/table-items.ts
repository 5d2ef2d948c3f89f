/**
 * Changes map items in a table with optimistic concurrency control. Unlike a cluster, a table has
 * no sequencer. A change reads its items, calls the `decide` callback, and writes on the condition
 * that their etags are unchanged. If the condition fails, the change is retried.
 *
 * Invariants:
 *
 * 1. The callback receives a consistent snapshot of its items.
 * 2. Its result counts only if that snapshot was current at some time during the call. Either the
 *    items were read during the call, or a condition has verified them.
 * 3. One store's changes to an item are serialized.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { withOwnBuffer } from '../../core/base/bytes.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { indefinite, isRingletError, RingletError } from '../../core/errors.ts';
import { isQueueIndex } from '../../maps/contract/format/internal-indexes.ts';
import type { Item, ItemLocation } from '../../maps/contract/format/item.ts';
import { hasUniqueIndex, withUncheckedIndexes } from '../../maps/contract/format/map-index.ts';
import type { Indexer } from '../../maps/contract/format/value-indexer.ts';
import {
  BULK_UPDATE,
  type Decide,
  type Decision,
  type NewValue,
} from '../../maps/contract/store/item-change.ts';
import type { EndCheck } from '../../maps/contract/store/key-type-guard.ts';
import {
  type BulkWindow,
  type ItemWriter,
  type PlannedWrite,
  writeMany,
} from '../../maps/contract/store/many-writes.ts';
import { checkQueueWrite } from '../../maps/contract/store/queue-maps.ts';
import { type IndexEntries, NO_ENTRIES } from './index-entries.ts';
import type { CachedMap, MapCatalog } from './map-catalog.ts';
import { checkFits, NO_RECORD, recordAt, type TableRecord } from './table-format.ts';
import type { KeyCheck } from './table-key-types.ts';
import {
  type FoundRecord,
  isWithinLimits,
  RECORD_COUNT_MAX,
  type RecordWrite,
  type TableRecords,
} from './table-records.ts';
import { type Call, callOf, type TableRequests } from './table-requests.ts';
import { mayArchive, type TombstoneArchive } from './tombstone-archive.ts';
import { type ClaimPlan, NO_CLAIMS, type UniqueWrites } from './unique-writes.ts';

interface TableItemsOptions {
  readonly requests: TableRequests;
  readonly records: TableRecords;
  readonly catalog: MapCatalog;
  readonly entries: IndexEntries;
  readonly uniqueWrites: UniqueWrites;
  readonly archive: TombstoneArchive;
  readonly checkKeys: KeyCheck;
  /** Called for each write that was applied. */
  readonly onWrite: (write: RecordWrite) => void;
  /** The memory limit for values that are queued behind other changes of their key. */
  readonly heldBytesMax: number;
  /**
   * Waits until newly opened watches of an item have started, so that they receive its next change.
   */
  readonly awaitWatches: (key: RecordKey, call: Call) => Promise<void> | null;
}

interface ChangeHints {
  /** The memory that the change holds while it waits. */
  readonly bytes?: number | undefined;
  /** The presumed current record. Only a single-item change uses it. */
  readonly guess?: TableRecord | undefined;
  /** The value of an unconditional write. */
  readonly next?: NewValue;
  /** Called after this store's earlier changes of the items have ended. It throws to cancel the change. */
  readonly onLocked?: () => void;
}

/** The state of a change across all of its attempts. */
interface Change {
  readonly locations: readonly ItemLocation[];
  readonly decide: Decide;
  readonly call: Call;
  /**
   * The presumed current record of a single-item change. The next attempt uses it instead of a
   * read.
   */
  guess: TableRecord | undefined;
  /** The index entries that attempts have added outside of a transaction, by item. */
  readonly orphanedEntries: Map<RecordKey, ItemLocation[]>;
  /** True until the first attempt with unique values, which need not read their claim records. */
  mayGuessClaims: boolean;
  /** Until this time, the change waits for this store's writes of an item that has one of its unique values. */
  readonly patientUntilMs: number;
  /** True if the key is checked once for all attempts. */
  readonly isChecked: boolean;
  /** Ends the latest check of the keys. */
  endCheck: EndCheck | null;
}

interface IndexedWrite extends RecordWrite {
  /** Computes the record's index entries. It is `undefined` for records that are never indexed. */
  readonly indexer: Indexer | undefined;
}

/**
 * The window of bulk writes to a table. BatchWriteItem is not used, because it does not
 * support conditions.
 */
export const TABLE_WINDOW: BulkWindow = { countMax: 64, bytesMax: 8 * 1024 * 1024 };

/** The limits of the write cache: the number of items, and the size of the largest cached value. */
const WRITTEN_COUNT_MAX = 10_000;
const WRITTEN_BYTES_MAX = 2048;

/** A bulk call waits this long for an earlier write of its own window, which may free a unique value. */
const BULK_PATIENCE_MS = 1000;

export class TableItems {
  private readonly options: TableItemsOptions;
  private readonly queue: KeyQueue;
  /** A cache of the items that this store has written, with the oldest first. */
  private readonly written = new Map<RecordKey, TableRecord>();

  constructor(options: TableItemsOptions) {
    const { heldBytesMax: bytesMax } = options;
    this.options = options;
    this.queue = new KeyQueue({ time: hostTime, bytesMax });
  }

  /** Writes an item unconditionally. See `ItemAccess.set`. */
  async set(
    operation: string,
    location: ItemLocation,
    next: NewValue,
    settings: RequestSettings,
  ): Promise<number> {
    // A table cannot confirm an item more cheaply than the caller can read it.
    if (next.ifConfirmed === true) return 0;
    const hints = { bytes: next.value?.length, next };
    const [etag] = await this.change(operation, [location], () => [next], settings, hints);
    return etag!;
  }

  /**
   * Writes many items. As long as items turn out to be new, it writes the next ones without reading
   * them first.
   */
  setMany(
    writes: Iterable<PlannedWrite>,
    settings: RequestSettings,
    firstIndex = 0,
  ): Promise<void> {
    let areNew = true;
    const begin: ItemWriter['begin'] = ({ location, next }, onStored, onFailed) => {
      const decide: Decide = ([item]) => {
        areNew = item!.itemVersion === 0;
        return [next];
      };
      const hints = { bytes: next.value?.length, next, guess: areNew ? NO_RECORD : undefined };
      this.change('setMany', [location], decide, settings, hints).then(onStored, onFailed);
    };
    return writeMany({ window: TABLE_WINDOW, begin }, writes, firstIndex);
  }

  /**
   * Deletes an item if it has expired, so that the stream reports the expiry.
   *
   * @returns The item as it was read.
   */
  async expire(location: ItemLocation, settings: RequestSettings): Promise<Item> {
    let found!: Item;
    const decide: Decide = ([item]) => {
      found = item!;
      const hasExpired = found.value === null && found.expiresMs > 0;
      return [hasExpired ? { value: null, ttlMs: 0, expiresMs: 0 } : null];
    };
    await this.change('watch', [location], decide, settings);
    return found;
  }

  /** Reads items, calls `decide`, and writes the result atomically. See `ItemAccess.change`. */
  async change(
    operation: string,
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: RequestSettings,
    { bytes = 0, guess, next, onLocked }: ChangeHints = {},
  ): Promise<readonly number[]> {
    const { requests, checkKeys, awaitWatches } = this.options;
    if (locations.length > RECORD_COUNT_MAX) {
      const problem = `The transaction has ${locations.length} items, but the limit in a DynamoDB table is ${RECORD_COUNT_MAX}`;
      const advice = 'Split it into smaller transactions.';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
    }
    for (const location of locations) checkFits(location);
    const call = callOf(operation, settings);
    const keys = locations.map(({ recordKey }) => recordKey);
    requests.checkNotInterrupted(call);
    return this.queue.run(keys, { ...call, bytes }, async () => {
      onLocked?.();
      if (settings.constraints)
        await this.options.catalog.restoreConstraints(settings.constraints, call);
      for (const key of keys) await awaitWatches(key, call);
      const own = keys.length === 1 ? (this.written.get(keys[0]!) ?? guess) : undefined;
      for (const key of keys) this.written.delete(key);
      const isBulk = operation === 'setMany' || operation === BULK_UPDATE;
      const { nowMs } = hostTime;
      const change: Change = {
        locations,
        decide,
        call,
        guess: own,
        orphanedEntries: new Map(),
        mayGuessClaims: true,
        patientUntilMs: isBulk ? Math.min(nowMs + BULK_PATIENCE_MS, (nowMs + call.endMs) / 2) : 0,
        isChecked: next?.keyType !== undefined,
        endCheck: null,
      };
      let etags: readonly number[] | undefined;
      try {
        // A value with a type is checked before its item is read, so that it binds the later writes of this store.
        if (change.isChecked) change.endCheck = await checkKeys(keys, [next!], call);
        etags = await this.retryOnConflict(change);
        return etags;
      } finally {
        await change.endCheck?.(etags !== undefined);
      }
    });
  }

  private async retryOnConflict(change: Change): Promise<readonly number[]> {
    const { call } = change;
    for (let count = 0; ; count++) {
      const etags = await this.attempt(change);
      if (etags !== null) return etags;
      // The first attempts may have failed only because they assumed the item's state instead of
      // reading it, so they need no backoff.
      if (count >= 2) {
        change.guess = undefined;
        await this.options.requests.pause(count, call);
      }
      if (hostTime.nowMs < call.endMs) continue;
      const problem = `${call.operation}(): timed out after ${count + 1} attempts, each of which conflicted with a concurrent write`;
      const advice = 'Increase the timeout, or spread the writes over several keys.';
      throw new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
    }
  }

  /**
   * Makes one attempt at a change.
   *
   * @returns The etags of the items, or `null` if the change must be retried.
   */
  private async attempt(change: Change): Promise<readonly number[] | null> {
    const { records, checkKeys } = this.options;
    const { locations, call, guess } = change;
    change.guess = undefined;
    const found = guess === undefined ? await records.getSnapshot(locations, call) : [guess];
    const { wallMs } = hostTime;
    // Verifies that `decide` saw the item's current state. A write's condition normally does that,
    // so this check is for changes that write nothing. A single item may have to be read again if
    // its state was only assumed, or was read outside of a transaction.
    const isConfirmed = async () => {
      if (locations.length === 1 && call.operation === 'transaction') {
        // The item is reread in isolation from transactions. The caller may already have seen part
        // of a transaction, and a plain GetItem could still miss that transaction's write to this
        // item.
        return (await records.getIsolated(locations, call))[0]!.etag === found[0]!.etag;
      }
      return guess === undefined || (await records.get(locations[0]!, call)).etag === guess.etag;
    };
    let decision: Decision;
    try {
      decision = await change.decide(found.map((record) => itemOf(record, wallMs)));
      if (!change.isChecked) {
        void change.endCheck?.(false);
        change.endCheck = null;
        const keys = locations.map(({ recordKey }) => recordKey);
        change.endCheck = await checkKeys(keys, decision, call);
      }
    } catch (error) {
      if (await isConfirmed()) throw error;
      return null;
    }
    const etag = records.newEtag();
    const etags = found.map((record, at) => (decision[at] === null ? record.etag : etag));
    const writes: IndexedWrite[] = [];
    const checks: FoundRecord[] = [];
    for (const [at, next] of decision.entries()) {
      const item = { location: locations[at]!, before: found[at]! };
      if (next === null) checks.push(item);
      else writes.push(this.writeOf(item, next, etag, wallMs));
    }
    try {
      if (writes.length > 0)
        return (await this.store(change, writes, checks, wallMs)) ? etags : null;
    } catch (error) {
      if (isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) {
        // If the items are still unchanged, they were current when the conflicting item was read.
        const current = await records.getIsolated(locations, call);
        if (current.every((record, at) => record.etag === found[at]!.etag)) throw error;
        return null;
      }
      // The invalid key or value may have been computed from an assumed state of the item that was
      // wrong. In that case, the change is retried.
      const isOfValue =
        isRingletError(error) && error.definite && /_(?:KEY|VALUE)_/.test(error.code);
      if (!isOfValue || (await isConfirmed())) throw error;
    }
    return writes.length === 0 && (await isConfirmed()) ? etags : null;
  }

  private writeOf(item: FoundRecord, next: NewValue, etag: number, wallMs: number): IndexedWrite {
    const { before } = item;
    const expiryMs = Math.ceil(Math.min(next.expiresMs, wallMs + next.ttlMs));
    const isGone = next.value === null || expiryMs <= wallMs;
    const value = isGone
      ? { value: null, expiresMs: 0 }
      : { value: next.value, expiresMs: expiryMs };
    const replacesExpired = before.value !== null && before.expiresMs <= wallMs;
    const record = {
      ...this.options.records.next(before, value, etag),
      replacesExpired,
    };
    return { ...item, record, indexer: next.indexer };
  }

  /**
   * Writes items together with their index entries and claims.
   *
   * @param wallMs The time that decided which of the items have expired.
   * @returns `false` if the change must be retried.
   */
  private async store(
    change: Change,
    wanted: readonly IndexedWrite[],
    unchanged: readonly FoundRecord[],
    wallMs: number,
  ): Promise<boolean> {
    const { records, entries, archive, onWrite } = this.options;
    const { call } = change;
    if (wanted.length + unchanged.length > 1 && !records.hasTransactions) {
      const problem = `${call.operation}(): the server does not support transactions, so it cannot write several items atomically`;
      const advice =
        'Use a server that supports transactions, such as DynamoDB, or keep the data in one item.';
      throw new RingletError('RINGLET_UNSUPPORTED', problem, { advice });
    }
    const maps = await Promise.all(wanted.map((write) => this.mapOf(write, call)));
    const guarded = await archive.guard(
      wanted,
      unchanged,
      maps.map((known) => known?.map),
      call,
    );
    if (guarded === null) return false;
    const { writes, checks } = guarded;
    const each = await Promise.all(
      writes.map((write, at) => this.entriesOf(change, write, maps[at]!)),
    );
    const added = each.flatMap((changes) => changes.added);
    const removed = each.flatMap((changes) => changes.removed);
    const hasEntries = added.length + removed.length > 0;
    const plan = await this.claimsOf(change, writes, maps, checks.length, wallMs);
    if (plan === null) return false;
    const { claims } = plan;
    const isSingle = writes.length + checks.length + claims.length === 1;
    const transaction = { writes, checks, added, removed, claims };
    let isStored: boolean;
    if (hasEntries && records.hasTransactions && isWithinLimits(transaction)) {
      isStored = await records.transact(transaction, call);
    } else {
      const removeEntries = hasEntries ? await entries.addSeparately(transaction, call) : null;
      for (const [at, { location }] of writes.entries()) {
        const { recordKey } = location;
        const own = each[at]!.added.map((entry) => entry.location);
        if (own.length > 0)
          change.orphanedEntries.set(recordKey, [
            ...(change.orphanedEntries.get(recordKey) ?? []),
            ...own,
          ]);
      }
      if (isSingle) change.guess = (await records.put(writes[0]!, call)) ?? undefined;
      isStored = isSingle
        ? change.guess === undefined
        : await records.transact({ ...transaction, ...NO_ENTRIES }, call);
      if (isStored) await removeEntries?.();
    }
    if (!isStored) return false;
    for (const write of writes) onWrite(write);
    await plan.afterCommit?.();
    await Promise.all(writes.map((write, at) => this.cacheOrArchive(write, maps[at]!, call)));
    await Promise.all(writes.map((write, at) => this.catchUp(write, maps[at]!, call)));
    return true;
  }

  /**
   * Prepares the catalog record of a write's map. Returns `null` if the write does not need one.
   *
   * @throws {RingletError} RINGLET_VALUE_TYPE or RINGLET_SUSPICIOUS_CALL if a job queue shares the map.
   */
  private async mapOf(
    { location, before, record, indexer }: IndexedWrite,
    call: Call,
  ): Promise<CachedMap | null> {
    if (indexer === undefined) return null;
    const { catalog } = this.options;
    const { name } = splitRecordKey(location.recordKey);
    const hasExpiry = record.value !== null && record.expiresMs !== NO_EXPIRY;
    const known = await catalog.prepare(name, hasExpiry, call);
    const own = known.map.indexes.some(isQueueIndex) ? name : null;
    const queues = [own, await catalog.queueOf(name, call)].filter((queue) => queue !== null);
    checkQueueWrite(queues, location.recordKey, record.value, before, hostTime.wallMs);
    return known;
  }

  private entriesOf(
    { orphanedEntries, call }: Change,
    write: IndexedWrite,
    known: CachedMap | null,
  ) {
    if (known === null || known.map.indexes.length === 0) return NO_ENTRIES;
    const own = orphanedEntries.get(write.location.recordKey) ?? [];
    return this.options.entries.changesOf(write, known.map.indexes, write.indexer!, own, call);
  }

  /** Checks the unique values of some writes. Returns `null` if the change must be retried. */
  private async claimsOf(
    change: Change,
    writes: readonly IndexedWrite[],
    maps: readonly (CachedMap | null)[],
    checkCount: number,
    wallMs: number,
  ): Promise<ClaimPlan | null> {
    const constrained = writes.flatMap((write, at) => {
      const map = maps[at]?.map;
      if (map === undefined || !hasUniqueIndex(map)) return [];
      return [{ ...write, indexer: write.indexer!, indexes: map.indexes }];
    });
    if (constrained.length === 0) return NO_CLAIMS;
    const { call, mayGuessClaims: mayGuess, patientUntilMs, locations } = change;
    const isOwn = (key: RecordKey) => locations.some(({ recordKey }) => recordKey === key);
    const plan = await this.options.uniqueWrites.plan(constrained, {
      call,
      wallMs,
      mayGuess,
      recordCount: writes.length + checkCount,
      mustAwait: (key) =>
        hostTime.nowMs < patientUntilMs && this.queue.isLocked(key) && !isOwn(key),
    });
    change.mayGuessClaims = false;
    return plan;
  }

  /**
   * Adds an item's entries to any index that was created or became unique during a slow write of the
   * item. The backfill of such an index may have missed the item, and thus a duplicate.
   */
  private async catchUp(write: IndexedWrite, known: CachedMap | null, call: Call): Promise<void> {
    const { catalog, entries } = this.options;
    const { location, record, indexer } = write;
    if (known === null || record.value === null) return;
    if (hostTime.nowMs < known.untilMs + catalog.leaseMs) return;
    try {
      const { name } = splitRecordKey(location.recordKey);
      const { map } = await catalog.read(name, call);
      const added = map.indexes.filter(
        ({ id, unique }) =>
          !known.map.indexes.some((one) => one.id === id && one.unique === unique),
      );
      const contestedIds =
        added.length === 0 ? [] : await entries.fill(location, added, indexer!, call);
      if (contestedIds.length > 0)
        await catalog.change(name, call, (present) => withUncheckedIndexes(present, contestedIds));
    } catch (error) {
      throw indefinite(error);
    }
  }

  /**
   * After a delete, moves the item's tombstone to the archive so that scans no longer read it. If
   * the write is not a delete or the map does not allow archiving, the written record is cached
   * instead.
   */
  private cacheOrArchive(
    write: RecordWrite,
    known: CachedMap | null,
    call: Call,
  ): Promise<void> | void {
    const { location, record } = write;
    const isArchivable = record.value === null && record.isGuarded === true;
    if (!isArchivable || known === null || !mayArchive(known.map)) return this.remember(write);
    // The item has already been deleted, so a failure to archive its tombstone is ignored. A later
    // scan archives it.
    return this.options.archive.move(location, record, call).catch(() => {});
  }

  private remember({ location, record }: RecordWrite): void {
    const { value } = record;
    if (value !== null && value.length > WRITTEN_BYTES_MAX) return;
    this.written.set(location.recordKey, { ...record, value: value && withOwnBuffer(value) });
    if (this.written.size <= WRITTEN_COUNT_MAX) return;
    const [oldest] = this.written.keys();
    this.written.delete(oldest!);
  }
}

/**
 * Returns a record as an item with a copy of its value. The application may mutate those bytes, and
 * the original is needed later to find the old index entries.
 */
function itemOf(record: TableRecord, wallMs: number): Item {
  const item = recordAt(record, wallMs);
  return { ...item, value: item.value && Uint8Array.from(item.value) };
}
