/**
 * Online backup: takes a consistent snapshot of a running cluster. The backup is equivalent to the
 * data directory after a crash at one instant, from which a cluster can always recover. All stores
 * are copied as of that same instant. Otherwise a record that one node handed to another could be
 * missing from both.
 *
 * 1. Each thread copies the files of its nodes between its turns.
 * 2. All threads pause briefly for the consistent cut. This takes milliseconds, regardless of the
 *    stores' size.
 * 3. The copied stores receive the commits up to the cut. `cluster.json` is written last, so an
 *    incomplete backup cannot be opened.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { invalidOption, readOptions } from '../../lib/core/base/check.ts';
import { checkAborted, isRingletError, problemOf, RingletError } from '../../lib/core/errors.ts';
import type { BackupDirectory } from '../directory/backup-directory.ts';
import type { ClusterMembers } from '../directory/cluster-file.ts';
import type { DataDirectory } from '../directory/data-directory.ts';
import { storeFiles } from '../directory/directory-names.ts';
import { copyClosedStore } from '../store/store-backup.ts';
import { hostTime } from '../system/host-time.ts';
import type { ThreadApi } from '../thread/node-thread.ts';
import type { Control } from '../transport/control.ts';
import type { BackupProgress } from '../transport/thread-messages.ts';
import type { HostPhase } from './host-state.ts';
import type { ThreadFleet } from './thread-fleet.ts';

/** The maximum number of attempts to pause all threads at the same time. */
const CUT_ATTEMPTS = 10;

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
export type SnapshotOptions = Omit<BackupOptions, 'keep'>;

/** The result of `cluster.backup`. */
export interface BackupResult {
  /** The absolute path of the backup directory, with symbolic links resolved. */
  readonly path: string;
  /** The total size of the nodes' files in the backup, in bytes. */
  readonly bytes: number;
  /** The names of the old backups that were deleted. It is present only if `keep` was set. */
  readonly removed?: readonly string[];
  /**
   * The names of the backups that are never deleted, because they have been opened as a cluster or
   * contain other files. It is present only if `keep` was set.
   */
  readonly modified?: readonly string[];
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
  readonly members: ClusterMembers;
}

/** The interval at which a backup checks whether the nodes have finished starting. */
const START_POLL_MS = 10;

/** A function that makes control calls to one thread about the nodes that run on it. */
type ThreadCall = (control: Control<ThreadApi>, nodes: readonly BackupNode[]) => Promise<void>;

export interface BackupHost {
  readonly directory: DataDirectory;
  readonly phase: HostPhase;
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
  readonly callAll: ThreadFleet['callAll'];
  /** Returns the current members and ring in the form that `cluster.json` stores. */
  members(): ClusterMembers;
}

/** Backs up a running cluster into the directory `name`. This implements `Cluster.backup`. */
export async function backUpCluster(
  host: BackupHost,
  name: string,
  options: SnapshotOptions,
): Promise<BackupResult> {
  const given = readOptions('backup option', options, { signal: true, onProgress: true });
  if (typeof name !== 'string') {
    throw invalidOption('backup target', name, 'the path of a directory', 'RINGLET_DATADIR_NAME');
  }
  for (;;) {
    checkAborted('backup()', given.signal);
    host.phase.checkNotClosed();
    // A starting node counts as down, but its files must not be copied like those of a closed store.
    if (!host.nodes().some(({ isStarting }) => isStarting)) break;
    await hostTime.sleep(START_POLL_MS);
  }
  const copy = host.directory.createBackupDirectory(name);
  const backup = new ClusterBackup(host, copy, given);
  try {
    return { path: copy.path, bytes: await backup.run() };
  } catch (error) {
    // The cleanup often fails for the same reason as the backup, and must not hide that reason.
    await backup.discard().catch(() => {});
    backup.checkNodes(error);
    throw error;
  }
}

class ClusterBackup {
  private readonly host: BackupHost;
  private readonly copy: BackupDirectory;
  private readonly options: SnapshotOptions;
  private readonly nodes: readonly BackupNode[];
  /** The nodes that are up, grouped by thread index. */
  private readonly running: ReadonlyMap<number, readonly BackupNode[]>;
  private readonly progress = new Map<number, BackupProgress>();
  /** The pending copy operations for the stores of nodes that are down. */
  private closedCopies: readonly Promise<void>[] = [];

  constructor(host: BackupHost, copy: BackupDirectory, options: SnapshotOptions) {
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
    this.closedCopies = stopped.map(({ id }) =>
      copyClosedStore(this.host.directory.filesOf(id), this.copy.filesOf(id)),
    );
    await Promise.all([this.untilDone(), ...this.closedCopies]);
    const { commitNumbers, members } = await this.cut();
    this.checkNodes();
    await this.callThreads((control) => control.call('finishBackup', commitNumbers));
    await this.untilDone();
    await Promise.all(this.end());
    this.copy.finish(members);
    // The size includes the write-ahead logs, which hold most of a node's recent writes.
    const files = this.nodes.flatMap(({ id }) => storeFiles(id));
    const sizeOf = (file: string) =>
      fs.statSync(path.join(this.copy.path, file), { throwIfNoEntry: false })?.size ?? 0;
    return files.reduce((sum, file) => sum + sizeOf(file), 0);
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
      if (reports.every(({ wasHeld }) => wasHeld)) return { commitNumbers, members };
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
    this.copy.discard(this.nodes.map(({ id }) => id));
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
        checkAborted('backup()', this.options.signal);
        this.host.phase.checkNotClosed();
        const { isDone: isThreadDone, ...progress } = await control.call('awaitBackup');
        isDone = isThreadDone;
        this.progress.set(node!.threadIndex, progress);
        this.reportProgress();
      }
    });
  }

  private reportProgress(): void {
    const parts = [...this.progress.values()];
    const copiedBytes = parts.reduce((sum, part) => sum + part.copiedBytes, 0);
    const totalBytes = parts.reduce((sum, part) => sum + part.totalBytes, 0);
    this.options.onProgress?.({ copiedBytes, totalBytes });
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
