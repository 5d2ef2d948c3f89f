/**
 * The dot floor: a high-water mark that keeps a node from reusing a dot after it has removed
 * records (Dynamo §4.4). A stored record shows which counters of its key were used. Once the record
 * is garbage-collected or a hint is handed off, only the floor remains. It is the highest counter
 * in any removed record, and new dots start above it.
 *
 * Invariants:
 * 1. A partition's floor is at least as high as every counter of this node's actor in the records
 *    that were removed from it. In last-writer-wins mode, counters are timestamps that order all
 *    writes of a key, so the floor covers the counters of all actors. Both floors are updated for
 *    every record, because a bucket can change its mode.
 * 2. The floor is written in the same commit as the removal.
 * 3. A dot covers all lower dots of its actor for the same key, so their values must have been
 *    replaced. If that is uncertain, because a value survives on another node or the record is
 *    corrupt, the incarnation is retired: the node takes a new one before it issues another dot.
 *
 * There is one floor per partition instead of one per node, so that a timestamp far in the future
 * affects few keys.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import {
  contextOf,
  greatestCounter,
  siblingsOf,
  type VersionSet,
} from '../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  counterOf,
  createActorId,
  drawIncarnation,
  SEQUENCER,
  type VersionVector,
} from '../../lib/core/clock/version-vector.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';

/** The highest counters in the records that were removed from a partition. */
interface Floor {
  /**
   * The highest version vector counter of this store in any removed record. Only the store's
   * current incarnation (writer ID) counts.
   */
  readonly count: number;
  /**
   * The highest version vector counter in any removed record, whichever node wrote it.
   * Last-writer-wins timestamps must exceed it.
   */
  readonly time: number;
}

const FLOOR = 'floor' as RecordKey;
/**
 * The metadata key whose presence means that the store must take a new incarnation (writer ID)
 * before its next write. It is stored under partition 0, and its value is ignored.
 */
const RETIRED = 'spent' as RecordKey;
const NODE = 0 as PartitionId;

/** The metadata entry that retires a store's incarnation. */
export const retirement = { key: RETIRED, record: new Uint8Array([1]) } as const;

const NO_FLOOR: Floor = Object.freeze({ count: 0, time: 0 });

type DotStore = Pick<PartitionStore, 'notes' | 'incarnation' | 'renewIncarnation' | 'stats'>;

export class DotFloor {
  private readonly self: ActorAddress;
  private readonly store: DotStore;
  private readonly floors = new Map<PartitionId, Floor>();
  /**
   * The ID of the store's current incarnation in dots and version vectors. It is unrelated to the
   * `Actor` that a thread runs.
   */
  actor: ActorId;
  /**
   * True if the store needs a new incarnation (writer ID) before its next write. Under the current
   * one, the next dot might be a duplicate, or might wrongly mark a live value as replaced.
   */
  isIncarnationRetired: boolean;

  constructor(self: ActorAddress, store: DotStore) {
    this.self = self;
    this.store = store;
    this.actor = createActorId(self, store.incarnation);
    // An earlier release could give the first node's store the ID that the sequencer now has.
    this.isIncarnationRetired = store.notes.get(NODE, RETIRED) !== null || this.actor === SEQUENCER;
  }

  /**
   * Returns the counter that new dots in the partition must exceed. If the stored counter is
   * corrupt, this call retires the store's incarnation, so that the next write takes a new actor
   * ID.
   */
  of(partition: PartitionId, lastWriterWins: boolean): number {
    const { count, time } = this.floors.get(partition) ?? this.load(partition);
    return lastWriterWins ? time : count;
  }

  /**
   * Raises the floor, the partition's minimum counter for new dots. Call this before removing a
   * record from this node only, while other nodes keep the record.
   * @returns `false` if the disk is full
   */
  raise(partition: PartitionId, set: VersionSet): boolean {
    return (
      (!this.hasLiveDot(set) || this.retireIncarnation()) && this.raiseTo(partition, contextOf(set))
    );
  }

  /**
   * Raises the floor, the partition's minimum counter for new dots. Call this before a record is
   * removed, or its version vector is pruned, on all replica nodes.
   * @returns `false` if the disk is full
   */
  raiseTo(partition: PartitionId, vector: VersionVector): boolean {
    // The store may need a new incarnation without having saved that fact, so it is saved again
    // first. The only other evidence may be a corrupt floor, which the code below overwrites.
    if (this.isIncarnationRetired && !this.retireIncarnation()) return false;
    const before = this.floors.get(partition) ?? this.load(partition);
    const count = Math.max(before.count, counterOf(vector, this.actor));
    const time = Math.max(before.time, greatestCounter(vector));
    if (count === before.count && time === before.time) return true;
    const writer = new ByteWriter(32);
    writer.varint(count);
    writer.varint(time);
    if (!this.store.notes.put(partition, FLOOR, writer.take())) return false;
    this.floors.set(partition, { count, time });
    return true;
  }

  /**
   * True if this store wrote one of the record's siblings under its current incarnation (writer
   * ID). Always false for last-writer-wins records, because their dots cover no other values.
   */
  private hasLiveDot(set: VersionSet): boolean {
    if (set.lastWriterWins) return false;
    return siblingsOf(set).some(({ actor }) => actor === this.actor);
  }

  /**
   * Retires the store's incarnation, so that its next write takes a new actor ID. Call this before
   * removing or replacing a corrupt record, which may have contained any dot.
   * @returns `false` if the disk is full
   */
  retireIncarnation(): boolean {
    this.isIncarnationRetired = true;
    return this.store.notes.put(NODE, RETIRED, retirement.record);
  }

  /**
   * Starts a new incarnation, which is durable immediately.
   * @returns `false` if the disk is full
   */
  renewIncarnation(random: Prng): boolean {
    const { self, store } = this;
    if (store.stats().isReadOnly) return false;
    const incarnation = drawIncarnation(random);
    store.renewIncarnation(incarnation);
    this.actor = createActorId(self, incarnation);
    this.isIncarnationRetired = false;
    store.notes.remove(NODE, RETIRED);
    return true;
  }

  private load(partition: PartitionId): Floor {
    const saved = this.store.notes.get(partition, FLOOR);
    if (saved === CORRUPT) this.retireIncarnation();
    const floor = saved instanceof Uint8Array ? readFloor(saved) : NO_FLOOR;
    this.floors.set(partition, floor);
    return floor;
  }
}

function readFloor(saved: Uint8Array): Floor {
  const reader = new ByteReader(saved);
  return { count: reader.varint(), time: reader.varint() };
}
