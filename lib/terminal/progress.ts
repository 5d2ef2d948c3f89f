/** A progress bar on stderr. It appears only on a terminal, and only for work that takes longer than a second. */
import { clearLine, cursorTo } from 'node:readline';
import cliProgress from 'cli-progress';

const SHOW_AFTER_MS = 1000;
const INTERVAL_MS = 100;

interface ProgressBar extends Disposable {
  /** Removes the bar. So does the end of a block that has it with `using`. */
  stop(): void;
}

/** Makes the terminal save the position of the cursor. */
const SAVE_CURSOR = '\x1b7';

/** The bar that is on the terminal; there is one at most. */
let shown: cliProgress.SingleBar | null = null;

/** Clears the bar, so that a line can be printed in its place. The bar is drawn again below that line. */
export function clearProgress(): void {
  if (shown === null) return;
  cursorTo(process.stderr, 0);
  clearLine(process.stderr, 0);
}

/** Width of the bar, alone and beside details. */
const BAR_COLUMNS = 40;
const SHORT_BAR_COLUMNS = 10;

/** Width of the fixed parts of the format below. */
const FIXED_COLUMNS = 22;

/**
 * Shows the progress of some work until the bar is removed.
 *
 * @param total The value of `done` at the end. `null`: it is unknown, and a count is shown instead of a bar.
 * @param done How much is done. Called about ten times a second.
 * @param details More to show, the most important first. What does not fit the terminal is left out.
 */
export function showProgress(
  label: string,
  total: number | null,
  done: () => number,
  details: (() => readonly string[]) | null = null,
): ProgressBar {
  if (process.stderr.isTTY !== true) return { stop() {}, [Symbol.dispose]() {} };
  const barsize = details === null ? BAR_COLUMNS : SHORT_BAR_COLUMNS;
  const usedColumns = FIXED_COLUMNS + label.length + barsize + 2 * String(total).length;
  const measure = total === null ? '{value}' : '[{bar}] {percentage}%  {value}/{total}';
  const payload = () => {
    const columns = (process.stderr.columns ?? 80) - usedColumns;
    return { details: details === null ? '' : fitParts(details(), columns) };
  };
  const bar = new cliProgress.SingleBar({
    format: `${label} ${measure}  {duration_formatted}{details}`,
    barsize,
    stream: process.stderr,
    clearOnComplete: true,
    hideCursor: true,
    // Leave Ctrl-C to the command, which closes the cluster first.
    gracefulExit: false,
    forceRedraw: true,
  });
  const startMs = performance.now();
  const timer = setInterval(() => {
    if (shown === bar) bar.update(done(), payload());
    else if (shown === null && performance.now() - startMs > SHOW_AFTER_MS) {
      bar.start(total ?? 0, done(), payload());
      shown = bar;
    }
  }, INTERVAL_MS);
  const stop = () => {
    clearInterval(timer);
    if (shown !== bar) return;
    // The bar is removed at the saved position. Save it again: lines may have been printed since.
    process.stderr.write(SAVE_CURSOR);
    bar.stop();
    shown = null;
  };
  return { stop, [Symbol.dispose]: stop };
}

/** Joins as many of the parts as fit, each after two spaces. */
export function fitParts(parts: readonly string[], columns: number): string {
  let text = '';
  for (const part of parts) {
    if (text.length + 2 + part.length > columns) break;
    text += `  ${part}`;
  }
  return text;
}
