/** The recent versions of each item of a cluster's maps, in the order in which the sequencer has committed them. */
import type { RecordKey } from '../../../core/base/address.ts';
import { copyBytes } from '../../../core/base/bytes.ts';
import { firstIndexOf } from '../../../core/base/search.ts';
import type { LocatedWrite } from '../../../maps/contract/format/item.ts';
import type { KeyRange } from '../../../maps/contract/format/key-ranges.ts';

export interface Version {
  readonly sequenceNumber: number;
  readonly value: Uint8Array | null;
  readonly expiresMs: number;
  /** The logical times of its commit, and of the next one. */
  readonly from: number;
  until: number;
}

/** A read that has outlasted this many writes of an item is not checked. */
const VERSION_COUNT_MAX = 32;

const ABSENT = { sequenceNumber: 0, value: null, expiresMs: 0, from: 0 } as const;

export class CommittedItems {
  private readonly versions = new Map<RecordKey, Version[]>();
  /** For each key, the logical time at which its last write has ended. It is infinite during a write. */
  private readonly busyUntil = new Map<RecordKey, number>();
  /** The keys whose last write has not been committed, but may be stored. */
  private readonly inDoubt = new Set<RecordKey>();
  private readonly sortedKeys: RecordKey[] = [];
  private time = 0;

  /** Returns a logical time, which also orders the events of one virtual instant. */
  tick(): number {
    return ++this.time;
  }

  record({ location, write }: LocatedWrite, state: 'pending' | 'committed' | 'failed'): void {
    const key = location.recordKey;
    const now = this.tick();
    if (!this.versions.has(key)) {
      this.versions.set(key, [{ ...ABSENT, until: Number.POSITIVE_INFINITY }]);
      this.sortedKeys.splice(this.indexOf(key), 0, key);
    }
    this.busyUntil.set(key, state === 'pending' ? Number.POSITIVE_INFINITY : now);
    this.inDoubt[state === 'committed' ? 'delete' : 'add'](key);
    if (state !== 'committed') return;
    const versions = this.versions.get(key)!;
    const { sequenceNumber, value, expiresMs } = write;
    versions.at(-1)!.until = now;
    versions.push({
      sequenceNumber,
      value: value && copyBytes(value),
      expiresMs,
      from: now,
      until: Number.POSITIVE_INFINITY,
    });
    if (versions.length > VERSION_COUNT_MAX || versions[0]!.from > now) versions.shift();
  }

  /** Call this when a new sequencer starts. It may find the writes in doubt, so their items are unknown until their next commits. */
  forgetWritesInDoubt(): void {
    const never = Number.POSITIVE_INFINITY;
    for (const key of this.inDoubt)
      this.versions.set(key, [{ ...ABSENT, from: never, until: never }]);
    this.inDoubt.clear();
  }

  /** Returns the versions that have been current since a logical time, or `null` if some are forgotten. */
  since(key: RecordKey, began: number): readonly Version[] | null {
    const versions = this.versions.get(key) ?? [{ ...ABSENT, until: Number.POSITIVE_INFINITY }];
    return versions[0]!.from > began ? null : versions.filter(({ until }) => until > began);
  }

  /** Returns the version of an item, or `null` if a write of it has been in flight since a logical time. */
  steadySince(key: RecordKey, began: number): Version | null {
    return (this.busyUntil.get(key) ?? 0) > began ? null : (this.since(key, began)?.[0] ?? null);
  }

  /** Returns the keys in a range that have ever been written, or `null` if there are more than `countMax`. */
  keysIn({ from, to }: KeyRange, countMax: number): readonly RecordKey[] | null {
    const [start, end] = [this.indexOf(from), this.indexOf(to)];
    return end - start > countMax ? null : this.sortedKeys.slice(start, end);
  }

  private indexOf(key: RecordKey): number {
    return firstIndexOf(this.sortedKeys, (other) => other >= key);
  }
}
