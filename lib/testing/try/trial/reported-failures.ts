/**
 * The files in which the hooks for Mocha and pytest report failed tests, one JSON object per line.
 * Each process has its own file in the run's directory.
 */
import fs from 'node:fs';
import path from 'node:path';

export interface TestFailure {
  readonly test: string;
  /** The error on one line. */
  readonly error: string;
  /** The error with its details, such as a stack trace. */
  readonly text: string;
}

const ENDING = '.failures';
const TEXT_LENGTH_MAX = 10_000;

/** Appends a failure to this process's file. It never throws. */
export function writeFailure(directory: string, { test, error, text }: TestFailure): void {
  const [first = ''] = error.slice(0, TEXT_LENGTH_MAX).split('\n');
  const line = JSON.stringify({ test, error: first, text: text.slice(0, TEXT_LENGTH_MAX) });
  try {
    fs.appendFileSync(path.join(directory, `${process.pid}${ENDING}`), `${line}\n`);
  } catch {
    // The process has outlived its run.
  }
}

export function readFailures(directory: string): TestFailure[] {
  return fs
    .readdirSync(directory)
    .filter((name) => name.endsWith(ENDING))
    .flatMap((name) => {
      // A process that was killed may have left an incomplete last line.
      const lines = fs.readFileSync(path.join(directory, name), 'utf8').split('\n').slice(0, -1);
      return lines.map((line) => JSON.parse(line) as TestFailure);
    });
}
