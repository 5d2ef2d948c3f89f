/**
 * Fast paths for the common case that a record differs from its predecessor by exactly one write.
 * {@link recordAfter} and {@link isNextWrite} work directly on encoded version sets, and agree with
 * decoding them and calling `updateVersionSet` or `mergeVersionSets`.
 */
import { assert } from '../base/assert.ts';
import { allocateBytes, ByteReader, ByteWriter } from '../base/bytes.ts';
import { EXPIRING, FORMAT, NO_EXPIRY } from './version-set.ts';
import {
  type ActorId,
  VECTOR_COUNT_MAX,
  type VersionVector,
  type VersionVectorEntry,
  writeVector,
} from './version-vector.ts';

/** A client's write, as its coordinator receives it. */
interface Write {
  /** The context of the record that the writer had read. */
  readonly context: VersionVector;
  /** True if the write replaces all siblings, regardless of its context. */
  readonly isReplacing: boolean;
  readonly lastWriterWins: boolean;
  readonly replicationFactor: number;
  /** The new value, or `null` to write a tombstone. */
  readonly value: Uint8Array | null;
  readonly expiresMs: number;
}

export interface NextRecord {
  readonly record: Uint8Array;
  /** The version vector of the new record. */
  readonly vector: VersionVector;
  /** The dot that identifies the write. */
  readonly dot: VersionVectorEntry;
}

const writer = new ByteWriter();

/**
 * Builds the record that results from a write that replaces all siblings.
 * @param record The current record, or `null` if there is none.
 * @param self The actor that issues the write's dot.
 * @param floor The dot's counter must be greater than this.
 * @returns `null` if the fast path does not apply, so the caller must decode and update the record
 */
export function recordAfter(
  record: Uint8Array | null,
  write: Write,
  self: ActorId,
  floor: number,
): NextRecord | null {
  const { context, isReplacing, replicationFactor, value } = write;
  if (write.lastWriterWins || write.expiresMs !== NO_EXPIRY) return null;
  const vector: VersionVectorEntry[] = [];
  let counter = floor + 1;
  let ownIndex = -1;
  if (record === null) {
    if (context.length > 0) return null;
  } else {
    const isOfKind = record[0] === FORMAT || record[0] === FORMAT + EXPIRING;
    if (!isOfKind || record[1] !== replicationFactor) return null;
    const reader = new ByteReader(record, 2);
    const entryCount = reader.varint();
    const hasRead = context.length === entryCount;
    if (!hasRead && !(isReplacing && context.length === 0)) return null;
    for (let index = 0; index < entryCount; index++) {
      const entry = { actor: reader.varint() as ActorId, counter: reader.varint() };
      if (hasRead) {
        const read = context[index]!;
        if (read.actor !== entry.actor || read.counter !== entry.counter) return null;
      }
      if (entry.actor === self) {
        counter = Math.max(counter, entry.counter + 1);
        ownIndex = index;
      }
      vector.push(entry);
    }
  }
  assert(Number.isSafeInteger(counter), 'counter out of range');
  const dot = { actor: self, counter };
  if (ownIndex < 0) {
    ownIndex = vector.findIndex(({ actor }) => actor > self);
    if (ownIndex < 0) ownIndex = vector.length;
    vector.splice(ownIndex, 0, dot);
  } else {
    vector[ownIndex] = dot;
  }
  writer.reset();
  writer.uint8(FORMAT);
  writer.uint8(replicationFactor);
  writeVector(writer, vector);
  // The record has one sibling. Its dot is encoded as the actor's index in the vector and an offset
  // of 0 from that entry's counter.
  writer.varint(1);
  writer.varint(ownIndex);
  writer.varint(0);
  writer.varint(value === null ? 0 : value.length + 1);
  // The value may be large, so it is copied only once, directly into the final buffer.
  const head = writer.peek();
  const next = allocateBytes(head.length + (value?.length ?? 0));
  next.set(head);
  if (value !== null) next.set(value, head.length);
  return { record: next, vector, dot };
}

/**
 * True if merging `record` and `next` would simply yield `next`, so that neither has to be decoded.
 * This holds if `next` adds exactly one write to `record`, by an actor other than `self`. If there
 * is no record, that write must be the key's first. `false` is inconclusive, and the caller must
 * decode and merge.
 */
export function isNextWrite(record: Uint8Array | null, next: Uint8Array, self: ActorId): boolean {
  const isExpiring = next[0] === FORMAT + EXPIRING;
  if (next[0] !== FORMAT && !isExpiring) return false;
  const after = new ByteReader(next, 2);
  const index =
    record === null ? indexOfFirst(after, self) : indexOfWrite(record, next[1]!, after, self);
  // The record must have exactly one sibling, which has the new dot.
  if (index < 0 || after.varint() !== 1 || after.varint() !== index) return false;
  if (after.varint() !== 0) return false;
  after.skip(Math.max(0, after.varint() - 1));
  if (isExpiring && after.varint() === 0) return false;
  return after.isAtEnd;
}

/** Returns the number of entries in the version vector of an encoded version set. */
export function vectorCountOf(record: Uint8Array): number {
  const first = record[2]!;
  return first < 0x80 ? first : (first & 0x7f) + 0x80 * record[3]!;
}

/**
 * Reads a record's version vector, and checks whether the record is the key's first write.
 *
 * @returns 0 (the entry's index) if the vector has a single entry whose actor is not `self`, and -1
 * otherwise
 */
function indexOfFirst(after: ByteReader, self: ActorId): number {
  if (after.varint() !== 1 || after.varint() === self) return -1;
  return after.varint() === 0 ? -1 : 0;
}

/**
 * Reads a version vector and compares it with that of `record`.
 * @returns the index of the only entry that is new or greater, or -1 unless there is exactly one
 */
function indexOfWrite(
  record: Uint8Array,
  replicationFactor: number,
  after: ByteReader,
  self: ActorId,
): number {
  if (record[0] !== FORMAT && record[0] !== FORMAT + EXPIRING) return -1;
  if (record[1] !== replicationFactor) return -1;
  const before = new ByteReader(record, 2);
  const count = after.varint();
  if (count > VECTOR_COUNT_MAX) return -1;
  let left = before.varint();
  if (count !== left && count !== left + 1) return -1;
  let found = -1;
  let previous = -1;
  let actorBefore = left > 0 ? before.varint() : Number.POSITIVE_INFINITY;
  for (let index = 0; index < count; index++) {
    const actor = after.varint();
    const counter = after.varint();
    if (actor === actorBefore) {
      const growth = counter - before.varint();
      left--;
      actorBefore = left > 0 ? before.varint() : Number.POSITIVE_INFINITY;
      previous = actor;
      if (growth === 0) continue;
      if (growth < 0) return -1;
    } else if (actor <= previous || actor > actorBefore || counter === 0) {
      return -1;
    }
    if (found !== -1 || actor === self) return -1;
    found = index;
    previous = actor;
  }
  return left === 0 ? found : -1;
}
