/**
 * Turns the lost ranges of the record table into gaps. A range in key order has rows of many partitions,
 * each of which needs its own gap. Consecutive gaps of a partition are merged, because a node keeps all
 * gaps in memory and reports only a limited number to its peers.
 *
 * Invariant: a merged gap covers every key that its parts cover.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../../../lib/core/base/address.ts';
import { coversKey, type Gap, isSingleKey } from '../../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../../lib/core/store/key-hash.ts';
import type { LogIndex } from '../../wal/log-index.ts';
import { type KeyRange, keyAt, type RecordOrder, runAt, splitByPartition } from './positions.ts';

/** With more fingerprints, a merged gap would cover more than one in 500 unrelated keys. */
const FINGERPRINT_COUNT_MAX = 128;

/** Once a partition has this many ranges, its gaps are merged even across intact records. */
const EXACT_COUNT_MAX = 256;

/** After this many gaps without fingerprints, all further ranges of unknown keys become one. */
const UNKNOWN_COUNT_MAX = 2 ** 16;

export interface NewGap extends Gap {
  /** The keys of the gap that the write-ahead log supersedes. */
  readonly filled: readonly RecordKey[];
}

export class RecordGaps {
  private readonly order: RecordOrder;
  private readonly log: Pick<LogIndex, 'keysIn'>;
  private readonly partitionCount: number;
  /** The last range of each partition, which may still grow, and the number of its ranges. */
  private readonly open = new Map<PartitionId, { gap: NewGap; count: number }>();
  private unknownCount = 0;
  private unknownRest: KeyRange | null = null;

  constructor(order: RecordOrder, log: Pick<LogIndex, 'keysIn'>, partitionCount: number) {
    this.order = order;
    this.log = log;
    this.partitionCount = partitionCount;
  }

  /** Adds a lost range, and yields the gaps that are complete. */
  *add(range: KeyRange, version: Gap['version'] = null): Generator<NewGap, void> {
    if (range.tags === null && this.unknownCount >= UNKNOWN_COUNT_MAX) {
      const { from, to } = this.unknownRest ?? range;
      const bounds = [from, to, range.from, range.to].sort();
      this.unknownRest = { from: bounds[0]!, to: bounds[3]!, tags: null };
      return;
    }
    for (const gap of this.gapsOf(range)) {
      if (range.tags === null) this.unknownCount++;
      if (isSingleKey(gap)) {
        yield { ...gap, version };
        continue;
      }
      const { gap: last, count = 0 } = this.open.get(gap.partition) ?? {};
      const merged = last && merge(last, gap, count >= EXACT_COUNT_MAX);
      this.open.set(gap.partition, merged ? { gap: merged, count } : { gap, count: count + 1 });
      if (last && !merged) yield last;
    }
  }

  /** Yields the remaining gaps. */
  *end(): Generator<NewGap, void> {
    for (const { gap } of this.open.values()) yield gap;
    if (this.unknownRest !== null) yield* this.gapsOf(this.unknownRest);
  }

  private gapsOf(range: KeyRange): NewGap[] {
    const gaps = splitByPartition(this.order, range, this.partitionCount);
    if (gaps.length === 0) return [];
    const from = gaps.reduce((low, gap) => (gap.from < low ? gap.from : low), gaps[0]!.from);
    const to = runAt(range.from) === runAt(range.to) ? keyAfter(keyAt(range.to)) : null;
    const partitions = gaps.map(({ partition }) => partition);
    const logged = Map.groupBy(this.log.keysIn(partitions, from, to), (one) => one.keyspaceId);
    const loggedIn = (gap: Gap): RecordKey[] =>
      (logged.get(gap.partition) ?? []).map(({ key }) => key).filter((key) => coversKey(gap, key));
    // A new key in the log can share its fingerprint with a lost key. The gaps therefore keep all of
    // their fingerprints, unless the log has exactly the keys of the entire range.
    const isSuperseded = (gap: Gap): boolean =>
      loggedIn({ ...gap, fingerprints: null })
        .map((key) => keyFingerprint(gap.partition, key))
        .join('') === gap.fingerprints;
    return gaps.every(isSuperseded) ? [] : gaps.map((gap) => ({ ...gap, filled: loggedIn(gap) }));
  }
}

/** Returns `null` if two gaps of a partition must stay separate. */
function merge(first: NewGap, second: NewGap, maySpanRecords: boolean): NewGap | null {
  if (first.to === null || first.to > second.from) return null;
  const isAdjacent = first.to === second.from;
  let fingerprints: string | null = null;
  if (first.fingerprints !== null && second.fingerprints !== null) {
    fingerprints = first.fingerprints + second.fingerprints;
    if (fingerprints.length > FINGERPRINT_COUNT_MAX || !(isAdjacent || maySpanRecords)) return null;
  } else if (first.fingerprints !== second.fingerprints || !isAdjacent) return null;
  return { ...first, to: second.to, fingerprints, filled: [...first.filled, ...second.filled] };
}
