/**
 * Counts the entries in exact ranges of an index (see `entry-tracker.ts`), without reading items.
 *
 * Invariant: the result includes exactly the writes that were committed when the count started. An item
 * that moves within the ranges is therefore counted once.
 *
 * A direct count normally covers a range, and coordinators count the groups of partitions that it leaves
 * out. The nodes count only slices in which no entry has been pending since the start. Other slices are
 * listed, and what the sequencer knows about their pending entries overrides the listing. Each range has
 * its own cached count, so queries with different alternatives share them.
 */

import type { RequestSettings, ScanResult } from '../../../client/client.ts';
import { countDirectly, type DirectCount } from '../../../client/direct-counts.ts';
import { countRequest } from '../../../client/scans/scan.ts';
import { indexPrefix, keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { awaited, type Steps, wait } from '../../../core/base/steps.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { type EntryRange, entireIndex, isInRange } from '../../contract/format/key-ranges.ts';
import type { Indexer } from '../../contract/format/value-indexer.ts';
import type { Tally } from '../../contract/reads/count-slices.ts';
import { FIRST_PARALLEL_COUNT, firstSliceLength } from '../../contract/reads/first-slices.ts';
import { LOOKUP_COUNT_MAX } from '../../contract/store/host-access.ts';
import type { EntryCount, EntrySelection } from '../../contract/store/index-access.ts';
import type { CountCache } from '../cache/count-cache.ts';
import type { TrackedMap } from '../index/entry-tracker.ts';
import type { Sequencer } from '../sequencer.ts';
import type { SequencerEnvironment } from '../sequencer-parts.ts';
import { CountOverrides } from '../tracking/count-overrides.ts';
import { hasFailed } from '../tracking/write-tracker.ts';
import { everyInParallel, everyPartition, type GroupRange, listEntries } from './entry-pages.ts';
import { type CountAttempt, EntryVerifier } from './entry-verifier.ts';

/** The state of a running count of one range. */
interface RunningTally extends Tally {
  readonly overrides: CountOverrides;
}

/** A part of a range, and the tally of that range. */
interface CountedPart extends GroupRange {
  readonly tally: RunningTally;
}

/** An attempt works for this fraction of the timeout, so that a caller in another process gets a response. */
const TIMEOUT_FRACTION = 0.25;

const SLICE_LENGTH = 1024;
const PARALLEL_COUNT = 8;
/** The number of ranges whose direct counts share their requests. */
const DIRECT_RANGE_COUNT = 64;
/** A merged count takes a range from the row cache if it has up to this many entries. */
const CACHED_ROW_COUNT_MAX = 256;

export class EntryCounter {
  private readonly sequencer: Sequencer;
  private readonly environment: SequencerEnvironment;
  private readonly verifier: EntryVerifier;

  constructor(sequencer: Sequencer, environment: SequencerEnvironment) {
    this.sequencer = sequencer;
    this.environment = environment;
    this.verifier = new EntryVerifier(sequencer, environment);
  }

  /** See `IndexAccess.exactVersion`. */
  exactVersion(selection: EntrySelection): string | null {
    const { indexes, earlierMax } = this.sequencer;
    if (this.completeIndex(selection) === undefined) return null;
    const version = indexes.tracker.versionOf(selection.map, selection.id, selection.ranges);
    return version === null ? null : `${earlierMax} ${version}`;
  }

  *count(
    selection: EntrySelection,
    indexer: Indexer,
    settings: RequestSettings,
  ): Steps<EntryCount> {
    const { cached } = this.sequencer;
    if (cached !== undefined && selection.ranges.length === 1)
      yield* cached.counts.awaitMeasurement(
        selection.ranges[0]!,
        this.environment.time,
        settings.timeoutMs,
      );
    const cachedAt = yield* this.withTime(selection, settings);
    const { map, ranges } = selection;
    const { tracker } = this.sequencer.indexes;
    const [index, tracked] = [this.completeIndex(selection), tracker.of(map)];
    if (index === undefined || tracked === null || this.mayMiscount(selection)) return null;
    const known = this.recall(cachedAt, tracked, settings);
    if (known.missing.length === 0) {
      const start = indexPrefix(map, index.id) as RecordKey;
      const pause = this.sequencer.cached?.onHit('scan', ranges.length - 1, start) ?? null;
      if (pause !== null) yield* awaited(pause);
      return known.count;
    }
    const endMs = this.environment.time.nowMs + TIMEOUT_FRACTION * settings.timeoutMs;
    const attempt = { map, tracked, index, ranges, indexer, settings, endMs };
    try {
      if (!(yield* this.verifier.prepare(attempt))) return null;
      if (!(yield* this.verifier.verify(attempt))) return 'retry';
    } catch {
      // Reading the items needs no writes, and reports the error if it matters.
      return null;
    }
    const count = yield* this.countMissing(attempt, yield* this.withTime(selection, settings));
    const isValid = tracker.of(map) === tracked && this.completeIndex(selection) !== undefined;
    return isValid && !this.mayMiscount(selection) ? count : null;
  }

  /** Returns a selection with the time as of which its entries count as expired. */
  private *withTime(selection: EntrySelection, settings: RequestSettings): Steps<EntrySelection> {
    if (selection.asOfMs !== undefined) return selection;
    return {
      ...selection,
      asOfMs: yield* this.sequencer.holds.timeToRead(selection.ranges, settings),
    };
  }

  /** True if the count may include an item twice, for several alternatives, or one that was deleted at its expiry. */
  private mayMiscount({ map, id, isMerged, asOfMs }: EntrySelection): boolean {
    const { tracker } = this.sequencer.indexes;
    return (isMerged === true && tracker.isMultiValued(map, id)) || !tracker.isExactAt(map, asOfMs);
  }

  isCached(selection: EntrySelection, settings: RequestSettings): boolean {
    const tracked = this.sequencer.indexes.tracker.of(selection.map);
    return tracked !== null && this.recall(selection, tracked, settings).missing.length === 0;
  }

  private countCacheOf({ partition }: EntryRange, settings: RequestSettings): CountCache | null {
    const { cached } = this.sequencer;
    return cached?.accepts(partition, settings) ? cached.counts : null;
  }

  /** Returns the sum of the cached counts, and the ranges that have none. */
  private recall(
    { ranges, asOfMs }: EntrySelection,
    tracked: TrackedMap,
    settings: RequestSettings,
  ): { readonly count: number; readonly missing: EntryRange[] } {
    let count = 0;
    const missing: EntryRange[] = [];
    for (const range of ranges) {
      const known = this.countCacheOf(range, settings)?.get(range, tracked, asOfMs) ?? null;
      if (known === null) missing.push(range);
      else count += known;
    }
    return { count, missing };
  }

  /** Adds the cached counts to those of the other ranges as of the same moment, and caches these too. */
  private *countMissing(attempt: CountAttempt, selection: EntrySelection): Steps<EntryCount> {
    const { tracked, settings } = attempt;
    if (selection.isMerged === true) this.cacheShortRanges(attempt, selection);
    const { count, missing } = this.recall(selection, tracked, settings);
    const measuring = missing.map((one) => this.countCacheOf(one, settings)?.begin(one, tracked));
    let tallies: Tally[] | 'retry' | null = null;
    try {
      tallies = yield* this.countExact({ ...attempt, ranges: missing }, selection.asOfMs);
    } finally {
      const results = tallies === 'retry' ? null : tallies;
      for (const [at, one] of measuring.entries())
        if (one) this.sequencer.cached!.counts.end(one, results?.[at] ?? null);
    }
    if (tallies === null || tallies === 'retry') return tallies;
    return tallies.reduce((sum, tally) => sum + tally.count, count);
  }

  /** Counts the ranges that a listing has left in the row cache, which saves a request for each. */
  private cacheShortRanges({ tracked, settings }: CountAttempt, selection: EntrySelection): void {
    const { cached, indexes } = this.sequencer;
    const { map, id, ranges } = selection;
    if (ranges.length > LOOKUP_COUNT_MAX || indexes.tracker.of(map) !== tracked) return;
    if (!cached?.accepts(null, settings) || indexes.tracker.versionOf(map, id, ranges) === null)
      return;
    for (const range of this.recall(selection, tracked, settings).missing)
      cached.countRows(range, tracked, CACHED_ROW_COUNT_MAX, selection.asOfMs);
  }

  private completeIndex({ map, id, ranges }: EntrySelection): CountAttempt['index'] | undefined {
    const { isSettled, isClosed, indexes } = this.sequencer;
    if (!isSettled || isClosed) return undefined;
    // The ranges can come from another process, and verification must not rewrite any other records.
    const entire = entireIndex(map, id);
    if (ranges.some(({ from, to }) => from < entire.from || to > entire.to)) return undefined;
    return indexes.indexesOf(map).find((index) => index.id === id && index.isWhole);
  }

  /** Returns the tally of each range. */
  private *countExact(
    attempt: CountAttempt,
    asOfMs: number | undefined,
  ): Steps<Tally[] | 'retry' | null> {
    const { ranges } = attempt;
    if (ranges.length === 0) return [];
    const { tracker } = this.sequencer.indexes;
    const { time } = this.environment;
    const included = tracker.pendingIn(ranges);
    if (included.some(hasFailed)) return 'retry';
    const validFromMs = Math.floor(asOfMs ?? time.wallMs);
    const { history } = this.sequencer;
    const reader = history.open(entireIndex(attempt.map, attempt.index.id), 'keys');
    const tallies = ranges.map((range) => {
      const obsolete = included.filter(
        ({ entry, state }) => state === 'committed' && isInRange(range, entry.recordKey),
      );
      const overrides = new CountOverrides(history, reader, range, validFromMs, obsolete);
      return { count: 0, validFromMs, validUntilMs: NO_EXPIRY, overrides };
    });
    try {
      const parts: CountedPart[] = [];
      yield* everyInParallel([...ranges.keys()], DIRECT_RANGE_COUNT, (at) =>
        this.countRange(attempt, ranges[at]!, tallies[at]!, parts),
      );
      // A range in a single partition needs no small first slice.
      const isSplit = ranges.some(({ partition }) => partition === null) && parts.length > 1;
      const rest: CountedPart[] = isSplit ? [] : parts.splice(0);
      const begin = (part: CountedPart) => this.countPart(attempt, part, part.tally, rest);
      if (!(yield* everyInParallel(parts, FIRST_PARALLEL_COUNT, begin))) return 'retry';
      const countPart = (part: CountedPart) => this.countPart(attempt, part, part.tally, null);
      if (!(yield* everyInParallel(rest, PARALLEL_COUNT, countPart))) return 'retry';
      return history.isLost(reader, ranges[0]!.from) ? null : tallies;
    } finally {
      history.close(reader);
    }
  }

  /** Counts a range directly, and adds the groups that this leaves out to `remaining`. */
  private *countRange(
    { settings, endMs }: CountAttempt,
    { partition: home, from, to }: EntryRange,
    tally: RunningTally,
    remaining: CountedPart[],
  ): Steps<boolean> {
    const { overrides, validFromMs: wallMs } = tally;
    const wanted = { home, from, to, wallMs, overrides, endMs };
    const direct = yield* wait<DirectCount>((onDone, onFailed) =>
      countDirectly(this.environment.client, wanted, settings, onDone, onFailed),
    );
    tally.count += direct.count;
    tally.validUntilMs = Math.min(tally.validUntilMs, direct.validUntilMs);
    for (const partitions of direct.remaining) remaining.push({ partitions, from, to, tally });
    return true;
  }

  /**
   * Adds the entries of one group to the tally. Returns false if it could not finish.
   * @param rest If given, only a small first slice is counted, and the remainder is added to this.
   */
  private *countPart(
    attempt: CountAttempt,
    part: GroupRange,
    tally: RunningTally,
    rest: CountedPart[] | null,
  ): Steps<boolean> {
    const { client, time } = this.environment;
    const { settings, endMs } = attempt;
    const { partitions, to } = part;
    const { overrides, validFromMs: wallMs } = tally;
    let { from } = part;
    const overriddenBefore = (end: RecordKey): RecordKey[] => {
      const keys: RecordKey[] = [];
      for (const [key, one] of overrides.between(from, end))
        if (partitions.includes(one.partition)) keys.push(key);
      return keys;
    };
    const countEach = (): Steps<boolean> =>
      everyPartition({ partitions, from, to }, (one) => this.countPart(attempt, one, tally, rest));
    const countMax =
      rest === null ? SLICE_LENGTH : firstSliceLength(partitions, client.ring.partitionCount);
    while (from < to) {
      if (rest !== null && from > part.from) {
        rest.push({ partitions, from, to, tally });
        break;
      }
      if (time.nowMs >= endMs) return false;
      const stop = overriddenBefore(to).reduce((first, key) => (key < first ? key : first), to);
      if (from < stop) {
        const wanted = countRequest({ partitions, from, to: stop, countMax }, wallMs);
        const { page, count, countValidUntilMs, mustSplit } = yield* wait<ScanResult>(
          (onDone, onFailed) => client.startScan(wanted, settings, onDone, onFailed),
        );
        if (mustSplit) return yield* countEach();
        const end = page.through === null ? stop : keyAfter(page.through);
        // The reply has keys if the replicas disagree.
        if (page.keys.length === 0 && overriddenBefore(end).length === 0) {
          tally.count += count;
          tally.validUntilMs = Math.min(tally.validUntilMs, countValidUntilMs);
          from = end;
          continue;
        }
      }
      const page = yield* listEntries(client, { partitions, from, to }, wallMs, settings);
      if (page === 'split') return yield* countEach();
      if (page === null) return false;
      tally.count += page.entries.size;
      for (const { write } of page.entries.values())
        tally.validUntilMs = Math.min(tally.validUntilMs, write.expiresMs);
      for (const [key, { partition, expiresMs }] of overrides.between(from, page.end)) {
        if (!partitions.includes(partition)) continue;
        tally.count += Number(expiresMs > wallMs) - Number(page.entries.has(key));
        if (expiresMs > wallMs) tally.validUntilMs = Math.min(tally.validUntilMs, expiresMs);
      }
      from = page.end;
    }
    return true;
  }
}
