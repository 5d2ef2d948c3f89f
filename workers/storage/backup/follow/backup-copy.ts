/**
 * One of the two copies in the target of a continuous backup. Each copy is a complete data
 * directory. The follower changes only the staging copy, and only under its lock. It may be killed
 * at any time, because the manifest records where to resume.
 *
 * New commits are appended to one write-ahead log (WAL) for each node. When a WAL reaches
 * `CHECKPOINT_BYTES`, a checkpoint applies it to the node's tables and deletes it. That bounds the
 * size of the log and the time needed to open the backup. The node is removed from the manifest
 * during its checkpoint, so after a crash it is copied again from the source.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { SessionDurability } from '../../../../lib/core/store/opening.ts';
import { hostTime, setImmediate } from '../../../system/host-time.ts';
import { createPrivateDirectory, syncDirectory } from '../../../system/sync-files.ts';
import { asCopy, type ClusterFile, writeCluster } from '../../directory/cluster-file.ts';
import { type Lock, lockDirectory, tryLock } from '../../directory/directory-lock.ts';
import {
  CLUSTER_FILE,
  createMarksDirectory,
  LOCK_FILE,
  MARKS_DIRECTORY,
} from '../../directory/directory-names.ts';
import { checksumSteps } from '../../directory/manifest/store-state.ts';
import { hasUnrepairedLoss, verifyCopies } from '../writer/backup-verifier.ts';
import { type CutOutcome, type FollowedLog, readToConsistentCut } from './consistent-cut.ts';
import { CopiedStore } from './copied-store.ts';
import {
  type CopiedNode,
  type CopyManifest,
  describeContent,
  emptyManifest,
  readManifest,
  writeManifest,
} from './copy-manifest.ts';
import { describeMembers, type FollowedSource } from './followed-source.ts';
import { LogAppender } from './log-appender.ts';
import { LogTail, readLogStarts } from './log-tail.ts';

/** The WAL size that triggers a checkpoint. A cluster that opens the copy must replay the log. */
const CHECKPOINT_BYTES = 64 * 1024 * 1024;

/**
 * How long to wait for a follower to release the copy that users restore from. A follower locks
 * that copy only briefly, while it switches the link `latest` to the other copy.
 */
const SWITCH_MS = 200;

export class BackupCopy {
  readonly path: string;
  /** The copy's manifest, or `null` if the copy does not exist yet. */
  manifest: CopyManifest | null;
  /** Counts all changes except appends to a WAL, so that a concurrent reader can detect them. */
  changeCount = 0;

  constructor(directory: string) {
    this.path = directory;
    this.manifest = readManifest(directory);
  }

  get nodes(): readonly CopiedNode[] {
    return this.manifest?.nodes ?? [];
  }

  get hasLongLog(): boolean {
    return this.nodes.some(({ logBytes }) => logBytes >= CHECKPOINT_BYTES);
  }

  storeOf(id: string): CopiedStore {
    return new CopiedStore(this.path, this.manifest!.clusterId, id);
  }

  /** Verifies the files of all nodes (see `CopiedStore.verify`), and returns the worst result. */
  verify(): 'intact' | 'opened' | 'corrupt' {
    const found = this.nodes.map((node) => this.storeOf(node.id).verify(node));
    if (found.includes('opened')) return 'opened';
    return found.includes('corrupt') ? 'corrupt' : 'intact';
  }

  /**
   * Locks the copy, and creates its directory (but not the parent) if it is missing.
   *
   * @returns `null` if another process holds the lock
   */
  lock(): Lock | null {
    if (!fs.existsSync(this.path)) {
      createPrivateDirectory(this.path);
      syncDirectory(path.dirname(this.path));
      this.manifest = null;
    }
    // The lock file is initialized once, because SQLite would write to an empty one each time it is
    // locked.
    const size = fs.statSync(path.join(this.path, LOCK_FILE), { throwIfNoEntry: false })?.size;
    if (size === undefined || size === 0) lockDirectory(this.path).close();
    return tryLock(this.path, null);
  }

  /**
   * Recovers this copy of the backup after an interrupted update: removes unusable files, and the
   * nodes that have left the cluster. Call this first after taking the lock.
   */
  prepare({ clusterId, members }: ClusterFile): void {
    createMarksDirectory(this.path);
    // A failed attempt to open the copy leaves this file, which exempts it from the check for torn copies.
    fs.rmSync(path.join(this.path, MARKS_DIRECTORY, CLUSTER_FILE), { force: true });
    if (this.manifest?.clusterId !== clusterId) this.save(emptyManifest(clusterId));
    for (const node of this.nodes) {
      const store = this.storeOf(node.id);
      const isMember = members.some(({ id }) => id === node.id);
      if (isMember && store.verify(node) === 'intact') store.truncateLog(node);
      else this.forget(node.id);
    }
    const kept = this.nodes.flatMap(({ id }) => Object.values(this.storeOf(id).files));
    for (const directory of [this.path, path.join(this.path, MARKS_DIRECTORY)]) {
      for (const name of fs.readdirSync(directory)) {
        const owner = /^.+\.(db|mark)/.exec(name)?.[0];
        if (owner === undefined || kept.includes(path.join(directory, owner))) continue;
        fs.rmSync(path.join(directory, name));
      }
    }
  }

  /** Removes a node from the manifest, after which its files may be changed. */
  forget(id: string): void {
    this.changeCount++;
    // Clearing the manifest's `members` hash forces a rewrite of the copy's `cluster.json`,
    // including its entry for this node.
    const nodes = this.nodes.filter((node) => node.id !== id);
    this.save({ ...this.manifest!, members: '', nodes });
  }

  /**
   * Fsyncs the directories and adds a node to the manifest. The content of its files must already
   * be durable.
   */
  private async add(node: CopiedNode): Promise<void> {
    let fileChecksum = 0;
    for (fileChecksum of checksumSteps(this.storeOf(node.id).files.storePath))
      await new Promise<void>((resolve) => setImmediate(resolve));
    syncDirectory(path.join(this.path, MARKS_DIRECTORY));
    syncDirectory(this.path);
    this.save({ ...this.manifest!, nodes: [...this.nodes, { ...node, fileChecksum }] });
  }

  /**
   * Copies a node's whole store from the source, replacing any earlier copy.
   *
   * @param previous The other copy, which still has the node's position after an interrupted attempt.
   * @returns `false` if the source is missing or kept changing
   * @throws as `CopiedStore.copyFrom`
   */
  async copyNode(
    source: FollowedSource,
    id: string,
    previous: BackupCopy | null,
  ): Promise<boolean> {
    const known = [...this.nodes, ...(previous?.nodes ?? [])];
    const before = known.find((node) => node.id === id)?.position;
    const store = this.storeOf(id);
    const logStarts = readLogStarts(source.filesOf(id), store.seed);
    this.forget(id);
    let node: CopiedNode | null = null;
    try {
      node = await store.copyFrom(source.filesOf(id));
    } finally {
      // A partial copy is removed, because it would keep a full disk full.
      if (node === null) store.remove();
    }
    if (node === null) return false;
    // A store takes a new incarnation after a restore or a power loss, which normally indicates data
    // loss. It has lost nothing if its commit number is unchanged, or if a log starts at that number,
    // as after an idle period. The manifest then records the earlier incarnation as equivalent.
    const isSame =
      before !== undefined &&
      [node.position.commitNumber, ...logStarts].includes(before.commitNumber);
    await this.add(isSame ? { ...node, formerIncarnation: before.incarnation } : node);
    return true;
  }

  /** Sets or clears a node's {@link CopiedNode.powerLoss}, and seals its store accordingly. */
  async setPowerLoss(id: string, powerLoss: SessionDurability | undefined): Promise<void> {
    const node = this.nodes.find((one) => one.id === id)!;
    if (node.powerLoss === powerLoss) return;
    this.forget(id);
    await this.storeOf(id).seal(node, powerLoss);
    await this.add({ ...node, powerLoss });
  }

  /** Verifies nodes together with their logs, and records which of them have no loss. */
  async recheckLoss(ids: readonly string[]): Promise<void> {
    const verdicts = await verifyCopies(ids.map((id) => this.storeOf(id).files));
    const nodes = this.nodes.map((node) => {
      const verdict = verdicts[ids.indexOf(node.id)];
      const isIntact = verdict?.problem === null && !hasUnrepairedLoss(verdict);
      return isIntact ? { ...node, mayHaveLoss: false } : node;
    });
    this.save({ ...this.manifest!, nodes });
  }

  /**
   * Checkpoints the longest WAL in this copy if it has reached `thresholdBytes`. The other logs
   * wait for a later call, unless they have reached twice that size.
   */
  async checkpointLogs(thresholdBytes: number = CHECKPOINT_BYTES): Promise<void> {
    const sorted = this.nodes.toSorted((one, other) => other.logBytes - one.logBytes);
    for (const [index, node] of sorted.entries()) {
      if (node.logBytes < (index === 0 ? thresholdBytes : 2 * thresholdBytes)) return;
      const store = this.storeOf(node.id);
      this.forget(node.id);
      store.writeMark(node, false);
      // A checkpoint rejects a store that opens as rolled back.
      if (node.powerLoss !== undefined) await store.seal(node, 'full');
      const commitNumber = await store.checkpoint(node.incarnation);
      // A different commit number means that the store or its WAL was corrupt. The node stays out
      // of the manifest and is copied again.
      if (commitNumber !== node.position.commitNumber) continue;
      if (node.powerLoss !== undefined) await store.seal(node, node.powerLoss);
      await this.add({ ...node, fileBytes: store.fileBytes, blockBytes: 0, logBytes: 0 });
    }
  }

  /**
   * Appends the new commits of these nodes to this copy of the backup. The copy is complete once
   * the logs reach a consistent cut. The manifest then lists all members outside `ids` as absent.
   */
  appendNewCommits(source: FollowedSource, ids: readonly string[]): CutOutcome {
    const { cluster } = source;
    const members = describeMembers(cluster);
    const logs: FollowedLog[] = [];
    try {
      for (const node of this.nodes.filter(({ id }) => ids.includes(id))) {
        const store = this.storeOf(node.id);
        const tail = new LogTail(source.filesOf(node.id), store.seed, node.position);
        logs.push({ id: node.id, tail, appender: new LogAppender(store, node) });
      }
      const outcome = readToConsistentCut(logs, source.markDirectories);
      // The consistent cut is valid only if the cluster's membership did not change while the logs
      // were read.
      const isSame = describeMembers(source.readCluster()) === members;
      this.finish(logs, cluster, outcome.status === 'found' && isSame);
      return outcome.status === 'found' && !isSame ? { status: 'busy' } : outcome;
    } finally {
      for (const { tail } of logs) tail.close();
    }
  }

  private finish(logs: readonly FollowedLog[], cluster: ClusterFile, isCut: boolean): void {
    const isAbsent = (id: string) => !logs.some((log) => log.id === id);
    const nodes = this.nodes.map((node) => {
      const log = logs.find(({ id }) => id === node.id);
      if (log?.appender.hasRows === true) log.tail.sync();
      return log?.appender.finish(log.tail.position) ?? node;
    });
    const hasNewLog = nodes.some(
      ({ logBytes }, index) => logBytes > 0 && this.nodes[index]!.logBytes === 0,
    );
    if (hasNewLog) syncDirectory(this.path);
    for (const node of nodes) this.storeOf(node.id).writeMark(node, isAbsent(node.id));
    const members = describeMembers(cluster);
    if (members !== this.manifest!.members || !fs.existsSync(path.join(this.path, CLUSTER_FILE))) {
      writeCluster(this.path, asCopy(cluster));
    }
    const absentIds = cluster.members.map(({ id }) => id).filter(isAbsent);
    const next = { clusterId: cluster.clusterId, members: isCut ? members : '', nodes, absentIds };
    const isSame = describeContent(next) === describeContent(this.manifest!);
    this.save({ ...next, timeMs: isSame ? this.manifest!.timeMs : Math.floor(hostTime.wallMs) });
  }

  private save(manifest: CopyManifest): void {
    if (JSON.stringify(manifest) === JSON.stringify(this.manifest)) return;
    try {
      writeManifest(this.path, manifest);
      this.manifest = manifest;
    } catch (error) {
      // After a failed write, the file may hold either the old or the new manifest.
      this.manifest = readManifest(this.path);
      throw error;
    }
  }
}

/**
 * Locks a copy of a continuous backup, so that its follower cannot change it while another command
 * reads its files.
 *
 * @returns `null` if the directory is not such a copy, or if it has been opened as a cluster
 */
export async function lockBackupCopy(
  directory: string,
): Promise<(Lock & { isHeld: boolean }) | null> {
  const copy = new BackupCopy(directory);
  if (copy.manifest === null || copy.verify() === 'opened') return null;
  let lock = tryLock(directory, null);
  if (lock === null) {
    await hostTime.sleep(SWITCH_MS);
    lock = tryLock(directory, null);
  }
  // A copy on a read-only disk cannot be locked, but it cannot have a follower either.
  return { isHeld: lock !== null, close: () => lock?.close() };
}
