/**
 * Online backup: takes a consistent snapshot of a running cluster. The backup has the records that a
 * crash at one instant would leave, from which a cluster can always recover. All stores
 * are copied as of that same instant. Otherwise a record that one node handed to another could be
 * missing from both.
 *
 * 1. Each thread flushes and copies the stores of its nodes between its turns.
 * 2. All threads pause briefly for the consistent cut. This takes milliseconds, regardless of the
 *    stores' size.
 * 3. The copied stores receive the commits up to the cut.
 * 4. `copy-writer.ts` verifies, closes and publishes the copy. If a store is corrupt, the backup is
 *    discarded, and its node checks and salvages its own files.
 */

import type { TreeChecksums } from '../../../actors/replica/partition-trees.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { invalidOption, readOptions } from '../../../lib/core/base/check.ts';
import type { ClusterConfig } from '../../../lib/core/config/cluster-config.ts';
import {
  checkAborted,
  isRingletError,
  messageOf,
  problemOf,
  RingletError,
} from '../../../lib/core/errors.ts';
import { sumStatus } from '../../storage/backup/stores/store-backups.ts';
import type { BackupResult } from '../../storage/backup/writer/copy-writer.ts';
import { CopyWriter } from '../../storage/backup/writer/copy-writer.ts';
import type { ClusterMembers } from '../../storage/directory/cluster-file.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import { copyClosedStore } from '../../storage/store/store-backup.ts';
import type { BackupProgress, CopyStatus } from '../../storage/store/store-files.ts';
import { hostTime } from '../../system/host-time.ts';
import type { ThreadApi } from '../../thread/node-thread.ts';
import type { Control } from '../../transport/control.ts';

/** The maximum number of attempts to pause all threads at the same time. */
const CUT_ATTEMPTS = 10;

/** The advice that identifies, also across processes, the error for lost records in intact files. */
export const REPAIR_ADVICE = 'Call `cluster.repair()`, then back up again.';

/** Options for `cluster.backup`. */
export interface BackupOptions {
  /**
   * The number of backups to retain. If it is set, the backup is written to a subdirectory of the
   * target that is named after the current time in UTC, and older backups of this cluster in the
   * target are deleted afterward. Backups that have been opened, backups of other clusters and all
   * other files are left alone.
   * @default the backup is written to the target itself, and nothing is deleted
   */
  readonly keep?: number | undefined;
  /** Aborts the backup and deletes the files that were copied so far. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called with the progress several times per second. If the callback throws, the backup fails
   * with that error.
   */
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined;
}

/** The backup options that the host handles. The caller handles `keep` by deleting old backups. */
export interface SnapshotOptions extends Omit<BackupOptions, 'keep'> {
  /**
   * True if the caller has already tried to repair the cluster. A backup with corrupt records or gaps
   * is then marked as such instead of being discarded.
   */
  readonly isLastAttempt?: boolean;
}

interface BackupNode {
  readonly address: ActorAddress;
  readonly id: string;
  readonly threadIndex: number;
  /** A counter that changes whenever the node starts or stops. */
  readonly life: number;
  readonly isUp: boolean;
  readonly isStarting: boolean;
}

/** The last commit of each store, and the membership, at the consistent cut. */
interface BackupCut {
  readonly commitNumbers: ReadonlyMap<ActorAddress, number>;
  readonly treeChecksums: ReadonlyMap<ActorAddress, TreeChecksums>;
  readonly members: ClusterMembers;
}

/** The interval at which a backup checks whether the nodes have finished starting. */
const START_POLL_MS = 10;

/** A function that makes control calls to one thread about the nodes that run on it. */
type ThreadCall = (control: Control<ThreadApi>, nodes: readonly BackupNode[]) => Promise<void>;

export interface BackupHost {
  readonly config: Pick<ClusterConfig, 'limits'>;
  readonly directory: DataDirectory;
  readonly phase: { checkNotClosed(): void };
  /** Returns how often nodes have stopped because of an error in their stores. */
  storeFailureCount(): number;
  nodes(): readonly BackupNode[];
  /**
   * Returns a thread's control port, or `null` if the thread has exited. A closing host keeps its
   * threads until the backup has finished.
   */
  controlOf(threadIndex: number): Control<ThreadApi> | null;
  /**
   * Calls a method on all threads (see `ThreadFleet.callAll`). @throws {RingletError}
   * RINGLET_CLOSED
   */
  callAll<Name extends keyof ThreadApi>(
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<Awaited<ReturnType<ThreadApi[Name]>>[]>;
  /** Returns the current members and ring in the form that `cluster.json` stores. */
  members(): ClusterMembers;
  /** Returns true if the other nodes have every acknowledged write of a node's partitions. */
  canTolerateLossOf(address: ActorAddress): Promise<boolean>;
  /** Makes a node verify its files, and salvage them if they are corrupt. */
  salvage(address: ActorAddress): Promise<void>;
}

/** Backs up a running cluster into the directory `name`. This implements `Cluster.backup`. */
export async function backUpCluster(
  host: BackupHost,
  name: string,
  options: SnapshotOptions,
): Promise<BackupResult> {
  const given = readOptions('backup option', options, {
    signal: true,
    onProgress: true,
    isLastAttempt: true,
  });
  if (typeof name !== 'string') {
    throw invalidOption('backup target', name, 'the path of a directory', 'RINGLET_DATADIR_NAME');
  }
  // A starting node counts as down, but its files must not be copied like those of a closed store.
  while (hasStartingNode(host, given.signal)) await hostTime.sleep(START_POLL_MS);
  const copy = new CopyWriter(name, host.directory.directories.cluster, {
    check: () => checkActive(host, given.signal),
    onProgress: given.onProgress,
    limits: host.config.limits,
  });
  const backup = new ClusterBackup(host, copy, given);
  const failureCount = host.storeFailureCount();
  try {
    return { path: copy.path, bytes: await backup.run() };
  } catch (error) {
    await backup.discard();
    const isCorrupt = isRingletError(error, 'RINGLET_STORE_CORRUPT');
    // A read or the scrub may find the corruption first, which interrupts the backup.
    const isPreempted = host.storeFailureCount() !== failureCount && given.isLastAttempt !== true;
    if (!isCorrupt && !isPreempted) {
      backup.checkNodes(error);
      throw error;
    }
    await backup.salvageSources();
    if (isCorrupt) throw error;
    const problem = 'backup(): the store of a node failed during the backup';
    throw new RingletError('RINGLET_STORE_CORRUPT', problem, {
      cause: error,
      advice: 'Run the backup again.',
    });
  }
}

/** @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED */
function checkActive(host: BackupHost, signal: AbortSignal | undefined): void {
  checkAborted('backup()', signal);
  host.phase.checkNotClosed();
}

function hasStartingNode(host: BackupHost, signal: AbortSignal | undefined): boolean {
  checkActive(host, signal);
  return host.nodes().some(({ isStarting }) => isStarting);
}

class ClusterBackup {
  private readonly host: BackupHost;
  private readonly copy: CopyWriter;
  private readonly options: SnapshotOptions;
  private readonly nodes: readonly BackupNode[];
  /** The nodes that are up, grouped by thread index. */
  private readonly running: ReadonlyMap<number, readonly BackupNode[]>;
  private readonly progress = new Map<number, CopyStatus>();
  /** The pending copy operations for the stores of nodes that are down. */
  private closedCopies: readonly Promise<void>[] = [];
  /** The nodes with corrupt pages or logs, and a description of the corruption. */
  private readonly corrupt = new Map<BackupNode, string>();

  constructor(host: BackupHost, copy: CopyWriter, options: SnapshotOptions) {
    this.host = host;
    this.copy = copy;
    this.options = options;
    this.nodes = host.nodes();
    const running = this.nodes.filter(({ isUp }) => isUp);
    this.running = Map.groupBy(running, ({ threadIndex }) => threadIndex);
  }

  /** Runs the backup, and returns the total size of the nodes' files in it, in bytes. */
  async run(): Promise<number> {
    await this.callThreads((control, nodes) => {
      const targets = nodes.map(({ address, id }) => [address, this.copy.filesOf(id)] as const);
      return control.call('beginBackup', new Map(targets));
    });
    const { directories } = this.host.directory;
    const stopped = this.nodes.filter(({ id, isUp }) => !isUp && directories.isReadable(id));
    // The store of a node that was just killed may still be closing.
    if (stopped.length > 0) await this.host.callAll('awaitStores');
    this.closedCopies = stopped.map((node) => this.copyClosed(node));
    await Promise.all([this.untilDone(), ...this.closedCopies]);
    const { commitNumbers, treeChecksums, members } = await this.cut();
    this.checkNodes();
    await this.callThreads((control) => control.call('finishBackup', commitNumbers));
    await this.untilDone();
    await Promise.all(this.end());
    const lostIds = await this.verify(treeChecksums);
    return this.copy.publish({ ...directories.cluster, ...members }, lostIds);
  }

  private async copyClosed(node: BackupNode): Promise<void> {
    try {
      await copyClosedStore(this.host.directory.filesOf(node.id), this.copy.filesOf(node.id));
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_STORE_CORRUPT')) throw error;
      this.corrupt.set(node, messageOf(error.cause));
      throw this.corruptionError();
    }
  }

  /**
   * Verifies and closes the copied stores. Returns the nodes that have gaps, corrupt or stale
   * records, or whose missing store may have had the only replica of a write.
   *
   * @throws {RingletError} RINGLET_STORE_CORRUPT
   */
  private async verify(checksums: BackupCut['treeChecksums']): Promise<string[]> {
    const byId = new Map(this.nodes.map(({ id, address }) => [id, checksums.get(address)]));
    const verdicts = await this.copy.verify([...byId.keys()], byId);
    for (const node of this.nodes) {
      const problem = verdicts.get(node.id)?.problem ?? null;
      if (problem !== null) this.corrupt.set(node, problem);
    }
    if (this.corrupt.size > 0) throw this.corruptionError();
    const ids = [...this.copy.unrepairedIds];
    for (const { address, id } of this.nodes.filter((node) => !verdicts.has(node.id))) {
      if (!(await this.host.canTolerateLossOf(address))) ids.push(id);
    }
    if (ids.length === 0 || this.options.isLastAttempt === true) return ids;
    const problem = `backup(): these nodes have lost records: ${ids.join(', ')}`;
    throw new RingletError('RINGLET_STORE_CORRUPT', problem, { advice: REPAIR_ADVICE });
  }

  private corruptionError(): RingletError {
    const found = [...this.corrupt].map(([{ id }, problem]) => `node ${id}: ${problem}`);
    const down = [...this.corrupt.keys()].filter(({ isUp }) => !isUp).map(({ id }) => id);
    const advice =
      down.length > 0
        ? `Restart the nodes that are down (${down.join(', ')}) so that they salvage their files, then back up again. If a node does not start, run \`ringlet recover\`.`
        : 'The nodes salvage their files automatically, so back up again. If the error recurs, check the disks of the data directory and of the target.';
    const problem = `backup(): the backup was discarded because it is corrupt (${found.join('; ')})`;
    return new RingletError('RINGLET_STORE_CORRUPT', problem, { advice });
  }

  /** Salvages the corrupt nodes one at a time, so that the others keep serving requests. */
  async salvageSources(): Promise<void> {
    for (const { address, life } of this.corrupt.keys()) {
      checkActive(this.host, this.options.signal);
      // A node that has stopped since the backup began has probably found the corruption itself.
      const isSame = this.host.nodes().some((one) => one.address === address && one.life === life);
      if (isSame) await this.host.salvage(address);
    }
    while (hasStartingNode(this.host, this.options.signal)) await hostTime.sleep(START_POLL_MS);
  }

  /**
   * Takes the consistent cut: pauses the turns of all threads, so that no store changes, and
   * records each store's last commit. A thread resumes automatically if the host is too slow to
   * release it, and the cut is then retried.
   */
  private async cut(): Promise<BackupCut> {
    for (let attempt = 1; attempt <= CUT_ATTEMPTS; attempt++) {
      await this.host.callAll('holdTurns');
      const members = this.host.members();
      const reports = await this.host.callAll('releaseTurns');
      const commitNumbers = new Map(reports.flatMap((report) => [...report.commitNumbers]));
      const treeChecksums = new Map(reports.flatMap((report) => [...report.treeChecksums]));
      if (reports.every(({ wasHeld }) => wasHeld)) return { commitNumbers, treeChecksums, members };
    }
    throw new RingletError(
      'RINGLET_OVERLOADED',
      'backup(): the worker threads could not be paused at the same time to take a consistent snapshot',
      { advice: 'Retry when the process is less busy.' },
    );
  }

  /** Stops copying, and deletes what was copied. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.closedCopies);
    // Failures are ignored, because a thread that has exited cannot respond and is no longer
    // copying.
    await Promise.allSettled(this.end());
    this.copy.discard();
  }

  private end(): Promise<void>[] {
    return this.callEachThread(async (control) => {
      while (!(await control.call('endBackup')));
    });
  }

  private async callThreads(call: ThreadCall): Promise<void> {
    await Promise.all(this.callEachThread(call));
  }

  private callEachThread(call: ThreadCall): Promise<void>[] {
    return [...this.running].map(async ([threadIndex, nodes]) => {
      const control = this.host.controlOf(threadIndex);
      if (control === null) this.checkNodes();
      else await call(control, nodes);
    });
  }

  /**
   * Waits until all threads have finished the current phase of the backup, and reports their
   * progress.
   */
  private async untilDone(): Promise<void> {
    await this.callThreads(async (control, [node]) => {
      for (let isDone = false; !isDone; ) {
        checkActive(this.host, this.options.signal);
        const { isDone: isThreadDone, corrupt, ...progress } = await control.call('awaitBackup');
        if (corrupt !== undefined) {
          const source = this.nodes.find(({ address }) => address === corrupt.address)!;
          this.corrupt.set(source, corrupt.problem);
          throw this.corruptionError();
        }
        isDone = isThreadDone;
        this.progress.set(node!.threadIndex, progress);
        // The total is unknown until every thread has reported.
        if (this.progress.size === this.running.size)
          this.copy.reportCopied(sumStatus([...this.progress.values()]));
      }
    });
  }

  /**
   * Checks that no node has started, stopped, joined or left since the backup began. Any of these
   * changes the node's files, which invalidates the backup.
   *
   * @param cause The error with which the backup has already failed, if any.
   * @throws {RingletError} RINGLET_NODE_STOPPED
   */
  checkNodes(cause?: unknown): void {
    const present = new Map(this.host.nodes().map((node) => [node.address, node]));
    const changed =
      this.nodes.find(({ address, life }) => present.get(address)?.life !== life) ??
      [...present.values()].find(({ address }) => !this.nodes.some((n) => n.address === address));
    if (changed === undefined) return;
    const detail =
      cause === undefined || isRingletError(cause, 'RINGLET_NODE_STOPPED')
        ? ''
        : ` (${problemOf(cause)})`;
    const problem = `backup(): node ${changed.id} started or stopped during the backup, so the backup was discarded${detail}`;
    const advice = 'Run the backup again.';
    throw new RingletError('RINGLET_NODE_STOPPED', problem, { definite: true, advice, cause });
  }
}
