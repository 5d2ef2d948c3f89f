/**
 * Keeps a node from making the same dot twice although it removes records (Dynamo §4.4). A record
 * in the store shows which counters of its key were used. Once a record is collected, or a hint is
 * handed over, only this floor remembers: it is the greatest counter in anything that was removed.
 * New dots start above it.
 *
 * Invariants:
 * 1. A partition's floor is at least as high as every counter of this node's actor in the records
 *    that the node removed from it. Where the last writer wins, counters are times that order all
 *    writes of a key, so there the floor covers the counters of all actors. Both floors are kept
 *    for every record, because a bucket may change its kind.
 * 2. The floor is in the same commit as the removal.
 * 3. A dot covers all lesser dots of its actor in its key, so the values of those must have been
 *    replaced. Where this is not certain, because a value lives on at another node or the record
 *    cannot be read, the incarnation is retired: the node takes a new one before it makes another
 *    dot.
 *
 * There is one floor per partition and not one per node, so that a timestamp from far in the future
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
  type VersionVector,
} from '../../lib/core/clock/version-vector.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/contract.ts';

/** The greatest counters that were removed from a partition. */
interface Floor {
  /** The greatest counter of this node's actor. */
  readonly count: number;
  /** The greatest counter of any actor. */
  readonly time: number;
}

const FLOOR = 'floor' as RecordKey;
/**
 * The note that the incarnation is retired. It has no content, and is kept with the node's first
 * partition.
 */
const RETIRED = 'spent' as RecordKey;
const NODE = 0 as PartitionId;

const NO_FLOOR: Floor = Object.freeze({ count: 0, time: 0 });

type DotStore = Pick<PartitionStore, 'notes' | 'incarnation' | 'renewIncarnation' | 'stats'>;

export class DotFloor {
  private readonly self: ActorAddress;
  private readonly store: DotStore;
  private readonly floors = new Map<PartitionId, Floor>();
  /**
   * The name of the node's store in its present incarnation, as dots and version vectors have it. It is
   * not the `Actor` that a thread runs.
   */
  actor: ActorId;
  /**
   * True if the present incarnation must make no more dots: the next one might exist already, or
   * cover a value that was not replaced.
   */
  isIncarnationRetired: boolean;

  constructor(self: ActorAddress, store: DotStore) {
    this.self = self;
    this.store = store;
    this.actor = createActorId(self, store.incarnation);
    this.isIncarnationRetired = store.notes.get(NODE, RETIRED) !== null;
  }

  /**
   * New dots in the partition must have greater counters than this. Reading it may retire the
   * incarnation, if the note is damaged.
   */
  of(partition: PartitionId, lastWriterWins: boolean): number {
    const { count, time } = this.floors.get(partition) ?? this.load(partition);
    return lastWriterWins ? time : count;
  }

  /**
   * Must be called before a record is removed here that lives on elsewhere. @returns `false` if the
   * disk is full
   */
  raise(partition: PartitionId, set: VersionSet): boolean {
    return (
      (!this.hasLiveDot(set) || this.retireIncarnation()) && this.raiseTo(partition, contextOf(set))
    );
  }

  /**
   * Must be called before all owners remove a record, or entries of its vector. @returns `false` if
   * the disk is full
   */
  raiseTo(partition: PartitionId, vector: VersionVector): boolean {
    // The note that the incarnation is retired may not be durable yet, so it is written again. This
    // call may overwrite a damaged floor, which is the only other sign of it.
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
   * True if the record has a value that this node wrote, and that lives on with others. Where the
   * last writer wins, dots cover nothing.
   */
  private hasLiveDot(set: VersionSet): boolean {
    if (set.lastWriterWins) return false;
    return siblingsOf(set).some(({ actor }) => actor === this.actor);
  }

  /**
   * Retires the incarnation. Must be called before a record that cannot be read is removed or
   * replaced: any dot may have been in it.
   *
   * @returns `false` if the disk is full
   */
  retireIncarnation(): boolean {
    this.isIncarnationRetired = true;
    return this.store.notes.put(NODE, RETIRED, new Uint8Array([1]));
  }

  /** Begins a new incarnation, which is durable at once. @returns `false` if the disk is full */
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
