/**
 * Tracks the commit that last changed each recently written key. The reply to a read then waits only
 * for that commit, and not for the fsyncs of other keys.
 *
 * Invariant: a key is forgotten only after its last write is durable.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { Commits, PartitionKey } from '../../lib/core/store/partition-store.ts';

/** The number of keys from which a generation is retired, once the one before it is durable. */
const GENERATION_COUNT = 256;

export class PendingWrites {
  private readonly store: Commits;
  /**
   * The commits since the last read, oldest first. Their keys enter the maps only if a read arrives
   * before they are durable, which saves a burst of writes from hashing them.
   */
  private readonly unindexed: { readonly commitNumber: number; readonly keys: RecordKey[] }[] = [];
  private newer = new Map<RecordKey, number>();
  private older = new Map<RecordKey, number>();
  /** No commit in the older generation is later than this one. */
  private olderNumber = 0;
  /** The last commit of earlier sessions, which may have changed any key. */
  private readonly startNumber: number;
  /** The last commit that any read may have to wait for. */
  private lastNumber: number;
  private readonly epochNumbers = new Map<PartitionId, number>();

  constructor(store: Commits) {
    this.store = store;
    this.startNumber = store.commitNumber;
    this.lastNumber = store.commitNumber;
  }

  /** Records that the current turn has changed a key's record or hint. */
  onChange(key: RecordKey): void {
    const commitNumber = this.store.commitNumber + 1;
    this.lastNumber = commitNumber;
    const last = this.unindexed.at(-1);
    if (last?.commitNumber === commitNumber) last.keys.push(key);
    else {
      this.dropDurable();
      this.unindexed.push({ commitNumber, keys: [key] });
    }
  }

  private dropDurable(): void {
    const { unindexed, store } = this;
    while (unindexed.length > 0 && unindexed[0]!.commitNumber <= store.durableNumber)
      unindexed.shift();
  }

  private indexAll(): void {
    this.dropDurable();
    for (const { commitNumber, keys } of this.unindexed.splice(0)) {
      for (const key of keys) this.index(key, commitNumber);
    }
  }

  private index(key: RecordKey, commitNumber: number): void {
    if (this.newer.size >= GENERATION_COUNT && this.olderNumber <= this.store.durableNumber) {
      this.older = this.newer;
      this.olderNumber = commitNumber;
      this.newer = new Map();
    }
    this.newer.set(key, commitNumber);
  }

  /** Records that the current turn has raised a partition's tombstone GC epoch. */
  onEpoch(partition: PartitionId): void {
    if (this.lastNumber <= this.store.durableNumber) this.epochNumbers.clear();
    this.lastNumber = this.store.commitNumber + 1;
    this.epochNumbers.set(partition, this.lastNumber);
  }

  /** Returns the latest {@link awaitedCommit} of several keys. */
  lastAwaitedCommit(keys: readonly PartitionKey[]): number {
    let last = 0;
    for (const { partition, key } of keys)
      last = Math.max(last, this.awaitedCommit(partition, key));
    return last;
  }

  /** Returns the commit that a read of this key must wait for, or 0 if that commit is durable. */
  awaitedCommit(partition: PartitionId, key: RecordKey): number {
    if (this.lastNumber <= this.store.durableNumber) return 0;
    if (this.unindexed.length > 0) this.indexAll();
    const commitNumber = Math.max(
      this.newer.get(key) ?? this.older.get(key) ?? this.startNumber,
      this.epochNumbers.get(partition) ?? 0,
    );
    return commitNumber > this.store.durableNumber ? commitNumber : 0;
  }
}
