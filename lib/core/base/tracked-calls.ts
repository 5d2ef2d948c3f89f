/** Follows the calls that have several steps, so that `close({ drain: true })` can wait for them. */
import { Barrier, Latch } from './latch.ts';

export class TrackedCalls extends Barrier {
  /** Returns a promise that settles as the call does. */
  track<Result>(call: Promise<Result>): Promise<Result> {
    const settled = new Latch();
    this.add(settled);
    return call.then(
      (result) => {
        settled.release();
        return result;
      },
      (error) => {
        settled.release();
        throw error;
      },
    );
  }
}
