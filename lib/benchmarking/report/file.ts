/**
 * Writes the HTML report of `ringlet bench --out` to a file. An earlier report is overwritten, but
 * any other existing file is rejected.
 */

import { accessSync, closeSync, constants, openSync, readSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { quote } from '../../core/errors.ts';
import { asInput } from '../../terminal/exit.ts';
import { writeOutputFile } from '../../terminal/output-file.ts';
import { REPORT_MARK } from './page.ts';

/** The number of bytes at the start of a file that are searched for the report's marker. */
const HEAD_BYTES = 1024;

const REPORT_ADVICE = 'Pass --out the name of a new file in a writable directory.';

/**
 * Checks that the report can be written. Call this before the benchmark, so that its results are
 * not lost.
 * @param mark The text by which an earlier report is recognized.
 * @throws {InputError} if the path is not writable, or names a file that is not a report
 */
export function checkReportFile(
  file: string,
  mark: string = REPORT_MARK,
  kind = 'a benchmark report',
): void {
  asInput(
    `Cannot write the report to ${quote(file)}`,
    () => {
      if (/^$|[/\\]$/.test(file)) throw new Error('the path has no file name');
      const found = statSync(file, { throwIfNoEntry: false });
      accessSync(found === undefined ? dirname(file) : file, constants.W_OK);
      if (found?.isDirectory() === true) throw new Error('the path is a directory');
      if (found?.isFile() === true && found.size > 0 && !readHead(file).includes(mark)) {
        throw new Error(`the file exists and is not ${kind}`);
      }
    },
    REPORT_ADVICE,
  );
}

/** @throws {InputError} if the report cannot be written */
export function writeReportFile(file: string, text: string): void {
  writeOutputFile(file, text, { advice: REPORT_ADVICE });
}

function readHead(file: string): string {
  const descriptor = openSync(file, 'r');
  try {
    const bytes = Buffer.alloc(HEAD_BYTES);
    return bytes.toString('utf8', 0, readSync(descriptor, bytes));
  } finally {
    closeSync(descriptor);
  }
}
