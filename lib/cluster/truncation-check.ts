/**
 * Checks that an import receives each full export in its input completely. Lines outside a full
 * export, such as those of a plain one, cannot be checked.
 */

import { RingletError } from '../core/errors.ts';
import type { BoundaryLine } from './metadata-line.ts';

export class TruncationCheck {
  /** The number of lines since the first line of a full export, or `null` outside of one. */
  private lineCount: number | null = null;

  get isInFullExport(): boolean {
    return this.lineCount !== null;
  }

  /** Counts a line that is neither blank nor a boundary, even if it is invalid. */
  onLine(): void {
    if (this.lineCount !== null) this.lineCount++;
  }

  /** Returns an error if the boundary shows that lines are missing. */
  onBoundary(boundary: BoundaryLine): RingletError | null {
    const { lineCount } = this;
    this.lineCount = boundary.kind === 'begin' ? 0 : null;
    if (boundary.kind === 'begin')
      return lineCount === null ? null : incomplete('another export begins before its last line');
    if (lineCount === null) return incomplete('its first line is missing');
    if (lineCount === boundary.lineCount) return null;
    const problem = `The export is incomplete or was edited: its line count is ${lineCount} instead of ${boundary.lineCount}`;
    const advice =
      'Export the data again. If you added or removed lines on purpose, also remove the first and the last line.';
    return new RingletError('RINGLET_LINE_INVALID', problem, { advice });
  }

  /** Returns an error if the input ends within a full export. */
  onEnd(): RingletError | null {
    return this.lineCount === null ? null : incomplete('the input ends before its last line');
  }
}

function incomplete(reason: string): RingletError {
  return new RingletError('RINGLET_LINE_INVALID', `The export is incomplete, because ${reason}`, {
    advice: 'Check that the export succeeded and was copied completely. Then import it again.',
  });
}
