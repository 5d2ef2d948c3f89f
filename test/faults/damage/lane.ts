/**
 * Runs commands in a reusable workload process whose I/O can be made to fail. A process that
 * crashes or hangs fails only its current command.
 */
import { IoFaults } from '../../helpers/disks/io-faults.ts';
import { Child } from '../supervisor/child.ts';
import type { Supervisor } from '../supervisor/supervisor.ts';

export const workload: URL = new URL('./workload.ts', import.meta.url);

const COMMAND_MS_MAX = 300_000;

export class Lane implements AsyncDisposable {
  readonly name: string;
  private readonly run: Supervisor;
  private readonly settings: object;
  private child: Child | null = null;
  private fail: (error: unknown) => void = () => {};

  constructor(run: Supervisor, name: string, settings: object) {
    this.run = run;
    this.name = name;
    this.settings = settings;
  }

  async ask<Result>(command: string): Promise<Result> {
    this.child ??= this.spawn();
    const { child } = this;
    const { promise: failed, reject } = Promise.withResolvers<never>();
    this.fail = reject;
    const timer = setTimeout(
      () => reject(new Error(`the process hung for ${COMMAND_MS_MAX / 1000} s`)),
      COMMAND_MS_MAX,
    );
    try {
      return await Promise.race([failed, child.ready.then(() => child.ask<Result>(command))]);
    } finally {
      clearTimeout(timer);
      this.run.readLog();
    }
  }

  /** Kills the process. The next command starts a new one. */
  async reset(): Promise<void> {
    await this.child?.stop('kill');
    this.child = null;
    this.run.readLog();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.reset();
  }

  private spawn(): Child {
    const parent = {
      log: this.run.log,
      env: IoFaults.create(this.run.directory).env,
      wait: <Result>(promise: Promise<Result>) => promise,
      abort: (error: unknown) => this.fail(error),
    };
    return new Child(parent, workload, this.name, ['0', JSON.stringify(this.settings)], false);
  }
}
