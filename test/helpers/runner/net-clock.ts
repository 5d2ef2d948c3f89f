/**
 * Measures net time, which is elapsed time minus the time that a thread has waited for a CPU. A limit
 * on net time detects code that sleeps, blocks or loops, but tolerates a busy machine.
 *
 * The clock samples the scheduler statistics of a process and its descendants. Only Linux has them, so
 * net time equals elapsed time on other systems. Points in time are values of `Date.now()`.
 *
 * Invariant: only the waits of the last ten minutes are subtracted, so every limit eventually expires.
 */
import fs from 'node:fs';

const SAMPLE_MS = 500;
const HISTORY_MS = 600_000;

/** The ID of a main thread equals the ID of its process. */
interface Thread {
  readonly pid: number;
  readonly threadId: number;
}

/** The time that each thread has waited for a CPU during an interval. */
interface Sample {
  readonly startMs: number;
  readonly endMs: number;
  readonly waits: readonly (Thread & { readonly waitedMs: number })[];
}

export class NetClock implements Disposable {
  private readonly rootPid: number;
  private readonly samples: Sample[] = [];
  private readonly sampler = setInterval(() => this.sample(), SAMPLE_MS).unref();
  private totalsMs: Map<number, number>;
  private sampledMs = Date.now();

  constructor(rootPid = process.pid) {
    this.rootPid = rootPid;
    this.totalsMs = totalsOf(readWaits(rootPid));
  }

  /**
   * Returns the net time of an interval. Threads wait concurrently, so only the waits of the most
   * delayed thread are subtracted. A sample that overlaps the interval counts in full.
   * @param isRelevant Selects the threads on which the measured work depends.
   */
  between(startMs: number, endMs: number, isRelevant = (_: Thread) => true): number {
    if (endMs > this.sampledMs) this.sample();
    const sumsMs = new Map<number, number>();
    for (const sample of this.samples) {
      if (sample.endMs <= startMs || sample.startMs >= endMs) continue;
      for (const { threadId, waitedMs } of sample.waits.filter(isRelevant)) {
        sumsMs.set(threadId, (sumsMs.get(threadId) ?? 0) + waitedMs);
      }
    }
    return Math.max(0, Math.round(endMs - startMs - Math.max(0, ...sumsMs.values())));
  }

  /** Returns a function that returns true once `limitMs` of net time have passed. It is cheap to poll. */
  deadline(limitMs: number): () => boolean {
    const startMs = Date.now();
    let earliestMs = startMs + limitMs;
    return () => {
      const nowMs = Date.now();
      if (nowMs < earliestMs) return false;
      earliestMs = nowMs + limitMs - this.between(startMs, nowMs);
      return nowMs >= earliestMs;
    };
  }

  /** Calls `onTimeout` after `limitMs` of net time, unless the result is disposed of first. */
  timeout(limitMs: number, onTimeout: () => void): Disposable {
    const isOver = this.deadline(limitMs);
    const timer = setInterval(() => {
      if (!isOver()) return;
      clearInterval(timer);
      onTimeout();
    }, SAMPLE_MS);
    return timer;
  }

  private sample(): void {
    const totals = readWaits(this.rootPid);
    const endMs = Date.now();
    const waits = totals
      .map((one) => ({ ...one, waitedMs: one.waitedMs - (this.totalsMs.get(one.threadId) ?? 0) }))
      .filter(({ waitedMs }) => waitedMs > 0);
    this.samples.push({ startMs: this.sampledMs, endMs, waits });
    while (this.samples[0]!.endMs < endMs - HISTORY_MS) this.samples.shift();
    this.totalsMs = totalsOf(totals);
    this.sampledMs = endMs;
  }

  [Symbol.dispose](): void {
    clearInterval(this.sampler);
  }
}

function totalsOf(waits: Sample['waits']): Map<number, number> {
  return new Map(waits.map(({ threadId, waitedMs }) => [threadId, waitedMs]));
}

/** Returns the time that each thread of a process tree has waited since it started. */
function readWaits(pid: number): Sample['waits'] {
  const tasks = `/proc/${pid}/task`;
  const readFields = (file: string) =>
    numbersOf(() => fs.readFileSync(`${tasks}/${file}`, 'utf8').match(/\d+/g) ?? []);
  const own = numbersOf(() => fs.readdirSync(tasks)).map((threadId) => {
    const [, waitedNs = 0] = readFields(`${threadId}/schedstat`);
    return { pid, threadId, waitedMs: waitedNs / 1e6 };
  });
  return [...own, ...readFields(`${pid}/children`).flatMap(readWaits)];
}

/** Reads numbers from `/proc`, whose entries disappear when a thread exits. */
function numbersOf(read: () => string[]): number[] {
  try {
    return read().map(Number);
  } catch {
    return [];
  }
}
