/**
 * Starts the host's threads and nodes, and stops them when the host closes or loses its directory.
 *
 * Invariant: the progress of the nodes is saved at shutdown only if this host has opened the cluster
 * and still owns its directory.
 */

import type { ActorAddress } from '../../lib/core/base/address.ts';
import { threadCountOf } from '../../lib/core/config/cluster-config.ts';
import { decodeError } from '../../lib/core/error-serialization.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import type { HostCloseOptions, RestoredBackup } from '../../lib/core/runtime/host.ts';
import { removeAbandonedDirectories } from '../storage/directory/held-directory.ts';
import { virtualHost } from '../system/virtual-host.ts';
import { CloseReporter } from './close-reporter.ts';
import { haveEqualReplicas } from './equal-replicas.ts';
import { startNodes, unverifiedDataWarning } from './first-start.ts';
import { watchForForgottenClose } from './forgotten-close.ts';
import type { HostComponents } from './host-components.ts';
import { isKnownToMembers } from './host-ring.ts';

export class HostLifecycle {
  /** Describes the backup from which the nodes have started, if there is one. */
  restored: RestoredBackup | null = null;
  private readonly components: HostComponents;
  /** True once the cluster has opened, unless another process has taken its directory since. */
  private ownsDirectory = false;
  private closing: Promise<void> | null = null;
  private endWatch = () => {};

  constructor(components: HostComponents) {
    this.components = components;
  }

  async start(membership: MembershipState): Promise<void> {
    const { config, directory, phase, nodes, threads, supervisor, ring, disks, notices } =
      this.components;
    for (let index = 0; index < threadCountOf(config); index++) threads.start(index);
    const { addresses } = nodes;
    const started = await startNodes({
      addresses,
      ring: membership.ring,
      replication: config.replication,
      cover: directory.directories.cluster.cover,
      start: (address, peers) => supervisor.start(address, peers),
    });
    await threads.notifyAll('runNodes', supervisor.downNodes);
    if (notices.openError !== null) throw notices.openError;
    if (started.some((node) => 'isRestored' in node && node.isRestored))
      this.restored = { hasEqualReplicas: haveEqualReplicas(started, membership.ring) };
    const outcomeOf = (address: ActorAddress) => started[addresses.indexOf(address)];
    const warning = unverifiedDataWarning(directory.directories.cluster, outcomeOf);
    if (warning !== null) process.emitWarning(warning, { code: 'RINGLET_DATA_UNVERIFIED' });
    supervisor.saveProgress();
    if (config.dataDir !== null && virtualHost === null) directory.directories.renewFile();
    phase.current = 'open';
    this.ownsDirectory = true;
    const known = [...new Set(started.flatMap((node) => ('ring' in node ? [node.ring] : [])))];
    for (const [index, node] of started.entries()) {
      if ('error' in node) supervisor.onStartFailed(addresses[index]!, node.error);
    }
    // Nodes that no member knows are discarded. An earlier process added them, but died before it
    // asked the members to let them join.
    const unannounced = addresses.filter(
      (address) => !known.some((state) => isKnownToMembers(state, address)),
    );
    if (virtualHost === null) this.endWatch = watchForForgottenClose(() => this.countPorts());
    void directory.directories.lost.then(() => this.abandon());
    for (const state of known) ring.learn(state);
    notices.onOpened();
    await Promise.all([disks.begin(), ...unannounced.map((one) => ring.retire(one, 'departed'))]);
  }

  close(options?: HostCloseOptions): Promise<void> {
    this.components.phase.current = 'closed';
    this.closing ??= this.stopAll(options);
    return this.closing;
  }

  /**
   * The number of message ports that keep the process alive. Each thread has a control port, a
   * notice port, the port of its worker, and one port for each local client.
   */
  get portCount(): number {
    const { config, threads, clients } = this.components;
    // An inline thread has both ends of the control channel in this thread, and needs no client
    // ports.
    const portCount = config.threads === 0 ? 3 : 3 + clients.localCount;
    return threads.running.length * portCount;
  }

  /**
   * Returns {@link portCount}, or 0 while the cluster is in use by a watch, a ring listener or a
   * remote client.
   */
  private countPorts(): number {
    const { clients, ring } = this.components;
    const isWatched = (clients.items?.watchCount ?? 0) > 0;
    const isAwaited = ring.listenerCount > 0 || clients.remoteCount > 0 || isWatched;
    return isAwaited ? 0 : this.portCount;
  }

  /**
   * Stops the nodes as a crash would, without any further writes, because another process has taken
   * over their files.
   */
  private async abandon(): Promise<void> {
    const { phase, nodes, threads, disks, notices } = this.components;
    if (phase.current === 'closed') return;
    const problem = 'another process has taken the data folder';
    for (const { address } of nodes.staying) notices.onStatus(address, 'down', problem);
    phase.current = 'closed';
    this.ownsDirectory = false;
    disks.stop();
    const ends = threads.running.map(({ runner }) => runner.end(new Error(problem)));
    this.closing = Promise.all(ends).then(() => this.stopAll());
    await this.closing.catch(() => {});
  }

  private async stopAll(options: HostCloseOptions = {}): Promise<void> {
    const {
      config,
      directory,
      memory,
      nodes,
      threads,
      clients,
      supervisor,
      ring,
      disks,
      notices,
      backups,
    } = this.components;
    const { flush = config.flushOnClose, onProgress = () => {} } = options;
    // Injected delays must not prolong the shutdown.
    for (const address of nodes.addresses) void supervisor.slowDisk(address, 0);
    this.endWatch();
    ring.callListeners();
    clients.close();
    try {
      const abort = backups.awaitAbort();
      // The threads must keep running until a backup has aborted its copying.
      if (abort !== null) await abort;
      const savesProgress = this.ownsDirectory && (disks.isActive || config.dataDir !== null);
      if (disks.isActive) await disks.end();
      else if (savesProgress) await disks.pollNodes();
      const withState = supervisor.nodesWithState;
      const reporter = new CloseReporter(threads.running.length, onProgress);
      notices.closeReporter = reporter;
      const { closed, errors } = await threads.stopAll(flush);
      // Polls skip busy threads, and an outdated commit in `cluster.json` would hide a rollback.
      const closedNodes = supervisor.onClosed(closed);
      const { directories } = directory;
      // Stores also fail to close if their directory has been replaced, which must stay unchanged.
      if (
        savesProgress &&
        (errors.length === 0 || (closedNodes.length > 0 && !directories.mayBeReplaced))
      ) {
        supervisor.saveProgress(errors.length === 0 ? withState : closedNodes);
        await directories.saved();
      }
      if (errors.length > 0) throw decodeError(errors[0]!);
      reporter.finish();
    } catch (error) {
      // A store that fails to close in a temporary directory is not an error, because the directory
      // is about to be removed. Such a failure can occur if a system cleanup job has deleted an
      // idle node's files.
      const isTemporary = config.dataDir === null;
      if (!isTemporary || !isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    } finally {
      memory.close();
      directory.close();
      // Abandoned temporary directories are also removed on close, because a short-lived
      // application may exit before the cleanup that was scheduled when it opened the cluster.
      if (config.dataDir === null && virtualHost === null) void removeAbandonedDirectories();
    }
  }
}
