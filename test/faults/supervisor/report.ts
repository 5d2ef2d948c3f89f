/** Collects and prints the problems, counts and timings of a suite's run. */

const SHOWN_COUNT_MAX = 5;

export class Report {
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();
  readonly print: (line: string) => void;
  private readonly timings = new Map<string, number[]>();
  private timeline: string[] = [];
  private startMs = performance.now();
  private reportedCount = 0;

  constructor(print: (line: string) => void) {
    this.print = print;
  }

  fail(problems: string | readonly string[]): void {
    for (const problem of [problems].flat()) this.problems.push(problem);
  }

  count(name: string, count = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + count);
  }

  time(name: string, durationMs: number): void {
    this.timings.set(name, [...(this.timings.get(name) ?? []), Math.round(durationMs)]);
    this.trace(`${name}: ${durationMs.toFixed()} ms`);
  }

  /** Adds a line to the timeline, which is printed if the round fails. */
  trace(line: string): void {
    if (this.timeline.at(-1)?.endsWith(line)) return;
    this.timeline.push(`${(performance.now() - this.startMs).toFixed().padStart(6)} ${line}`);
  }

  endRound(title: string, isVerbose = false): void {
    const problems = this.problems.slice(this.reportedCount);
    const seconds = ((performance.now() - this.startMs) / 1000).toFixed(1);
    if (problems.length > 0 || isVerbose) for (const line of this.timeline) this.print(line);
    this.print(`${title}: ${problems.length === 0 ? 'passed' : 'FAILED'} in ${seconds} s`);
    for (const problem of problems.slice(0, SHOWN_COUNT_MAX)) this.print(`  problem: ${problem}`);
    this.reportedCount = this.problems.length;
    this.timeline = [];
    this.startMs = performance.now();
  }

  printSummary(): void {
    for (const [name, times] of [...this.timings].sort()) {
      const medianMs = times.sort((a, b) => a - b)[times.length >> 1];
      this.print(`${name}: median ${medianMs} ms, max ${times.at(-1)} ms (n=${times.length})`);
    }
    for (const [name, count] of [...this.counts].sort()) this.print(`${name}: ${count}`);
    this.print(`problems: ${this.problems.length}`);
  }
}
