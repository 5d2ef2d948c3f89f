/**
 * The hint table: the records that a node holds for unreachable replica nodes, stored separately
 * from its own records (Dynamo §4.6). There is at most one hint per key. Its targets are the
 * replica nodes that are missing the record, and they can change while the hint waits.
 *
 * Invariants:
 * 1. A hint is removed only when each target has stored the record durably or is no longer a
 *    replica node.
 * 2. The table stays within its limits. A hint that does not fit is rejected and counted.
 * 3. The dots in a removed hint are never reused (see {@link DotFloor}).
 *
 * A hint is encoded as the number of targets, the targets, and the record.
 */
import type {
  ActorAddress,
  KeyOrder,
  PartitionId,
  RecordKey,
} from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { ByteReader, ByteWriter, equalBytes } from '../../lib/core/base/bytes.ts';
import { decodeVersionSet } from '../../lib/core/clock/version-set.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  CORRUPT,
  type RecordSpace,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import type { DotFloor } from './dot-floor.ts';
import type { PartitionMetadata } from './partition-metadata.ts';
import type { PendingWrites } from './pending-writes.ts';
import type { ReadCachePublisher } from './read-cache-publisher.ts';

/** A record and the replica nodes that are missing it. */
export interface Hint {
  readonly record: Uint8Array;
  /** The nodes to deliver the record to, in address order. There is at least one. */
  readonly targets: readonly ActorAddress[];
}

export interface HintEntry {
  readonly key: RecordKey;
  /** The hint, or {@link CORRUPT} if its checksum is wrong. */
  readonly hint: Hint | typeof CORRUPT;
}

interface HintTableOptions {
  readonly hints: RecordSpace;
  readonly metadata: PartitionMetadata;
  readonly pending: Pick<PendingWrites, 'onChange'>;
  readonly floor: DotFloor;
  readonly limits: Pick<InternalLimits, 'hintCountMax' | 'hintBytesMax'>;
  /** Tells clients which partitions have hints. It is `null` if the node has no read cache. */
  readonly readCache: Pick<ReadCachePublisher, 'onHintsChanged'> | null;
}

/** A node's counters for hints that it could not keep. */
export interface HintCounters {
  /**
   * The number of writes that this node declined to hold for an unreachable node, because it had
   * reached `limits.hintCountMax` or `limits.hintBytesMax`.
   */
  hintRefusedCount: number;
  /**
   * The number of hints (writes held for an unreachable node) that this node discarded because they
   * were corrupt.
   */
  hintDroppedCount: number;
}

/** The sizes of one partition's hints, in insertion order. */
interface PartitionHints {
  /** The size in bytes of each hint, including its key. */
  readonly sizes: Map<RecordKey, number>;
  bytes: number;
}

/** Identifies a hint. */
export interface HintId {
  readonly partition: PartitionId;
  readonly key: RecordKey;
}

/** The number of hints that are read at a time. */
const SLICE_COUNT = 256;

export class HintTable {
  private readonly options: HintTableOptions;
  private readonly hints: RecordSpace;
  /**
   * The hint sizes of each partition that has hints. They are kept in memory, because scanning a
   * table with mostly deleted rows is slow.
   */
  private readonly byPartition = new Map<PartitionId, PartitionHints>();
  private readonly dropped = new Set<PartitionId>();
  private readonly countsByTarget = new Map<ActorAddress, number>();
  /** The hints that were corrupt at the start. A later read may succeed, and reveal their targets. */
  private readonly uncounted = new Set<`${PartitionId},${RecordKey}`>();
  /** The number of hints in the table. */
  count = 0;
  readonly counters: HintCounters = { hintRefusedCount: 0, hintDroppedCount: 0 };

  /**
   * Scans all stored hints once to rebuild the in-memory index. The table's limits bound the cost.
   */
  constructor(options: HintTableOptions) {
    this.options = options;
    this.hints = options.hints;
    let partition = this.hints.nextPartition(null);
    for (; partition !== null; partition = this.hints.nextPartition(partition)) {
      for (const { key, record } of this.stored(partition)) {
        this.account(partition, key, record);
        if (record === CORRUPT) this.uncounted.add(`${partition},${key}`);
        else this.countTargets(decodeHint(record).targets, 1);
      }
    }
  }

  private *stored(partition: PartitionId) {
    let after: RecordKey | null = null;
    for (;;) {
      const entries = this.hints.entries(partition, after, SLICE_COUNT);
      yield* entries;
      if (entries.length < SLICE_COUNT) return;
      after = entries.at(-1)!.key;
    }
  }

  /** The total size in bytes of all hints and their keys. */
  get bytes(): number {
    let bytes = 0;
    for (const held of this.byPartition.values()) bytes += held.bytes;
    return bytes;
  }

  /**
   * Returns the number of hints for a target. The targets of a corrupt hint are unknown, so it
   * stays counted until the table is empty.
   */
  countFor(target: ActorAddress): number {
    return this.countsByTarget.get(target) ?? 0;
  }

  hasAny(partition: PartitionId): boolean {
    return this.byPartition.has(partition);
  }

  /**
   * Yields the IDs of all hints in no particular order. Hints that are added or removed
   * concurrently may be skipped.
   */
  *ids(): Generator<HintId> {
    for (const [partition, { sizes }] of this.byPartition) {
      for (const key of sizes.keys()) yield { partition, key };
    }
  }

  /**
   * Returns the first partition with hints after `after`, or `null` if there is none. If `after` is
   * `null`, the search starts at the beginning.
   */
  nextPartition(after: PartitionId | null): PartitionId | null {
    return this.count === 0 ? null : this.hints.nextPartition(after);
  }

  /**
   * Returns at most `countMax` hints of a partition in the given key order, starting after the key
   * `after`, or at the beginning if that is `null`.
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): HintEntry[] {
    return this.hints
      .entries(partition, after, countMax, order)
      .map(({ key, record }) => ({ key, hint: decode(record) }));
  }

  get(partition: PartitionId, key: RecordKey): Hint | null | typeof CORRUPT {
    if (this.byPartition.get(partition)?.sizes.has(key) !== true) return null;
    const stored = this.hints.get(partition, key);
    return stored === null ? null : decode(stored);
  }

  /** Returns the record in a key's hint. */
  read(partition: PartitionId, key: RecordKey): StoredRecord {
    const hint = this.get(partition, key);
    return hint === null || hint === CORRUPT ? hint : hint.record;
  }

  /**
   * Stores a hint and adds a target to it. The record replaces any existing hint for the key. The
   * caller must therefore merge the existing hint into the record first, unless that hint is
   * corrupt.
   */
  put(
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    target: ActorAddress,
  ): 'stored' | 'disk-full' | 'overloaded' {
    const before = this.hints.get(partition, key);
    const targets = before instanceof Uint8Array ? decodeHint(before).targets : [];
    const isTarget = targets.includes(target);
    if (isTarget && isSameRecord(before, record)) return 'stored';
    const wanted = isTarget ? targets : [...targets, target].sort(byAddress);
    const stored = encodeHint(record, wanted);
    const heldSize = this.byPartition.get(partition)?.sizes.get(key) ?? 0;
    if (!this.hasRoom(partition, before === null, sizeOf(key, stored) - heldSize)) {
      this.counters.hintRefusedCount++;
      return 'overloaded';
    }
    if (!this.write(partition, key, stored)) return 'disk-full';
    // The table may already exceed its limit if the node has restarted with a lower one.
    assert(
      before !== null || this.count <= this.options.limits.hintCountMax,
      'a new hint fits within the limit of the table',
    );
    this.recount(partition, key, targets, wanted);
    // The corrupt hint may have had other targets, which are now unknown.
    if (before === CORRUPT) this.markDropped(partition);
    return 'stored';
  }

  /**
   * True if a hint fits within the table's limits.
   * @param growth The number of bytes that the table would grow by. A hint that does not grow is
   * never rejected for its size.
   */
  private hasRoom(partition: PartitionId, isNew: boolean, growth: number): boolean {
    const { hintCountMax, hintBytesMax } = this.options.limits;
    if (isNew && this.count >= hintCountMax) return false;
    const heldBytes = this.byPartition.get(partition)?.bytes ?? 0;
    return growth <= 0 || heldBytes + growth <= hintBytesMax;
  }

  /** Replaces a hint's targets after the key's replica nodes have changed. */
  retarget(partition: PartitionId, key: RecordKey, targets: readonly ActorAddress[]): void {
    const hint = this.get(partition, key);
    if (hint === null || hint === CORRUPT) return;
    this.replaceTargets(partition, key, hint, targets.toSorted(byAddress));
  }

  /**
   * Removes a target that has stored the record durably. If the hint has changed since the record
   * was sent, the target stays, because it needs the newer record too.
   */
  acknowledge(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    target: ActorAddress,
  ): void {
    const hint = this.get(partition, key);
    if (hint === null || hint === CORRUPT) return;
    const isSame = equalBytes(hint.record, record);
    context.probe.sometimes('handoff: a hint changes while it is in flight', !isSame);
    if (!isSame) return;
    const left = hint.targets.filter((other) => other !== target);
    this.replaceTargets(partition, key, hint, left);
  }

  private replaceTargets(
    partition: PartitionId,
    key: RecordKey,
    hint: Hint,
    targets: readonly ActorAddress[],
  ): void {
    if (targets.length === 0) {
      this.remove(partition, key, hint);
    } else if (this.write(partition, key, encodeHint(hint.record, targets))) {
      this.recount(partition, key, hint.targets, targets);
    }
  }

  /**
   * Drops a corrupt hint. It may have contained any dot that this store issued, so the store must
   * take a new incarnation (actor ID) before its next write.
   * @returns `false` if the disk is full
   */
  drop(context: Context, partition: PartitionId, key: RecordKey): boolean {
    if (this.get(partition, key) !== CORRUPT) return true;
    context.probe.sometimes('handoff: a hint is dropped', true);
    if (!this.options.floor.retireIncarnation() || !this.hints.remove(partition, key)) return false;
    this.options.pending.onChange(key);
    this.recount(partition, key, [], []);
    this.account(partition, key, null);
    this.markDropped(partition);
    return true;
  }

  private markDropped(partition: PartitionId): void {
    this.counters.hintDroppedCount++;
    this.dropped.add(partition);
  }

  /** True if {@link takeDropped} would return a partition. */
  get hasDropped(): boolean {
    return this.dropped.size > 0;
  }

  /** Returns the partitions in which hints were dropped since the last call. */
  takeDropped(): PartitionId[] {
    const partitions = [...this.dropped];
    this.dropped.clear();
    return partitions;
  }

  /**
   * Removes a partition's hints that predate a data loss of this store, because they may contain
   * garbage-collected values. Hints that were written after the loss was detected stay.
   * @returns `false` if the disk is full
   */
  discardSuspect(context: Context, partition: PartitionId): boolean {
    for (const { key, record } of this.stored(partition)) {
      if (this.options.metadata.isWrittenSince(partition, key)) continue;
      const isGone =
        record === CORRUPT
          ? this.drop(context, partition, key)
          : this.remove(partition, key, decodeHint(record));
      if (!isGone) return false;
      this.dropped.add(partition);
    }
    return true;
  }

  private remove(partition: PartitionId, key: RecordKey, { record, targets }: Hint): boolean {
    if (!this.options.floor.raise(partition, decodeVersionSet(record))) return false;
    if (!this.hints.remove(partition, key)) return false;
    this.options.pending.onChange(key);
    this.recount(partition, key, targets, []);
    this.account(partition, key, null);
    return true;
  }

  private write(partition: PartitionId, key: RecordKey, stored: Uint8Array): boolean {
    if (!this.hints.put(partition, key, stored)) return false;
    this.options.pending.onChange(key);
    this.account(partition, key, stored);
    return true;
  }

  /** Updates the counts by target after a hint has been written or removed. */
  private recount(
    partition: PartitionId,
    key: RecordKey,
    before: readonly ActorAddress[],
    after: readonly ActorAddress[],
  ): void {
    const wasCounted = this.uncounted.size === 0 || !this.uncounted.delete(`${partition},${key}`);
    if (wasCounted) this.countTargets(before, -1);
    this.countTargets(after, 1);
  }

  private countTargets(targets: readonly ActorAddress[], change: 1 | -1): void {
    for (const target of targets) {
      this.countsByTarget.set(target, this.countFor(target) + change);
    }
  }

  private account(partition: PartitionId, key: RecordKey, stored: StoredRecord): void {
    const held = this.byPartition.get(partition) ?? { sizes: new Map(), bytes: 0 };
    const before = held.sizes.get(key);
    this.count -= before === undefined ? 0 : 1;
    held.bytes -= before ?? 0;
    if (stored === null) {
      held.sizes.delete(key);
      if (this.count === 0) this.countsByTarget.clear();
    } else {
      const size = sizeOf(key, stored);
      held.sizes.set(key, size);
      held.bytes += size;
      this.count++;
    }
    const hasHints = held.sizes.size > 0;
    if (hasHints !== this.hasAny(partition))
      this.options.readCache?.onHintsChanged(partition, hasHints);
    if (hasHints) this.byPartition.set(partition, held);
    else {
      this.byPartition.delete(partition);
      this.options.metadata.onHintsGone(partition);
    }
    assert(
      hasHints ? held.bytes >= 0 : held.bytes === 0,
      'the size of a partition is that of its hints',
    );
    assert(
      this.byPartition.size === 0 ? this.count === 0 : this.count >= this.byPartition.size,
      'the number of hints matches their index',
    );
  }
}

function byAddress(a: ActorAddress, b: ActorAddress): number {
  return a - b;
}

function sizeOf(key: RecordKey, stored: Exclude<StoredRecord, null>): number {
  return key.length + (stored === CORRUPT ? 0 : stored.length);
}

function isSameRecord(stored: StoredRecord, record: Uint8Array): boolean {
  return stored instanceof Uint8Array && equalBytes(decodeHint(stored).record, record);
}

function encodeHint(record: Uint8Array, targets: readonly ActorAddress[]): Uint8Array {
  assert(targets.length > 0, 'a stored hint has a target');
  const writer = new ByteWriter(record.length + 8 + 3 * targets.length);
  writer.varint(targets.length);
  for (const target of targets) writer.varint(target);
  writer.raw(record);
  return writer.take();
}

function decode(stored: Uint8Array | typeof CORRUPT): Hint | typeof CORRUPT {
  return stored === CORRUPT ? CORRUPT : decodeHint(stored);
}

/** Decodes a stored hint. @throws {MalformedError} */
export function decodeHint(stored: Uint8Array): Hint {
  const reader = new ByteReader(stored);
  const count = reader.varint();
  const targets = Array.from({ length: count }, () => reader.varint() as ActorAddress);
  return { targets, record: reader.raw(reader.remaining) };
}
