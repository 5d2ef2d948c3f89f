/**
 * The `started` entries in `cluster.json`, which reveal a lost or rolled-back store even if its
 * high-water mark was lost or rolled back with it.
 *
 * Invariants:
 * 1. A node has an entry from before it acknowledges any write until the user wipes or removes it.
 * 2. An entry is never ahead of what the node's store has made durable.
 */
import type { HighWaterMark } from '../../lib/core/store/opening.ts';
import type { ClusterDirectories } from './cluster-directories.ts';
import { newProgressEntry, type ProgressEntry, progressEntryOf } from './cluster-file.ts';

/** The number of recent incarnations that `cluster.json` records for each node. */
const INCARNATION_COUNT_MAX = 8;

/** A node that has started, with the latest commit of its store. */
interface NodeProgress {
  readonly id: string;
  /**
   * The store's latest commit, or `null` if its incarnation may not be saved yet, as on a full
   * disk.
   */
  readonly progress: HighWaterMark | null;
}

/**
 * Records in `cluster.json` which nodes have started. With several directories it also records each
 * node's latest commit, so that the other directories reveal when one was rolled back as a whole.
 */
export class ProgressRegistry {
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
   * Saves the progress of these nodes if it has changed. On a full disk, the next change of
   * `cluster.json` saves it.
   */
  note(nodes: readonly NodeProgress[]): void {
    const { started } = this.directories.cluster;
    const notes = new Map(started.map((note) => [note.id, note]));
    for (const node of nodes) notes.set(node.id, this.nextEntry(node));
    if ([...notes.values()].some((note, at) => note !== started[at]))
      this.save([...notes.values()]);
  }

  private nextEntry({ id, progress }: NodeProgress): ProgressEntry {
    const note = this.of(id) ?? newProgressEntry(id);
    // Progress is useless with a single directory, because `cluster.json` would be rolled back with
    // the stores.
    if (progress === null || !this.directories.areSeveral) return note;
    const { incarnation, commitNumber } = progress;
    if (note.incarnations[0] === incarnation && note.commitNumber >= commitNumber) return note;
    const incarnations = [...new Set([incarnation, ...note.incarnations])];
    return { id, commitNumber, incarnations: incarnations.slice(0, INCARNATION_COUNT_MAX) };
  }

  forget(nodeId: string): void {
    if (this.of(nodeId) === null) return;
    this.save(this.directories.cluster.started.filter(({ id }) => id !== nodeId));
  }

  private save(started: readonly ProgressEntry[]): void {
    const { directories } = this;
    if (this.isTemporary) directories.cluster = { ...directories.cluster, started };
    else directories.changeIfPossible({ started });
  }
}
