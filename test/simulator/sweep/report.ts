/**
 * Aggregates and prints the results of simulations: totals over many runs, and the timeline of a
 * failure.
 */

import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import type { FaultKind } from '../../../lib/simulator.ts';
import { faultKinds } from '../../../lib/simulator.ts';
import { formatCount, type Output, round } from '../../../lib/terminal/output.ts';
import { reproduceCommand } from '../plan/plan-changes.ts';
import type { SeedReport, Violation } from '../swarm/run-seed.ts';
import type { RunResult } from './worker.ts';

/**
 * The maximum number of timeline lines that are printed for a failure. The newest lines are kept.
 */
const TIMELINE_LINES_MAX = 60;

/** The label of the row in {@link RunTotals.rows} for writes that were lost to last-writer-wins. */
export const LOST_TO_LATER_WRITER = 'lost to last-writer-wins';
/** The label of the row for writes that were lost in violation of a guarantee. */
export const LOST_IN_VIOLATION = 'lost despite the guarantees';

export type SeedFailure = ReturnType<typeof failureOf>;

/** Converts an invariant violation to the format of `--json`. */
export function failureOf(plan: Plan, violation: Violation, fingerprint: string) {
  const { checker, message, step, timeMs } = violation;
  /** The command line that reproduces the run. */
  const command = reproduceCommand(plan);
  return { seed: plan.seed, checker, message, step, timeMs, fingerprint, command };
}

/** Prints a failure to stderr, with its timeline and the command that reproduces it. */
export function remarkFailure(
  failure: SeedFailure,
  story: readonly string[],
  { remark }: Output,
): void {
  const { seed, checker, message, step, timeMs, fingerprint, command } = failure;
  remark(`FAIL  ${checker}  seed ${seed}  step ${step}  ${timeMs.toFixed(3)} ms`);
  for (const line of message.split('\n')) remark(`      ${line}`);
  const lines = story.flatMap((entry) => entry.split('\n'));
  const newest = lines.slice(-TIMELINE_LINES_MAX);
  if (newest.length < lines.length)
    remark(`      | … ${lines.length - newest.length} earlier lines omitted`);
  for (const line of newest) remark(`      | ${line}`);
  remark(`      fingerprint ${fingerprint}`);
  remark(`      reproduce: ${command}`);
}

/** The counters of several simulation runs, added up. */
export class RunTotals {
  seeds = 0;
  acknowledgedWrites = 0;
  failedWrites = 0;
  indefiniteWrites = 0;
  itemChanges = 0;
  itemTransactions = 0;
  reads = 0;
  staleReads = 0;
  messages = 0;
  busySeconds = 0;
  simulatedMs = 0;
  /**
   * The number of lost acknowledged writes, by cause: a violated guarantee (`promised`),
   * last-writer-wins, or more faults than the guarantees cover (`beyondModel`).
   */
  readonly lost = { promised: 0, lastWriterWins: 0, beyondModel: 0 };
  readonly faults = new Map<FaultKind, number>();
  readonly sometimes = new Map<string, number>();
  private fingerprintHigh = 0;
  private fingerprintLow = 0;

  add({ report, messages, busySeconds }: RunResult): void {
    this.seeds += 1;
    this.messages += messages;
    this.busySeconds += busySeconds;
    this.acknowledgedWrites += report.acknowledgedWrites;
    this.failedWrites += report.failedWrites;
    this.indefiniteWrites += report.indefiniteWrites;
    this.itemChanges += report.itemChanges;
    this.itemTransactions += report.itemTransactions;
    this.reads += report.reads;
    this.staleReads += report.staleReads;
    this.simulatedMs += report.simulatedMs;
    this.addLost(report);
    this.fingerprintHigh ^= Number.parseInt(report.fingerprint.slice(0, 8), 16);
    this.fingerprintLow ^= Number.parseInt(report.fingerprint.slice(8), 16);
    for (const kind of faultKinds) addTo(this.faults, kind, report.faults[kind] ?? 0);
    for (const [id, count] of Object.entries(report.sometimes)) addTo(this.sometimes, id, count);
  }

  private addLost({ plan, lostWrites, lostToLaterWriter }: SeedReport): void {
    const { lost } = this;
    if (!plan.isWithinModel) {
      lost.beyondModel += lostWrites;
      return;
    }
    lost.lastWriterWins += lostToLaterWriter;
    lost.promised += lostWrites - lostToLaterWriter;
  }

  /** The XOR of the fingerprints of all runs, which does not depend on the order of the runs. */
  get fingerprint(): string {
    const digits = [this.fingerprintHigh, this.fingerprintLow].map((word) =>
      (word >>> 0).toString(16).padStart(8, '0'),
    );
    return digits.join('');
  }

  /** The simulated messages per second on one core, based on the total busy time of all threads. */
  get messagesPerSecond(): number {
    return this.busySeconds > 0 ? this.messages / this.busySeconds : 0;
  }

  /** Returns the totals in the format of `--json`. */
  summary() {
    return {
      acknowledgedWrites: this.acknowledgedWrites,
      lostWrites: this.lost.promised,
      lostWritesNotPromised: {
        lastWriterWins: this.lost.lastWriterWins,
        beyondModel: this.lost.beyondModel,
      },
      reads: this.reads,
      failedWrites: this.failedWrites,
      indefiniteWrites: this.indefiniteWrites,
      staleReads: this.staleReads,
      itemChanges: this.itemChanges,
      itemTransactions: this.itemTransactions,
      messages: this.messages,
      messagesPerSecond: round(this.messagesPerSecond, 0),
      simulatedSeconds: round(this.simulatedMs / 1000, 3),
      fingerprint: this.fingerprint,
      faults: Object.fromEntries(this.faults),
    };
  }

  /** Returns the totals as table rows. */
  rows(): [name: string, value: string][] {
    return [
      ['acknowledged writes', formatCount(this.acknowledgedWrites)],
      [LOST_IN_VIOLATION, formatCount(this.lost.promised)],
      [LOST_TO_LATER_WRITER, formatCount(this.lost.lastWriterWins)],
      ['lost to faults beyond the guarantees', formatCount(this.lost.beyondModel)],
      ['failed writes', formatCount(this.failedWrites)],
      ['writes with unknown outcome', formatCount(this.indefiniteWrites)],
      ['reads', formatCount(this.reads)],
      ['stale reads', formatCount(this.staleReads)],
      ['map writes', formatCount(this.itemChanges)],
      ['multi-item map transactions', formatCount(this.itemTransactions)],
      ['updateMany calls completed, interrupted', this.callCounts('updateMany')],
      ['drop calls completed, interrupted', this.callCounts('drop')],
      ['messages', formatCount(this.messages)],
      ['messages/s per core', formatCount(this.messagesPerSecond)],
      ['simulated time (s)', formatSeconds(this.simulatedMs / 1000)],
    ];
  }

  private callCounts(method: string): string {
    const countOf = (outcome: string) => this.sometimes.get(`bulk: ${method} ${outcome}`) ?? 0;
    const interrupted =
      countOf('is interrupted by a crash') + countOf('is interrupted by an error');
    return `${formatCount(countOf('completes'))}, ${formatCount(interrupted)}`;
  }

  /** Returns the injected fault types with their counts, such as `loss 12`. */
  faultCounts(): string[] {
    return [...this.faults]
      .filter(([, count]) => count > 0)
      .map(([kind, count]) => `${kind} ${formatCount(count)}`);
  }
}

function formatSeconds(seconds: number): string {
  return seconds < 100 ? seconds.toFixed(1) : formatCount(seconds);
}

function addTo<K>(counts: Map<K, number>, key: K, count: number): void {
  counts.set(key, (counts.get(key) ?? 0) + count);
}

export function sayFaults(totals: RunTotals, output: Output): void {
  const counts = totals.faultCounts();
  output.say(counts.length === 0 ? 'No faults were injected.' : 'Injected faults:');
  for (const line of wrapWords(counts, '  ')) output.say(line);
}

/** Wraps words into indented lines of at most 100 columns. */
export function wrapWords(words: readonly string[], indent: string): string[] {
  const columns = 100;
  const lines: string[] = [];
  for (const word of words) {
    const last = lines.at(-1);
    if (last === undefined || last.length + 2 + word.length > columns) lines.push(indent + word);
    else lines[lines.length - 1] = `${last}  ${word}`;
  }
  return lines;
}
