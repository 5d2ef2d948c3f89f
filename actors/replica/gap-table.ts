/**
 * A node's gaps: the keys for which it may have lost a write that it acknowledged
 * (`lib/core/store/gaps.ts`). The node stores and returns records for such keys as usual, but does not
 * vouch for them. `actors/maintenance/gap-repair.ts` closes the gaps.
 *
 * Invariants:
 * 1. A repair closes a gap only if its record includes the gap's known version.
 * 2. A client's write marks its key as filled. The node stays behind for that key until the gap is
 *    closed, because a delayed duplicate of an older write looks the same. Writes cannot close a
 *    range, because fingerprints can collide.
 * 3. A partition without gaps costs one lookup in memory.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import {
  coversKey,
  filledKeysOf,
  filledMarkOf,
  type Gap,
  intersectGaps,
  isSingleKey,
  isVersionCovered,
  readGaps,
  removeGap,
  type StoredGap,
  writeGap,
} from '../../lib/core/store/gaps.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import { removeUnconfirmed } from '../../lib/core/store/unconfirmed.ts';

type GapStore = Pick<PartitionStore, 'notes' | 'incarnation' | 'commitNumber'>;

/** The gaps of a partition. Those of single keys are stored by key, and ranges under `null`. */
type PartitionGaps = Map<RecordKey | null, readonly StoredGap[]>;

/** A message describes more gaps than this as one interval that contains all of them. */
const REPORTED_COUNT_MAX = 512;
const NONE: readonly StoredGap[] = Object.freeze([]);
const PRESENT = new Uint8Array([1]);

export class GapTable {
  private readonly store: GapStore;
  private readonly byPartition = new Map<PartitionId, PartitionGaps>();
  /** The gaps that anti-entropy has found no way to close. */
  readonly lost = new WeakSet<StoredGap>();

  constructor(store: GapStore) {
    this.store = store;
    for (const gap of readGaps(store.notes)) this.index(gap, true);
  }

  get partitions(): PartitionId[] {
    return [...this.byPartition.keys()];
  }

  hasAny(partition: PartitionId): boolean {
    return this.byPartition.has(partition);
  }

  of(partition: PartitionId): readonly StoredGap[] {
    const gaps = this.byPartition.get(partition);
    return gaps === undefined ? NONE : [...gaps.values()].flat();
  }

  /** True if a key is in a gap, even if it has been overwritten since. */
  covers(partition: PartitionId, key: RecordKey): boolean {
    return this.around(partition, key).length > 0;
  }

  /** True if a key is in a gap, and has not been overwritten since. */
  isUnfilled(partition: PartitionId, key: RecordKey): boolean {
    return this.around(partition, key).some((gap) => !this.isFilled(gap, key));
  }

  /** True if a gap consists of one key that has been overwritten. */
  isOverwritten(gap: StoredGap): boolean {
    return isSingleKey(gap) && this.isFilled(gap, gap.from);
  }

  /** Returns the parts of the gaps within `bounds`, in the form in which peers receive them. */
  within(bounds: Gap): Gap[] {
    const found = this.of(bounds.partition).flatMap((gap): Gap[] => {
      const part = intersectGaps(gap, bounds);
      if (part === null || (isSingleKey(part) && this.isFilled(gap, part.from))) return [];
      return [{ ...part, version: null }];
    });
    return found.length > REPORTED_COUNT_MAX ? [found.reduce(enclosingGap)] : found;
  }

  /**
   * Adds a gap for one key whose corrupt record is about to be replaced.
   * @returns `false` if the disk is full
   */
  addKey(partition: PartitionId, key: RecordKey, version: Gap['version']): boolean {
    return (
      this.add({ partition, from: key, to: keyAfter(key), fingerprints: null, version }) !== null
    );
  }

  /** @returns `null` if the disk is full */
  add(gap: Gap): StoredGap | null {
    const { notes, incarnation, commitNumber } = this.store;
    const stored = writeGap(notes, gap, incarnation + commitNumber);
    if (stored !== null) this.index(stored, true);
    return stored;
  }

  /** Replaces a gap with some parts of it, or closes it if there are none. A full disk keeps the gap. */
  shrink(gap: StoredGap, parts: readonly Gap[]): void {
    const { notes } = this.store;
    for (const part of parts) {
      const stored = this.add(part);
      if (stored === null) return;
      for (const key of filledKeysOf(notes, gap)) if (coversKey(part, key)) this.fill(stored, key);
    }
    if (removeGap(notes, gap)) this.index(gap, false);
    if (!this.hasAny(gap.partition)) removeUnconfirmed(notes, gap.partition);
  }

  /** Closes the gaps whose lost version is included in a record that the node has just stored. */
  onStored(partition: PartitionId, key: RecordKey, record: Uint8Array): void {
    if (!this.hasAny(partition)) return;
    for (const gap of this.around(partition, key)) {
      if (isVersionCovered(gap, record)) this.shrink(gap, []);
    }
  }

  /**
   * Marks a key as filled after a client's write.
   * @returns `true` if that has completed a gap, so that anti-entropy can close it
   */
  onOverwritten(partition: PartitionId, key: RecordKey): boolean {
    if (!this.hasAny(partition)) return false;
    const open = this.around(partition, key).filter((gap) => !this.isFilled(gap, key));
    for (const gap of open) this.fill(gap, key);
    return open.some(isSingleKey);
  }

  private around(partition: PartitionId, key: RecordKey): readonly StoredGap[] {
    const gaps = this.byPartition.get(partition);
    if (gaps === undefined) return NONE;
    const ranges = (gaps.get(null) ?? NONE).filter((gap) => coversKey(gap, key));
    return [...ranges, ...(gaps.get(key) ?? NONE)];
  }

  private isFilled(gap: StoredGap, key: RecordKey): boolean {
    return this.store.notes.get(gap.partition, filledMarkOf(gap, key)) !== null;
  }

  private fill(gap: StoredGap, key: RecordKey): void {
    this.store.notes.put(gap.partition, filledMarkOf(gap, key), PRESENT);
  }

  private index(gap: StoredGap, isPresent: boolean): void {
    const gaps: PartitionGaps = this.byPartition.get(gap.partition) ?? new Map();
    const slot = isSingleKey(gap) ? gap.from : null;
    const listed = (gaps.get(slot) ?? NONE).filter(({ id }) => id !== gap.id);
    if (isPresent) listed.push(gap);
    if (listed.length > 0) gaps.set(slot, listed);
    else gaps.delete(slot);
    if (gaps.size > 0) this.byPartition.set(gap.partition, gaps);
    else this.byPartition.delete(gap.partition);
  }
}

function enclosingGap(a: Gap, b: Gap): Gap {
  const from = a.from < b.from ? a.from : b.from;
  const to = a.to === null || (b.to !== null && b.to < a.to) ? a.to : b.to;
  return { partition: a.partition, from, to, fingerprints: null, version: null };
}
