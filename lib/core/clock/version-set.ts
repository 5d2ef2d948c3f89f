/**
 * Version sets: the record that a replica holds for one key, and how the records of two replicas
 * are merged (Dynamo §4.4).
 *
 * A set is a version vector and the values that no known write has replaced, its siblings. Each
 * sibling has a dot, (actor, counter), the name of the write that made it. A vector alone cannot
 * say which siblings a writer had seen. With dots it can, so there is one sibling for each
 * concurrent write, however often the clients write (dotted version vectors).
 *
 * Invariants:
 * 1. The vector covers the dot of each sibling. A dot that it covers and that no sibling has was
 *    replaced.
 * 2. Siblings are sorted by actor and, for one actor, newest first. No dot occurs twice.
 * 3. A dot names one write for ever: a store that may have forgotten dots takes a new actor first.
 *    Equal dots therefore stand for equal values, which are not compared.
 * 4. Each sibling has its dot written out, so an actor's counters may have gaps.
 * 5. An entry of the vector whose actor has no sibling left is unused: it only keeps out values
 *    that were replaced. It may go once none of these can come back: see
 *    `actors/maintenance/collector.ts`.
 *
 * Sets that keep the last writer only:
 * 6. There is at most one sibling, and a dot's counter is its timestamp. A write takes a timestamp
 *    greater than every counter in its context and at its coordinator. So the order by timestamp,
 *    then actor, never contradicts causality, and to merge is to take the maximum: replicas agree
 *    whatever the order of merges. Were timestamps free to contradict causality, "causality first,
 *    then time" would depend on it.
 * 7. Causal information stays: the vector is joined as in any other set.
 *
 * A value may expire: from that time on, readers take it for a tombstone. The time is part of the
 * write that the dot names, so replicas agree on it whatever their clocks say, and merging asks no
 * clock.
 *
 * A set also carries N, the number of copies that its bucket keeps, so that a node that holds a
 * record knows which other nodes should. If two sets differ in N, because the bucket's option was
 * changed, the greater one holds.
 *
 * Sets are values and are never changed.
 */
import { assert } from '../base/assert.ts';
import { ByteReader, ByteWriter, equalBytes, MalformedError } from '../base/bytes.ts';
import {
  type ActorId,
  counterOf,
  EMPTY_VECTOR,
  isEqualVector,
  joinVectors,
  raiseCounter,
  readVector,
  type VersionVector,
  type VersionVectorEntry,
  writeVector,
} from './version-vector.ts';

/** Stands for the time of expiry of a value that does not expire. */
export const NO_EXPIRY = Number.POSITIVE_INFINITY;

export interface Sibling {
  /** `null` is a tombstone. */
  readonly value: Uint8Array | null;
  /** As in {@link DottedSibling}. @default NO_EXPIRY */
  readonly expiresMs?: number;
  /**
   * When it was written, by the coordinator's hybrid clock. Only sets that keep the last writer use
   * it.
   */
  readonly timestamp: number;
}

/** A value that no known write has replaced, and the dot that names its write. */
export interface DottedSibling {
  readonly actor: ActorId;
  readonly counter: number;
  /** `null` is a tombstone. */
  readonly value: Uint8Array | null;
  /**
   * The value counts as a tombstone from this time on: whole milliseconds since 1970, or
   * {@link NO_EXPIRY}.
   */
  readonly expiresMs: number;
}

export interface VersionSet {
  /** Keep one sibling, the newest by time, instead of all concurrent ones. */
  readonly lastWriterWins: boolean;
  /** Copies that there should be: N of the key's bucket, 1 to 255. */
  readonly replicationFactor: number;
  readonly vector: VersionVector;
  readonly siblings: readonly DottedSibling[];
}

/** The set of a key that was never written. */
export function emptyVersionSet(lastWriterWins: boolean, replicationFactor: number): VersionSet {
  return { lastWriterWins, replicationFactor, vector: [], siblings: [] };
}

/**
 * The context of a client that has read the set. Its next write brings the context back, and then
 * replaces all these siblings.
 */
export function contextOf(set: VersionSet): VersionVector {
  return set.vector;
}

/** The siblings in canonical order: equal sets give equal lists. */
export function siblingsOf(set: VersionSet): readonly DottedSibling[] {
  return set.siblings;
}

export function siblingCount(set: VersionSet): number {
  return set.siblings.length;
}

/** True if the key was deleted: its set has nothing but tombstones. */
export function isDeleted(set: VersionSet): boolean {
  return set.siblings.every(({ value }) => value === null);
}

/** True if a version has no siblings, except for tombstones. */
export function isOnlyValue(
  { siblings }: VersionSet,
  { actor, counter }: VersionVectorEntry,
): boolean {
  return siblings.every(
    (other) => other.value === null || (other.actor === actor && other.counter === counter),
  );
}

/**
 * The time from which a reader finds nothing, in milliseconds since 1970: 0 if the key was deleted,
 * {@link NO_EXPIRY} if a value stays.
 */
export function expiryOf({ siblings }: VersionSet): number {
  return siblings.reduce(
    (last, { value, expiresMs }) => (value === null ? last : Math.max(last, expiresMs)),
    0,
  );
}

/**
 * The set without the values that have expired by then, as if a write had replaced them: for
 * readers, and for the next write. Do not merge the result where the last writer wins: an empty set
 * would not keep out older values there.
 */
export function withoutExpired(set: VersionSet, nowMs: number): VersionSet {
  const isLeft = ({ expiresMs }: DottedSibling) => expiresMs > nowMs;
  return set.siblings.every(isLeft) ? set : { ...set, siblings: set.siblings.filter(isLeft) };
}

/**
 * The number of unused entries: those of the vector whose actor has no sibling left (invariant 5).
 */
export function unusedEntryCount({ vector, siblings }: VersionSet): number {
  let actorCount = 0;
  for (const [index, { actor }] of siblings.entries()) {
    if (index === 0 || siblings[index - 1]!.actor !== actor) actorCount++;
  }
  return vector.length - actorCount;
}

/** The set without its unused entries: see {@link unusedEntryCount}. */
export function withoutUnusedEntries(set: VersionSet): VersionSet {
  const vector = set.vector.filter((entry) =>
    set.siblings.some(({ actor }) => actor === entry.actor),
  );
  return { ...set, vector };
}

/**
 * When the value of a set that keeps the last writer was written; 0 for other sets and empty ones.
 */
export function timestampOf(set: VersionSet): number {
  return set.lastWriterWins && set.siblings.length > 0 ? set.siblings[0]!.counter : 0;
}

/**
 * Makes a write at the coordinating replica: `sibling` gets a new dot of `actor`, and replaces what
 * `context` covers.
 *
 * In a set that keeps the last writer the new sibling replaces all others; its `timestamp` is the
 * least that its counter may be (invariant 6).
 *
 * @param context What the writer had read; its knowledge is joined into the set.
 * @param floor The new dot's counter is greater than this.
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

/** The greatest counter of any actor; 0 of an empty vector. */
export function greatestCounter(vector: VersionVector): number {
  let greatest = 0;
  for (const { counter } of vector) if (counter > greatest) greatest = counter;
  return greatest;
}

function covers(vector: VersionVector, dot: DottedSibling): boolean {
  return counterOf(vector, dot.actor) >= dot.counter;
}

/** Canonical order: by actor, then newest first. */
function compareDots(a: DottedSibling, b: DottedSibling): number {
  return a.actor - b.actor || b.counter - a.counter;
}

/**
 * Merges two replicas' sets. Commutative, associative and idempotent, so replicas that merge the
 * same sets in any order, any number of times, agree.
 *
 * Sets of both kinds meet only if a bucket's option was changed; the result then keeps the last
 * writer.
 *
 * @returns `a` itself if `b` adds nothing, else `b` itself if `a` adds nothing.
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

/** The sibling with the greatest timestamp; of equal ones, that of the greatest actor. */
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
 * The siblings that both sets have, and those of each that the other has never seen. Walks two
 * sorted lists.
 */
function survivors(a: VersionSet, b: VersionSet): readonly DottedSibling[] {
  const kept: DottedSibling[] = [];
  let indexA = 0;
  let indexB = 0;
  while (indexA < a.siblings.length || indexB < b.siblings.length) {
    const siblingA = a.siblings[indexA];
    const siblingB = b.siblings[indexB];
    const order = orderOf(siblingA, siblingB);
    if (order === 0) kept.push(siblingA!);
    if (order < 0 && !covers(b.vector, siblingA!)) kept.push(siblingA!);
    if (order > 0 && !covers(a.vector, siblingB!)) kept.push(siblingB!);
    if (order <= 0) indexA++;
    if (order >= 0) indexB++;
  }
  return kept;
}

/** As {@link compareDots}; the end of a list comes last. */
function orderOf(a: DottedSibling | undefined, b: DottedSibling | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return compareDots(a, b);
}

/** True if both hold the same vector and dots, hence (invariant 3) the same values. */
function isSameHistory(a: VersionSet, b: VersionSet): boolean {
  return (
    a.lastWriterWins === b.lastWriterWins &&
    a.replicationFactor === b.replicationFactor &&
    a.siblings.length === b.siblings.length &&
    a.siblings.every((sibling, index) => compareDots(sibling, b.siblings[index]!) === 0) &&
    isEqualVector(a.vector, b.vector)
  );
}

/** True if both sets are equal, values included. */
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
 * The encoding: a byte for the format and the kind of set, a byte for N, the vector, the number of
 * siblings, and for each sibling in order:
 *
 * - the index of its actor in the vector
 * - how far its counter lies below the vector's
 * - the length of its value plus one (0 is a tombstone), and the value
 * - if any sibling of the set expires, as the format byte says: its time of expiry, or 0 for none
 */

export const FORMAT = 0x10;
/** Added to the format. */
const LAST_WRITER_WINS = 1;
export const EXPIRING = 2;

const writer = new ByteWriter();

/** The set as bytes. Equal sets give equal bytes, different sets different ones. */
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
 * Reads what {@link encodeVersionSet} wrote. Values are views of `bytes`.
 *
 * @throws {MalformedError} if it is cut off, too long, of an unknown format or breaks an invariant.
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
 * The encoded set with every value replaced by an empty one, for lists of keys. All else stays. So
 * such sets merge as the originals would, and still tell which keys are deleted and when others
 * expire.
 */
export function withoutValues(record: Uint8Array): Uint8Array {
  const set = decodeVersionSet(record);
  const siblings = set.siblings.map((sibling) =>
    sibling.value === null ? sibling : { ...sibling, value: EMPTY },
  );
  return encodeVersionSet({ ...set, siblings });
}

/** Reads N of an encoded set without decoding the rest. */
export function replicationFactorOf(bytes: Uint8Array): number {
  return bytes[1]!;
}

/**
 * True for an encoded set of one value that does not expire, with no more than this many unused
 * entries. `false` says nothing: decode it.
 */
export function isPermanentValue(bytes: Uint8Array, unusedCountMax: number): boolean {
  const flags = bytes[0]! - FORMAT;
  if (flags !== 0 && flags !== LAST_WRITER_WINS) return false;
  const reader = new ByteReader(bytes, 2);
  const entryCount = reader.varint();
  if (entryCount > unusedCountMax + 1) return false;
  for (let index = 0; index < 2 * entryCount; index++) reader.varint();
  if (reader.varint() !== 1) return false;
  reader.varint();
  reader.varint();
  return reader.varint() > 0;
}

/**
 * True if this is so for all siblings of an encoded set. Reads what lists need of each, and makes no objects.
 *
 * @param check Gets the first byte of a value; `null` for a tombstone, `undefined` for an empty value.
 */
export function everySibling(
  bytes: Uint8Array,
  check: (firstByte: number | null | undefined, expiresMs: number) => boolean,
): boolean {
  const isExpiring = ((bytes[0]! - FORMAT) & EXPIRING) !== 0;
  const reader = new ByteReader(bytes, 2);
  for (let left = 2 * reader.varint(); left > 0; left--) reader.varint();
  for (let left = reader.varint(); left > 0; left--) {
    reader.varint();
    reader.varint();
    const size = reader.varint();
    const start = reader.skip(Math.max(0, size - 1));
    const expiresMs = isExpiring ? reader.varint() || NO_EXPIRY : NO_EXPIRY;
    const firstByte = size === 0 ? null : size === 1 ? undefined : bytes[start];
    if (!check(firstByte, expiresMs)) return false;
  }
  return true;
}

/** Raises N of an encoded set to that of a bucket. @returns `bytes` itself if its N is not less */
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
 * Merges two encoded records. @returns one of the two, unchanged, if the other adds nothing to it.
 */
export function mergeRecords(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (equalBytes(a, b)) return a;
  const left = decodeVersionSet(a);
  const right = decodeVersionSet(b);
  const merged = mergeVersionSets(left, right);
  if (merged === left) return a;
  return merged === right ? b : encodeVersionSet(merged);
}

/** The context of a client that has read this encoded record; an empty one if there is none. */
export function vectorOf(record: Uint8Array | null): VersionVector {
  return record === null ? EMPTY_VECTOR : contextOf(decodeVersionSet(record));
}
