/**
 * Garbage collection for the parts of large hashes. Parts become orphans when their key is deleted,
 * overwritten or expires. They are removed right after such a change, and a periodic sweep finds
 * those left by expiry or by a process that exited.
 */
import { runPeriodically, tryOnce } from '../background.ts';
import type { Databases } from './databases.ts';
import { layoutOf, PART_COUNT_MAX } from './hash-fields.ts';
import type { Snapshot } from './items.ts';
import { backReferenceName, partName } from './key-names.ts';

const PAUSE_MS = 30_000;
/** The pause after a slow sweep is this multiple of its duration. */
const PAUSE_FACTOR = 20;

/** The maximum number of hashes queued for removal. Any others are left to the next sweep. */
const DROPPED_COUNT_MAX = 1000;

interface SweptKeys {
  change<T>(names: readonly string[], decide: (snapshot: Snapshot) => T): Promise<T>;
}

export class HashSweep {
  private readonly keys: SweptKeys;
  private readonly databases: Databases;
  private readonly dropped = new Set<string>();
  private isRemoving = false;

  constructor(keys: SweptKeys, databases: Databases) {
    this.keys = keys;
    this.databases = databases;
  }

  /** Sweeps periodically until the signal aborts. */
  work(signal: AbortSignal): Promise<void> {
    return runPeriodically(() => this.sweep(), PAUSE_MS, PAUSE_FACTOR, signal);
  }

  /** Queues orphaned hashes for removal in the background. */
  drop(ids: readonly string[]): void {
    for (const id of ids) if (this.dropped.size < DROPPED_COUNT_MAX) this.dropped.add(id);
    if (!this.isRemoving && this.dropped.size > 0) void this.removeDropped();
  }

  private async removeDropped(): Promise<void> {
    this.isRemoving = true;
    for (const id of this.dropped) {
      await tryOnce(() => this.remove(id));
      this.dropped.delete(id);
    }
    this.isRemoving = false;
  }

  /** Removes all orphaned hashes. */
  async sweep(): Promise<void> {
    for await (const id of this.databases.hashIds()) await this.remove(id);
  }

  private async remove(id: string): Promise<void> {
    if (!(await this.isOrphaned(id))) return;
    const { databases } = this;
    const indexes = Array.from({ length: PART_COUNT_MAX }, (_, index) => index);
    await Promise.all(indexes.map((index) => databases.delete(partName(id, index))));
    // The back reference is deleted last, so that a later sweep can find the parts if this one is
    // interrupted.
    await databases.delete(backReferenceName(id));
  }

  /** True if a hash still has a back reference, but its key no longer refers to it. */
  private isOrphaned(id: string): Promise<boolean> {
    const reference = backReferenceName(id);
    return this.keys.change([reference], (snapshot) => {
      const name = snapshot.read(reference)?.bytes;
      if (name === undefined) return false;
      return layoutOf(snapshot.read(Buffer.from(name).toString('latin1')))?.id !== id;
    });
  }
}
