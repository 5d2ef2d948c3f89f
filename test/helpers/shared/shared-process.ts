/** Controls a child process that has a shared cluster open and runs a test's functions on it. */
import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import { askUntil } from '../runner/ask-until.ts';

const childFile = fileURLToPath(new URL('./shared-process-child.ts', import.meta.url));

/** A request to run a function in the child process. */
export interface Asked {
  readonly id: number;
  /** The function's source code. */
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

/** Options for a small cluster, which starts faster. */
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

  /**
   * Starts a process that is killed in the test's teardown.
   * @throws if `Cluster.open` fails in the child
   */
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
      // The working directory differs from the test's, because paths must not depend on which
      // process is the host.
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
   * Calls a function in the child process.
   * @param task May use only its parameters and globals, because only its source code is sent.
   * @throws an error with the same code as the one that the function throws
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

  /** Resolves when the process is stopped, whether by itself or by {@link suspend}. */
  async untilSuspended(): Promise<void> {
    const pid = String(this.process.pid);
    await askUntil(async () => {
      // `ps` reports the state `T` for a stopped process.
      const { stdout } = await promisify(execFile)('ps', ['-o', 'stat=', '-p', pid]);
      return stdout.startsWith('T');
    });
  }

  suspend(): Promise<void> {
    this.process.kill('SIGSTOP');
    return this.untilSuspended();
  }

  /** Kills the process and waits for it to exit. */
  async kill(): Promise<void> {
    const { process } = this;
    if (process.exitCode !== null || process.signalCode !== null) return;
    const ended = once(process, 'exit');
    process.kill('SIGKILL');
    await ended;
  }
}
