/**
 * Distributes simulated link faults, the zones of nodes and message observers to all threads, and
 * reapplies them to a thread that restarts.
 */
import type { HostReadCaches } from '../../lib/client/host-read-caches.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import { Network, type NodeZones } from '../../lib/core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import type { RingMember } from '../../lib/core/ring/ring.ts';
import type { ThreadNotice } from '../transport/thread-messages.ts';
import type { Thread, ThreadFleet } from './thread-fleet.ts';

interface Observer {
  readonly filter: VerdictFilter;
  readonly listener: (event: VerdictEvent) => void;
}

export class HostNetwork {
  private readonly memory: HostReadCaches;
  private readonly threads: ThreadFleet;
  /**
   * A network that delivers no messages. It only tracks the active fault commands for threads that
   * start later.
   */
  private readonly network: Network;
  private readonly observers = new Map<number, Observer>();
  private nextObserver = 1;
  private readonly zoneLatencyMs: number;
  /** The zone of each node. It stays empty if there is no latency between zones. */
  zones: NodeZones = new Map();

  constructor(
    { seed, zoneLatencyMs }: ClusterConfig,
    memory: HostReadCaches,
    threads: ThreadFleet,
  ) {
    this.network = new Network({ seed, heldCountMax: 1, zoneLatency: { zoneLatencyMs } });
    this.zoneLatencyMs = zoneLatencyMs;
    this.memory = memory;
    this.threads = threads;
    this.updateMemory();
  }

  /** Tells the running threads the zone of each member, which is its rack. */
  setMembers(members: readonly RingMember[]): void {
    if (this.zoneLatencyMs === 0) return;
    this.zones = new Map(
      members.flatMap(({ address, rack }) => (rack === null ? [] : [[address, rack] as const])),
    );
    void this.threads.notifyAll('setZones', this.zones);
  }

  /** Returns the commands that reproduce the active faults on a new thread. */
  activeFaultCommands(): NetworkCommand[] {
    return this.network.activeFaultCommands();
  }

  onThreadStarted(thread: Thread): void {
    for (const [id, { filter }] of this.observers) {
      this.threads.notify(thread, [], 'observeNetwork', id, filter);
    }
  }

  /** @param onAccepted Called if the command is valid, before the threads apply it. */
  async apply(command: NetworkCommand, onAccepted: () => void): Promise<void> {
    this.network.apply(command, 0, () => {});
    this.updateMemory();
    onAccepted();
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
   * Tells clients whether links have faults, zone latency or observers, because direct requests
   * bypass the links. Traces are not such observers, because the client reports its direct requests to them.
   */
  private updateMemory(): void {
    this.memory.setLinkState(this.network.linkState);
    const observers = [...this.observers.values()];
    this.memory.setObserved(observers.some(({ filter }) => filter.isTraced !== true));
  }

  onVerdicts({ id, events }: Extract<ThreadNotice, { type: 'verdicts' }>): void {
    const observer = this.observers.get(id);
    if (observer === undefined) return;
    // Each event gets its own microtask, so that the other events are still delivered if the
    // listener throws.
    for (const event of events) {
      queueMicrotask(() => {
        if (this.observers.has(id)) observer.listener(event);
      });
    }
  }
}
