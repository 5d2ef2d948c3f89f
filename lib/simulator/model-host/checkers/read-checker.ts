/**
 * Checks the reads of an application's maps against the sequencer's commits, so it also covers the caches:
 *
 * 1. A `get` or `getMany` returns its items as they all were at one moment during the call.
 * 2. A listing or an index query returns no value that was replaced before it began.
 * 3. A write that reads its item, such as an `update`, replaces the value that it has read.
 * 4. A listing or a count includes exactly the existing items, and an index query all matching ones. Items whose
 *    writes overlap the call are exempt.
 *
 * Invariant: checking a read adds no step to it, so the run stays the same.
 */

import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { type Batches, mapValues } from '../../../core/base/batches.ts';
import { equalBytes } from '../../../core/base/bytes.ts';
import { describeKey } from '../../../core/protocol/describe.ts';
import type { Item, ItemLocation } from '../../../maps/contract/format/item.ts';
import type { KeyRange } from '../../../maps/contract/format/key-ranges.ts';
import type {
  ObservedQuery,
  ObservedRow,
  ObservedScan,
  ReadObserver,
  WriteListener,
} from '../../../maps/contract/store/read-observer.ts';
import { CommittedItems, type Version } from './committed-items.ts';

interface ReadCheckerOptions {
  readonly time: { readonly wallMs: number };
  /** Returns the latest expiry time of an item that a node has garbage-collected, possibly early. */
  readonly collectedExpiryMs: () => number;
}

/** The logical time and the Unix time at which a read began. */
interface Start {
  readonly tick: number;
  readonly wallMs: number;
}

/** A larger count, or a larger gap in a listing, is not checked. */
const KEY_COUNT_MAX = 2000;
/** In a larger map, an index query is not checked for missing items, because that decodes all others. */
const QUERIED_COUNT_MAX = 256;
/** A `getMany` of more items need not see one state. */
const ONE_STATE_COUNT_MAX = 256;

const ignore = (): void => {};

export class ReadChecker implements ReadObserver {
  private readonly commits = new CommittedItems();
  /** The first violation, or `null`. */
  problem: string | null = null;
  private readonly options: ReadCheckerOptions;

  constructor(options: ReadCheckerOptions) {
    this.options = options;
  }

  readonly onWrite: WriteListener = (written, state) => {
    const { location, before } = written;
    const last = this.commits.since(location.recordKey, Number.MAX_SAFE_INTEGER)?.[0];
    const isCurrent =
      before === null ||
      last === undefined ||
      this.mayBeAbsent(last) ||
      hasValue(last, before.value);
    if (state === 'committed' && !isCurrent)
      this.problem ??= `A write of ${describeKey(location.recordKey)} was based on a value that had already been replaced.`;
    this.commits.record(written, state);
  };

  /** Call this when a new sequencer takes over. */
  onFailover(): void {
    this.commits.forgetWritesInDoubt();
  }

  onGet<Found extends Item | readonly Item[]>(
    locations: readonly ItemLocation[],
    found: Promise<Found>,
  ): Promise<Found> {
    const start = this.now();
    found.then((items) => this.checkItems(locations, [items].flat() as Item[], start), ignore);
    return found;
  }

  private checkItems(
    locations: readonly ItemLocation[],
    items: readonly Item[],
    start: Start,
  ): void {
    const matches: (readonly Version[])[] = [];
    for (const [at, { recordKey }] of locations.entries()) {
      const { value } = items[at]!;
      const own = this.commits
        .since(recordKey, start.tick)
        ?.filter((one) =>
          value === null ? this.mayBeAbsent(one) : hasValue(one, value) && mayExist(one, start),
        );
      if (own?.length === 0) {
        this.problem ??= `A get of ${describeKey(recordKey)} ${value === null ? 'found nothing, although the item existed throughout the call' : 'returned a value that the item did not have at any time during the call'}.`;
        return;
      }
      if (own !== undefined) matches.push(own);
    }
    if (matches.length < 2 || matches.length > ONE_STATE_COUNT_MAX) return;
    const moments = new Set(matches.flat().map(({ from }) => Math.max(from, start.tick)));
    const isState = (moment: number): boolean =>
      matches.every((own) => own.some(({ from, until }) => from <= moment && moment < until));
    if (![...moments].some(isState))
      this.problem ??= `A getMany that includes ${describeKey(locations[0]!.recordKey)} returned values that never existed together.`;
  }

  onCount(range: KeyRange, count: Promise<number>): Promise<number> {
    const start = this.now();
    count.then((total) => {
      const keys = this.commits.keysIn(range, KEY_COUNT_MAX);
      if (keys === null) return;
      const versions = keys.map((key) => this.commits.steadySince(key, start.tick));
      const min = versions.filter((one) => one !== null && !this.mayBeAbsent(one)).length;
      const max = versions.filter((one) => one === null || mayExist(one, start)).length;
      if (total < min || total > max)
        this.problem ??= `A count from ${describeKey(range.from)} returned ${total}, but ${min} to ${max} items existed.`;
    }, ignore);
    return count;
  }

  onListing<Row extends ObservedRow>(scan: ObservedScan, rows: Batches<Row>): Batches<Row> {
    const start = this.now();
    let rest: KeyRange = scan;
    let count = 0;
    const check = (row: Row): Row => {
      const isFirst = count++ === 0;
      this.checkRow(row, start);
      const lower = { from: rest.from, to: row.key };
      const upper = { from: keyAfter(row.key), to: rest.to };
      const [passed, left] = scan.order === 'ascending' ? [lower, upper] : [upper, lower];
      if (!isFirst || scan.offset === 0) this.checkGap(passed, start);
      rest = left;
      return row;
    };
    const onEnd = (): void => {
      if (count < scan.limit && (count > 0 || scan.offset === 0)) this.checkGap(rest, start);
    };
    return tapped(rows, check, onEnd);
  }

  onQuery<Row extends ObservedRow>(query: ObservedQuery, rows: Batches<Row>): Batches<Row> {
    const start = this.now();
    const returned: RecordKey[] = [];
    const check = (row: Row): Row => {
      this.checkRow(row, start);
      returned.push(row.key);
      return row;
    };
    const isMissed = (key: RecordKey): boolean => {
      const steady = this.commits.steadySince(key, start.tick);
      if (steady === null || this.mayBeAbsent(steady) || returned.includes(key)) return false;
      return query.matches(key, { ...steady, itemVersion: steady.sequenceNumber });
    };
    return tapped(rows, check, () => {
      if (query.items === null || returned.length >= query.limit) return;
      const missed = this.commits.keysIn(query.items, QUERIED_COUNT_MAX)?.find(isMissed);
      if (missed !== undefined)
        this.problem ??= `An index query missed ${describeKey(missed)}, although the item matched throughout the call.`;
    });
  }

  private checkRow({ key, item }: ObservedRow, start: Start): void {
    const steady = this.commits.steadySince(key, start.tick);
    const [oldest] = this.commits.since(key, start.tick) ?? [];
    if (steady !== null && !mayExist(steady, start))
      this.problem ??= `A listing returned ${describeKey(key)}, although the item did not exist.`;
    // A listing of keys has items without a version.
    else if (item?.itemVersion && oldest !== undefined && item.itemVersion < oldest.sequenceNumber)
      this.problem ??= `A listing returned a value of ${describeKey(key)} that was replaced before the call.`;
  }

  private checkGap(range: KeyRange, start: Start): void {
    const existed = (key: RecordKey): boolean => {
      const steady = this.commits.steadySince(key, start.tick);
      return steady !== null && !this.mayBeAbsent(steady);
    };
    const missed = this.commits.keysIn(range, KEY_COUNT_MAX)?.find(existed);
    if (missed !== undefined)
      this.problem ??= `A listing missed ${describeKey(missed)}, although the item existed throughout the call.`;
  }

  private mayBeAbsent({ value, expiresMs }: Version): boolean {
    const { time, collectedExpiryMs } = this.options;
    return value === null || expiresMs <= Math.max(time.wallMs, collectedExpiryMs());
  }

  private now(): Start {
    return { tick: this.commits.tick(), wallMs: this.options.time.wallMs };
  }
}

function hasValue(version: Version, value: Uint8Array | null): boolean {
  return version.value !== null && value !== null && equalBytes(version.value, value);
}

function mayExist({ value, expiresMs }: Version, start: Start): boolean {
  return value !== null && expiresMs > start.wallMs;
}

/** Passes each row through `see`. Unlike a generator, it hands on the promises of the stream itself. */
function tapped<Row>(rows: Batches<Row>, see: (row: Row) => Row, onEnd: () => void): Batches<Row> {
  return {
    [Symbol.asyncIterator]() {
      const source = rows[Symbol.asyncIterator]();
      const onBatch = (result: IteratorResult<Iterable<Row>>): void => {
        if (result.done) onEnd();
        else result.value = mapValues(result.value, see);
      };
      return {
        next() {
          const result = source.next();
          result.then(onBatch, ignore);
          return result;
        },
        return: () => source.return?.() ?? Promise.resolve({ done: true, value: undefined }),
      };
    },
  };
}
