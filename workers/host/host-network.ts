/**
 * The simulated faults of links, and the observers of messages, for all threads. Both are set up
 * again in a thread that starts again.
 */

import type { HostMemory } from '../../lib/api/client/host-memory.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import { Network } from '../../lib/core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import type { ThreadNotice } from '../transport/thread-messages.ts';
import type { Thread, ThreadFleet } from './thread-fleet.ts';

interface Observer {
  readonly filter: VerdictFilter;
  readonly listener: (event: VerdictEvent) => void;
}

export class HostNetwork {
  private readonly memory: HostMemory;
  private readonly threads: ThreadFleet;
  /**
   * This network delivers nothing. It keeps the commands that are in force, for threads that start
   * later.
   */
  private readonly network: Network;
  private readonly observers = new Map<number, Observer>();
  private nextObserver = 1;

  constructor(seed: number, memory: HostMemory, threads: ThreadFleet) {
    this.network = new Network({ seed, heldCountMax: 1 });
    this.memory = memory;
    this.threads = threads;
  }

  /** The commands that a new thread has to be told. */
  standingCommands(): NetworkCommand[] {
    return this.network.standingCommands();
  }

  onThreadStarted(thread: Thread): void {
    for (const [id, { filter }] of this.observers) {
      this.threads.notify(thread, [], 'observeNetwork', id, filter);
    }
  }

  async apply(command: NetworkCommand): Promise<void> {
    this.network.apply(command, 0, () => {});
    this.updateMemory();
    await this.threads.notifyAll('applyNetwork', command);
  }

  async observe(
    filter: VerdictFilter,
    listener: (event: VerdictEvent) => void,
  ): Promise<() => Promise<void>> {
    const id = this.nextObserver++;
    this.observers.set(id, { filter, listener });
    this.updateMemory();
    await this.threads.notifyAll('observeNetwork', id, filter);
    return async () => {
      this.observers.delete(id);
      this.updateMemory();
      await this.threads.notifyAll('unobserveNetwork', id);
    };
  }

  /**
   * Clients may read shared memory instead of sending messages. While links have faults or
   * observers they must not.
   */
  private updateMemory(): void {
    this.memory.setWatched(this.observers.size > 0 || !this.network.isQuiet);
  }

  onVerdicts({ id, events }: Extract<ThreadNotice, { type: 'verdicts' }>): void {
    const observer = this.observers.get(id);
    if (observer === undefined) return;
    // Each event has a microtask of its own: if the listener throws, the others still reach it.
    for (const event of events) {
      queueMicrotask(() => {
        if (this.observers.has(id)) observer.listener(event);
      });
    }
  }
}
