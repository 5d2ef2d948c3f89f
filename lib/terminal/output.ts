/**
 * The output of a command, which is either a human-readable report or, with `--json`, one JSON
 * object. Warnings and status messages go to stderr in both cases.
 *
 * Invariant: no control character other than a line feed or a tab is printed, so that stored keys,
 * values and names cannot control the terminal.
 */
import { clearProgress } from './progress.ts';

export { formatCount, plural } from '../core/base/format-count.ts';

export interface Output {
  readonly isJson: boolean;
  /** Prints a line of the report to stdout. It does nothing with `--json`. */
  say(line?: string): void;
  /** Prints a warning or status message to stderr. */
  remark(line: string): void;
  /** Prints the command's result as JSON, and does nothing without `--json`. Call it only once. */
  result(value: object): void;
}

export function createOutput(isJson: boolean): Output {
  return {
    isJson,
    say: (line = '') => {
      if (isJson) return;
      clearProgress();
      process.stdout.write(`${printableLines(line)}\n`);
    },
    remark: (line) => {
      clearProgress();
      process.stderr.write(`${printableLines(line)}\n`);
    },
    result: (value) => {
      if (isJson) process.stdout.write(`${printable(JSON.stringify(value))}\n`);
    },
  };
}

/**
 * Replaces control characters, line separators and bidirectional overrides with JSON escapes, such
 * as `\u001b`. A line of JSON keeps its meaning.
 */
export function printable(text: string): string {
  const escaped = (one: string) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return text.replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, escaped);
}

/** Works like {@link printable}, but keeps line feeds and tabs. */
function printableLines(text: string): string {
  return text.replace(/[^\n\t]+/g, printable);
}

/**
 * Formats rows as aligned lines. The first column is left-aligned, and the others are
 * right-aligned.
 */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) {
      widths[column] = Math.max(widths[column] ?? 0, cell.length);
    }
  }
  return rows.map((row) =>
    row
      .map((cell, column) =>
        column === 0 ? cell.padEnd(widths[column]!) : cell.padStart(widths[column]!),
      )
      .join('  ')
      .trimEnd(),
  );
}

/**
 * Formats milliseconds with up to three significant digits, and with at most the three decimal
 * places that are measured.
 */
export function formatMs(ms: number): string {
  if (ms > 0 && ms < 0.1) return ms.toFixed(3);
  return ms >= 100 ? ms.toFixed(0) : ms >= 10 ? ms.toFixed(1) : ms.toFixed(2);
}

/** Rounds a value to `digits` decimal places, to keep JSON output readable. */
export function round(value: number, digits: number): number {
  return Math.round(value * 10 ** digits) / 10 ** digits;
}
