/** The part of the terminal below the prompt, where a command shows changes as they happen. */
import { clearScreenDown, type Interface, moveCursor } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import type { Screen } from './command.ts';

/** The pause between two updates. */
const REFRESH_MS = 250;

/**
 * Shows lines below the last command, and replaces them by new ones. It ends when the person types the next line, which
 * is then run as a command, and on Ctrl-C or the end of the input.
 */
export class LineScreen implements Screen {
  private readonly lines: Interface;
  private readonly closed: AbortSignal;
  private height = 0;
  /** Ends the display. `null`: nothing is shown. */
  private end: AbortController | null = null;
  /** The typed line stands below the shown lines, and is erased together with them. */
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
    const shown = text.slice(0, stdout.rows - 2).map((line) => line.slice(0, stdout.columns - 1));
    for (const line of shown) stdout.write(`${line}\n`);
    this.height = shown.length;
    await setTimeout(REFRESH_MS, null, { signal }).catch(() => {});
    return !signal.aborted;
  }

  /** Ends the display. @returns `false` if nothing was shown */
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
