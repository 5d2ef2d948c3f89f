/**
 * Counts when the operations of an open loop were due and when they succeeded, and notes the events of the run.
 * Every verdict on a rate is derived from this account.
 *
 * Invariant: memory does not depend on the number of operations.
 */
import type { EventReport } from '../../faults/player.ts';
import { round } from '../../terminal/output.ts';
import type { LoadCurve } from '../plan/load-curve.ts';
import type { Sample } from '../workloads/task.ts';

/**
 * The resolution of the counts. A slot lasts at most `msMax`, unless the load would then need more than `countMax`.
 * The slots after the load count the operations that finish later, up to `limit`.
 */
const SLOTS = { countMin: 1024, countMax: 65_536, msMax: 100, limit: 131_072 } as const;

/** A store that completes nothing for longer than this has stalled. A shorter pause is the time between two batches. */
export const PAUSE_MS_MAX = 2500;

/** The operations of each slot. Read them only after the last one was added. */
export class Counts {
  readonly counts: number[] = [];
  private readonly waits: number[] = [];
  private readonly pauseMax: number;
  private sums: number[] | undefined;

  /** @param pauseMax The number of slots over which a batch can be spread. */
  constructor(pauseMax = 0) {
    this.pauseMax = pauseMax;
  }

  /** @param wait The latency of the operation, in slots. */
  add(slot: number, wait = 0, count = 1): void {
    if (!(slot < SLOTS.limit)) return;
    this.counts[slot] = (this.counts[slot] ?? 0) + count;
    this.waits[slot] = Math.max(this.waits[slot] ?? 0, wait);
  }

  /** The first slot that has an operation, or -1. */
  get first(): number {
    return this.counts.findIndex((count) => count !== undefined);
  }

  /** A batch of completions is spread over the time since the previous one, in which the store has produced it. */
  between(from = 0, to: number = Number.POSITIVE_INFINITY): number {
    if (this.sums === undefined) {
      const sums = [0];
      this.counts.forEach((count, slot) => {
        const pause = Math.min(slot + 1 - sums.length, this.waits[slot]!);
        const [before, start] = [sums.at(-1)!, pause > this.pauseMax ? slot : slot - pause];
        for (let end = sums.length; end <= slot + 1; end++)
          sums.push(before + (count * Math.max(0, end - start)) / (slot + 1 - start));
      });
      this.sums = sums;
    }
    return (this.sums[to] ?? this.sums.at(-1)!) - (this.sums[from] ?? this.sums.at(-1)!);
  }

  /** Returns the highest latency of the operations between two slots, in slots. */
  longestWait(from: number, to: number): number {
    return this.waits.slice(from, to).reduce((longest, wait) => Math.max(longest, wait), 0);
  }
}

/** The operations of one type. Those that failed for another reason than an overload or a stall are left out. */
export interface Ledger {
  /** The successful operations, by the slot in which they were due and in which they ended. */
  readonly due: Counts;
  readonly succeeded: Counts;
  /** The operations that were rejected, timed out or never started, by the slot in which they were due. */
  readonly shed: Counts;
  shortestMs: number;
  lastSuccessMs: number;
  /** The highest sum of a success's end and its latency. It is ahead of the last success by the recent latency. */
  queuedUntilMs: number;
}

export class Account {
  readonly curve: LoadCurve;
  readonly slotMs: number;
  /** The events of the run's timeline. */
  readonly events: readonly EventReport[];
  /** The ledger of each type. An operation that never started has the type `null`. */
  readonly ledgers: Map<string | null, Ledger> = new Map();
  /** The number of slots in which the load was offered. */
  slotCount: number;
  private readonly inTime: Counts;
  private readonly finished: Counts;

  constructor(curve: LoadCurve, lengthMs: number, events: readonly EventReport[] = []) {
    const count = Math.max(Math.min(SLOTS.countMin, lengthMs), lengthMs / SLOTS.msMax);
    this.curve = curve;
    this.events = events;
    this.slotCount = Math.max(1, Math.floor(Math.min(SLOTS.countMax, count)));
    this.slotMs = lengthMs / this.slotCount;
    this.inTime = new Counts(PAUSE_MS_MAX / this.slotMs);
    this.finished = new Counts(Number.POSITIVE_INFINITY);
  }

  record({ kind, latencyMs, errorCode, isLate }: Omit<Sample, 'result'>, endMs: number): void {
    const ledger = this.ledgerOf(kind);
    const end = this.slotOf(endMs);
    const due = Math.min(this.slotCount - 1, this.slotOf(endMs - latencyMs));
    this.finished.add(end, end - due);
    if (errorCode !== null) {
      // If other operations of its type have succeeded without waiting, a timeout shows a partial outage instead.
      const isStalled = ledger.lastSuccessMs <= endMs - latencyMs;
      const isQueued = isStalled || ledger.queuedUntilMs - ledger.lastSuccessMs >= latencyMs / 2;
      const shedding = isQueued ? /OVERLOAD|THROTTL|TIMEOUT|ABORT/i : /OVERLOAD|THROTTL/i;
      if (shedding.test(errorCode)) ledger.shed.add(due);
      return;
    }
    ledger.lastSuccessMs = endMs;
    ledger.queuedUntilMs = Math.max(ledger.queuedUntilMs, endMs + latencyMs);
    ledger.shortestMs = Math.min(ledger.shortestMs, latencyMs);
    ledger.due.add(due, end - due);
    ledger.succeeded.add(end, end - due);
    if (!isLate) this.inTime.add(end, end - due);
  }

  /**
   * Ends the account.
   * @param endMs The end of the load, which an interrupt can bring forward.
   * @param abandonedMs The time from which no operation was started, or `null`.
   */
  close(endMs: number, abandonedMs: number | null): void {
    this.slotCount = Math.max(1, Math.round(endMs / this.slotMs) || 0);
    if (abandonedMs === null) return;
    const first = Math.min(this.slotCount - 1, this.slotOf(abandonedMs));
    for (let slot = first; slot < this.slotCount; slot++)
      this.ledgerOf(null).shed.add(slot, 0, this.scheduled(slot, slot + 1));
  }

  /** The operations per second that finished while the load lasted, counted from the first of them. */
  get finishedPerSecond(): number {
    const start = this.finished.first + 1;
    const length = this.slotCount - start;
    return length <= 0 ? 0 : this.rateOf(this.finished.between(start, this.slotCount), length);
  }

  /** The highest rate that was both offered for a second and completed in time for a second. */
  get sustainedPerSecond(): number {
    const length = Math.min(this.slotCount, Math.ceil(1000 / this.slotMs));
    let [offered, completed] = [0, 0];
    for (let from = 0; from + length <= this.slotCount; from++)
      offered = Math.max(offered, this.scheduled(from, from + length));
    for (let from = 0; from < this.inTime.counts.length; from++)
      completed = Math.max(completed, this.inTime.between(from, from + length));
    return round(this.rateOf(Math.min(offered, completed), length), 1);
  }

  /** Returns the number of operations that the curve has between two slots. Random arrivals differ from it. */
  scheduled(from: number, to: number): number {
    return this.curve.countUntil(this.secondsOf(to)) - this.curve.countUntil(this.secondsOf(from));
  }

  secondsOf(slot: number): number {
    return (slot * this.slotMs) / 1000;
  }

  /** Returns the rate per second of `count` operations in `length` slots. */
  rateOf(count: number, length: number): number {
    return count / this.secondsOf(length);
  }

  private slotOf(ms: number): number {
    return Math.floor(Math.max(0, ms) / this.slotMs);
  }

  private ledgerOf(kind: string | null): Ledger {
    if (!this.ledgers.has(kind)) {
      const [due, shed] = [new Counts(), new Counts()];
      const succeeded = new Counts(PAUSE_MS_MAX / this.slotMs);
      const times = { shortestMs: Number.POSITIVE_INFINITY, lastSuccessMs: 0, queuedUntilMs: 0 };
      this.ledgers.set(kind, { due, succeeded, shed, ...times });
    }
    return this.ledgers.get(kind)!;
  }
}
