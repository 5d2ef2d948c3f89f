/**
 * The field types of protocol messages. Each type defines how a field is written and read, and its
 * estimated size for mailbox limits and bandwidth-limited links.
 *
 * Invariant: reading an invalid encoding throws {@link MalformedError}. Decoded byte arrays are
 * views of the input.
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

// ------------------------------------------------------------------------- field types for numbers

/** An unsigned 8-bit integer. */
export const uint8: FieldType<number> = {
  read: (reader) => reader.uint8(),
  write: (writer, value) => writer.uint8(value),
};

export const uint32: FieldType<number> = {
  read: (reader) => reader.uint32(),
  write: (writer, value) => writer.uint32(value),
};

/**
 * A non-negative integer below 2^53 in a variable-length encoding, for values that are usually
 * small.
 */
export const varint: FieldType<number> = {
  read: (reader) => reader.varint(),
  write: (writer, value) => writer.varint(value),
};

export const flag: FieldType<boolean> = {
  read: readFlag,
  write: (writer, value) => writer.uint8(value ? 1 : 0),
};

/** A node's load, as computed by `OwnLoad.report` in `lib/core/runtime/load.ts`. */
export const nodeLoad = varint;

/**
 * A timeout, encoded as integer milliseconds. It is rounded up so that a short timeout does not
 * become 0.
 */
export const timeLimit: FieldType<number> = {
  read: (reader) => reader.varint(),
  write: (writer, value) => writer.varint(Math.max(1, Math.ceil(value))),
};

// ------------------------------------------------- field types for IDs, addresses and enumerations

export const idOfRequest: FieldType<RequestId> = requestIdFrom(0);

/**
 * The request ID of a replica write. A negative ID marks a traced request that expects no reply.
 */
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

/**
 * Returns the field type of an enumeration. A value is encoded as its index, so new values must be
 * appended.
 */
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

// ------------------------------------------------------- field types for bytes and version vectors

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

/** The estimated size of a version vector entry, which has an actor ID and a counter. */
const VECTOR_ENTRY_BYTES = 16;

export const versionVector: FieldType<VersionVector> = {
  read: readVector,
  write: writeVector,
  size: (value) => value.length * VECTOR_ENTRY_BYTES,
};

/** A dot, which identifies one write. It is encoded as a version vector with a single entry. */
export const writeDot: FieldType<VersionVector[number]> = {
  read: (reader) => {
    const [dot, ...others] = readVector(reader);
    if (dot === undefined || others.length > 0) throw new MalformedError('a write has one name');
    return dot;
  },
  write: (writer, value) => writeVector(writer, [value]),
  size: () => VECTOR_ENTRY_BYTES,
};

// ------------------------------------------------------- field types for optional values and lists

/** Returns the field type of a nullable value, which is encoded with a leading presence byte. */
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
 * Returns the field type of a count-prefixed array.
 *
 * @param bytesMin The minimum encoded size of an element, which is used to detect a corrupt count
 * before allocating.
 * @param countedBytes The overhead that is added to each element's estimated size.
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

// --------------------------------------------------- field types for GC epochs and store positions

/**
 * The epoch of tombstone garbage collection (GC), which counts the GC rounds of a partition. A
 * record is sent with the epoch in which it was read. A replica node in a later epoch rejects the
 * record, because it could resurrect a deleted key (see `actors/maintenance/collector.ts`).
 */
export type CollectionEpoch = number;

export const collectionEpoch: FieldType<CollectionEpoch> = varint;

/** The position of a node's store: its current incarnation and its last commit number. */
export interface StoreProgress {
  readonly incarnation: number;
  readonly commitNumber: number;
}

export const storeProgress: FieldType<StoreProgress> = structOf((from) => ({
  incarnation: from.read(varint),
  commitNumber: from.read(varint),
}));

/** A nullable store position. The incarnation is encoded plus one, so that 0 can mean `null`. */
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

// ------------------------------------------------------- field types for keys and pages of records

/** An array of record keys. Each key's estimated size includes its length prefix. */
export const recordKeys = listOf(recordKey, 1, 2);

const encodedGaps = listOf(bytes, 1, 2);

/** A node's report of its data loss in a partition. */
export type LossReport = TypeOf<typeof lossReport>;
const lossReport = structOf((from) => ({
  /** True if the node's store was lost or rolled back, so that any key may be affected. */
  hasAmnesia: from.read(flag),
  /** The node's gaps, as encoded by `lib/core/store/gaps.ts`. */
  gaps: from.read(encodedGaps),
}));
export const optionalLossReport = optional(lossReport);

export const optionalKey = optional(recordKey);

/** Verifies that a decoded message has one 8-byte digest for each key, and returns the message. */
export function checkDigestCount<M extends { keys: readonly RecordKey[]; digests: Uint8Array }>(
  message: M,
): M {
  const { keys, digests } = message;
  if (digests.length !== keys.length * 8) throw new MalformedError('a digest for each key');
  return message;
}

/** A page of the records of several partitions, in the requested order. */
export interface PageOf<R> {
  /** The last key that this page covers, or `null` if it reaches the end of the requested range. */
  readonly through: RecordKey | null;
  readonly keys: readonly RecordKey[];
  /** The partition of each key. */
  readonly partitions: readonly PartitionId[];
  /** The records, at the same indexes as their keys. */
  readonly records: readonly R[];
}

/**
 * A page of a scan. A `null` record is corrupt or too large for the page, so its key must be read
 * separately.
 */
export type RecordPage = PageOf<Uint8Array | null>;

/** An empty page that ends a scan. */
export const emptyPage: PageOf<never> = Object.freeze({
  through: null,
  keys: [],
  partitions: [],
  records: [],
});

/** The field type of a scan page. Each record's estimated size includes its length and partition. */
export const recordPage: FieldType<RecordPage> = pageOf(optionalBytes, 5);

/**
 * The field type of a page that has only intact records, which the receiver merges into its store.
 */
export const intactPage = pageOf(bytes, 2);

/**
 * Returns the field type of a page. The records and partitions have no count prefix, because there is
 * one for each key.
 */
function pageOf<R>(record: FieldType<R>, countedBytes: number): FieldType<PageOf<R>> {
  return {
    read: (reader: ByteReader) => {
      const through = optionalKey.read(reader);
      const keys = recordKeys.read(reader);
      const records = keys.map(() => record.read(reader));
      return { through, keys, partitions: keys.map(() => partitionId.read(reader)), records };
    },
    write: (writer: ByteWriter, { through, keys, partitions, records }: PageOf<R>) => {
      optionalKey.write(writer, through);
      recordKeys.write(writer, keys);
      for (const entry of records) record.write(writer, entry);
      for (const partition of partitions) partitionId.write(writer, partition);
    },
    size: ({ through, keys, records }) =>
      (through?.length ?? 0) + recordKeys.size!(keys) + sizeOfAll(record, records, countedBytes),
  };
}

const keyOrder: FieldType<KeyOrder> = oneOf(...keyOrders);

/**
 * What a scan returns:
 * - `values`: complete records.
 * - `keys`: records without their values (`withoutValues` in `lib/core/clock/version-set.ts`), or
 *   their outlines in a direct read.
 * - `count`: the number of a map's items if the replicas agree, and otherwise the same as `keys`.
 *   A count covers only one partition.
 */
const pageContent = oneOf('values', 'keys', 'count');

// These numbers exceed the fixed allowance in a message's estimated size.
const unixTime: FieldType<number> = { ...varint, size: (value) => (value === 0 ? 0 : 8) };
const digestHalf: FieldType<number> = { ...uint32, size: () => 8 };

export const partitionIds = listOf(partitionId, 1, 3);

/** The key range, order and size limits of one page of a scan. */
export type PageRequest = TypeOf<typeof pageRequest>;
export const pageRequest = structOf((from) => ({
  /** The partitions whose keys the page merges. The first one determines the coordinator. */
  partitions: from.read(partitionIds),
  /** The inclusive lower bound of the key range. */
  from: from.read(recordKey),
  /** The exclusive upper bound of the key range. */
  to: from.read(recordKey),
  order: from.read(keyOrder),
  countMax: from.read(varint),
  /**
   * The maximum total size of the keys and records. A record that exceeds it is omitted, but the
   * first key is always returned.
   */
  bytesMax: from.read(varint),
  content: from.read(pageContent),
  /** The client's Unix time, which decides what has expired in a count. Other scans pass 0. */
  wallMs: from.read(unixTime),
}));

/** A key range that a node counts in a group of partitions, for a direct count. */
export type CountedSlice = TypeOf<typeof countedSlice>;
export const countedSlice = structOf((from) => ({
  partitions: from.read(partitionIds),
  from: from.read(recordKey),
  /** The exclusive upper bound of the key range. */
  to: from.read(recordKey),
  /** The client's Unix time, which decides what has expired. */
  wallMs: from.read(unixTime),
}));

/** The number and the combined digest of the keys at the start of a {@link CountedSlice}. */
export type SliceCount = TypeOf<typeof sliceCount>;
export const sliceCount = structOf((from) => ({
  /** The start of the part that is not counted yet, or `null` if the slice is complete. */
  rest: from.read(optionalKey),
  count: from.read(varint),
  /** No counted item expires before this time. It is 0 if none expires at all. */
  nextExpiryMs: from.read(unixTime),
  high: from.read(digestHalf),
  low: from.read(digestHalf),
}));

/** The number and the combined digest of the keys that a node has counted. */
export type CountDigest = TypeOf<typeof countDigest>;
export const countDigest = structOf((from) => ({
  /** The last key that the count covers, or `null` if it reaches the end of the requested range. */
  through: from.read(optionalKey),
  /** A key that divides the counted range, or `null` if the range is short enough to be listed. */
  middle: from.read(optionalKey),
  count: from.read(varint),
  /** No counted item expires before this time. It is 0 if none expires at all. */
  nextExpiryMs: from.read(varint),
  high: from.read(digestHalf),
  low: from.read(digestHalf),
}));
