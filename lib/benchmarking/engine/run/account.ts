/**
 * Counts when the operations of an open loop were due and when they succeeded. Every mode of the benchmark derives
 * its verdict on a rate from these counts: a store has fallen behind if it was offered a rate for some time, and
 * never completed that rate for half as long.
 *
 * A latency only shifts the completions, and a stall from which the store recovers is followed by more of them, so
 * neither is a backlog. The rule is also applied to the end of the run alone, because a store can become slower.
 *
 * Invariant: memory does not depend on the number of operations.
 */
import { round } from '../../../terminal/output.ts';
import type { LoadCurve } from './load-curve.ts';
import type { Sample } from './task.ts';

/** Where a run started to fall behind its load. */
export interface FellBehind {
  readonly atSeconds: number;
  readonly offeredPerSecond: number;
  /** The highest rate of successful operations that the store has kept up. */
  readonly completedPerSecond: number;
}

/** A rate was offered for twice `length` slots from `from` on, but `count` operations were missing in the best `length` slots. */
interface Shortfall {
  /** The first slot of the part of the run to which the rule was applied. */
  readonly start: number;
  readonly from: number;
  readonly length: number;
  readonly count: number;
}

/** The resolution of the counts. The slots after the load count the operations that finish later. */
const SLOTS = { count: 1024, countMax: 65_536, msMin: 1 } as const;

/** The parts of the run to which the rule is applied, by their start. */
const STARTS = [0, 1 / 2, 3 / 4] as const;
const DIVISOR_MAX = 16;
const INTERVAL_MS_MIN = 1000;

/** A shortfall must exceed this share of its interval, and this many operations. */
const TOLERANCE = { share: 0.02, count: 2 } as const;

export class Account {
  private readonly curve: LoadCurve;
  private readonly slotMs: number;
  private readonly slotCount: number;
  /** Each type is judged alone, because fast reads would otherwise hide a queue of writes. */
  private readonly kinds = new Map<string, { due: number[]; succeeded: number[] }>();
  private readonly succeeded: number[] = [];
  private readonly inTime: number[] = [];
  private readonly finished: number[] = [];
  private lastSuccessMs = 0;

  constructor(curve: LoadCurve, lengthMs: number) {
    this.curve = curve;
    this.slotCount = Math.max(1, Math.min(SLOTS.count, Math.floor(lengthMs / SLOTS.msMin)));
    this.slotMs = lengthMs / this.slotCount;
  }

  record({ kind, latencyMs, errorCode, isLate }: Omit<Sample, 'result'>, endMs: number): void {
    if (!this.kinds.has(kind)) this.kinds.set(kind, { due: [], succeeded: [] });
    const own = this.kinds.get(kind)!;
    const end = this.slotOf(endMs);
    increment(this.finished, end);
    if (errorCode === null) {
      this.lastSuccessMs = endMs;
      increment(own.succeeded, end);
      increment(this.succeeded, end);
      if (!isLate) increment(this.inTime, end);
    } else {
      // Other failures, and timeouts while nothing succeeds, say nothing about the rate. They count only as errors.
      const isServing = endMs - this.lastSuccessMs < latencyMs / 2;
      if (!/OVERLOAD|THROTTL/i.test(errorCode) && !(isServing && /TIMEOUT|ABORT/i.test(errorCode)))
        return;
    }
    increment(own.due, Math.min(this.slotCount - 1, this.slotOf(Math.max(0, endMs - latencyMs))));
  }

  /** The operations per second that finished while the load lasted, counted from the first of them. */
  get finishedPerSecond(): number {
    const first = this.finished.findIndex((count) => count > 0);
    const length = this.slotCount - first;
    return first < 0 || length <= 0 ? 0 : this.rateOf(sumsOf(this.finished)(first, length), length);
  }

  /** The highest rate that was both offered for a second and completed in time for a second. */
  get sustainedPerSecond(): number {
    const length = Math.min(this.slotCount, Math.ceil(INTERVAL_MS_MIN / this.slotMs));
    const { count } = peakOf((from) => this.expected(from, length), 0, this.slotCount - length);
    return round(Math.min(this.rateOf(count, length), this.peakRateOf(this.inTime, 0, length)), 1);
  }

  /**
   * Returns `null` if the rate was sustained, and otherwise also the times between which the backlog grew most.
   * @param isAbandoned True if too many operations were never started.
   * @param faultCount Each fault can change the latency once, so the longest interval must fit between two faults.
   */
  judge(
    isAbandoned: boolean,
    faultCount = 0,
  ): { fellBehind: FellBehind; growthMs: [number, number] } | null {
    const { slotCount, slotMs } = this;
    const divisor = Math.max(2, Math.min(DIVISOR_MAX, faultCount + 1));
    const shortfall =
      STARTS.flatMap((share) => this.shortfallsFrom(Math.floor(share * slotCount), divisor))[0] ??
      (isAbandoned ? { start: 0, from: 0, length: Math.ceil(slotCount / 2), count: 0 } : undefined);
    if (shortfall === undefined) return null;
    const { start, from, length } = shortfall;
    const end = from + 2 * length;
    const completed = this.peakRateOf(this.succeeded, start, length);
    const rateAt = (slot: number): number => this.curve.rateAt(((slot + 0.5) * slotMs) / 1000);
    // The backlog has started where the offered rate passed the one that the store completes.
    let { slot } = peakOf(rateAt, from, end - 1);
    while (slot > start && rateAt(slot - 1) > completed) slot -= 1;
    const fellBehind = {
      atSeconds: round((slot * slotMs) / 1000, 1),
      offeredPerSecond: round(rateAt(slot), 1),
      completedPerSecond: round(completed, 1),
    };
    return { fellBehind, growthMs: [from * slotMs, end * slotMs] };
  }

  /** Returns the shortfalls in the part of the run from `start` on, with the largest first. */
  private shortfallsFrom(start: number, divisor: number): Shortfall[] {
    const { slotCount, slotMs } = this;
    const shortfalls: Shortfall[] = [];
    const totals = [...this.kinds.values()].map(({ due }) => sumsOf(due)(0, slotCount));
    const total = totals.reduce((sum, count) => sum + count, 0);
    for (const [index, { due, succeeded }] of [...this.kinds.values()].entries()) {
      const [dueIn, succeededIn] = [sumsOf(due), sumsOf(succeeded)];
      for (let length = Math.floor((slotCount - start) / divisor); length > 0; length >>= 1) {
        // A random burst of arrivals is not part of the offered rate.
        const offeredIn = (from: number): number =>
          Math.min(
            dueIn(from, 2 * length),
            (this.expected(from, 2 * length) * totals[index]!) / total,
          );
        const offered = peakOf(offeredIn, start, slotCount - 2 * length);
        const completed = peakOf((from) => succeededIn(from, length), start, succeeded.length);
        const count = offered.count / 2 - completed.count;
        if (count > Math.max(TOLERANCE.count, TOLERANCE.share * completed.count))
          shortfalls.push({ start, from: offered.slot, length, count });
        if ((length >> 1) * slotMs < INTERVAL_MS_MIN / 2) break;
      }
    }
    return shortfalls.sort((a, b) => b.count - a.count);
  }

  private expected(from: number, length: number): number {
    const countUntil = (slot: number): number => this.curve.countUntil((slot * this.slotMs) / 1000);
    return countUntil(from + length) - countUntil(from);
  }

  private peakRateOf(counts: readonly number[], start: number, length: number): number {
    const countIn = sumsOf(counts);
    return this.rateOf(peakOf((from) => countIn(from, length), start, counts.length).count, length);
  }

  private rateOf(count: number, length: number): number {
    return (1000 * count) / (length * this.slotMs);
  }

  private slotOf(ms: number): number {
    return Math.floor(ms / this.slotMs);
  }
}

function increment(counts: number[], slot: number): void {
  if (!(slot < SLOTS.countMax)) return;
  while (counts.length <= slot) counts.push(0);
  counts[slot]! += 1;
}

/** Returns a function that adds up the counts of an interval in constant time. */
function sumsOf(counts: readonly number[]): (from: number, length: number) => number {
  const sums = [0];
  for (const count of counts) sums.push(sums.at(-1)! + count);
  const until = (slot: number): number => sums[Math.min(slot, counts.length)]!;
  return (from, length) => until(from + length) - until(from);
}

/** Returns the first slot from `first` to `last` that has the highest count. */
function peakOf(countOf: (slot: number) => number, first: number, last: number) {
  let peak = { slot: first, count: countOf(first) };
  for (let slot = first + 1; slot <= last; slot++) {
    const count = countOf(slot);
    if (count > peak.count) peak = { slot, count };
  }
  return peak;
}
