/**
 * Version vectors, which hold the counter of the latest known write of each actor. The Dynamo paper
 * calls them vector clocks (§4.4). A client's context is a version vector.
 *
 * Invariants: entries are sorted by actor, each actor occurs once, and counters are at least 1.
 * Vectors are immutable, so a function may return one of its arguments as its result.
 */

import { assert } from '../base/assert.ts';
import { type ByteReader, type ByteWriter, MalformedError } from '../base/bytes.ts';
import type { Prng } from '../base/prng.ts';

/**
 * Identifies one incarnation of a node's store, as an integer below 2^53. See
 * {@link createActorId}.
 */
export type ActorId = number & { readonly brand: 'ActorId' };

/**
 * The actor of the writes to maps, whose counters are sequence numbers (see `sequenced-record.ts`).
 * No store has this ID.
 */
export const SEQUENCER = 0 as ActorId;

/** The actor of the sequencer's rewrites (see `sequenced-record.ts`). No node has the index of this ID. */
export const REWRITER = (2 ** 53 - 1) as ActorId;

/** One entry of a version vector, which also identifies a single write. */
export interface VersionVectorEntry {
  /** The node incarnation that coordinated the write. */
  readonly actor: ActorId;
  /** The sequence number that the node gave the write. */
  readonly counter: number;
}

/**
 * A version vector: the highest write counter seen from each node that has coordinated a write of
 * the key (Dynamo §4.4).
 */
export type VersionVector = readonly VersionVectorEntry[];

/** The empty version vector, which is the context of a client that has read nothing. */
export const EMPTY_VECTOR: VersionVector = Object.freeze([]);

/** The maximum number of entries in an encoded version vector. */
export const VECTOR_COUNT_MAX = 512;

const NODE_INDEX_LIMIT = 2 ** 16;
const INCARNATION_LIMIT = 2 ** 37;

/**
 * Returns the actor ID for one incarnation of a node's store.
 * @param nodeIndex An integer below 2^16.
 * @param incarnation An integer below 2^37.
 */
export function createActorId(nodeIndex: number, incarnation: number): ActorId {
  assert(isIntegerBelow(nodeIndex, NODE_INDEX_LIMIT), 'node index of an actor');
  assert(isIntegerBelow(incarnation, INCARNATION_LIMIT), 'incarnation of an actor');
  return (nodeIndex * INCARNATION_LIMIT + incarnation) as ActorId;
}

function isIntegerBelow(value: number, limit: number): boolean {
  return Number.isInteger(value) && value >= 0 && value < limit;
}

/** Extracts the node index from an actor ID. */
export function nodeOfActor(actor: ActorId): number {
  return Math.floor(actor / INCARNATION_LIMIT);
}

/** Returns an actor's counter in the vector, or 0 if it has no entry. */
export function counterOf(vector: VersionVector, actor: ActorId): number {
  for (const entry of vector) if (entry.actor === actor) return entry.counter;
  return 0;
}

/**
 * True if `a` includes every write in `b`. Two vectors are concurrent if neither descends from the
 * other.
 */
export function descends(a: VersionVector, b: VersionVector): boolean {
  if (a === b) return true;
  if (a.length < b.length) return false;
  let index = 0;
  for (const { actor, counter } of b) {
    while (index < a.length && a[index]!.actor < actor) index++;
    if (index === a.length || a[index]!.actor !== actor) return false;
    if (a[index]!.counter < counter) return false;
  }
  return true;
}

/**
 * Returns the pointwise maximum of two vectors. The result is `a` itself if `b` adds nothing, or
 * `b` itself if `a` adds nothing.
 */
export function joinVectors(a: VersionVector, b: VersionVector): VersionVector {
  if (descends(a, b)) return a;
  if (descends(b, a)) return b;
  const joined: VersionVectorEntry[] = [];
  let indexA = 0;
  let indexB = 0;
  while (indexA < a.length && indexB < b.length) {
    const entryA = a[indexA]!;
    const entryB = b[indexB]!;
    const useA =
      entryA.actor === entryB.actor
        ? entryA.counter >= entryB.counter
        : entryA.actor < entryB.actor;
    joined.push(useA ? entryA : entryB);
    if (entryA.actor <= entryB.actor) indexA++;
    if (entryB.actor <= entryA.actor) indexB++;
  }
  while (indexA < a.length) joined.push(a[indexA++]!);
  while (indexB < b.length) joined.push(b[indexB++]!);
  return joined;
}

/** Returns `vector` with one actor's counter raised to `counter`. */
export function raiseCounter(
  vector: VersionVector,
  actor: ActorId,
  counter: number,
): VersionVector {
  assert(counter > counterOf(vector, actor), 'a counter never goes back');
  return joinVectors(vector, [{ actor, counter }]);
}

/** True if both vectors have the same entries. */
export function isEqualVector(a: VersionVector, b: VersionVector): boolean {
  return a.length === b.length && descends(a, b) && descends(b, a);
}

/** Appends the canonical encoding of a version vector to the writer. */
export function writeVector(writer: ByteWriter, vector: VersionVector): void {
  assert(vector.length <= VECTOR_COUNT_MAX, 'too many entries in a version vector');
  writer.varint(vector.length);
  for (let index = 0; index < vector.length; index++) {
    writer.varint(vector[index]!.actor);
    writer.varint(vector[index]!.counter);
  }
}

/**
 * Decodes the output of {@link writeVector}.
 * @throws {MalformedError} if the input is truncated, has more than {@link VECTOR_COUNT_MAX}
 * entries or violates an invariant.
 */
export function readVector(reader: ByteReader): VersionVector {
  const count = reader.varint();
  if (count > VECTOR_COUNT_MAX) throw new MalformedError('too many entries in a version vector');
  // The array is preallocated, because `push` would reserve far more space than most vectors need.
  const vector = new Array<VersionVectorEntry>(count);
  let previous = -1;
  for (let index = 0; index < count; index++) {
    const actor = reader.varint() as ActorId;
    const counter = reader.varint();
    if (actor <= previous) throw new MalformedError('actors of a version vector out of order');
    if (counter === 0) throw new MalformedError('counter of a version vector is zero');
    vector[index] = { actor, counter };
    previous = actor;
  }
  return vector;
}

/**
 * Returns a random incarnation, which is an integer below 2^37. It is never 0, which would give the
 * first node the ID of {@link SEQUENCER}.
 */
export function drawIncarnation(random: Prng): number {
  return random.uint32() * 32 + random.int(32) || 1;
}
