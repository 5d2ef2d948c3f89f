/** Lines that an import cannot use: the first one ends it, or all are left out and counted. */
import { problemOf } from '../../core/errors.ts';
import type { Output } from '../../terminal/output.ts';

/** Further lines are counted, but not printed. */
const NAMED_COUNT_MAX = 20;

export class BadLines {
  count = 0;
  /** False: the first such line ends the import. */
  readonly areLeftOut: boolean;
  private readonly output: Output;

  constructor(output: Output, areLeftOut: boolean) {
    this.output = output;
    this.areLeftOut = areLeftOut;
  }

  /** @param error Names the line. */
  add(error: Error): void {
    if (!this.areLeftOut) throw error;
    if (++this.count <= NAMED_COUNT_MAX) this.output.remark(problemOf(error));
  }
}
