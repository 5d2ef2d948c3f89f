/** A workload process. It receives commands over IPC, and its stdout is the acknowledgment log. */
import { type ChildProcess, fork } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import fs from 'node:fs';
import { createInterface } from 'node:readline';
import { statusOf } from '../../../workers/system/processes.ts';
import { inContainer } from '../../helpers/shared/containers.ts';
import { type AckLog, appendEntry, STOPPING } from './ack-log.ts';

interface Parent {
  readonly log: AckLog;
  /** Additional environment variables for the process. */
  readonly env?: Readonly<Record<string, string>>;
  wait<Result>(promise: Promise<Result>, what: string): Promise<Result>;
  abort(error: unknown): void;
}

export class Child {
  readonly name: string;
  readonly isContained: boolean;
  readonly ready: Promise<void>;
  readonly exited: Promise<void>;
  /** The workload's PID in this process's namespace, once it is ready. */
  pid: number;
  state: 'running' | 'closing' | 'killed' = 'running';
  private readonly parent: Parent;
  private readonly process: ChildProcess;
  private readonly responses = new EventEmitter();
  private commandCount = 0;

  constructor(parent: Parent, file: URL, name: string, words: string[], isContained: boolean) {
    this.parent = parent;
    this.name = name;
    this.isContained = isContained;
    const [execPath, ...execArgv] = [...(isContained ? inContainer : []), process.execPath];
    this.process = fork(file, [name, ...words], {
      execPath: execPath!,
      execArgv: [...execArgv, '--no-warnings'],
      env: { ...process.env, ...parent.env },
      stdio: ['ignore', parent.log.descriptor, 'pipe', 'ipc'],
    });
    this.pid = this.process.pid!;
    this.process.on('message', ([id, result]: unknown[]) => this.responses.emit(`${id}`, result));
    createInterface(this.process.stderr!).on('line', (line) => {
      // `unshare` prints an error when its child is killed, which is not worth reporting.
      if (this.state !== 'killed') console.error(`${name}: ${line}`);
    });
    this.ready = once(this.responses, '0').then(() => {
      if (!isContained) return;
      const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
      this.pid = pids.find((pid) => statusOf(pid)?.parent === this.process.pid)!;
    });
    this.exited = once(this.process, 'close').then(([code, signal]) => {
      // Windows and `unshare` report a kill as an exit status.
      const isKilled = signal === 'SIGKILL' || isContained || process.platform === 'win32';
      if (this.state === 'killed' ? isKilled : this.state === 'closing' && code === 0) return;
      parent.abort(new Error(`${name} exited unexpectedly with ${signal ?? `status ${code}`}`));
    });
  }

  /** Sends a command without waiting for its result. */
  send(command: string): void {
    this.process.send([++this.commandCount, command], () => {});
  }

  /** Runs a command. When this resolves, the checker has received everything that it logged. */
  async ask<Result = void>(command: string): Promise<Result> {
    this.send(command);
    const response = once(this.responses, `${this.commandCount}`);
    return (await this.parent.wait(response, `${this.name} to complete "${command}"`))[0];
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.isContained) this.process.kill(signal);
    else if (statusOf(this.pid)) process.kill(this.pid, signal);
  }

  /** Kills the process or lets it close its cluster, and waits for it to exit. */
  stop(how: 'kill' | 'close'): Promise<void> {
    appendEntry(this.parent.log.descriptor, this.name, STOPPING[how]);
    this.state = how === 'kill' ? 'killed' : 'closing';
    if (how === 'kill') this.signal('SIGKILL');
    else this.send('close');
    return this.parent.wait(this.exited, `${this.name} to exit after "${how}"`);
  }

  /** Returns true if the process has a node's database open. This works only on Linux. */
  hasStoreIn(directory: string): boolean {
    const descriptors = `/proc/${this.pid}/fd`;
    const isStore = (file = '') => file.startsWith(`${directory}/`) && file.endsWith('.db');
    const names = unlessGone(() => fs.readdirSync(descriptors)) ?? [];
    return names.some((name) =>
      isStore(unlessGone(() => fs.readlinkSync(`${descriptors}/${name}`))),
    );
  }
}

/** Reads from `/proc`, whose entries disappear when a process closes a file or exits. */
function unlessGone<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
