/**
 * The threads on which a search runs its trials. They run the user's code, so they inherit all options of Node.js, such
 * as a loader. A thread is replaced after a trial that may have left some state in it.
 *
 * Invariant: a thread runs one trial at a time, and the number of threads is that of the concurrent callers.
 */
import { Piscina } from 'piscina';
import type { BenchArguments } from '../benchmarking/options/arguments.ts';
import { messageOf } from '../core/errors.ts';
import { InputError } from '../terminal/exit.ts';
import { RunTimeouts } from './run-timeouts.ts';
import type { TrialReply, TrialTask } from './thread-trial.ts';
import type { TrialOutcome } from './trial/trial.ts';

type Thread = Piscina<TrialTask, TrialReply>;

/** A run normally takes less than a second, so these limits only end a module that blocks its thread. */
const runLimits = { cpuMsMax: 120_000, elapsedMsMax: 900_000 };

export class TrialThreads {
  private readonly signal: AbortSignal;
  private readonly timeouts = new RunTimeouts(runLimits);
  private readonly idle: Thread[] = [];
  private readonly all = new Set<Thread>();

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  /** @throws {InputError} if the options, the timeline or the module are invalid */
  run(given: BenchArguments, task: Partial<TrialTask> = {}): Promise<TrialOutcome> {
    return this.runOn(this.idle.pop() ?? this.start(), given, task);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.all].map((thread) => this.end(thread)));
  }

  private start(): Thread {
    const { NODE_OPTIONS: inherited = '', RINGLET_NODE_OPTIONS: added } = process.env;
    const thread: Thread = new Piscina({
      filename: new URL('./workload-worker.ts', import.meta.url).href,
      ...(added && { env: { ...process.env, NODE_OPTIONS: `${inherited} ${added}` } }),
      minThreads: 1,
      maxThreads: 1,
      atomics: 'disabled',
    });
    this.all.add(thread);
    return thread;
  }

  private async end(thread: Thread): Promise<void> {
    if (this.all.delete(thread)) await thread.destroy();
  }

  private async runOn(
    thread: Thread,
    given: BenchArguments,
    task: Partial<TrialTask>,
  ): Promise<TrialOutcome> {
    using timeout = this.timeouts.start();
    const signal = AbortSignal.any([this.signal, timeout.signal]);
    const { outcome, isReusable } = await thread
      .run({ given, tellsStory: false, isHeard: false, ...task }, { signal })
      .catch((error: unknown): TrialReply => {
        this.signal.throwIfAborted();
        if (!timeout.signal.aborted) throw error;
        const outcome = `Seed ${given.seed}: ${messageOf(timeout.signal.reason)}. Check the module for an endless loop, or shorten --duration.`;
        return { outcome, isReusable: false };
      });
    if (isReusable) this.idle.push(thread);
    else await this.end(thread);
    if (typeof outcome === 'string') throw new InputError(outcome);
    return outcome;
  }
}
