/** The processes of a side that stay alive between its turns. Each of them calls `serveCommands`. */
import { type ChildProcess, type ForkOptions, fork } from 'node:child_process';
import { once } from 'node:events';
import type { Commands } from './child.ts';

export class SideProcess<Served extends Commands> {
  private readonly child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.child = child;
  }

  /** Starts a process, and waits until it is ready. If it fails later, this process fails too. */
  static async start<Served extends Commands>(
    program: URL,
    setup: object,
    options: ForkOptions,
  ): Promise<SideProcess<Served>> {
    const child = fork(program, [JSON.stringify(setup)], options);
    child.once('exit', (code, signal) => {
      if (code !== 0) throw new Error(`A child process of the trial exited with ${code ?? signal}`);
    });
    await once(child, 'message');
    return new SideProcess(child);
  }

  get pid(): number {
    return this.child.pid!;
  }

  /** Runs a command in the process. Only one command may be in flight. */
  async ask<Name extends keyof Served>(
    name: Name,
    ...args: Parameters<Served[Name]>
  ): Promise<Awaited<ReturnType<Served[Name]>>> {
    this.child.send([name, ...args]);
    const [answer] = await once(this.child, 'message');
    return answer;
  }

  /** Closes the store, and waits until the process has exited. */
  async close(): Promise<void> {
    this.child.send(['close']);
    await once(this.child, 'message');
    this.child.disconnect();
    await once(this.child, 'exit');
  }
}

/** The first process may be the host process, so it closes last to avoid a failover. */
export async function closeAll(processes: readonly { close(): Promise<void> }[]): Promise<void> {
  for (const one of processes.toReversed()) await one.close();
}
