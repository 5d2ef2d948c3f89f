/**
 * Writes `cluster.json` and its spare copy for a cluster that has a single data directory.
 *
 * Invariant: a background write never replaces the file after a blocking write has started, or after
 * the directory's lock was released or lost.
 */
import path from 'node:path';
import { Disk } from '../wal/disk.ts';
import { runInBackground } from '../wal/disk-steps.ts';
import { type ClusterFile, writeCluster, writeClusterSteps, writeSpare } from './cluster-file.ts';
import { explainError } from './directory-error.ts';
import { CLUSTER_FILE } from './directory-names.ts';

export class ClusterFileWriter {
  /** The latest revision that is durable. */
  savedRevision: number;
  /** Resolves when all background writes so far have succeeded or failed. */
  settled: Promise<void> = Promise.resolve();
  /** The directory, or `null` if the cluster has none and its state exists only in memory. */
  private readonly directory: string | null;
  private readonly disk = new Disk();
  /** The content that the next background write saves, or `null` if nothing is unsaved. */
  private unsaved: ClusterFile | null = null;
  /** A background write is canceled when this number changes. */
  private generation = 0;

  constructor(directory: string | null, savedRevision: number) {
    this.directory = directory;
    this.savedRevision = savedRevision;
  }

  /** Saves the file, and blocks the thread meanwhile. */
  write(cluster: ClusterFile): void {
    // The temporary file of a background write is about to be replaced.
    this.generation++;
    if (this.directory !== null) writeCluster(this.directory, cluster);
    this.onSaved(cluster);
  }

  /** Resolves when this content or a later one is durable. */
  writeInBackground(cluster: ClusterFile): Promise<void> {
    this.unsaved = cluster;
    const written = this.settled.then(() => this.saveUpTo(cluster.revision));
    this.settled = written.catch(() => {});
    return written;
  }

  private async saveUpTo(revision: number): Promise<void> {
    while (this.unsaved !== null && this.savedRevision < revision) {
      const { unsaved, generation, directory } = this;
      if (directory === null) return this.onSaved(unsaved);
      const isWanted = () => generation === this.generation;
      try {
        await runInBackground(writeClusterSteps(directory, unsaved, isWanted), this.disk);
      } catch (error) {
        throw explainError(path.join(directory, CLUSTER_FILE), error);
      }
      if (isWanted()) this.onSaved(unsaved);
    }
  }

  private onSaved(cluster: ClusterFile): void {
    this.savedRevision = cluster.revision;
    if (this.unsaved !== null && this.unsaved.revision <= cluster.revision) this.unsaved = null;
    if (this.directory !== null) writeSpare(this.directory, cluster);
  }

  cancel(): void {
    this.generation++;
    this.unsaved = null;
  }

  /** Saves any unsaved content. Call this before the directory's lock is released. */
  close(): void {
    try {
      if (this.unsaved !== null) this.write(this.unsaved);
    } catch {
      // The directory is full or gone, which leaves the same state as a crash before the write.
    }
    this.cancel();
  }
}
