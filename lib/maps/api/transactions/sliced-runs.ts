/**
 * Runs the callback of a large transaction, and yields to the event loop while it decodes and encodes
 * the items. The callback itself is never interrupted.
 *
 * Invariant: a run calls no application code once the transaction has ended or a later run has started.
 * Both can happen between two slices if the sequencer is in another thread or process.
 */
import type { Timing } from '../../../core/base/time.ts';
import { TimeSlices } from '../../../core/base/time-slices.ts';
import type { Item } from '../../contract/format/item.ts';
import type { Decision, NewValue } from '../../contract/store/item-change.ts';

/** The steps of one run of a transaction's callback, in the order in which they must be called. */
export interface Run {
  readonly decode: (item: Item, index: number) => void;
  readonly call: () => void;
  /** Returns `null` if the item needs no write. */
  readonly encode: (item: Item, index: number) => NewValue | null;
}

export class SlicedRuns {
  private readonly time: Timing;
  private current: Run | null = null;

  constructor(time: Timing) {
    this.time = time;
  }

  /** Starts a run, and stops the previous one. A run that is stopped leaves all items unchanged. */
  async start(run: Run, found: readonly Item[]): Promise<Decision> {
    const { time } = this;
    const decision: (NewValue | null)[] = [];
    const steps = [
      ...found.map((item, index) => () => run.decode(item, index)),
      run.call,
      ...found.map((item, index) => () => decision.push(run.encode(item, index))),
    ];
    this.current = run;
    const slices = new TimeSlices(time);
    for (const step of steps) {
      if (!slices.admit()) {
        await time.sleep(0);
        if (this.current !== run) return found.map(() => null);
        slices.restart();
      }
      step();
    }
    return decision;
  }

  stop(): void {
    this.current = null;
  }
}
