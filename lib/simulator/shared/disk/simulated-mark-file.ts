/**
 * The simulated high-water mark: a small file next to the store that holds the number of the last
 * commit. A store that finds fewer commits than the mark knows that it has lost data.
 *
 * The mark is fsynced only when the store is opened or closed, so a power loss can revert it to any
 * value that was written since then.
 */
import type { Prng } from '../../../core/base/prng.ts';
import type { HighWaterMark } from '../../../core/store/opening.ts';

/**
 * A range of consecutive commit numbers that one incarnation of the store wrote to the high-water
 * mark file.
 */
interface MarkRun {
  readonly incarnation: number;
  readonly firstNumber: number;
  lastNumber: number;
}

export class SimulatedMarkFile {
  /**
   * Every value that a power loss could leave in the high-water mark file, as ranges of commit
   * numbers. The first value of the first range was fsynced.
   */
  private runs: MarkRun[] = [];

  /** @param mark The initial, durable high-water mark, or `null` if there is none. */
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
