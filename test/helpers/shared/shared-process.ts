/** A process of its own that has a shared cluster open, and does with it what a test says. */
import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import { askUntil } from '../runner/ask-until.ts';

const childFile = fileURLToPath(new URL('./shared-process-child.ts', import.meta.url));

/** What the process is to do. */
export interface Asked {
  readonly id: number;
  /** The text of a function. */
  readonly task: string;
  readonly parameters: readonly unknown[];
}

export interface Answer {
  readonly id: number;
  readonly value: unknown;
  readonly error: {
    readonly code: string | null;
    readonly definite: boolean | null;
    readonly message: string;
  } | null;
}

interface Teardown {
  teardown(work: () => Promise<void>): void;
}

/** Small clusters, which start sooner. */
export const sharedOptions = {
  shared: true,
  nodes: 3,
  threads: 1,
  requestTimeoutMs: 30_000,
} satisfies ClusterOptions;

export class SharedProcess {
  readonly process: ChildProcess;
  private readonly calls = new Map<number, PromiseWithResolvers<unknown>>();
  private lastId = 0;

  /** Starts a process, which ends with the test. @throws what `Cluster.open` throws there */
  static async start(t: Teardown, options: ClusterOptions): Promise<SharedProcess> {
    const started = new SharedProcess({ ...sharedOptions, ...options });
    t.teardown(() => started.kill());
    await started.answer(0);
    return started;
  }

  private constructor(options: ClusterOptions) {
    this.process = fork(childFile, [JSON.stringify(options)], {
      execArgv: ['--no-warnings'],
      serialization: 'advanced',
      // Another one than that of the test: paths must not depend on which process runs the nodes.
      cwd: import.meta.dirname,
    });
    this.process.on('message', ({ id, value, error }: Answer) => {
      const call = this.calls.get(id);
      if (error === null) call?.resolve(value);
      else call?.reject(Object.assign(new Error(error.message), error));
    });
    this.process.once('exit', () => {
      for (const call of this.calls.values()) call.reject(new Error('the process has ended'));
    });
  }

  private answer(id: number): Promise<unknown> {
    const call = Promise.withResolvers<unknown>();
    call.promise.catch(() => {});
    this.calls.set(id, call);
    return call.promise.finally(() => this.calls.delete(id));
  }

  /**
   * Calls a function in the process.
   *
   * @param task Uses nothing but its parameters and global names: only its text gets there.
   * @throws an error with the code of what it throws
   */
  async call<Result, const Parameters extends readonly unknown[]>(
    task: (cluster: Cluster, ...parameters: Parameters) => Result,
    ...parameters: Parameters
  ): Promise<Awaited<Result>> {
    const id = ++this.lastId;
    const answer = this.answer(id);
    this.process.send({ id, task: String(task), parameters } satisfies Asked);
    return (await answer) as Awaited<Result>;
  }

  /** Resolves when the process has been suspended, by itself or by {@link suspend}. */
  async untilSuspended(): Promise<void> {
    const pid = String(this.process.pid);
    await askUntil(async () => {
      // The system says `T` for a stopped process.
      const { stdout } = await promisify(execFile)('ps', ['-o', 'stat=', '-p', pid]);
      return stdout.startsWith('T');
    });
  }

  suspend(): Promise<void> {
    this.process.kill('SIGSTOP');
    return this.untilSuspended();
  }

  /** Ends the process at once. */
  async kill(): Promise<void> {
    const { process } = this;
    if (process.exitCode !== null || process.signalCode !== null) return;
    const ended = once(process, 'exit');
    process.kill('SIGKILL');
    await ended;
  }
}
