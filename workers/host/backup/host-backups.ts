/** Takes the host's online backups (`cluster-backup.ts`), of which only one may run at a time. */

import { RingletError } from '../../../lib/core/errors.ts';
import type { BackupResult } from '../../storage/backup/writer/copy-writer.ts';
import { hostTime } from '../../system/host-time.ts';
import type { HostCorruption } from '../host-corruption.ts';
import type { HostDisks } from '../host-disks.ts';
import type { HostNotices } from '../host-notices.ts';
import type { HostRing } from '../host-ring.ts';
import type { HostParts } from '../host-state.ts';
import type { NodeSupervisor } from '../node-supervisor.ts';
import { type BackupHost, backUpCluster, type SnapshotOptions } from './cluster-backup.ts';

interface HostBackupsOptions extends HostParts {
  readonly supervisor: NodeSupervisor;
  readonly ring: HostRing;
  readonly disks: HostDisks;
  readonly corruption: HostCorruption;
  readonly notices: Pick<HostNotices, 'storeFailureCount'>;
}

export class HostBackups {
  private readonly options: HostBackupsOptions;
  /** The backup in progress, or `null`. */
  private running: Promise<BackupResult> | null = null;

  constructor(options: HostBackupsOptions) {
    this.options = options;
  }

  /** Implements `Cluster.backup`. */
  async backUp(name: string, options: SnapshotOptions): Promise<BackupResult> {
    const { config, phase, disks } = this.options;
    phase.checkNotClosed();
    if (config.durability === 'memory') {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        "backup(): a cluster with durability 'memory' has no files to copy",
        { advice: 'Use cluster.export() instead.' },
      );
    }
    if (this.running !== null) {
      throw new RingletError(
        'RINGLET_OVERLOADED',
        'backup(): another backup is already in progress',
        { advice: 'Wait for it to finish, then retry.' },
      );
    }
    disks.checkMayBackUp();
    this.running = backUpCluster(this.backupHost(), name, options);
    try {
      return await this.running;
    } catch (error) {
      // If the cluster was closed during the backup, the caller gets RINGLET_CLOSED instead of the
      // resulting error.
      phase.checkNotClosed();
      throw error;
    } finally {
      this.running = null;
    }
  }

  private backupHost(): BackupHost {
    const { config, directory, phase, nodes, threads, supervisor, corruption, ring, notices } =
      this.options;
    return {
      config,
      directory,
      phase,
      storeFailureCount: () => notices.storeFailureCount,
      nodes: () =>
        nodes.entries.map(([address, { id, threadIndex, life, startingLife, state }]) => ({
          address,
          id,
          threadIndex,
          life,
          isUp: state === 'up',
          isStarting: state !== 'up' && startingLife === life,
        })),
      controlOf: (threadIndex) => threads.get(threadIndex)?.control ?? null,
      callAll: async (name, ...parameters) => {
        phase.checkNotClosed();
        return threads.callAll(name, ...parameters);
      },
      members: () => ring.savedMembers(),
      canTolerateLossOf: (address) => supervisor.canTolerateLossOf(address),
      salvage: (address) =>
        corruption.salvage(address, 'a backup has found corruption in its files'),
    };
  }

  /**
   * Waits until a backup of a closed host has aborted its copying, and returns `null` if none is in
   * progress. The wait has a timeout, because the target disk may hang.
   */
  awaitAbort(): Promise<unknown> | null {
    if (this.running === null) return null;
    const late = hostTime.sleep(this.options.config.controlTimeoutMs, true);
    return Promise.race([this.running.catch(() => {}), late]);
  }
}
