/** Runs `disk-writer.ts` in a child process, sends it commands and records its output. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { ClusterOptions } from '../../../lib/index.ts';
import type { DiskLedger } from '../../faults/disks/checker.ts';
import { Seen, within } from '../runner/ask-until.ts';

const childFile = fileURLToPath(new URL('../../faults/disks/workload.ts', import.meta.url));
/**
 * The compile cache that `ava.config.js` also uses. Without it, module loading dominates each
 * round.
 */
const compileCache = fileURLToPath(
  new URL('../../../node_modules/.cache/compile', import.meta.url),
);

/** Receives the writer process's progress and events, but not its data. */
export interface WriterListener {
  onStored(): void;
  onBeat(): void;
  /** Receives an event as JSON, or the error of a request. */
  onNews(line: string): void;
}

export class WriterProcess {
  private readonly process: ChildProcess;
  private readonly lines = new Seen<string>();
  private readonly closed: Promise<unknown>;
  private readonly killAtExit = () => this.process.kill('SIGKILL');

  constructor(
    { options, name, seed }: { options: ClusterOptions; name: string; seed: number },
    ledger: DiskLedger,
    listener: WriterListener,
  ) {
    this.process = fork(childFile, [JSON.stringify(options), name, `${seed}`], {
      env: { ...process.env, NODE_COMPILE_CACHE: compileCache },
      execArgv: ['--no-warnings'],
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    });
    // The process has to be killed before its disks are unmounted, or it could write below them.
    process.prependListener('exit', this.killAtExit);
    const output = createInterface({ input: this.process.stdout! }).on('line', (line) => {
      const { storedCount } = ledger;
      if (line === 'beat') listener.onBeat();
      else if (line === 'loaded' || line.startsWith('done ')) this.lines.add(line);
      else if (!ledger.note(line)) listener.onNews(line);
      else if (ledger.storedCount > storedCount) listener.onStored();
    });
    this.closed = Promise.all([once(this.process, 'exit'), once(output, 'close')]).then(() => {
      process.off('exit', this.killAtExit);
      this.lines.add('ended');
    });
  }

  async open(): Promise<void> {
    await this.awaitLine('loaded');
    await this.ask('open');
  }

  /**
   * Sends a command and waits for its acknowledgment.
   * @throws if the process exits or does not respond within a minute
   */
  async ask(command: string): Promise<void> {
    this.process.send(command, () => {});
    await this.awaitLine(`done ${command}`);
  }

  private async awaitLine(awaited: string): Promise<void> {
    const line = await this.lines
      .next((one) => one === awaited || one === 'ended')
      .catch(() => 'said nothing for a minute');
    if (line !== awaited) throw new Error(`instead of "${awaited}" the process has ${line}`);
  }

  whileSuspended(work: () => void): void {
    this.process.kill('SIGSTOP');
    try {
      work();
    } finally {
      this.process.kill('SIGCONT');
    }
  }

  async kill(): Promise<void> {
    this.process.kill('SIGKILL');
    await this.closed;
  }

  /**
   * Closes the cluster and waits for the process to exit.
   * @throws if the process does not exit on its own
   */
  async close(): Promise<void> {
    await this.ask('close');
    await within(this.closed, () => 'close: the process goes on');
  }
}
