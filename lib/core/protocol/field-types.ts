/**
 * The types of the fields of messages: how a field is written, how it is read, and how much it
 * counts on a link with limited bandwidth.
 *
 * Invariant: reading anything that no field has throws {@link MalformedError}. Blobs are views of
 * the input.
 */
import {
  type ActorAddress,
  ADDRESS_MAX,
  type KeyOrder,
  keyOrders,
  type PartitionId,
  type RecordKey,
  type RequestId,
} from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { type ByteReader, type ByteWriter, MalformedError } from '../base/bytes.ts';
import { readVector, type VersionVector, writeVector } from '../clock/version-vector.ts';
import { type FieldType, structOf, type TypeOf } from './layout.ts';

// ---------------------------------------------------------------------------------------------- numbers

/** A whole number below 2^8. */
export const uint8: FieldType<number> = {
  read: (reader) => reader.uint8(),
  write: (writer, value) => writer.uint8(value),
};

export const uint32: FieldType<number> = {
  read: (reader) => reader.uint32(),
  write: (writer, value) => writer.uint32(value),
};

/** A whole number below 2^53 that is mostly small. */
export const varint: FieldType<number> = {
  read: (reader) => reader.varint(),
  write: (writer, value) => writer.varint(value),
};

export const flag: FieldType<boolean> = {
  read: readFlag,
  write: (writer, value) => writer.uint8(value ? 1 : 0),
};

/** How busy a node is: see `OwnLoad.report` in `lib/core/runtime/load.ts`. */
export const nodeLoad = varint;

/** A time limit travels as whole milliseconds, rounded up so that a short one does not become none. */
export const timeLimit: FieldType<number> = {
  read: (reader) => reader.varint(),
  write: (writer, value) => writer.varint(Math.max(1, Math.ceil(value))),
};

// ------------------------------------------------------------------------------------------------ names

export const idOfRequest: FieldType<RequestId> = requestIdFrom(0);

/** An id below 0 is that of a traced request which wants no reply. */
export const idOfReplicaPut: FieldType<RequestId> = requestIdFrom(Number.MIN_SAFE_INTEGER);

function requestIdFrom(min: number): FieldType<RequestId> {
  return {
    read: (reader) => {
      const id = reader.float64();
      if (!Number.isSafeInteger(id) || id < min) throw new MalformedError('request id');
      return id as RequestId;
    },
    write: (writer, value) => writer.float64(value),
  };
}

export const partitionId: FieldType<PartitionId> = {
  read: (reader) => reader.uint16() as PartitionId,
  write: (writer, value) => writer.uint16(value),
};

export const address: FieldType<ActorAddress> = {
  read: (reader) => reader.uint16() as ActorAddress,
  write: (writer, value) => writer.uint16(value),
};

export const optionalAddress: FieldType<ActorAddress | null> = {
  read: (reader) => {
    const value = reader.varint();
    if (value > ADDRESS_MAX + 1) throw new MalformedError('address out of range');
    return value === 0 ? null : ((value - 1) as ActorAddress);
  },
  write: (writer, value) => writer.varint(value === null ? 0 : value + 1),
};

export const binaryString: FieldType<string> = {
  read: (reader) => reader.binaryString(),
  write: (writer, value) => writer.binaryString(value),
  size: (value) => value.length,
};

export const recordKey = binaryString as FieldType<RecordKey>;

/** One of these words, as its place among them: new ones are added at the end. */
export function oneOf<const T extends string>(...words: readonly T[]): FieldType<T> {
  return {
    read: (reader) => {
      const word = words[reader.uint8()];
      if (word === undefined) throw new MalformedError('word outside its table');
      return word;
    },
    write: (writer, value) => {
      const index = words.indexOf(value);
      assert(index >= 0, 'word outside its table');
      writer.uint8(index);
    },
  };
}

// ------------------------------------------------------------------------------------------------ bytes

export const bytes: FieldType<Uint8Array> = {
  read: (reader) => reader.blob(),
  write: (writer, value) => writer.blob(value),
  size: (value) => value.length,
};

export const optionalBytes: FieldType<Uint8Array | null> = {
  read: (reader) => reader.optionalBlob(),
  write: (writer, value) => writer.optionalBlob(value),
  size: (value) => (value === null ? 0 : value.length),
};

/** An actor and a counter. */
const VECTOR_ENTRY_BYTES = 16;

export const versionVector: FieldType<VersionVector> = {
  read: readVector,
  write: writeVector,
  size: (value) => value.length * VECTOR_ENTRY_BYTES,
};

/** The name of one write: a version vector of one entry. */
export const writeDot: FieldType<VersionVector[number]> = {
  read: (reader) => {
    const [dot, ...others] = readVector(reader);
    if (dot === undefined || others.length > 0) throw new MalformedError('a write has one name');
    return dot;
  },
  write: (writer, value) => writeVector(writer, [value]),
  size: () => VECTOR_ENTRY_BYTES,
};

// ------------------------------------------------------------------------------- made of other types

/** A value that may be absent: a byte that says so stands first. */
export function optional<T>(type: FieldType<T>): FieldType<T | null> {
  return {
    read: (reader) => (readFlag(reader) ? type.read(reader) : null),
    write: (writer, value) => {
      writer.uint8(value === null ? 0 : 1);
      if (value !== null) type.write(writer, value);
    },
    size: (value) => (value === null ? 0 : sizeOf(type, value)),
  };
}

/**
 * Values with their number before them.
 *
 * @param bytesMin The least size of a value. By it a count that is too high is found before anything
 * is allocated.
 * @param countedBytes Bytes that each value counts on a link, besides its own size.
 */
export function listOf<T>(
  type: FieldType<T>,
  bytesMin: number,
  countedBytes: number,
): FieldType<readonly T[]> {
  return {
    read: (reader) => {
      const count = reader.varint();
      if (count * bytesMin > reader.remaining) throw new MalformedError('a list is cut off');
      const values: T[] = [];
      for (let index = 0; index < count; index++) values.push(type.read(reader));
      return values;
    },
    write: (writer, values) => {
      writer.varint(values.length);
      for (const value of values) type.write(writer, value);
    },
    size: (values) => sizeOfAll(type, values, countedBytes),
  };
}

export function sizeOfAll<T>(
  type: FieldType<T>,
  values: readonly T[],
  countedBytes: number,
): number {
  return values.reduce((sum, value) => sum + sizeOf(type, value), values.length * countedBytes);
}

function sizeOf<T>(type: FieldType<T>, value: T): number {
  return type.size === undefined ? 0 : type.size(value);
}

function readFlag(reader: ByteReader): boolean {
  const value = reader.uint8();
  if (value > 1) throw new MalformedError('flag is neither 0 nor 1');
  return value === 1;
}

// ----------------------------------------------------------------------------------------------- stores

/**
 * Counts a partition's collections of deleted keys. A record that was read in an epoch is not taken by a replica that has no
 * such key and knows of a later epoch: see `actors/maintenance/collector.ts`.
 */
export type CollectionEpoch = number;

export const collectionEpoch: FieldType<CollectionEpoch> = varint;

/** How far a node's store has got in its present incarnation. */
export interface StoreProgress {
  readonly incarnation: number;
  readonly commitNumber: number;
}

export const storeProgress: FieldType<StoreProgress> = structOf((from) => ({
  incarnation: from.read(varint),
  commitNumber: from.read(varint),
}));

/** The incarnation plus one stands first; 0 means `null`. */
export const optionalProgress: FieldType<StoreProgress | null> = {
  read: (from) => {
    const next = from.varint();
    return next === 0 ? null : { incarnation: next - 1, commitNumber: from.varint() };
  },
  write: (to, progress) => {
    to.varint(progress === null ? 0 : progress.incarnation + 1);
    if (progress !== null) to.varint(progress.commitNumber);
  },
};

// -------------------------------------------------------------------------------------- keys and records

/** Each counts its length too. */
export const recordKeys = listOf(recordKey, 1, 2);

export const optionalKey = optional(recordKey);

/** Digests take 8 bytes for each key. */
export function checkDigestCount<M extends { keys: readonly RecordKey[]; digests: Uint8Array }>(
  message: M,
): M {
  const { keys, digests } = message;
  if (digests.length !== keys.length * 8) throw new MalformedError('a digest for each key');
  return message;
}

/** Records of a partition, in the order that was asked for. */
export interface PageOf<R> {
  /** There are no other records through this key; `null`: to the last that was asked for. */
  readonly through: RecordKey | null;
  readonly keys: readonly RecordKey[];
  /** One for each key. */
  readonly records: readonly R[];
}

/** A record of `null` is damaged or too large for a page, and its key is to be read by itself. */
export type RecordPage = PageOf<Uint8Array | null>;

/** A page without anything, and nothing more to come. */
export const emptyPage: PageOf<never> = Object.freeze({ through: null, keys: [], records: [] });

/** Each record counts its length too. */
export const recordPage = pageOf(optionalBytes, 2);

/** A page without damaged records, which the receiver merges. */
export const intactPage = pageOf(bytes, 0);

/** The records have no number before them: there are as many as keys. */
function pageOf<R>(record: FieldType<R>, countedBytes: number): FieldType<PageOf<R>> {
  return {
    read: (reader: ByteReader) => {
      const through = optionalKey.read(reader);
      const keys = recordKeys.read(reader);
      return { through, keys, records: keys.map(() => record.read(reader)) };
    },
    write: (writer: ByteWriter, { through, keys, records }: PageOf<R>) => {
      optionalKey.write(writer, through);
      recordKeys.write(writer, keys);
      for (const entry of records) record.write(writer, entry);
    },
    size: ({ through, keys, records }) =>
      (through?.length ?? 0) + recordKeys.size!(keys) + sizeOfAll(record, records, countedBytes),
  };
}

const keyOrder: FieldType<KeyOrder> = oneOf(...keyOrders);

/** Which records of a partition are to be listed, and how many at once. */
export type PageRequest = TypeOf<typeof pageRequest>;
export const pageRequest = structOf((from) => ({
  partition: from.read(partitionId),
  /** Keys from this one on... */
  from: from.read(recordKey),
  /** ...to the last one before this. */
  to: from.read(recordKey),
  order: from.read(keyOrder),
  countMax: from.read(varint),
  /**
   * The most bytes of keys and records together. A larger record is left out, the first key never.
   */
  bytesMax: from.read(varint),
  /** Records come without their values: see `withoutValues` in `lib/core/clock/version-set.ts`. */
  keysOnly: from.read(flag),
}));
