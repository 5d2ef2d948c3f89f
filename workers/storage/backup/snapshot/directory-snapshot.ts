/**
 * Takes a consistent snapshot of a data directory without opening it. Like one pass of a continuous
 * backup, it copies each store, and then reads all write-ahead logs up to a consistent cut.
 *
 * Invariants:
 * 1. The snapshot has the stores that a crash at one instant would leave, including any corruption.
 *    If no such instant is found, the call fails.
 * 2. The source's stores are not modified. A source that is in use gets a replication slot and, if
 *    necessary, a pause request. The snapshot's correctness depends on neither.
 */
import { shortList } from '../../../../lib/core/base/short-list.ts';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../../../system/host-time.ts';
import { asCopy, type ClusterFile } from '../../directory/cluster-file.ts';
import { findOwner } from '../../directory/directory-lock.ts';
import { isWritable } from '../../directory/directory-names.ts';
import type { BackupProgress } from '../../store/store-files.ts';
import { catchUp, type FollowedLog, readToConsistentCut } from '../follow/consistent-cut.ts';
import { CopiedStore } from '../follow/copied-store.ts';
import { describeMembers, FollowedSource } from '../follow/followed-source.ts';
import { canTolerateLossOf } from '../follow/source-loss.ts';
import { holdSource } from './held-source.ts';
import { NodeSnapshot } from './node-snapshot.ts';
import { TemporarySlot } from './temporary-slot.ts';

/** The maximum number of searches for a cut. Only invalid copies are repeated before each. */
const ATTEMPT_COUNT_MAX = 10;

/** The interval at which the logs of copied stores are read while other stores are being copied. */
const CATCH_UP_MS = 100;

export interface DirectorySnapshotOptions {
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined;
}

/**
 * Copies all available stores of a data directory as of one instant. The files are not fsynced.
 *
 * @param target A directory without stores, which has a directory for the high-water marks.
 * @returns the content of the snapshot's `cluster.json`, which the caller must write
 * @throws {RingletError} RINGLET_DATADIR_LOCKED if there is no consistent cut, and system errors
 */
export async function snapshotDirectory(
  name: string,
  target: string,
  options: DirectorySnapshotOptions,
): Promise<ClusterFile> {
  const source = await holdSource(name);
  let snapshot: DirectorySnapshot | undefined;
  try {
    snapshot = new DirectorySnapshot(source.path, target, options);
    return asCopy(await snapshot.take().finally(source.check));
  } catch (error) {
    snapshot?.remove();
    throw error;
  } finally {
    snapshot?.close();
    source.close();
  }
}

class DirectorySnapshot {
  private readonly source: FollowedSource;
  private readonly target: string;
  private readonly options: DirectorySnapshotOptions;
  private readonly slot = new TemporarySlot();
  private nodes: readonly NodeSnapshot[] = [];
  private markDirectories: readonly string[] = [];
  private mayBeRunning: boolean;

  constructor(source: string, target: string, options: DirectorySnapshotOptions) {
    this.source = new FollowedSource(source, target);
    this.target = target;
    this.options = options;
    this.mayBeRunning = findOwner(source) !== null;
  }

  private get logs(): FollowedLog[] {
    return this.nodes.flatMap(({ log }) => log ?? []);
  }

  async take(): Promise<ClusterFile> {
    for (let count = 0; count < ATTEMPT_COUNT_MAX; count++) {
      const cluster = await this.attempt();
      if (cluster !== null) return cluster;
      // The search blocks the thread, so signals are handled only here.
      await hostTime.sleep(1);
    }
    throw this.noCutError();
  }

  /** Returns the cluster's metadata at the cut, or `null` if another attempt is needed. */
  private async attempt(): Promise<ClusterFile | null> {
    this.options.signal.throwIfAborted();
    this.readMembers();
    await this.copyStores();
    const cluster = this.readMembers();
    if (this.isCopied && this.findCut()) {
      const isSame = describeMembers(this.readMembers()) === describeMembers(cluster);
      if (isSame && this.isCopied) return this.finish(cluster);
    }
    if (!this.mayBeRunning) {
      // An application has started, or its lock is not visible from this process.
      this.mayBeRunning = true;
      this.remove();
    }
    return null;
  }

  private get isCopied(): boolean {
    return this.nodes.every(({ isCopied }) => isCopied);
  }

  /** Reads `cluster.json`, and adjusts the snapshot to the members whose directories are available. */
  private readMembers(): ClusterFile {
    const { source, target } = this;
    const cluster = source.readCluster();
    const ids = cluster.members.map(({ id }) => id).filter((id) => source.problemOf(id) === null);
    for (const node of this.nodes) if (!ids.includes(node.id)) node.remove();
    this.nodes = ids.map(
      (id) =>
        this.nodes.find((node) => node.id === id) ??
        new NodeSnapshot(id, source.filesOf(id), new CopiedStore(target, cluster.clusterId, id)),
    );
    this.markDirectories = source.markDirectories;
    return cluster;
  }

  /** Keeps reading the logs meanwhile, because a store may ignore the slot and reuse them. */
  private async copyStores(): Promise<void> {
    const failure = new AbortController();
    const signal = AbortSignal.any([this.options.signal, failure.signal]);
    const intervalMs = Math.max(CATCH_UP_MS, 2 * this.nodes.length);
    const onTimer = () => {
      try {
        catchUp(this.logs, intervalMs);
        this.renewSlot();
        this.reportProgress();
        timer = setTimeout(onTimer, intervalMs);
      } catch (error) {
        failure.abort(error);
      }
    };
    let timer: HostTimer = setTimeout(onTimer, intervalMs);
    try {
      for (const node of this.nodes.filter(({ isCopied }) => !isCopied)) {
        await node.copy(this.mayBeRunning, signal);
        this.renewSlot();
      }
      signal.throwIfAborted();
      this.reportProgress();
    } finally {
      clearTimeout(timer);
    }
  }

  private renewSlot(): void {
    const commits = this.logs.map(({ id, tail }) => [id, tail.position.commitNumber] as const);
    if (commits.length > 0) this.slot.write(this.markDirectories, commits);
  }

  private reportProgress(): void {
    if (this.options.onProgress === undefined) return;
    const parts = this.nodes.map(({ progress }) => progress);
    this.options.onProgress({
      copiedBytes: parts.reduce((sum, part) => sum + part.copiedBytes, 0),
      totalBytes: parts.reduce((sum, part) => sum + part.totalBytes, 0),
    });
  }

  /** Searches for a cut, and discards the copies that cannot be part of it. */
  private findCut(): boolean {
    const outcome = readToConsistentCut(this.logs, this.markDirectories);
    for (const node of this.nodes) {
      if (outcome.status === 'found') node.checkAtCut();
      else if (outcome.status === 'broken' && outcome.ids.includes(node.id)) node.onBrokenLog();
    }
    this.renewSlot();
    return outcome.status === 'found';
  }

  private finish(cluster: ClusterFile): ClusterFile {
    const behind = this.nodes.filter(({ isBehind }) => isBehind).map(({ id }) => id);
    const ids = cluster.members.map(({ id }) => id);
    const missing = ids.filter((id) => this.source.problemOf(id) !== null);
    if (behind.length > 0 && !canTolerateLossOf(cluster, [...behind, ...missing])) {
      const problem = `Cannot take a consistent snapshot of ${quote(this.source.path)}, because the write-ahead logs of these running nodes are corrupt: ${shortList(behind)}`;
      const advice = 'Call `cluster.backup()` in the application, which also repairs them.';
      throw new RingletError('RINGLET_STORE_CORRUPT', problem, { advice });
    }
    for (const node of this.nodes) node.finish();
    return cluster;
  }

  private noCutError(): RingletError {
    const problem = `Cannot take a consistent snapshot of ${quote(this.source.path)}, because it is changing faster than it can be read`;
    const readOnly = this.markDirectories.find((directory) => !isWritable(directory));
    const pausing =
      readOnly === undefined
        ? 'If the application runs Ringlet 0.7.0 or earlier, upgrade it'
        : `Give this command write access to ${quote(readOnly)}`;
    const advice = `${pausing}, so that writes can be paused briefly. Otherwise, retry when the write load is lower, or call \`cluster.backup()\` in the application.`;
    return new RingletError('RINGLET_DATADIR_LOCKED', problem, { advice });
  }

  remove(): void {
    for (const node of this.nodes) node.remove();
  }

  close(): void {
    for (const node of this.nodes) node.close();
    this.slot.remove();
  }
}
