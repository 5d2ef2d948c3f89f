/** A progress bar on stderr. It appears only on a terminal, and only for work that takes longer than a second. */
import { clearLine, cursorTo } from 'node:readline';
import cliProgress from 'cli-progress';

const SHOW_AFTER_MS = 1000;
const INTERVAL_MS = 100;

/** A simulated benchmark replaces the global timer, but its progress is drawn in real time. */
const { setInterval } = globalThis;

interface ProgressBar extends Disposable {
  /**
   * Removes the bar. A bar that is declared with `using` is also removed at the end of its block.
   */
  stop(): void;
}

/** The escape sequence that makes the terminal save the cursor position. */
const SAVE_CURSOR = '\x1b7';

/** The bar that is currently displayed. At most one bar is displayed at a time. */
let shown: cliProgress.SingleBar | null = null;

/** Clears the bar, so that a line can be printed in its place. The bar is drawn again below that line. */
export function clearProgress(): void {
  if (shown === null) return;
  cursorTo(process.stderr, 0);
  clearLine(process.stderr, 0);
}

/** The width of the bar without details, and its width when details are shown next to it. */
const BAR_COLUMNS = 40;
const SHORT_BAR_COLUMNS = 10;

/**
 * The width of the fixed parts of the progress line, such as the percentage and the elapsed time.
 */
const FIXED_COLUMNS = 22;

/**
 * Shows the progress of some work until the returned bar is stopped.
 * @param total The final value of `done`, or `null` if it is unknown, in which case a count
 * replaces the bar.
 * @param done Returns the amount of completed work. It is called about ten times per second.
 * @param details Returns extra information, most important first. Entries that do not fit the
 * terminal are omitted.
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
    // The command handles Ctrl-C itself, because it must close the cluster before it exits.
    gracefulExit: false,
    forceRedraw: true,
  });
  let startMs: number | undefined;
  const timer = setInterval(() => {
    startMs ??= performance.now() - INTERVAL_MS;
    if (shown === bar) bar.update(done(), payload());
    else if (shown === null && performance.now() - startMs > SHOW_AFTER_MS) {
      bar.start(total ?? 0, done(), payload());
      // `cli-progress` would count the elapsed time from now, but the work started earlier.
      Object.assign(bar, { startTime: Date.now() - (performance.now() - startMs) });
      shown = bar;
    }
  }, INTERVAL_MS);
  const stop = () => {
    clearInterval(timer);
    if (shown !== bar) return;
    // `cli-progress` erases the bar at the terminal's saved cursor position. That position is saved
    // again here, because lines may have been printed since the bar first appeared.
    process.stderr.write(SAVE_CURSOR);
    bar.stop();
    shown = null;
  };
  return { stop, [Symbol.dispose]: stop };
}

/** Shows the progress of copying a cluster, which the caller passes to `onProgress`. */
export function showCopyProgress(label: string): ProgressBar & {
  onProgress(progress: { readonly copiedBytes: number; readonly totalBytes: number }): void;
} {
  let percentage = 0;
  return {
    ...showProgress(label, 100, () => percentage),
    onProgress({ copiedBytes, totalBytes }) {
      percentage = Math.floor((100 * copiedBytes) / Math.max(1, totalBytes));
    },
  };
}

/** Joins as many parts as fit into `columns`, with two spaces before each. */
export function fitParts(parts: readonly string[], columns: number): string {
  let text = '';
  for (const part of parts) {
    if (text.length + 2 + part.length > columns) break;
    text += `  ${part}`;
  }
  return text;
}
