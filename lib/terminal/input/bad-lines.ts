/**
 * Handles the invalid lines of an import. The first one aborts the import, unless `--skip-bad` is
 * set, in which case they are skipped and counted.
 */
import { adviceOf, isRingletError, problemOf } from '../../core/errors.ts';
import type { Output } from '../output.ts';

/** The maximum number of invalid lines that are printed. The rest are only counted. */
const NAMED_COUNT_MAX = 20;

export class BadLines {
  count = 0;
  /** True if invalid lines are skipped. Otherwise, the first one aborts the import. */
  readonly areSkipped: boolean;
  private readonly output: Output;

  constructor(output: Output, areSkipped: boolean) {
    this.output = output;
    this.areSkipped = areSkipped;
  }

  /**
   * Counts and prints an invalid line, or throws its error if invalid lines are not skipped.
   * @param error An error whose message identifies the line.
   */
  add(error: Error): void {
    if (!this.areSkipped) throw error;
    if (++this.count > NAMED_COUNT_MAX) return;
    // An oversized value is the one problem that an option fixes, so its advice is printed too.
    const advice = isRingletError(error.cause, 'RINGLET_VALUE_TOO_LARGE') && adviceOf(error.cause);
    this.output.remark(advice ? `${problemOf(error)}. ${advice}` : problemOf(error));
  }
}
