/** Requests of coordinators to the replicas of a key, and their answers. */
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../base/address.ts';
import { MalformedError } from '../base/bytes.ts';
import {
  type CollectionEpoch,
  collectionEpoch,
  flag,
  idOfReplicaPut,
  idOfRequest,
  listOf,
  nodeLoad,
  oneOf,
  optionalAddress,
  optionalKey,
  optionalProgress,
  pageRequest,
  recordPage,
  varint,
} from './field-types.ts';
import { type FieldType, fastMessage, type MessageOf, message, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';

/** A record that a coordinator asks a replica for. */
export interface ReplicaRead {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** The partition's collection epoch as the asker knows it: the answer is to be of no lesser one. */
  readonly epoch: CollectionEpoch;
}

/** The approximate size of a question without its key. */
const READ_HEAD_BYTES = 4;

const replicaReads: FieldType<readonly ReplicaRead[]> = {
  read: (from) => {
    const reads: ReplicaRead[] = [];
    for (let left = from.varint(); left > 0; left--) {
      reads.push({
        partition: from.uint16() as PartitionId,
        key: from.binaryString() as RecordKey,
        epoch: from.varint(),
      });
    }
    return reads;
  },
  write: (to, reads) => {
    to.varint(reads.length);
    for (const { partition, key, epoch } of reads) {
      to.uint16(partition);
      to.binaryString(key);
      to.varint(epoch);
    }
  },
  size: (reads) => {
    // A message has room for one question's other fields.
    let size = READ_HEAD_BYTES * (reads.length - 1);
    for (const { key } of reads) size += key.length;
    return size;
  },
};

/**
 * Asks a replica for its records. A coordinator sends all questions that a turn has for a node in
 * one message. Answered by {@link ReplicaGetReply}.
 */
export type ReplicaGet = MessageOf<typeof replicaGet>;
export const replicaGet = fastMessage('coordinator', 'replica', 'data', {
  kind: MessageKind.ReplicaGet,
  read: (from) => ({
    kind: MessageKind.ReplicaGet,
    requestId: idOfRequest.read(from),
    /** The epoch of the ring that the coordinator reads from; 0 if that does not matter. */
    ringEpoch: from.varint(),
    /** At least one. */
    reads: replicaReads.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    to.varint(message.ringEpoch);
    replicaReads.write(to, message.reads);
  },
  size: ({ reads }) => replicaReads.size!(reads),
  create: ({ requestId, ringEpoch, reads }) => ({
    kind: MessageKind.ReplicaGet,
    requestId,
    ringEpoch,
    reads,
  }),
});

/** A replica's copy of one key. */
export interface ReplicaReadResult {
  /** `null` if there is none, or if it is damaged. */
  readonly record: Uint8Array | null;
  readonly isCorrupt: boolean;
  /** The replica has lost something of the partition, and has not been repaired since. */
  readonly isBehind: boolean;
  /** The partition's collection epoch as the replica knew it when it read. */
  readonly epoch: CollectionEpoch;
}

/** The approximate size of an answer without its record. */
const RESULT_HEAD_BYTES = 4;

const CORRUPT_BIT = 1;
const BEHIND_BIT = 2;

const replicaReadResults: FieldType<readonly ReplicaReadResult[]> = {
  read: (from) => {
    const results: ReplicaReadResult[] = [];
    for (let left = from.varint(); left > 0; left--) {
      const bits = from.uint8();
      if (bits > (CORRUPT_BIT | BEHIND_BIT)) throw new MalformedError('bits of an answer');
      const epoch = from.varint();
      results.push({
        record: from.optionalBlob(),
        isCorrupt: (bits & CORRUPT_BIT) !== 0,
        isBehind: (bits & BEHIND_BIT) !== 0,
        epoch,
      });
    }
    return results;
  },
  write: (to, results) => {
    to.varint(results.length);
    for (const { record, isCorrupt, isBehind, epoch } of results) {
      to.uint8((isCorrupt ? CORRUPT_BIT : 0) | (isBehind ? BEHIND_BIT : 0));
      to.varint(epoch);
      to.optionalBlob(record);
    }
  },
  size: (results) => {
    // A message has room for one answer's other fields.
    let size = RESULT_HEAD_BYTES * Math.max(0, results.length - 1);
    for (const { record } of results) if (record !== null) size += record.length;
    return size;
  },
};

/** `moved`: owners of that ring are not told of writes any more. */
const readStatus = oneOf('read', 'overloaded', 'moved');

/** A replica's answer to {@link ReplicaGet}. Long records may take several of these messages. */
export type ReplicaGetReply = MessageOf<typeof replicaGetReply>;
export const replicaGetReply = fastMessage('replica', 'coordinator', 'data', {
  kind: MessageKind.ReplicaGetReply,
  read: (from) => ({
    kind: MessageKind.ReplicaGetReply,
    requestId: idOfRequest.read(from),
    /** Unless it is `read`, the replica refuses all questions of the message. */
    status: readStatus.read(from),
    load: from.varint(),
    /** The index of the question that the first answer belongs to. */
    first: from.varint(),
    results: replicaReadResults.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    readStatus.write(to, message.status);
    to.varint(message.load);
    to.varint(message.first);
    replicaReadResults.write(to, message.results);
  },
  size: ({ results }) => replicaReadResults.size!(results),
  create: ({ requestId, status, load, first, results }) => ({
    kind: MessageKind.ReplicaGetReply,
    requestId,
    status,
    load,
    first,
    results,
  }),
});

/** The answer to all questions of a message. */
export function rejectionOfReads(
  requestId: RequestId,
  status: Exclude<ReplicaGetReply['status'], 'read'>,
): ReplicaGetReply {
  return replicaGetReply({ requestId, status, load: 0, first: 0, results: [] });
}

/** An answer in one word. */
export function statusOfRead({ record, isCorrupt }: ReplicaReadResult): string {
  if (isCorrupt) return 'corrupt';
  return record === null ? 'missing' : 'found';
}

/** A node's copy of a record, on its way to another node. */
export interface ReplicaWrite {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /**
   * The partition's collection epoch when the record was read from a store. A merged record has the
   * least epoch of its parts.
   */
  readonly epoch: CollectionEpoch;
  /**
   * The owner for which the receiver keeps the record as a hint (Dynamo §4.6); `null` if the
   * receiver is the owner itself.
   */
  readonly hintFor: ActorAddress | null;
  readonly record: Uint8Array;
}

/** The approximate size of a copy without its key and record. */
const WRITE_HEAD_BYTES = 10;

const replicaWrites: FieldType<readonly ReplicaWrite[]> = {
  read: (from) => {
    const writes: ReplicaWrite[] = [];
    for (let left = from.varint(); left > 0; left--) {
      writes.push({
        partition: from.uint16() as PartitionId,
        key: from.binaryString() as RecordKey,
        epoch: from.varint(),
        hintFor: optionalAddress.read(from),
        record: from.blob(),
      });
    }
    return writes;
  },
  write: (to, writes) => {
    to.varint(writes.length);
    for (const { partition, key, epoch, hintFor, record } of writes) {
      to.uint16(partition);
      to.binaryString(key);
      to.varint(epoch);
      optionalAddress.write(to, hintFor);
      to.blob(record);
    }
  },
  size: (writes) => {
    // A message has room for one copy's other fields.
    let size = WRITE_HEAD_BYTES * (writes.length - 1);
    for (const { key, record } of writes) size += key.length + record.length;
    return size;
  },
};

/**
 * When a replica answers to copies. `synced`: once they are synced, which happens at once. `early`: once
 * they are committed. `late`: once they are synced, which may take some milliseconds, because no request
 * waits for them.
 */
export type AckMode = TypeOf<typeof ackModeType>;
const ackModeType = oneOf('synced', 'early', 'late');

/**
 * Asks a replica to merge records into its own. A coordinator sends all copies that a turn has for
 * a node in one message. Records carry dots, never the intent to make one. Answered by
 * {@link ReplicaPutReply}.
 */
export type ReplicaPut = MessageOf<typeof replicaPut>;
export const replicaPut = fastMessage('coordinator', 'replica', 'data', {
  kind: MessageKind.ReplicaPut,
  read: (from) => ({
    kind: MessageKind.ReplicaPut,
    /** 0 for repairs, which want no reply; below 0 if they are traced. */
    requestId: idOfReplicaPut.read(from),
    /** The sender's store with the commit in which it wrote the records; `null` if it did not. */
    progress: optionalProgress.read(from),
    ackMode: ackModeType.read(from),
    /** At least one. */
    writes: replicaWrites.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    optionalProgress.write(to, message.progress);
    ackModeType.write(to, message.ackMode);
    replicaWrites.write(to, message.writes);
  },
  size: ({ writes }) => replicaWrites.size!(writes),
  create: ({ requestId, progress, ackMode, writes }) => ({
    kind: MessageKind.ReplicaPut,
    requestId,
    progress,
    ackMode,
    writes,
  }),
});

/**
 * The outcome of a copy at its replica. `stale`: the replica has heard of a later collection, and
 * has no such record.
 */
export type ReplicaWriteStatus = TypeOf<typeof replicaWriteStatus>;
const replicaWriteStatus = oneOf('stored', 'disk-full', 'stale', 'overloaded');

/** A copy whose outcome differs from that of most others in its message. */
export interface ReplicaWriteResult {
  /** The copy's index in its message. */
  readonly index: number;
  readonly status: ReplicaWriteStatus;
  /** The partition's collection epoch, as the replica knows it. */
  readonly epoch: CollectionEpoch;
}

const replicaWriteResults: FieldType<readonly ReplicaWriteResult[]> = listOf(
  {
    read: (from) => ({
      index: from.varint(),
      status: replicaWriteStatus.read(from),
      epoch: from.varint(),
    }),
    write: (to, { index, status, epoch }) => {
      to.varint(index);
      replicaWriteStatus.write(to, status);
      to.varint(epoch);
    },
  },
  3,
  5,
);

/**
 * A replica's answer to {@link ReplicaPut}. It leaves when the turn that stored the copies is
 * durable, or committed if it is early.
 */
export type ReplicaPutReply = MessageOf<typeof replicaPutReply>;
export const replicaPutReply = fastMessage('replica', 'coordinator', 'data', {
  kind: MessageKind.ReplicaPutReply,
  read: (from) => ({
    kind: MessageKind.ReplicaPutReply,
    requestId: idOfRequest.read(from),
    load: from.varint(),
    /** As in the question. */
    ackMode: ackModeType.read(from),
    /** The outcome of all copies that are not among `others`. */
    status: replicaWriteStatus.read(from),
    others: replicaWriteResults.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    to.varint(message.load);
    ackModeType.write(to, message.ackMode);
    replicaWriteStatus.write(to, message.status);
    replicaWriteResults.write(to, message.others);
  },
  size: ({ others }) => replicaWriteResults.size!(others),
  create: ({ requestId, load, ackMode, status, others }) => ({
    kind: MessageKind.ReplicaPutReply,
    requestId,
    load,
    ackMode,
    status,
    others,
  }),
});

/** The outcome of one copy. The epoch matters only if it is stale. */
export function statusOfWrite(
  { status, others }: ReplicaPutReply,
  index: number,
): Pick<ReplicaWriteResult, 'status' | 'epoch'> {
  for (const other of others) if (other.index === index) return other;
  return { status, epoch: 0 };
}

/** Asks an owner for a page of its records. Answered by {@link ReplicaScanReply}. */
export type ReplicaScan = MessageOf<typeof replicaScan>;
export const replicaScan = message('coordinator', 'replica', 'data', (from) => ({
  kind: MessageKind.ReplicaScan,
  requestId: from.read(idOfRequest),
  wanted: from.read(pageRequest),
  /** As in {@link ReplicaRead}. */
  epoch: from.read(collectionEpoch),
  /** As in {@link ReplicaGet}. */
  ringEpoch: from.read(varint),
  /** The page may begin later: see {@link ReplicaScanReply}. */
  skipsTombstones: from.read(flag),
}));

const scanStatus = oneOf('read', 'overloaded', 'moved');

/** One owner's records, deleted ones too. */
export type ReplicaScanReply = MessageOf<typeof replicaScanReply>;
export const replicaScanReply = message('replica', 'coordinator', 'data', (from) => ({
  kind: MessageKind.ReplicaScanReply,
  requestId: from.read(idOfRequest),
  status: from.read(scanStatus),
  /**
   * Where the page begins: `from` of what was wanted or, if the last keys come first, `to`. This owner has
   * no value of any key before that, and has left out those that were deleted. `null`: nothing is left out.
   */
  begin: from.read(optionalKey),
  page: from.read(recordPage),
  load: from.read(nodeLoad),
  /** The partition's collection epoch as the replica knew it when it read. */
  epoch: from.read(collectionEpoch),
  /** The replica may have lost records of the partition. */
  isBehind: from.read(flag),
}));
