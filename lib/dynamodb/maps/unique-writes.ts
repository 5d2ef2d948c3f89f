/**
 * Enforces the unique indexes of maps in a table. It adds the writes of claim records (`claim-records.ts`)
 * to the transaction of a change.
 *
 * The first attempt reads nothing. It requires each record to be absent, or held by the change's own item.
 * If that fails, the next attempt reads the records, checks the items that may have their values, and
 * requires the records to be unchanged. Until an index is filled, it also searches the map.
 *
 * Invariant: a value counts as free only if no item can get it back without another claim. An expired
 * item is therefore deleted first, because it is still live for a process whose clock is behind.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { mapPrefix, type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { run } from '../../core/base/steps.ts';
import { asDefinite, RingletError } from '../../core/errors.ts';
import { partitionOfItem } from '../../core/ring/item-locations.ts';
import type { Ring } from '../../core/ring/ring.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import type { MapIndex } from '../../maps/contract/format/map-index.ts';
import { type Claim, violationError } from '../../maps/contract/format/unique-values.ts';
import type { Indexer } from '../../maps/contract/format/value-indexer.ts';
import { type SearchResult, ValueSearch } from '../../maps/sequencer/unique/value-search.ts';
import {
  type ClaimRecords,
  holderBytesOf,
  holderOf,
  isContested,
  uniqueValuesOf,
} from './claim-records.ts';
import type { MapCatalog } from './map-catalog.ts';
import { uniqueUnsupportedError } from './table-errors.ts';
import type { TableRecord } from './table-format.ts';
import type { TableLists } from './table-lists.ts';
import {
  type ClaimWrite,
  RECORD_COUNT_MAX,
  type RecordWrite,
  type TableRecords,
} from './table-records.ts';
import type { Call } from './table-requests.ts';

interface UniqueWritesOptions {
  readonly ring: Ring;
  readonly records: TableRecords;
  readonly lists: TableLists;
  readonly catalog: MapCatalog;
  readonly claims: ClaimRecords;
  /** The settings of the searches, which several writes share. */
  readonly settings: RequestSettings;
}

/** A write to a map that has a unique index. */
interface ConstrainedWrite extends RecordWrite {
  readonly indexes: readonly MapIndex[];
  readonly indexer: Indexer;
}

/** One attempt at a change. */
interface Attempt {
  readonly call: Call;
  /** The time that decides which items have expired. */
  readonly wallMs: number;
  /** True if claim records may be written without reading them. */
  readonly mayGuess: boolean;
  /** The number of records that the transaction has for its items. */
  readonly recordCount: number;
  /** True if the change should be retried instead of checking this item, which is about to change. */
  readonly mustAwait: (item: RecordKey) => boolean;
}

export interface ClaimPlan {
  /** The writes that belong in the transaction of the items. */
  readonly claims: readonly ClaimWrite[];
  /** Frees the records that did not fit into the transaction. It never fails. */
  readonly afterCommit?: () => Promise<unknown>;
}

export const NO_CLAIMS: ClaimPlan = Object.freeze({ claims: [] });

/** The encoded values to look for in an index, and the indexer that decodes items. */
type ValueProbe = Pick<Claim, 'index' | 'values'> & { readonly indexer: Indexer };

/** The effect of one write on a unique value that its item has before or after the write. */
interface ValueUse extends Claim, ValueProbe {
  /** A write `renews` a value if it keeps it, but changes the item's expiry time. */
  readonly kind: 'adds' | 'keeps' | 'renews' | 'frees';
  readonly expiresMs: number;
}

/** All uses of one value in a change, starting with the one that decides the new claim record. */
type ValueUses = readonly [ValueUse, ...ValueUse[]];

const kindOrder: readonly ValueUse['kind'][] = ['adds', 'renews', 'frees', 'keeps'];

const PARALLEL_COUNT = 16;

export class UniqueWrites {
  private readonly options: UniqueWritesOptions;
  private readonly search: ValueSearch;

  constructor(options: UniqueWritesOptions) {
    const { catalog, lists, settings } = options;
    this.options = options;
    this.search = new ValueSearch({
      time: hostTime,
      indexes: {
        // A filled index stays filled, so the cached record can have any age.
        hasAllEntries: (map, id) =>
          catalog.recent(map, 0)?.map.indexes.some((one) => one.id === id && one.isFilled) === true,
      },
      async *scanValues(scan) {
        const listed = lists.list({ ...scan, isConsistent: true }, settings);
        for await (const { key, record } of listed) yield [{ key, value: record.value }];
      },
    });
  }

  /**
   * Checks the unique values of a change's writes.
   *
   * @returns `null` if the change must be retried.
   * @throws {RingletError} Always definite. RINGLET_UNIQUE_VIOLATION counts only if the caller confirms
   * that the change's items are still as it has read them.
   */
  async plan(writes: readonly ConstrainedWrite[], attempt: Attempt): Promise<ClaimPlan | null> {
    const { call, mayGuess, recordCount, wallMs } = attempt;
    const values = await changedValuesOf(writes, wallMs);
    if (values.length > 0 && !this.options.records.hasTransactions) throw uniqueUnsupportedError();
    const added = values.map(([first]) => first).filter(({ kind }) => kind === 'adds');
    if (recordCount + added.length > RECORD_COUNT_MAX)
      throw tooManyClaims(call, recordCount, added.length);
    const fitsAll = recordCount + values.length <= RECORD_COUNT_MAX;
    if (mayGuess && fitsAll && values.every(([{ index }]) => index.isFilled))
      return { claims: values.map((uses) => this.guessedWriteOf(uses)) };
    try {
      const written = new Set(writes.map(({ location }) => location.recordKey));
      const found = await this.check(values, added, written, attempt);
      if (found === null) return null;
      if (!fitsAll) return await this.splitPlan(values, found, call);
      return { claims: values.flatMap((uses, at) => this.writeOf(uses, found[at]!) ?? []) };
    } catch (error) {
      throw asDefinite(error);
    }
  }

  private guessedWriteOf(uses: ValueUses): ClaimWrite {
    const { claims } = this.options;
    const [first] = uses;
    const holder = uses.find(({ kind }) => kind !== 'adds') ?? first;
    const record =
      first.kind === 'frees' ? claims.free() : claims.heldBy(first.item, first.expiresMs);
    return { location: claims.locationOf(first), record, expected: holderBytesOf(holder.item) };
  }

  /** Returns the write of a claim record that was read, or `null` if the record needs none. */
  private writeOf(uses: ValueUses, expected: TableRecord): ClaimWrite | null {
    const { claims } = this.options;
    const [first] = uses;
    const write = { location: claims.locationOf(first), expected };
    const holder = holderOf(first, expected);
    if (first.kind === 'frees') {
      const isFreed = uses.some(({ kind, item }) => kind === 'frees' && item === holder);
      return isFreed ? { ...write, record: claims.free() } : null;
    }
    const isSole = uses.length === 1 && (expected.value === null || holder === first.item);
    if (first.kind === 'adds' || isSole)
      return { ...write, record: claims.heldBy(first.item, first.expiresMs) };
    return isContested(expected) ? null : { ...write, record: claims.contested() };
  }

  /**
   * Keeps only the added values in a transaction that cannot hold all claim records. A record may outlive
   * its item, so the others are renewed before the transaction, or freed after it.
   */
  private async splitPlan(
    values: readonly ValueUses[],
    found: readonly TableRecord[],
    call: Call,
  ): Promise<ClaimPlan> {
    const { claims, records } = this.options;
    const writesOf = (kind: ValueUse['kind']) =>
      values.flatMap((uses, at) => (uses[0].kind === kind && this.writeOf(uses, found[at]!)) || []);
    const renewed = values.flat().filter(({ kind }) => kind === 'renews');
    await inParallel(renewed, PARALLEL_COUNT, async (use) => {
      await claims.register(use, use.expiresMs, call);
    });
    const free = ({ location, record, expected }: ClaimWrite) =>
      records.put({ location, record, before: expected as TableRecord }, call);
    return {
      claims: writesOf('adds'),
      afterCommit: () => Promise.allSettled(writesOf('frees').map(free)),
    };
  }

  /**
   * Reads the claim records of the values, and checks that no other item has an added value.
   *
   * @returns The records, or `null` if the change must be retried.
   */
  private async check(
    values: readonly ValueUses[],
    added: readonly ValueUse[],
    written: ReadonlySet<RecordKey>,
    { call, wallMs, mustAwait }: Attempt,
  ): Promise<TableRecord[] | null> {
    const { records, claims, ring, settings } = this.options;
    const { operation: caller, endMs, signal } = call;
    // The search comes first, because it ends early if the backfill stores all claim records.
    const searched = await new Promise<SearchResult>((resolve, reject) =>
      run(this.search.find(added, { ...settings, caller, endMs, signal }), resolve, reject),
    );
    const locations = values.map(([first]) => claims.locationOf(first));
    const found = await records.getMany(locations, () => call);
    let isChecked = searched.isComplete;
    await inParallel([...values.entries()], PARALLEL_COUNT, async ([at, [use]]) => {
      if (use.kind !== 'adds') return;
      const others = searched.found.get(use.prefix) ?? [];
      for await (const key of this.candidatesOf(use, found[at]!, others, call)) {
        if (written.has(key)) continue;
        const partition = partitionOfItem(ring, mapPrefix(splitRecordKey(key).name), key);
        if (mustAwait(key)) isChecked = false;
        else if (await this.holds({ partition, recordKey: key }, use, call, wallMs))
          throw violationError(use, key);
      }
    });
    return isChecked ? found : null;
  }

  /** Yields the keys of the items that may have a value. */
  private async *candidatesOf(
    claim: Claim,
    record: TableRecord,
    searched: readonly RecordKey[],
    { endMs, signal }: Call,
  ): AsyncGenerator<RecordKey, void, void> {
    const { claims, settings } = this.options;
    const holder = holderOf(claim, record);
    yield* new Set(holder === null ? searched : [holder, ...searched]);
    if (!isContested(record)) return;
    yield* claims.itemsWithEntry(claim, { ...settings, signal, timeoutMs: endMs - hostTime.nowMs });
  }

  /** Returns true if a live item has the values. If an expired item has them, it is deleted. */
  async holds(
    location: ItemLocation,
    { index, values, indexer }: ValueProbe,
    call: Call,
    wallMs = hostTime.wallMs,
  ): Promise<boolean> {
    const { records } = this.options;
    for (;;) {
      // A plain read could miss the write of a transaction whose claim record is already visible.
      const before = (await records.getIsolated([location], call))[0]!;
      const held = await uniqueValuesOf(location.recordKey, before.value, [index], indexer);
      if (held.every((claim) => claim.values !== values)) return false;
      if (before.expiresMs > wallMs) return true;
      // The recent writers stay as they are, because this store may have a write of the item in doubt.
      const etag = records.newEtag();
      const record = { ...before, etag, value: null, expiresMs: 0, replacesExpired: true };
      if ((await records.put({ location, before, record }, call)) === null) return false;
    }
  }
}

/**
 * Returns the uses of each value whose claim record may have to change.
 *
 * @throws {RingletError} RINGLET_UNIQUE_VIOLATION if a write adds a value that another written item has.
 */
async function changedValuesOf(
  writes: readonly ConstrainedWrite[],
  wallMs: number,
): Promise<ValueUses[]> {
  const all = (await Promise.all(writes.map((write) => usesOf(write, wallMs)))).flat();
  all.sort((one, other) => kindOrder.indexOf(one.kind) - kindOrder.indexOf(other.kind));
  const values = [...Map.groupBy(all, ({ prefix }) => prefix).values()] as [ValueUse][];
  for (const [first, ...others] of values as ValueUses[]) {
    const rival = first.kind === 'adds' ? others.find(({ kind }) => kind !== 'frees') : undefined;
    if (rival !== undefined) throw violationError(first, rival.item);
  }
  return values.filter(([first]) => first.kind !== 'keeps');
}

async function usesOf(write: ConstrainedWrite, wallMs: number): Promise<ValueUse[]> {
  const { location, before, record, indexes, indexer } = write;
  const { expiresMs } = record;
  const old = await uniqueValuesOf(location.recordKey, before.value, indexes, indexer);
  const next = await uniqueValuesOf(location.recordKey, record.value, indexes, indexer);
  const held = new Set(before.expiresMs > wallMs ? old.map(({ prefix }) => prefix) : []);
  const kept = new Set(next.map(({ prefix }) => prefix));
  const ifHeld = expiresMs === before.expiresMs ? 'keeps' : 'renews';
  const useOf = (claim: Claim, kind: ValueUse['kind']) => ({ ...claim, kind, indexer, expiresMs });
  return [
    ...next.map((claim) => useOf(claim, held.has(claim.prefix) ? ifHeld : 'adds')),
    ...old.filter(({ prefix }) => !kept.has(prefix)).map((claim) => useOf(claim, 'frees')),
  ];
}

function tooManyClaims({ operation }: Call, recordCount: number, claimCount: number): RingletError {
  const problem = `${operation}(): the items and their ${claimCount} new unique values need ${recordCount + claimCount} records, but the limit for a DynamoDB transaction is ${RECORD_COUNT_MAX}`;
  const advice = 'Write fewer items, or add fewer values to unique indexes, at a time.';
  return new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
}
