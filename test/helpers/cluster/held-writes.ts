/** Keeps the deferred writes of maps from leaving by themselves, so that a test can read while only intents have them. */
import { INTENT_PREFIX } from '../../../lib/core/base/address.ts';
import type { LocatedWrite } from '../../../lib/maps/contract/format/item.ts';
import { DeferredWrites } from '../../../lib/maps/sequencer/intents/deferred-writes.ts';

type Schedule = (
  this: Queues,
  write: LocatedWrite,
  queue: Set<LocatedWrite>,
  delayMs: number,
) => void;

interface Queues {
  readonly waiting: Set<LocatedWrite>;
}

export interface HeldWrites extends Disposable {
  /** The number of items and index entries that nothing has flushed yet. Intents are removed at any time. */
  readonly count: number;
}

/** Holds the writes of all sequencers of this thread, so the test must be serial. A flush still sends them. */
export function holdDeferredWrites(): HeldWrites {
  const prototype = DeferredWrites.prototype as unknown as {
    schedule: Schedule;
    beginCommit(): void;
    endCommit(): void;
  };
  const { schedule, beginCommit, endCommit } = prototype;
  const queues = new Set<Set<LocatedWrite>>();
  prototype.schedule = function (write, queue, delayMs) {
    if (queue === this.waiting) queues.add(queue.add(write));
    else schedule.call(this, write, queue, delayMs);
  };
  prototype.beginCommit = () => {};
  prototype.endCommit = () => {};
  return {
    get count() {
      const writes = [...queues].flatMap((queue) => [...queue]);
      return writes.filter(({ location }) => !location.recordKey.startsWith(INTENT_PREFIX)).length;
    },
    [Symbol.dispose]() {
      Object.assign(prototype, { schedule, beginCommit, endCommit });
    },
  };
}
