/**
 * Buffers the verdicts of the simulated network (deliver, delay, drop and so on) for its observers,
 * and passes them on after each turn.
 */

import type { Network } from '../../lib/core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';

/**
 * The maximum number of verdicts (reports of what the simulated network did with a message) per
 * turn and observer. Further ones are dropped, so that observing cannot exhaust memory.
 */
const VERDICT_COUNT_MAX = 10_000;

interface Observer {
  readonly events: VerdictEvent[];
  readonly end: () => void;
}

export class VerdictCollector {
  private readonly network: Network;
  private readonly observers = new Map<number, Observer>();

  constructor(network: Network) {
    this.network = network;
  }

  add(id: number, filter: VerdictFilter): void {
    const events: VerdictEvent[] = [];
    const end = this.network.observe(filter, (event) => {
      if (events.length < VERDICT_COUNT_MAX) events.push(event);
    });
    this.observers.set(id, { events, end });
  }

  remove(id: number): void {
    this.observers.get(id)?.end();
    this.observers.delete(id);
  }

  /**
   * Calls `notify` for each observer with what the simulated network has done with each message
   * since the last call.
   */
  send(notify: (id: number, events: readonly VerdictEvent[]) => void): void {
    for (const [id, { events }] of this.observers) {
      if (events.length > 0) notify(id, events.splice(0));
    }
  }
}
