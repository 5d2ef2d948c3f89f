/**
 * Limits the calls of another thread or process that wait in the host for the lock of one item. Each of them keeps that
 * lock for a round trip to its callback, so a long queue there would outlast the default timeout on a busy host. The
 * others wait in their client, where that timeout has not started. Calls that only wait for their commit do not count.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import { Latch } from '../../../core/base/latch.ts';
import type { Call } from './call.ts';

const WAITING_COUNT_MAX = 4;
/** Consecutive changes of a single item share a round trip, so more of them may wait. */
const CHAINED_COUNT_MAX = 256;
/** On slow links, the waiting calls must read their items together. */
const SLOW_COUNT_MAX = 256;

export class LockWaiters {
  /** The number of calls that have had to wait here, and whose callbacks have not run yet. */
  heldCount = 0;
  /** The `decided` latches of the last calls on each item. */
  private readonly recent = new InFlightMap<RecordKey, Latch[]>();

  /** Returns the latch that the call must release once its callback has run, or it has ended. */
  add(call: Call, hasSlowLinks: boolean): Latch {
    const { recent } = this;
    const fastCountMax = call.items.length > 1 ? WAITING_COUNT_MAX : CHAINED_COUNT_MAX;
    const countMax = hasSlowLinks ? SLOW_COUNT_MAX : fastCountMax;
    const decided = new Latch();
    for (const { recordKey } of call.items) {
      const latches = recent.get(recordKey) ?? [];
      decided.follow(latches.at(-1));
      while (latches.length >= countMax) call.ready.follow(latches.shift());
      latches.push(decided);
      recent.set(recordKey, latches);
    }
    const heldCount = Number(call.ready.isBlocked);
    this.heldCount += heldCount;
    decided.onOpen = () => {
      this.heldCount -= heldCount;
      for (const { recordKey } of call.items)
        if (recent.get(recordKey)?.at(-1) === decided) recent.delete(recordKey);
    };
    return decided;
  }
}
