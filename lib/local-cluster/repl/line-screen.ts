/**
 * The live view of the REPL: the area below the command line in which a command updates its output.
 */
import { clearScreenDown, type Interface, moveCursor } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { printable } from '../../terminal/output.ts';
import type { Screen } from './command.ts';

/** The interval between two updates of the live view. */
const REFRESH_MS = 250;

/**
 * Displays lines below the last command and redraws them in place. The view stops on Ctrl-C, at the
 * end of the input, or when the user enters a line, which then runs as the next command.
 */
export class LineScreen implements Screen {
  private readonly lines: Interface;
  private readonly closed: AbortSignal;
  private height = 0;
  /** The controller that stops the live view, or `null` if no view is active. */
  private end: AbortController | null = null;
  /**
   * Stops the view when the user enters a line. That line is below the view, so it is erased
   * together with it.
   */
  private readonly onLine = () => {
    this.height++;
    this.end?.abort();
  };

  constructor(lines: Interface, closed: AbortSignal) {
    this.lines = lines;
    this.closed = closed;
  }

  async show(text: readonly string[]): Promise<boolean> {
    const { stdout } = process;
    if (this.end === null) this.lines.once('line', this.onLine);
    this.end ??= new AbortController();
    const signal = AbortSignal.any([this.end.signal, this.closed]);
    this.erase();
    const shown = text
      .slice(0, stdout.rows - 2)
      .map((line) => printable(line).slice(0, stdout.columns - 1));
    for (const line of shown) stdout.write(`${line}\n`);
    this.height = shown.length;
    await setTimeout(REFRESH_MS, null, { signal }).catch(() => {});
    return !signal.aborted;
  }

  /**
   * Stops the live view.
   * @returns `false` if no view was active
   */
  interrupt(): boolean {
    this.end?.abort();
    return this.end !== null;
  }

  clear(): void {
    this.erase();
    this.end = null;
    this.lines.off('line', this.onLine);
  }

  private erase(): void {
    if (this.height === 0) return;
    const { stdout } = process;
    moveCursor(stdout, -stdout.columns, -this.height);
    clearScreenDown(stdout);
    this.height = 0;
  }
}
