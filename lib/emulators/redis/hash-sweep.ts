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
import type { StoredValue } from './stored-value.ts';

const PAUSE_MS = 30_000;
/**
 * After a slow scan for orphaned hashes, the delay until the next scan is this multiple of its
 * duration.
 */
const PAUSE_FACTOR = 20;

/** The maximum number of hashes queued for removal. Any others are left to the next sweep. */
const DROPPED_COUNT_MAX = 1000;

/** A value that expired in 2001. Unlike a delete, it is written even if the key is absent. */
const LONG_EXPIRED: StoredValue = { bytes: new Uint8Array(0), endMs: 1e12 };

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

  /**
   * Periodically deletes the stored fields of large hashes that no key refers to, until the signal
   * aborts.
   */
  work(signal: AbortSignal): Promise<void> {
    return runPeriodically(
      'Removing the fields of deleted Redis hashes',
      () => this.sweep(),
      PAUSE_MS,
      PAUSE_FACTOR,
      signal,
    );
  }

  /**
   * Queues the large hashes with these IDs, which no key refers to anymore, for deletion in the
   * background.
   */
  drop(ids: readonly string[]): void {
    for (const id of ids) if (this.dropped.size < DROPPED_COUNT_MAX) this.dropped.add(id);
    if (!this.isRemoving && this.dropped.size > 0) void this.removeDropped();
  }

  private async removeDropped(): Promise<void> {
    this.isRemoving = true;
    for (const id of this.dropped) {
      await tryOnce(() => this.remove(id, false));
      this.dropped.delete(id);
    }
    this.isRemoving = false;
  }

  /** Checks all large hashes, and deletes the stored fields of those that no key refers to. */
  async sweep(): Promise<void> {
    for await (const id of this.databases.hashIds()) await this.remove(id, true);
  }

  private async remove(id: string, mayHaveExpired: boolean): Promise<void> {
    if (!(await this.isOrphaned(id, mayHaveExpired))) return;
    const { databases } = this;
    const indexes = Array.from({ length: PART_COUNT_MAX }, (_, index) => index);
    await Promise.all(indexes.map((index) => databases.delete(partName(id, index))));
    // The back reference from the hash's ID to its key is deleted last. If this removal is
    // interrupted, a later sweep can still find the hash through it.
    await databases.delete(backReferenceName(id));
  }

  /**
   * True if a large hash still has a back reference to a key, but that key no longer holds the
   * hash. A key that may have expired is overwritten, because it would otherwise reappear without
   * its fields if the clock were set back.
   */
  private isOrphaned(id: string, mayHaveExpired: boolean): Promise<boolean> {
    const reference = backReferenceName(id);
    return this.keys.change([reference], (snapshot) => {
      const name = snapshot.read(reference)?.bytes;
      if (name === undefined) return false;
      const key = Buffer.from(name).toString('latin1');
      const value = snapshot.read(key);
      if (value === undefined && mayHaveExpired) snapshot.write(key, LONG_EXPIRED);
      return layoutOf(value)?.id !== id;
    });
  }
}
