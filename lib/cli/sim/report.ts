/** The results of simulated runs: sums over many runs, the story of a failure, and tables for people. */
import { storyLink } from '../../page/story-link.ts';
import { reproduceCommand } from '../../sim/internal.ts';
import type { FaultKind, Plan, SeedReport, Violation } from '../../simulator.ts';
import { faultKinds } from '../../simulator.ts';
import { formatCount, type Output, round } from '../../terminal/output.ts';
import type { RunResult } from './worker.ts';

/** Only this many lines of a failure's story are printed, the newest ones. */
const STORY_LINES_MAX = 60;

/** A row of {@link RunTotals.rows}. */
export const LOST_TO_LATER_WRITER = 'lost to last-writer-wins';
/** The row for lost writes that a guarantee covers. */
export const LOST_IN_VIOLATION = 'lost despite the guarantees';

export type SeedFailure = ReturnType<typeof failureOf>;

/** A violation in the form in which `--json` shows it. */
export function failureOf(plan: Plan, violation: Violation, fingerprint: string) {
  const { checker, message, step, timeMs } = violation;
  /** Repeats the run. */
  const command = reproduceCommand(plan);
  /** `ringlet page` shows it there. */
  const page = storyLink(plan);
  return { seed: plan.seed, checker, message, step, timeMs, fingerprint, command, page };
}

/** Prints a violation for people, on stderr. */
export function remarkFailure(
  failure: SeedFailure,
  story: readonly string[],
  { remark }: Output,
): void {
  const { seed, checker, message, step, timeMs, fingerprint, command, page } = failure;
  remark(`FAIL  ${checker}  seed ${seed}  step ${step}  ${timeMs.toFixed(3)} ms`);
  for (const line of message.split('\n')) remark(`      ${line}`);
  const lines = story.flatMap((entry) => entry.split('\n'));
  const newest = lines.slice(-STORY_LINES_MAX);
  if (newest.length < lines.length)
    remark(`      | … ${lines.length - newest.length} earlier lines omitted`);
  for (const line of newest) remark(`      | ${line}`);
  remark(`      fingerprint ${fingerprint}`);
  remark(`      reproduce: ${command}`);
  remark(`      ${pageLine(page)}`);
}

/** Names the page that shows a run. */
export function pageLine(page: string): string {
  return `timeline: ${page} (run \`npx ringlet page\`, then open this link)`;
}

/** Sums over runs. */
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
   * Acknowledged writes that are lost: against a guarantee, because a later write won, or because there were more faults
   * than the guarantees cover.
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

  /** The fingerprints of all runs, combined by exclusive or, so that the order of the runs makes no difference. */
  get fingerprint(): string {
    const digits = [this.fingerprintHigh, this.fingerprintLow].map((word) =>
      (word >>> 0).toString(16).padStart(8, '0'),
    );
    return digits.join('');
  }

  /** Messages per second of one core: divided by the seconds that all threads were busy. */
  get messagesPerSecond(): number {
    return this.busySeconds > 0 ? this.messages / this.busySeconds : 0;
  }

  /** The sums in the form in which `--json` shows them. */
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

  /** The sums as rows of a table. */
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
      ['messages', formatCount(this.messages)],
      ['messages/s per core', formatCount(this.messagesPerSecond)],
      ['simulated time (s)', formatSeconds(this.simulatedMs / 1000)],
    ];
  }

  /** The faults that occurred, such as `loss 12`. */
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

/** Puts as many words side by side as fit into a line. */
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
