/**
 * The output of a command: a report for people, or with `--json` one JSON object. Remarks go to
 * stderr in both cases.
 */
import { clearProgress } from './progress.ts';

export interface Output {
  readonly isJson: boolean;
  /** Prints a line of the report. Does nothing with `--json`. */
  say(line?: string): void;
  /** Prints a line on stderr. */
  remark(line: string): void;
  /** Prints the result as JSON. Does nothing without `--json`. Call it once. */
  result(value: object): void;
}

export function createOutput(isJson: boolean): Output {
  return {
    isJson,
    say: (line = '') => {
      if (isJson) return;
      clearProgress();
      process.stdout.write(`${line}\n`);
    },
    remark: (line) => {
      clearProgress();
      process.stderr.write(`${line}\n`);
    },
    result: (value) => {
      if (isJson) process.stdout.write(`${JSON.stringify(value)}\n`);
    },
  };
}

/** Pads the cells of a table. The first column is aligned to the left, the others to the right. */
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

/** Formats 1234567 as `1,234,567`. */
export function formatCount(count: number): string {
  return Math.round(count).toLocaleString('en-US');
}

/** Formats milliseconds with three significant digits, but no more than the three after the point that are measured. */
export function formatMs(ms: number): string {
  if (ms > 0 && ms < 0.1) return ms.toFixed(3);
  return ms >= 100 ? ms.toFixed(0) : ms >= 10 ? ms.toFixed(1) : ms.toFixed(2);
}

/** Rounds to `digits` digits after the point, for JSON that is easy to read. */
export function round(value: number, digits: number): number {
  return Math.round(value * 10 ** digits) / 10 ** digits;
}

/** Formats a number of things: `1 line`, `2 lines`. */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}
