/**
 * The high-water mark: the number of the last commit, in a small file beside the store's. A store
 * that finds fewer commits than the mark says knows that it has lost some.
 *
 * The mark is synced only when the store is opened and closed, so a loss of power may leave any
 * older mark since then.
 */
import type { Prng } from '../../core/base/prng.ts';
import type { HighWaterMark } from '../../core/store/opening.ts';

/** Marks that were written one after the other in one incarnation. */
interface MarkRun {
  readonly incarnation: number;
  readonly firstNumber: number;
  lastNumber: number;
}

export class SimulatedMarkFile {
  /** Every mark that may be on the disk. The first one of the first run was synced. */
  private runs: MarkRun[] = [];

  /** @param mark A mark that was synced; `null` if there is none */
  constructor(mark: HighWaterMark | null) {
    if (mark !== null) this.write(mark.commitNumber, mark.incarnation);
  }

  get stored(): HighWaterMark | null {
    const last = this.runs.at(-1);
    return last === undefined
      ? null
      : { commitNumber: last.lastNumber, incarnation: last.incarnation };
  }

  write(commitNumber: number, incarnation: number): void {
    const last = this.runs.at(-1);
    if (last?.incarnation === incarnation && last.lastNumber <= commitNumber) {
      last.lastNumber = commitNumber;
    } else {
      this.runs.push({ incarnation, firstNumber: commitNumber, lastNumber: commitNumber });
    }
  }

  sync(): void {
    const { stored } = this;
    this.runs = [];
    if (stored !== null) this.write(stored.commitNumber, stored.incarnation);
  }

  losePower(random: Prng): void {
    if (this.runs.length === 0) return;
    const { incarnation, firstNumber, lastNumber } = random.pick(this.runs);
    this.runs = [];
    this.write(firstNumber + random.int(lastNumber - firstNumber + 1), incarnation);
  }
}
