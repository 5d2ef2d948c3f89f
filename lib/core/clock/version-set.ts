/**
 * Version sets (dotted version vectors): the record that a replica stores for one key, and how two
 * such records are merged (Dynamo §4.4).
 *
 * A set consists of a version vector and its siblings, which are the values that no known write has
 * replaced. Each sibling has a dot (actor, counter) that identifies its write. A vector alone
 * cannot tell which siblings a writer had seen. Dots can, so there is exactly one sibling per
 * concurrent write, however often clients write.
 *
 * Invariants:
 * 1. The vector covers the dot of each sibling. A covered dot without a sibling was replaced.
 * 2. Siblings are sorted by actor, and newest first within an actor. No dot occurs twice.
 * 3. A dot identifies one write forever, because a store that may have lost dots takes a new actor
 *    ID first. Equal dots therefore imply equal values, which are not compared. The exception is the
 *    sequencer, which can reuse a sequence number that a crashed process left on a minority of the
 *    replicas. A merge then picks the same one of the two values on every node.
 * 4. Each sibling stores its dot explicitly, so an actor's counters may have gaps.
 * 5. A vector entry whose actor has no sibling is unused: it only suppresses replaced values. It
 *    can be pruned once none of those can be resurrected (see `actors/maintenance/collector.ts`).
 *
 * In last-writer-wins mode:
 * 6. There is at most one sibling, and a dot's counter is its timestamp. A write takes a timestamp
 *    greater than every counter in its context and on its coordinator. Ordering by timestamp and
 *    then by actor therefore never contradicts causality, and a merge takes the maximum, so
 *    replicas converge in any merge order. If timestamps could contradict causality, the rule
 *    "causality first, then time" would depend on that order.
 * 7. Causal information is kept, because the vectors are joined as in any other set.
 *
 * A value can expire, after which readers treat it as a tombstone. The expiry time is part of the
 * write, so replicas agree on it regardless of their clocks, and a merge never reads a clock.
 *
 * A set also stores its bucket's replication factor N, so any node that has a record can compute
 * its replica nodes. If two sets differ in N because the bucket's option was changed, the higher
 * one wins.
 *
 * Sets are immutable.
 */
import { assert } from '../base/assert.ts';
import {
  ByteReader,
  ByteWriter,
  compareBytes,
  equalBytes,
  MalformedError,
  NO_BYTES,
} from '../base/bytes.ts';
import {
  type ActorId,
  counterOf,
  EMPTY_VECTOR,
  isEqualVector,
  joinVectors,
  raiseCounter,
  readVector,
  SEQUENCER,
  type VersionVector,
  type VersionVectorEntry,
  writeVector,
} from './version-vector.ts';

/** The expiry time of a value that never expires. */
export const NO_EXPIRY = Number.POSITIVE_INFINITY;

export interface Sibling {
  /** The value, or `null` for a tombstone. */
  readonly value: Uint8Array | null;
  /** The expiry time, as in {@link DottedSibling}. @default NO_EXPIRY */
  readonly expiresMs?: number;
  /** The time of the write on the coordinator's hybrid clock. Only last-writer-wins sets use it. */
  readonly timestamp: number;
}

/** A value that no known write has replaced, with the dot that identifies its write. */
export interface DottedSibling {
  readonly actor: ActorId;
  readonly counter: number;
  /** The value, or `null` for a tombstone. */
  readonly value: Uint8Array | null;
  /**
   * The Unix time in whole milliseconds from which the value counts as a tombstone, or
   * {@link NO_EXPIRY}.
   */
  readonly expiresMs: number;
}

export interface VersionSet {
  /**
   * True if the set keeps only the sibling with the newest timestamp, instead of all concurrent
   * ones.
   */
  readonly lastWriterWins: boolean;
  /** The replication factor N of the key's bucket, from 1 to 255. */
  readonly replicationFactor: number;
  readonly vector: VersionVector;
  readonly siblings: readonly DottedSibling[];
}

/** Returns the version set of a key that was never written. */
export function emptyVersionSet(lastWriterWins: boolean, replicationFactor: number): VersionSet {
  return { lastWriterWins, replicationFactor, vector: [], siblings: [] };
}

/**
 * Returns the context of a client that has read the set. A write with this context replaces all of
 * the set's siblings.
 */
export function contextOf(set: VersionSet): VersionVector {
  return set.vector;
}

/** Returns the siblings in canonical order, so equal sets yield equal arrays. */
export function siblingsOf(set: VersionSet): readonly DottedSibling[] {
  return set.siblings;
}

export function siblingCount(set: VersionSet): number {
  return set.siblings.length;
}

/** True if the key was deleted, which means that its set contains only tombstones. */
export function isDeleted(set: VersionSet): boolean {
  return set.siblings.every(({ value }) => value === null);
}

/** True if the set has no live value other than the one with this dot. */
export function isOnlyValue(
  { siblings }: VersionSet,
  { actor, counter }: VersionVectorEntry,
): boolean {
  return siblings.every(
    (other) => other.value === null || (other.actor === actor && other.counter === counter),
  );
}

/**
 * Returns the Unix time in milliseconds from which a reader finds no value. It is 0 for a deleted
 * key, and {@link NO_EXPIRY} if a value never expires.
 */
export function expiryOf({ siblings }: VersionSet): number {
  return siblings.reduce(
    (last, { value, expiresMs }) => (value === null ? last : Math.max(last, expiresMs)),
    0,
  );
}

/**
 * Returns the set without the values that have expired by `nowMs`, as if a write had replaced them.
 * This is for readers and for the next write. Do not merge the result in last-writer-wins mode,
 * where an empty set would not suppress older values.
 */
export function withoutExpired(set: VersionSet, nowMs: number): VersionSet {
  const isLeft = ({ expiresMs }: DottedSibling) => expiresMs > nowMs;
  return set.siblings.every(isLeft) ? set : { ...set, siblings: set.siblings.filter(isLeft) };
}

/** Returns the number of version vector entries whose actor has no sibling (invariant 5). */
export function unusedEntryCount({ vector, siblings }: VersionSet): number {
  let actorCount = 0;
  for (const [index, { actor }] of siblings.entries()) {
    if (index === 0 || siblings[index - 1]!.actor !== actor) actorCount++;
  }
  return vector.length - actorCount;
}

/** Returns the set without the version vector entries whose actor has no sibling. */
export function withoutUnusedEntries(set: VersionSet): VersionSet {
  const vector = set.vector.filter((entry) =>
    set.siblings.some(({ actor }) => actor === entry.actor),
  );
  return { ...set, vector };
}

/** Returns the timestamp of a last-writer-wins set's value, or 0 for other sets and empty ones. */
export function timestampOf(set: VersionSet): number {
  return set.lastWriterWins && set.siblings.length > 0 ? set.siblings[0]!.counter : 0;
}

/**
 * Applies a write on its coordinator: `sibling` gets a new dot of `actor`, and replaces the
 * siblings that `context` covers.
 *
 * In a last-writer-wins set, the new sibling replaces all others, and its `timestamp` is the lower
 * bound for its counter (invariant 6).
 * @param context The version vector that the writer had read, which is joined into the set's
 * vector.
 * @param floor The new dot's counter must be greater than this.
 */
export function updateVersionSet(
  set: VersionSet,
  context: VersionVector,
  actor: ActorId,
  sibling: Sibling,
  floor = 0,
): VersionSet {
  const { lastWriterWins, replicationFactor } = set;
  const known = joinVectors(set.vector, context);
  const counter = lastWriterWins
    ? Math.max(sibling.timestamp, greatestCounter(known) + 1, floor + 1)
    : Math.max(counterOf(known, actor), floor) + 1;
  assert(Number.isSafeInteger(counter), 'counter out of range');
  const vector = raiseCounter(known, actor, counter);
  const { value, expiresMs = NO_EXPIRY } = sibling;
  const added = { actor, counter, value, expiresMs };
  const updated = { lastWriterWins, replicationFactor, vector };
  if (lastWriterWins) return { ...updated, siblings: [added] };

  const kept = set.siblings.filter((other) => !covers(context, other));
  if (kept.length === 0) return { ...updated, siblings: [added] };
  const found = kept.findIndex((other) => compareDots(added, other) < 0);
  const position = found === -1 ? kept.length : found;
  return { ...updated, siblings: kept.toSpliced(position, 0, added) };
}

/** Returns the highest counter of any store, or 0 if there is none. Sequence numbers do not count. */
export function greatestCounter(vector: VersionVector): number {
  let greatest = 0;
  for (const { actor, counter } of vector) {
    if (counter > greatest && actor !== SEQUENCER) greatest = counter;
  }
  return greatest;
}

function covers(vector: VersionVector, dot: DottedSibling): boolean {
  return counterOf(vector, dot.actor) >= dot.counter;
}

/** Compares two dots in canonical order: by actor, then newest first. */
function compareDots(a: DottedSibling, b: DottedSibling): number {
  return a.actor - b.actor || b.counter - a.counter;
}

/**
 * Merges the version sets of two replicas. The merge is commutative, associative and idempotent, so
 * replicas converge regardless of the order and number of merges.
 *
 * Sets with different conflict modes meet only after a bucket's option was changed. The result then
 * uses last-writer-wins.
 * @returns `a` itself if `b` adds nothing, or `b` itself if `a` adds nothing
 */
export function mergeVersionSets(a: VersionSet, b: VersionSet): VersionSet {
  if (a === b) return a;
  const lastWriterWins = a.lastWriterWins || b.lastWriterWins;
  const replicationFactor = Math.max(a.replicationFactor, b.replicationFactor);
  const vector = joinVectors(a.vector, b.vector);
  const siblings = lastWriterWins ? lastWriter(a, b) : survivors(a, b);
  const merged = { lastWriterWins, replicationFactor, vector, siblings };
  if (isSameHistory(merged, a)) return a;
  if (isSameHistory(merged, b)) return b;
  return merged;
}

/** Returns the sibling with the highest timestamp. The highest actor ID breaks ties. */
function lastWriter(a: VersionSet, b: VersionSet): readonly DottedSibling[] {
  const [first, ...others] = [...a.siblings, ...b.siblings];
  if (first === undefined) return [];
  let last = first;
  for (const other of others) {
    if ((other.counter - last.counter || other.actor - last.actor) > 0) last = other;
  }
  return [last];
}

/**
 * Returns the siblings that survive a merge: those in both sets, and those that the other set has
 * never seen. Both inputs are sorted.
 */
function survivors(a: VersionSet, b: VersionSet): readonly DottedSibling[] {
  const kept: DottedSibling[] = [];
  let indexA = 0;
  let indexB = 0;
  while (indexA < a.siblings.length || indexB < b.siblings.length) {
    const siblingA = a.siblings[indexA];
    const siblingB = b.siblings[indexB];
    const order = orderOf(siblingA, siblingB);
    if (order === 0) kept.push(isPreferred(siblingB!, siblingA!) ? siblingB! : siblingA!);
    if (order < 0 && !covers(b.vector, siblingA!)) kept.push(siblingA!);
    if (order > 0 && !covers(a.vector, siblingB!)) kept.push(siblingB!);
    if (order <= 0) indexA++;
    if (order >= 0) indexB++;
  }
  return kept;
}

/** True if two siblings with the same dot differ, and a merge keeps `a` (invariant 3). */
function isPreferred(a: DottedSibling, b: DottedSibling): boolean {
  if (a.actor !== SEQUENCER) return false;
  if (a.expiresMs !== b.expiresMs) return a.expiresMs > b.expiresMs;
  return compareBytes(a.value ?? NO_BYTES, b.value ?? NO_BYTES) > 0;
}

/** Compares like {@link compareDots}, but sorts the end of a list (`undefined`) last. */
function orderOf(a: DottedSibling | undefined, b: DottedSibling | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return compareDots(a, b);
}

/** True if both sets have the same vector and dots, and therefore the same values (invariant 3). */
function isSameHistory(a: VersionSet, b: VersionSet): boolean {
  return (
    a.lastWriterWins === b.lastWriterWins &&
    a.replicationFactor === b.replicationFactor &&
    a.siblings.length === b.siblings.length &&
    a.siblings.every((sibling, index) => isSameWrite(sibling, b.siblings[index]!)) &&
    isEqualVector(a.vector, b.vector)
  );
}

function isSameWrite(a: DottedSibling, b: DottedSibling): boolean {
  return compareDots(a, b) === 0 && (a.actor !== SEQUENCER || a === b || isEqualSibling(a, b));
}

/** True if both sets are equal, including their values. */
export function isEqualVersionSet(a: VersionSet, b: VersionSet): boolean {
  return (
    isSameHistory(a, b) &&
    a.siblings.every((sibling, index) => isEqualSibling(sibling, b.siblings[index]!))
  );
}

function isEqualSibling(a: DottedSibling, b: DottedSibling): boolean {
  return a.expiresMs === b.expiresMs && isEqualValue(a.value, b.value);
}

function isEqualValue(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : equalBytes(a, b);
}

/*
 * The format byte of an encoded version set. The encoding consists of this byte plus flags, a byte
 * for N, the vector, the number of siblings, and then for each sibling:
 * - the index of its actor in the vector
 * - the difference between the vector's counter and its own
 * - the length of its value plus one (0 for a tombstone), followed by the value
 * - if the `EXPIRING` flag is set, its expiry time (0 for none)
 */

export const FORMAT = 0x10;
/** Flags that are added to the format byte. */
const LAST_WRITER_WINS = 1;
export const EXPIRING = 2;

const writer = new ByteWriter();

/**
 * Encodes a version set. The encoding is canonical: two sets have the same bytes exactly if they
 * are equal.
 */
export function encodeVersionSet(set: VersionSet): Uint8Array {
  writer.reset();
  const isExpiring = set.siblings.some(({ expiresMs }) => expiresMs !== NO_EXPIRY);
  writer.uint8(FORMAT + (set.lastWriterWins ? LAST_WRITER_WINS : 0) + (isExpiring ? EXPIRING : 0));
  writer.uint8(set.replicationFactor);
  writeVector(writer, set.vector);
  writer.varint(set.siblings.length);
  let index = 0;
  for (const { actor, counter, value, expiresMs } of set.siblings) {
    while (set.vector[index]!.actor !== actor) index++;
    writer.varint(index);
    writer.varint(set.vector[index]!.counter - counter);
    if (value === null) {
      writer.varint(0);
    } else {
      writer.varint(value.length + 1);
      writer.raw(value);
    }
    if (isExpiring) writer.varint(expiresMs === NO_EXPIRY ? 0 : expiresMs);
  }
  return writer.takeSmall();
}

/**
 * Decodes the output of {@link encodeVersionSet}. The values are views into `bytes`.
 * @throws {MalformedError} if the input is truncated, is too long, has an unknown format or
 * violates an invariant.
 */
export function decodeVersionSet(bytes: Uint8Array): VersionSet {
  const reader = new ByteReader(bytes);
  const flags = reader.uint8() - FORMAT;
  if (flags < 0 || flags > LAST_WRITER_WINS + EXPIRING) {
    throw new MalformedError('unknown format of a version set');
  }
  const lastWriterWins = (flags & LAST_WRITER_WINS) !== 0;
  const isExpiring = (flags & EXPIRING) !== 0;
  const replicationFactor = reader.uint8();
  if (replicationFactor === 0) throw new MalformedError('a set without copies');
  const vector = readVector(reader);
  const count = reader.varint();
  if (lastWriterWins && count > 1) throw new MalformedError('more than one last writer');
  const siblings: DottedSibling[] = [];
  for (let index = 0; index < count; index++) {
    const sibling = readSibling(reader, vector, isExpiring);
    if (index > 0 && compareDots(siblings[index - 1]!, sibling) >= 0) {
      throw new MalformedError('siblings out of order');
    }
    siblings.push(sibling);
  }
  if (!reader.isAtEnd) throw new MalformedError('bytes after the end');
  if (isExpiring && siblings.every(({ expiresMs }) => expiresMs === NO_EXPIRY)) {
    throw new MalformedError('nothing expires');
  }
  return { lastWriterWins, replicationFactor, vector, siblings };
}

const EMPTY = new Uint8Array(0);

/**
 * Returns the encoded set with every value replaced by an empty one, for keys-only scans. Such sets
 * merge like the originals, and still show which keys are deleted and when they expire.
 */
export function withoutValues(record: Uint8Array): Uint8Array {
  const set = decodeVersionSet(record);
  const siblings = set.siblings.map((sibling) =>
    sibling.value === null ? sibling : { ...sibling, value: EMPTY },
  );
  return encodeVersionSet({ ...set, siblings });
}

/** Reads the replication factor of an encoded set without decoding the rest. */
export function replicationFactorOf(bytes: Uint8Array): number {
  return bytes[1]!;
}

/**
 * Returns the expiry time of an encoded set that has exactly one value and at most `unusedCountMax`
 * unused vector entries. For any other set it returns `null`, and the caller must decode the set.
 */
export function expiryOfOnlyValue(bytes: Uint8Array, unusedCountMax: number): number | null {
  const reader = new ByteReader(bytes, 2);
  const entryCount = reader.varint();
  if (entryCount > unusedCountMax + 1) return null;
  reader.skipVarints(2 * entryCount);
  if (reader.varint() !== 1) return null;
  reader.skipVarints(2);
  const size = reader.varint();
  if (size === 0) return null;
  if (((bytes[0]! - FORMAT) & EXPIRING) === 0) return NO_EXPIRY;
  reader.skip(size - 1);
  return reader.varint();
}

/**
 * Raises the replication factor of an encoded set.
 * @returns `bytes` itself if its factor is already high enough
 */
export function withReplicationFactor(bytes: Uint8Array, replicationFactor: number): Uint8Array {
  if (replicationFactorOf(bytes) >= replicationFactor) return bytes;
  const raised = bytes.slice();
  raised[1] = replicationFactor;
  return raised;
}

function readSibling(
  reader: ByteReader,
  vector: VersionVector,
  isExpiring: boolean,
): DottedSibling {
  const entry = vector[reader.varint()];
  if (entry === undefined) throw new MalformedError('sibling of an unknown actor');
  const counter = entry.counter - reader.varint();
  if (counter < 1) throw new MalformedError('dot out of range');
  const size = reader.varint();
  const value = size === 0 ? null : reader.raw(size - 1);
  const expiresMs = isExpiring ? reader.varint() || NO_EXPIRY : NO_EXPIRY;
  return { actor: entry.actor, counter, value, expiresMs };
}

/**
 * Merges two encoded records.
 * @returns one of the arguments unchanged if the other adds nothing to it
 */
export function mergeRecords(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (equalBytes(a, b)) return a;
  const left = decodeVersionSet(a);
  const right = decodeVersionSet(b);
  const merged = mergeVersionSets(left, right);
  if (merged === left) return a;
  return merged === right ? b : encodeVersionSet(merged);
}

/** Returns the version vector of an encoded record, or an empty vector if there is no record. */
export function vectorOf(record: Uint8Array | null): VersionVector {
  return record === null ? EMPTY_VECTOR : contextOf(decodeVersionSet(record));
}
