/** `cluster.replicas`: shows what each node stores for a key. */
import { type Codec, decodeShared } from '../core/base/codec.ts';
import { decodeVersionSet, siblingsOf } from '../core/clock/version-set.ts';
import type { VersionVector } from '../core/clock/version-vector.ts';
import { CORRUPT, type StoredRecord } from '../core/store/partition-store.ts';

/**
 * One stored version of a key: a value or a tombstone. `actor` and `counter` together identify the
 * write that created it (its "dot" in the version vector).
 */
export interface SiblingView<T> {
  /** The decoded value, or `undefined` for a tombstone. */
  readonly value: T | undefined;
  /** True if this version was written by a delete. */
  readonly isTombstone: boolean;
  /**
   * The writer ID of the node that coordinated the write. A node takes a new writer ID whenever it
   * may have lost data.
   */
  readonly actor: number;
  /**
   * The sequence number that the coordinating node (`actor`) assigned to the write. With
   * `lastWriterWins`, it is the write's timestamp.
   */
  readonly counter: number;
}

/** What one node stores for a key. `cluster.replicas` returns one for each node. */
export interface ReplicaView<T> {
  /** The node's id. */
  readonly node: string;
  /**
   * Whether the node has the key. `down` means that the node is not running, `missing` that it has
   * no record, `damaged` that its record is corrupt, and `stored` that its record was read.
   */
  readonly state: 'down' | 'missing' | 'damaged' | 'stored';
  /** The stored versions, in the same order on every node. Empty unless `state` is `stored`. */
  readonly siblings: readonly SiblingView<T>[];
  /**
   * The record's version vector, which counts how many writes from each coordinating node this
   * replica has seen.
   */
  readonly vector: VersionVector;
}

/**
 * Describes one node's record of a key.
 *
 * @param record The stored record, or `undefined` if the node is down.
 */
export function viewRecord<T>(
  node: string,
  record: StoredRecord | undefined,
  codec: Codec<T>,
): ReplicaView<T> {
  if (!(record instanceof Uint8Array)) {
    const state = record === undefined ? 'down' : record === CORRUPT ? 'damaged' : 'missing';
    return { node, state, siblings: [], vector: [] };
  }
  const set = decodeVersionSet(record);
  const siblings = siblingsOf(set).map(({ actor, counter, value }) => ({
    value: value === null ? undefined : decodeShared(codec, value),
    isTombstone: value === null,
    actor,
    counter,
  }));
  return { node, state: 'stored', siblings, vector: set.vector };
}
