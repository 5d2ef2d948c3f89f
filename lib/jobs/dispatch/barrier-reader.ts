/**
 * Finds the barrier that blocks a claim. A barrier is a record that exists while the queue is
 * paused, or while a canceled job with the same id is still running.
 *
 * Barriers are read outside the claim's transaction, so that claims do not contend for them. That
 * is safe because the dispatcher saw the job before this read. If the job is canceled or removed
 * afterward, the claim finds that the job has changed.
 *
 * Beside the sequencer, the change feed reports a pause before `pause()` returns. The record's
 * absence is therefore cached there, and the claim of a job with a generated id needs no read.
 */
import { listenTo } from '../../maps/api/internal.ts';
import type { JobRef, JobStore } from '../job-store.ts';
import { barriersOf, heldKey, PAUSE_BARRIER } from '../leases-and-limiters.ts';

export class BarrierReader {
  private readonly store: JobStore<unknown>;
  private readonly isListening: boolean;
  /** The number of changes of the pause record. */
  private changeCount = 0;
  /** The value of `changeCount` at the start of the last read that found the queue not paused. */
  private unpausedCount = -1;

  constructor(store: JobStore<unknown>, signal: AbortSignal) {
    this.store = store;
    const options = { key: heldKey(PAUSE_BARRIER), signal };
    this.isListening = listenTo(store.held, options, () => this.changeCount++);
  }

  /** Returns the name of a barrier that blocks the job, or `undefined` if there is none. */
  async find(ref: JobRef): Promise<string | undefined> {
    const { changeCount } = this;
    const isUnpaused = this.isListening && this.unpausedCount === changeCount;
    const names = barriersOf(ref).filter((name) => name !== PAUSE_BARRIER || !isUnpaused);
    if (names.length === 0) return undefined;
    const records = await this.store.held.getMany(names.map(heldKey));
    const name = names.find((_, index) => records[index] !== undefined);
    if (name === undefined) this.unpausedCount = changeCount;
    return name;
  }
}
