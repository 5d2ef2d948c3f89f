/**
 * Handles the notices and exits of the host's threads, and reports each change of a node's status.
 *
 * Invariant: when a thread exits, its nodes are reported as down everywhere before their callers'
 * deadlines, and they are restarted with the thread.
 */

import type { NodeStatus } from '../../lib/client/node-health.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { decodeError } from '../../lib/core/error-serialization.ts';
import type { RingletError } from '../../lib/core/errors.ts';
import { setImmediate } from '../system/host-time.ts';
import type { ThreadNotice } from '../transport/thread-messages.ts';
import type { CloseReporter } from './close-reporter.ts';
import { isDiskError } from './first-start.ts';
import type { HostClients } from './host-clients.ts';
import type { HostCorruption } from './host-corruption.ts';
import type { HostDisks } from './host-disks.ts';
import type { HostNetwork } from './host-network.ts';
import type { HostRing } from './host-ring.ts';
import type { HostParts } from './host-state.ts';
import type { NodeSupervisor } from './node-supervisor.ts';
import type { StoreMigrations } from './store-migrations.ts';

interface HostNoticesOptions extends HostParts {
  readonly network: HostNetwork;
  readonly clients: HostClients;
  readonly supervisor: NodeSupervisor;
  readonly ring: HostRing;
  readonly disks: HostDisks;
  readonly corruption: HostCorruption;
  readonly migrations: StoreMigrations;
}

type NodeFailure = Extract<ThreadNotice, { type: 'node-failed' }>;

export class HostNotices {
  /** The first error of a thread or node while the host was opening. */
  openError: Error | null = null;
  storeFailureCount = 0;
  /** Receives the progress of the threads while the host is closing. */
  closeReporter: CloseReporter | null = null;
  private readonly options: HostNoticesOptions;
  private readonly failedEarly: NodeFailure[] = [];

  constructor(options: HostNoticesOptions) {
    this.options = options;
  }

  onThreadEnded(index: number, cause: RingletError, willRestart: boolean): void {
    const { phase, threads, clients, supervisor } = this.options;
    if (phase.current === 'opening') this.openError ??= cause;
    if (phase.current !== 'open') return;
    const restarted = supervisor.onThreadEnded(index, cause, willRestart);
    // Clients are detached only after the nodes are marked as down. A client without a port to a
    // node that is up would treat that node as overloaded.
    clients.notify({ type: 'detach', threadIndex: index });
    threads.notifyAll('detachThread', index);
    for (const address of restarted) supervisor.startInBackground(address);
  }

  onNotice(notice: ThreadNotice): void {
    const { network, ring, migrations } = this.options;
    if (notice.type === 'verdicts') {
      network.onVerdicts(notice);
    } else if (notice.type === 'low-factor') {
      this.options.clients.onLowFactor(notice.found);
    } else if (notice.type === 'rebuild') {
      migrations.report(notice.node, notice.progress);
    } else if (notice.type === 'closing') {
      this.closeReporter?.update(notice.threadIndex, notice.progress);
    } else if (notice.type === 'ring') {
      if (this.isCurrentNotice(notice)) ring.onNotice(notice);
    } else {
      // The node's last replies arrive through other ports and must be read first. This iteration of
      // the event loop may have polled those ports already, so the failure waits for the next one.
      setImmediate(() => setImmediate(() => this.onNodeFailed(notice)));
    }
  }

  /** Restarts the nodes whose stores failed while the host was opening. */
  onOpened(): void {
    for (const notice of this.failedEarly) this.onNodeFailed(notice);
  }

  private onNodeFailed(notice: NodeFailure): void {
    const { phase, supervisor } = this.options;
    if (!this.isCurrentNotice(notice)) return;
    if (notice.error.code === 'RINGLET_STORE_FAILED') this.storeFailureCount++;
    if (phase.current !== 'opening') {
      supervisor.onNodeFailed(notice);
    } else if (isDiskError(decodeError(notice.error))) {
      // The open succeeds, because a restart salvages a corrupt store and can read on a full disk.
      this.failedEarly.push(notice);
    } else {
      this.openError ??= decodeError(notice.error);
    }
  }

  /** True unless a notice is stale, which means that it predates the node's last start or stop. */
  private isCurrentNotice({ address, life }: { address: ActorAddress; life: number }): boolean {
    const { phase, nodes } = this.options;
    return phase.current !== 'closed' && nodes.find(address)?.life === life;
  }

  /**
   * Reports a node's new status to the clients, the application and the ring manager. The threads
   * already know it.
   */
  onStatus(member: ActorAddress, status: NodeStatus, reason: string | null): void {
    const { nodes, clients, corruption, ring, disks, onEvent } = this.options;
    const isExcluded = status !== 'up' && nodes.find(member)?.isExcluded === true;
    clients.notify({ type: 'member', member, status: isExcluded ? 'excluded' : status });
    if (status !== 'up') clients.clearCaches();
    if (reason === null) return;
    disks.onStatus();
    const type = status === 'up' ? 'up' : 'down';
    onEvent({ type, member, reason });
    if (type === 'up' && reason === 'salvaged') void corruption.watchRepair(member);
    // A node that is down no longer delays the removal of departed nodes.
    if (type === 'down') ring.onChanged();
  }
}
