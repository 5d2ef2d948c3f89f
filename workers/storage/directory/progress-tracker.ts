/**
 * The `started` entries in `cluster.json`, which reveal a lost or rolled-back store even if its
 * high-water mark was lost or rolled back with it.
 *
 * Invariants:
 * 1. A node has an entry from before it acknowledges any write until the user wipes or removes it.
 * 2. An entry is never ahead of what the node's store has made durable.
 */
import type { HighWaterMark } from '../../../lib/core/store/opening.ts';
import type { ClusterDirectories } from './cluster-directories.ts';
import { newProgressEntry, type ProgressEntry, progressEntryOf } from './cluster-file.ts';

/** The number of recent incarnations that `cluster.json` records for each node. */
const INCARNATION_COUNT_MAX = 8;

/** A node that has started, with the latest commit of its store. */
interface NodeProgress {
  readonly id: string;
  /**
   * The store's latest commit, or `null` if the store may not have saved its current incarnation
   * yet, for example on a full disk.
   */
  readonly progress: HighWaterMark | null;
}

/**
 * Records in `cluster.json` which nodes have started, and their latest commits. The host does so when a
 * node starts and when the cluster closes. With several directories it also does so periodically, so
 * that the other directories reveal when one was rolled back as a whole.
 */
export class ProgressTracker {
  private readonly directories: ClusterDirectories;
  private readonly isTemporary: boolean;

  /** @param isTemporary True if the entries are kept only in memory. */
  constructor(directories: ClusterDirectories, isTemporary: boolean) {
    this.directories = directories;
    this.isTemporary = isTemporary;
  }

  /** Returns the entry of a node, or `null` if the node has never started. */
  of(nodeId: string): ProgressEntry | null {
    return progressEntryOf(this.directories.cluster, nodeId);
  }

  /**
   * Saves the latest commits of these nodes in `cluster.json` if they have changed. On a full disk,
   * they are saved with the next change of that file.
   *
   * @param mayBlock If false, the change is durable only after `directories.saved()` resolves.
   */
  update(nodes: readonly NodeProgress[], mayBlock: boolean): void {
    const { started } = this.directories.cluster;
    const entries = new Map(started.map((entry) => [entry.id, entry]));
    for (const node of nodes) entries.set(node.id, this.nextEntry(node));
    if ([...entries.values()].some((entry, at) => entry !== started[at]))
      this.save([...entries.values()], mayBlock);
  }

  private nextEntry({ id, progress }: NodeProgress): ProgressEntry {
    const entry = this.of(id) ?? newProgressEntry(id);
    if (progress === null) return entry;
    const { incarnation, commitNumber } = progress;
    if (entry.incarnations[0] === incarnation && entry.commitNumber >= commitNumber) return entry;
    const incarnations = [...new Set([incarnation, ...entry.incarnations])];
    return { id, commitNumber, incarnations: incarnations.slice(0, INCARNATION_COUNT_MAX) };
  }

  forget(nodeId: string): void {
    if (this.of(nodeId) === null) return;
    this.save(
      this.directories.cluster.started.filter(({ id }) => id !== nodeId),
      true,
    );
  }

  private save(started: readonly ProgressEntry[], mayBlock: boolean): void {
    const { directories } = this;
    if (this.isTemporary) directories.cluster = { ...directories.cluster, started };
    else if (mayBlock) directories.changeIfPossible({ started });
    else directories.changeInBackground({ started }).catch(() => {});
  }
}
