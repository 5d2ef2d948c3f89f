/**
 * Decides whether a store sustains the rate of an open loop. Every mode of the benchmark uses this one test.
 *
 * A store that completes 2% less than it is offered delays each operation by 2% of the time so far. The test
 * therefore divides a stretch of the run into intervals by due time, and looks for a latency that keeps rising
 * and never falls back. A stall that the store recovers from leaves no lasting rise, a constant latency leaves
 * none however high it is, and a fault that lifts the latency to a new level leaves only one step.
 *
 * Invariant: memory does not depend on the number of operations.
 */
import { round } from '../../../terminal/output.ts';
import type { LoadCurve } from './load-curve.ts';

/** Where a run started to fall behind its load. */
export interface FellBehind {
  readonly atSeconds: number;
  readonly offeredPerSecond: number;
  /** The rate of successful operations after that time. */
  readonly completedPerSecond: number;
}

/** The resolution with which the run is recorded, and the intervals into which the test divides a stretch. */
const SLOT_COUNT = 512;
const INTERVAL_COUNT = 16;

/** The latency must rise by this share of the stretch's length, and by this much in any case. */
const RISE_MIN = { share: 0.01, ms: 5 } as const;

/** The rise must also be this many times the usual distance of an interval from the lowest later one. */
const NOISE_FACTOR = 3;

/** A step of the latency can straddle two intervals. The test ignores one step, and one more for each fault. */
const IGNORED_RISES = { perStep: 2, max: 8 } as const;

/** The time before and after the start of a backlog over which the completed rate is measured. */
const COMPLETION_MS = { before: 500, after: 2500 } as const;

/** The latencies of one type of operation, by the slot in which they were due. */
interface Slots {
  readonly sumsMs: Float64Array;
  readonly counts: Float64Array;
}

/** A range of slots, and the time relative to which a rise of the latency in it is judged. */
interface Stretch {
  readonly start: number;
  readonly end: number;
  readonly lengthMs: number;
}

export class Backlog {
  private readonly curve: LoadCurve;
  private readonly slotMs: number;
  /** Each type is tested separately, because fast reads would otherwise hide a queue of writes. */
  private readonly kinds = new Map<string, Slots>();
  /** The operations that have finished in each slot, and the successful ones among them. */
  private readonly finished = new Float64Array(SLOT_COUNT);
  private readonly succeeded = new Float64Array(SLOT_COUNT);

  constructor(curve: LoadCurve, lengthMs: number) {
    this.curve = curve;
    this.slotMs = lengthMs / SLOT_COUNT;
  }

  record(kind: string, dueMs: number, latencyMs: number, hasSucceeded: boolean): void {
    let slots = this.kinds.get(kind);
    if (slots === undefined) {
      slots = { sumsMs: new Float64Array(SLOT_COUNT), counts: new Float64Array(SLOT_COUNT) };
      this.kinds.set(kind, slots);
    }
    const [due, end] = [this.slotOf(dueMs), this.slotOf(dueMs + latencyMs)];
    slots.sumsMs[Math.min(due, SLOT_COUNT - 1)]! += latencyMs;
    slots.counts[Math.min(due, SLOT_COUNT - 1)]! += 1;
    if (end >= SLOT_COUNT) return;
    this.finished[end]! += 1;
    if (hasSucceeded) this.succeeded[end]! += 1;
  }

  /** The operations per second that finished while the load lasted, counted from the first of them. */
  get finishedPerSecond(): number {
    const first = this.finished.findIndex((count) => count > 0);
    return first < 0 ? 0 : this.rateOf(this.finished, first, SLOT_COUNT);
  }

  /**
   * Returns `null` if the rate was sustained.
   * @param faultCount The number of faults, each of which may change the level of the latency.
   * @param abandonedMs The due time of the first operation that never started, if too many did not.
   */
  judge(faultCount: number, abandonedMs: number | null): FellBehind | null {
    const ignoredCount = Math.min(IGNORED_RISES.max, IGNORED_RISES.perStep * (1 + faultCount));
    const ends = [...this.curve.changeSeconds.map((at) => this.slotOf(1000 * at)), SLOT_COUNT];
    const stretches = ends
      .filter((end) => end <= SLOT_COUNT)
      .map((end, index): Stretch => {
        const start = ends[index - 1] ?? 0;
        return { start, end, lengthMs: (end - start) * this.slotMs };
      });
    // A burst at the very end falls into one interval, although the run never sees the store recover from it.
    stretches.push({
      start: SLOT_COUNT - INTERVAL_COUNT,
      end: SLOT_COUNT,
      lengthMs: SLOT_COUNT * this.slotMs,
    });
    for (const stretch of stretches) {
      const onset = Math.min(
        ...[...this.kinds.values()].map((one) => onsetOf(one, stretch, ignoredCount)),
      );
      if (onset < stretch.end) return this.describe(onset);
    }
    return abandonedMs === null
      ? null
      : this.describe(Math.min(SLOT_COUNT - 1, this.slotOf(abandonedMs)));
  }

  /** A backlog takes time to show. It has started when the offered rate passed the one that the store completes. */
  private describe(onset: number): FellBehind {
    const { curve, slotMs } = this;
    const rateAt = (slot: number): number => curve.rateAt(((slot + 0.5) * slotMs) / 1000);
    const change = curve.changeSeconds.map((at) => this.slotOf(1000 * at));
    const from = Math.max(
      0,
      onset - this.slotOf(COMPLETION_MS.before),
      ...change.filter((slot) => slot <= onset),
    );
    const end = Math.min(SLOT_COUNT, ...change.filter((slot) => slot > onset));
    const soon = Math.min(end, onset + 1 + this.slotOf(COMPLETION_MS.after));
    // A store that batches its work, or that was still warming up, completes more later.
    const completed = Math.max(...[soon, end].map((to) => this.rateOf(this.succeeded, from, to)));
    let slot = onset;
    // Only a rising rate is followed, because a constant one may have been sustained until a fault.
    while (slot > 0 && rateAt(slot - 1) > completed && rateAt(slot - 1) < rateAt(slot)) slot -= 1;
    while (slot + 1 < end && rateAt(slot) < completed && rateAt(slot + 1) > rateAt(slot)) slot += 1;
    return {
      atSeconds: round((slot * slotMs) / 1000, 1),
      offeredPerSecond: round(rateAt(slot), 1),
      completedPerSecond: round(completed, 1),
    };
  }

  private rateOf(counts: Float64Array, from: number, to: number): number {
    return (1000 * sumOf(counts.subarray(from, to))) / ((to - from) * this.slotMs);
  }

  private slotOf(ms: number): number {
    return Math.floor(ms / this.slotMs);
  }
}

/** Returns the slot from which the latency stays high if it keeps rising in a stretch, or else infinity. */
function onsetOf(
  { sumsMs, counts }: Slots,
  { start, end, lengthMs }: Stretch,
  ignoredCount: number,
): number {
  const intervals = Array.from({ length: INTERVAL_COUNT }, (_, index) => {
    const [from, to] = [index, index + 1].map(
      (n) => start + Math.floor((n * (end - start)) / INTERVAL_COUNT),
    );
    return {
      from: from!,
      meanMs: sumOf(sumsMs.subarray(from, to)) / sumOf(counts.subarray(from, to)),
    };
  }).filter(({ meanMs }) => !Number.isNaN(meanMs));
  // The floor of an interval is the lowest latency from there on.
  const means = intervals.map(({ meanMs }) => meanMs);
  const floors = means.map((_, index) => Math.min(...means.slice(index)));
  const rises = floors.slice(1).map((floorMs, index) => floorMs - floors[index]!);
  const riseMs = sumOf(rises.sort((a, b) => b - a).slice(ignoredCount));
  const excesses = means.map((meanMs, index) => meanMs - floors[index]!).sort((a, b) => a - b);
  const noiseMs = excesses[excesses.length >> 1] ?? 0;
  const limitMs = Math.max(RISE_MIN.ms, RISE_MIN.share * lengthMs);
  if (riseMs <= Math.max(limitMs, NOISE_FACTOR * noiseMs)) return Number.POSITIVE_INFINITY;
  return intervals[floors.findIndex((floorMs) => floorMs > floors[0]! + limitMs)]!.from;
}

function sumOf(values: Iterable<number>): number {
  let sum = 0;
  for (const value of values) sum += value;
  return sum;
}
