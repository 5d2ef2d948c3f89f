/**
 * One of the two data folders in a follower's target. The follower changes only the one that is not
 * shown, under its lock, and may be killed at any instant: the manifest tells where to go on.
 */
import fs from 'node:fs';
import path from 'node:path';
import { asCopy, type ClusterFile, findCluster, writeCluster } from '../directory/cluster-file.ts';
import { type Lock, lockDirectory, tryLock } from '../directory/directory-lock.ts';
import {
  CLUSTER_FILE,
  createMarksDirectory,
  LOCK_FILE,
  MARKS_DIRECTORY,
} from '../directory/directory-names.ts';
import { copyChangingFile } from '../system/copy-file.ts';
import { hostTime } from '../system/host-time.ts';
import { createPrivateDirectory, syncDirectory, syncFile } from '../system/sync-files.ts';
import { CopiedStore, LogAppender } from './copied-store.ts';
import {
  type CopiedNode,
  type CopyManifest,
  emptyManifest,
  readManifest,
  writeManifest,
} from './copy-manifest.ts';
import { describeMembers, type FollowedSource } from './followed-source.ts';
import { LogTail } from './log-tail.ts';

/** A log of this size is folded into the tables. A cluster that opens the copy has it all in memory. */
const CHECKPOINT_BYTES = 64 * 1024 * 1024;

/** A follower has the lock of the shown copy only while it turns the link, which takes less than this. */
const SWITCH_MS = 200;

/** A round takes microseconds for each node. The search for a quiet one is given up after this time. */
const SEARCH_MS_MAX = 2000;

export class BackupCopy {
  readonly path: string;
  /** `null` if there is no copy yet. */
  manifest: CopyManifest | null;
  /** Counts the changes other than rows that are added, so that a reader can tell that there was none. */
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

  /** The worst that `CopiedStore.judge` says of a node. */
  verify(): 'sound' | 'opened' | 'damaged' {
    const found = this.nodes.map((node) => this.storeOf(node.id).verify(node));
    if (found.includes('opened')) return 'opened';
    return found.includes('damaged') ? 'damaged' : 'sound';
  }

  /** Makes the folder if it is missing, but not its parent. @returns `null` if somebody else has the lock */
  lock(): Lock | null {
    if (!fs.existsSync(this.path)) {
      createPrivateDirectory(this.path);
      syncDirectory(path.dirname(this.path));
      this.manifest = null;
    }
    // An empty lock file would be written to whenever it is locked.
    const size = fs.statSync(path.join(this.path, LOCK_FILE), { throwIfNoEntry: false })?.size;
    if (size === undefined || size === 0) lockDirectory(this.path).close();
    return tryLock(this.path, null);
  }

  /** Removes what cannot be used, and the nodes that have left. Call this first, under the lock. */
  prepare({ clusterId, members }: ClusterFile): void {
    createMarksDirectory(this.path);
    if (this.manifest?.clusterId !== clusterId) this.save(emptyManifest(clusterId));
    for (const node of this.nodes) {
      const store = this.storeOf(node.id);
      const isMember = members.some(({ id }) => id === node.id);
      if (isMember && store.verify(node) === 'sound') store.truncateLog(node);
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

  /** Takes a node out of the manifest. Its files may be changed then. */
  forget(id: string): void {
    this.changeCount++;
    // The note of the node's store in `cluster.json` is written anew too.
    const nodes = this.nodes.filter((node) => node.id !== id);
    this.save({ ...this.manifest!, members: '', nodes });
  }

  /** Puts a node into the manifest whose files are durable, but not their names. */
  private add(node: CopiedNode): void {
    syncDirectory(path.join(this.path, MARKS_DIRECTORY));
    syncDirectory(this.path);
    this.save({ ...this.manifest!, nodes: [...this.nodes, node] });
  }

  /** Copies a node's file anew. @returns `false` as `CopiedStore.copyFrom` @throws as that */
  async copyNode(source: FollowedSource, id: string): Promise<boolean> {
    const before = this.nodes.find((node) => node.id === id)?.position;
    this.forget(id);
    const store = this.storeOf(id);
    let node: CopiedNode | null = null;
    try {
      node = await store.copyFrom(source.filesOf(id));
    } finally {
      // A part of a file would keep a full disk full.
      if (node === null) store.remove();
    }
    if (node === null) return false;
    // A store that was a backup takes a new incarnation when it is opened, and has lost nothing.
    const isSame = before?.commitNumber === node.position.commitNumber;
    this.add(isSame ? { ...node, formerIncarnation: before.incarnation } : node);
    return true;
  }

  /** Folds the longest log if that is due. The others wait for the next pass, unless they are twice as long. */
  async checkpointLogs(): Promise<void> {
    const sorted = this.nodes.toSorted((one, other) => other.logBytes - one.logBytes);
    for (const [index, node] of sorted.entries()) {
      if (node.logBytes < (index === 0 ? CHECKPOINT_BYTES : 2 * CHECKPOINT_BYTES)) return;
      const store = this.storeOf(node.id);
      this.forget(node.id);
      store.writeMark(node, false);
      const commitNumber = await store.checkpoint(node.incarnation);
      // Otherwise the end of the log was damaged, and the node is copied anew.
      if (commitNumber !== node.position.commitNumber) continue;
      this.add({ ...node, blockBytes: store.blockBytes, logBytes: 0 });
    }
  }

  /**
   * Adds the commits that these nodes have got. The copy is whole if a moment was found, and all other
   * members count as absent then.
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
      const outcome = readToConsistentCut(logs);
      // The members were the same before and after the moment, so they are those of the moment.
      const isSame = describeMembers(source.readCluster()) === members;
      this.finish(logs, cluster);
      return outcome.status === 'found' && !isSame ? { status: 'busy' } : outcome;
    } finally {
      for (const { tail } of logs) tail.close();
    }
  }

  private finish(logs: readonly FollowedLog[], cluster: ClusterFile): void {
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
    this.save({ clusterId: cluster.clusterId, members, nodes, absentIds });
  }

  private save(manifest: CopyManifest): void {
    if (JSON.stringify(manifest) === JSON.stringify(this.manifest)) return;
    try {
      writeManifest(this.path, manifest);
      this.manifest = manifest;
    } catch (error) {
      // The file may have either one.
      this.manifest = readManifest(this.path);
      throw error;
    }
  }
}

/**
 * Keeps a follower from changing a copy while another command reads its files.
 *
 * @returns `null` if the folder is no follower's copy, or was opened already
 */
export async function lockBackupCopy(directory: string): Promise<Lock | null> {
  const copy = new BackupCopy(directory);
  if (copy.manifest === null || copy.verify() === 'opened') return null;
  const lock = tryLock(directory, null);
  if (lock !== null) return lock;
  await hostTime.sleep(SWITCH_MS);
  // A copy on a disk that takes no writes cannot be locked, and has no follower.
  return tryLock(directory, null) ?? { close: () => {} };
}

interface FollowedLog {
  readonly id: string;
  readonly tail: LogTail;
  readonly appender: LogAppender;
}

type CutOutcome =
  | { readonly status: 'found'; readonly wallMs: number }
  /** The rows that were read are sound, but end at different times. */
  | { readonly status: 'busy' }
  /** The same, because these nodes cannot be followed by their logs. */
  | { readonly status: 'broken'; readonly ids: readonly string[] };

/**
 * Reads the journals of all nodes up to one moment, without stopping the program that writes them.
 *
 * The logs are read again and again until a round finds no new row in any of them. Each log then had
 * the same end in that round as in the one before, so all had these ends at the instant between the
 * two. A process that is killed at that instant leaves the same, and a cluster survives that.
 */
export function readToConsistentCut(logs: readonly FollowedLog[]): CutOutcome {
  const endMs = hostTime.nowMs + SEARCH_MS_MAX;
  for (const log of logs) while (appendNewCommits(log) && hostTime.nowMs < endMs);
  do {
    const { wallMs } = hostTime;
    if (logs.filter(appendNewCommits).length > 0) continue;
    const states = logs.map(({ tail }) => tail.check());
    const ids = logs.filter((_, index) => states[index] === 'broken').map(({ id }) => id);
    if (ids.length > 0) return { status: 'broken', ids };
    if (!states.includes('moved')) return { status: 'found', wallMs };
  } while (hostTime.nowMs < endMs);
  return { status: 'busy' };
}

/** @returns `false` if the log has no new row */
function appendNewCommits({ tail, appender }: FollowedLog): boolean {
  const rows = tail.read();
  if (rows !== null) appender.add(rows);
  return rows !== null;
}

/**
 * Makes a backup of the moment that a follower's copy has, while the follower goes on. Its store files
 * stay as they are meanwhile, and its logs only grow.
 *
 * @param directory A new folder, whose parent is there.
 * @returns `false` if the copy was changed in another way meanwhile
 */
export async function copySnapshot(
  copy: BackupCopy,
  directory: string,
  signal?: AbortSignal,
): Promise<boolean> {
  const { changeCount } = copy;
  const { clusterId, nodes, absentIds } = copy.manifest!;
  const cluster = findCluster(copy.path)!;
  createPrivateDirectory(directory);
  createMarksDirectory(directory);
  const isSame = () => copy.changeCount === changeCount && copy.verify() === 'sound';
  try {
    for (const node of nodes) {
      const [from, to] = [copy.storeOf(node.id), new CopiedStore(directory, clusterId, node.id)];
      signal?.throwIfAborted();
      await copyFile(from.files.storePath, to.files.storePath);
      if (from.blockBytes > 0) await copyFile(from.blocksPath, to.blocksPath);
      if (node.logBytes > 0) await copyFile(from.logPath, to.logPath, node.logBytes);
      to.writeMark(node, absentIds.includes(node.id));
      syncFile(to.files.markPath);
    }
  } catch (error) {
    if (isSame()) throw error;
  }
  if (!isSame()) return false;
  syncDirectory(path.join(directory, MARKS_DIRECTORY));
  writeCluster(directory, asCopy(cluster));
  return true;
}

/** Copies and syncs in the background. Where the file system can, the copy shares its blocks. */
async function copyFile(source: string, target: string, size?: number): Promise<void> {
  await copyChangingFile(source, target);
  await using file = await fs.promises.open(target, 'r+');
  if (size !== undefined) await file.truncate(size);
  await file.sync();
}
