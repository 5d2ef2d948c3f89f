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

/** The resolution of the counts. The slots after the load count the operations that finish later. */
const SLOTS = { count: 1024, countMax: 65_536 } as const;

/** The parts of the run to which the rule is applied, by their start. */
const STARTS = [0, 1 / 2, 3 / 4] as const;
const INTERVAL_MS_MIN = 500;

/** A shortfall must exceed this share of its interval, and this many operations. */
const TOLERANCE = { share: 0.02, count: 2 } as const;

/** The operations of each slot. Read them only after the last one was added. */
class Counts {
  private readonly counts: number[] = [];
  private readonly waits: number[] = [];
  private sums: number[] | undefined;

  /** @param waitCount The number of earlier slots in which the operation was in flight. */
  add(slot: number, waitCount = 0): void {
    if (!(slot < SLOTS.countMax)) return;
    this.counts[slot] = (this.counts[slot] ?? 0) + 1;
    this.waits[slot] = Math.max(this.waits[slot] ?? 0, waitCount);
  }

  /** The first slot that has an operation, or -1. */
  get first(): number {
    return this.counts.findIndex((count) => count > 0);
  }

  /** A batch of completions is spread over the time since the previous one, in which the store has produced it. */
  within(from: number, length: number): number {
    if (this.sums === undefined) {
      const sums = [0];
      this.counts.forEach((count, slot) => {
        const [before, start] = [sums.at(-1)!, Math.max(sums.length - 1, slot - this.waits[slot]!)];
        for (let end = sums.length; end <= slot + 1; end++)
          sums.push(before + (count * Math.max(0, end - start)) / (slot + 1 - start));
      });
      this.sums = sums;
    }
    return (this.sums[from + length] ?? this.sums.at(-1)!) - (this.sums[from] ?? this.sums.at(-1)!);
  }

  /** Returns the highest count in `length` slots from `start` on. */
  peak(start: number, length: number): number {
    return peakOf((from) => this.within(from, length), start, this.counts.length).count;
  }
}

export class Account {
  private readonly curve: LoadCurve;
  private readonly slotMs: number;
  private readonly slotCount: number;
  /** Each type is judged alone, because fast reads would otherwise hide a queue of writes. */
  private readonly kinds = new Map<string, Record<'due' | 'shed' | 'succeeded', Counts>>();
  private readonly succeeded = new Counts();
  private readonly inTime = new Counts();
  private readonly finished = new Counts();
  /** The number of operations that have succeeded or were shed. */
  private count = 0;
  private lastSuccessMs = 0;
  private hasLate = false;

  constructor(curve: LoadCurve, lengthMs: number) {
    this.curve = curve;
    this.slotCount = Math.max(1, Math.min(SLOTS.count, Math.floor(lengthMs)));
    this.slotMs = lengthMs / this.slotCount;
  }

  record({ kind, latencyMs, errorCode, isLate }: Omit<Sample, 'result'>, endMs: number): void {
    if (!this.kinds.has(kind))
      this.kinds.set(kind, { due: new Counts(), shed: new Counts(), succeeded: new Counts() });
    const own = this.kinds.get(kind)!;
    const end = Math.floor(endMs / this.slotMs);
    const due = Math.min(
      this.slotCount - 1,
      Math.floor(Math.max(0, endMs - latencyMs) / this.slotMs),
    );
    this.finished.add(end, end - due);
    // Other failures, and timeouts while nothing succeeds, say nothing about the rate. They count only as errors.
    const isServing = endMs - this.lastSuccessMs < latencyMs / 2;
    const shedding = isServing ? /OVERLOAD|THROTTL|TIMEOUT|ABORT/i : /OVERLOAD|THROTTL/i;
    if (errorCode !== null && !shedding.test(errorCode)) return;
    this.count += 1;
    (errorCode === null ? own.due : own.shed).add(due);
    if (errorCode !== null) return;
    this.lastSuccessMs = endMs;
    own.succeeded.add(end, end - due);
    this.succeeded.add(end, end - due);
    if (isLate) this.hasLate = true;
    else this.inTime.add(end, end - due);
  }

  /** The operations per second that finished while the load lasted, counted from the first of them. */
  get finishedPerSecond(): number {
    const start = this.finished.first + 1;
    const length = this.slotCount - start;
    return length <= 0 ? 0 : this.rateOf(this.finished.within(start, length), length);
  }

  /** The highest rate that was both offered for a second and completed in time for a second. */
  get sustainedPerSecond(): number {
    const length = Math.min(this.slotCount, Math.ceil(1000 / this.slotMs));
    const { count } = peakOf((from) => this.expected(from, length), 0, this.slotCount - length);
    return round(this.rateOf(Math.min(count, this.inTime.peak(0, length)), length), 1);
  }

  /**
   * Returns `null` if the rate was sustained, and otherwise also the times between which the backlog grew most.
   * @param isAbandoned True if too many operations were never started.
   * @param faultCount Each fault can change the latency once, so the longest interval must fit between two faults.
   */
  judge(isAbandoned: boolean, faultCount = 0) {
    const { slotCount, slotMs } = this;
    // A fault can raise the latency for a while. At the end of a run, that is a backlog only if it makes operations late.
    const starts = faultCount > 0 && !this.hasLate ? [0] : STARTS;
    const [shortfall] = starts.flatMap((at) => this.shortfallsFrom(at * slotCount, faultCount));
    if (shortfall === undefined && !isAbandoned) return null;
    const { start = 0, from = 0, length = Math.ceil(slotCount / 2) } = shortfall ?? {};
    const completed = this.rateOf(this.succeeded.peak(start, length), length);
    const rateAt = (slot: number): number => this.curve.rateAt(((slot + 0.5) * slotMs) / 1000);
    // The backlog has started where the offered rate passed the one that the store completes.
    let { slot } = peakOf(rateAt, from, from + 2 * length - 1);
    while (slot > start && rateAt(slot - 1) > completed) slot -= 1;
    const fellBehind: FellBehind = {
      atSeconds: round((slot * slotMs) / 1000, 1),
      offeredPerSecond: round(rateAt(slot), 1),
      completedPerSecond: round(completed, 1),
    };
    return { fellBehind, growthMs: [from * slotMs, (from + 2 * length) * slotMs] as const };
  }

  /** Finds the rates that were offered for twice `length` slots, but never completed for `length`. The largest gap comes first. */
  private shortfallsFrom(position: number, faultCount: number) {
    const [start, slotCount] = [Math.floor(position), this.slotCount];
    const longest = Math.floor((slotCount - start) / Math.max(2, Math.min(16, faultCount + 1)));
    const lengths = [longest];
    for (let length = Math.ceil(INTERVAL_MS_MIN / this.slotMs); length < longest; length *= 2)
      lengths.splice(-1, 0, length);
    const shortfalls = [...this.kinds.values()].flatMap(({ due, shed, succeeded }) =>
      lengths.flatMap((length, index) => {
        // A store also sheds requests in a fault or a random burst. They count only if it never reaches their rate.
        const hasShed = index === 0 && start === 0 && faultCount === 0;
        const dueIn = (from: number, span: number): number =>
          due.within(from, span) + (hasShed ? shed.within(from, span) : 0);
        const share = (due.within(0, slotCount) + shed.within(0, slotCount)) / this.count;
        // A random burst of arrivals is not part of the offered rate.
        const offeredIn = (from: number): number =>
          Math.min(dueIn(from, 2 * length), share * this.expected(from, 2 * length));
        const offered = peakOf(offeredIn, start, slotCount - 2 * length);
        const completed = succeeded.peak(start, length);
        const count = offered.count / 2 - completed;
        const isShort = count > Math.max(TOLERANCE.count, TOLERANCE.share * completed);
        return isShort ? { start, from: offered.slot, length, count } : [];
      }),
    );
    return shortfalls.sort((a, b) => b.count - a.count);
  }

  private expected(from: number, length: number): number {
    const countUntil = (slot: number): number => this.curve.countUntil((slot * this.slotMs) / 1000);
    return countUntil(from + length) - countUntil(from);
  }

  private rateOf(count: number, length: number): number {
    return (1000 * count) / (length * this.slotMs);
  }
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
