/** Keeps the deferred writes of maps from leaving by themselves, so that a test can read while only intents have them. */
import { DeferredWrites } from '../../../lib/maps/sequencer/intents/deferred-writes.ts';

type Schedule = (this: Queues, write: object, queue: Set<object>, delayMs: number) => void;

interface Queues {
  readonly waiting: Set<object>;
}

export interface HeldWrites extends Disposable {
  /** The number of writes that nothing has flushed yet. */
  readonly count: number;
}

/** Holds the writes of all sequencers of this thread, so the test must be serial. A flush still sends them. */
export function holdDeferredWrites(): HeldWrites {
  const prototype = DeferredWrites.prototype as unknown as { schedule: Schedule; onIntent(): void };
  const { schedule, onIntent } = prototype;
  const queues = new Set<Set<object>>();
  prototype.schedule = function (write, queue, delayMs) {
    if (queue === this.waiting) queues.add(queue.add(write));
    else schedule.call(this, write, queue, delayMs);
  };
  prototype.onIntent = () => {};
  return {
    get count() {
      return [...queues].reduce((sum, { size }) => sum + size, 0);
    },
    [Symbol.dispose]() {
      Object.assign(prototype, { schedule, onIntent });
    },
  };
}
