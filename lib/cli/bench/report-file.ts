/**
 * The file of the report. An earlier report is replaced, and any other file is refused.
 */

import {
  accessSync,
  closeSync,
  constants,
  openSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { quote } from '../../core/errors.ts';
import { asInput } from '../../terminal/exit.ts';
import { REPORT_MARK } from './report.ts';

/** The mark is among the first bytes. */
const HEAD_BYTES = 1024;

const REPORT_ADVICE = 'Pass --out the name of a new file in a writable directory.';

/** Called before the measurement, since it would be a pity to fail after it. @throws {InputError} */
export function checkReportFile(file: string): void {
  asInput(
    `Cannot write the report to ${quote(file)}`,
    () => {
      if (/^$|[/\\]$/.test(file)) throw new Error('the path has no file name');
      const found = statSync(file, { throwIfNoEntry: false });
      accessSync(found === undefined ? dirname(file) : file, constants.W_OK);
      if (found?.isDirectory() === true) throw new Error('the path is a directory');
      if (found?.isFile() === true && found.size > 0 && !readHead(file).includes(REPORT_MARK)) {
        throw new Error('the file exists and is not a benchmark report');
      }
    },
    REPORT_ADVICE,
  );
}

/** @throws {InputError} */
export function writeReportFile(file: string, text: string): void {
  asInput(
    `Cannot write the report to ${quote(file)}`,
    () => writeFileSync(file, text),
    REPORT_ADVICE,
  );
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
