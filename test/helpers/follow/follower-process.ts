/**
 * Runs `ringlet backup --follow --json` in a child process and collects the events that it prints.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { commandLine } from '../command/command.ts';
import { Seen, within } from '../runner/ask-until.ts';

/** The union of the fields of all event types. */
export interface PrintedEvent {
  readonly type: string;
  readonly moment?: string;
  readonly path?: string;
  readonly node?: string;
  readonly reason?: string;
  readonly removed?: readonly string[];
}

export class FollowerProcess {
  readonly events = new Seen<PrintedEvent>();
  private readonly child: ChildProcess;
  private readonly closed: Promise<unknown[]>;
  stderr = '';

  constructor(folder: string, target: string, ...options: string[]) {
    const [node, ...words] = commandLine(['backup', folder, target, '--follow', '--json']);
    this.child = spawn(node!, [...words, ...options], { stdio: ['ignore', 'pipe', 'pipe'] });
    this.closed = once(this.child, 'close');
    createInterface({ input: this.child.stdout! }).on('line', (line) =>
      this.events.add(JSON.parse(line) as PrintedEvent),
    );
    this.child.stderr!.on('data', (chunk) => {
      this.stderr += chunk;
    });
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  next(type: string): Promise<PrintedEvent> {
    return this.events.next((event) => event.type === type);
  }

  /**
   * Sends the signal, if one is given, waits for the process to exit, and returns its exit status.
   */
  async end(signal?: NodeJS.Signals): Promise<unknown> {
    if (signal !== undefined) this.child.kill(signal);
    const [status] = await within(this.closed, () => this.events.all.slice(-5));
    return status;
  }
}
