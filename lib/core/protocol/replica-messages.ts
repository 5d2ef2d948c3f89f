/** The requests that coordinators send to the replica nodes of a key, and the replies to them. */
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../base/address.ts';
import { MalformedError } from '../base/bytes.ts';
import type { KeyHash } from '../base/hash.ts';
import {
  type CollectionEpoch,
  collectionEpoch,
  countDigest,
  flag,
  idOfReplicaPut,
  idOfRequest,
  listOf,
  nodeLoad,
  oneOf,
  optional,
  optionalAddress,
  optionalKey,
  optionalLossReport,
  optionalProgress,
  pageRequest,
  recordPage,
  varint,
} from './field-types.ts';
import { type FieldType, fastMessage, type MessageOf, message, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';

/** One key that a coordinator reads from a replica node. */
export interface ReplicaRead {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /**
   * The partition's tombstone GC epoch at the requester. The result must be from this epoch or a
   * later one.
   */
  readonly epoch: CollectionEpoch;
  /**
   * The digest of the requester's record, or `null` to request the record unconditionally. A node
   * whose record has this digest only confirms the match.
   */
  readonly digest: KeyHash | null;
  /** A read repair of this key, which the node applies before it reads the record. */
  readonly repair?: ReplicaWrite;
}

/** The estimated size of one read without its key. */
const READ_HEAD_BYTES = 4;
const READ_DIGEST_BYTES = 8;

const DIGEST_BIT = 1;
const REPAIR_BIT = 2;

const replicaReads: FieldType<readonly ReplicaRead[]> = {
  read: (from) => {
    const questions: ReplicaRead[] = [];
    for (let left = from.varint(); left > 0; left--) {
      const partition = from.uint16() as PartitionId;
      const key = from.binaryString() as RecordKey;
      const epoch = from.varint();
      const bits = from.uint8();
      if (bits > (DIGEST_BIT | REPAIR_BIT)) throw new MalformedError('bits of a read');
      const digest = bits & DIGEST_BIT ? { high: from.uint32(), low: from.uint32() } : null;
      const read = { partition, key, epoch, digest };
      questions.push(bits & REPAIR_BIT ? { ...read, repair: replicaWrite.read(from) } : read);
    }
    return questions;
  },
  write: (to, questions) => {
    to.varint(questions.length);
    for (const { partition, key, epoch, digest, repair } of questions) {
      to.uint16(partition);
      to.binaryString(key);
      to.varint(epoch);
      to.uint8((digest === null ? 0 : DIGEST_BIT) | (repair === undefined ? 0 : REPAIR_BIT));
      if (digest !== null) {
        to.uint32(digest.high);
        to.uint32(digest.low);
      }
      if (repair !== undefined) replicaWrite.write(to, repair);
    }
  },
  size: (questions) => {
    // The fixed message size already covers the overhead of the first read.
    let size = READ_HEAD_BYTES * (questions.length - 1);
    for (const { key, digest, repair } of questions) {
      size += key.length + (digest === null ? 0 : READ_DIGEST_BYTES);
      if (repair !== undefined) size += WRITE_HEAD_BYTES + repair.key.length + repair.record.length;
    }
    return size;
  },
};

/**
 * A request to a replica node for records. A coordinator batches all of a turn's reads for one node
 * into one message. The reply is {@link ReplicaGetReply}.
 */
export type ReplicaGet = MessageOf<typeof replicaGet>;
export const replicaGet = fastMessage('coordinator', 'replica', 'data', {
  kind: MessageKind.ReplicaGet,
  read: (from) => ({
    kind: MessageKind.ReplicaGet,
    requestId: idOfRequest.read(from),
    /** The epoch of the ring that the coordinator reads from, or 0 to skip the epoch check. */
    ringEpoch: from.varint(),
    /** The keys to read. There is at least one. */
    questions: replicaReads.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    to.varint(message.ringEpoch);
    replicaReads.write(to, message.questions);
  },
  size: ({ questions }) => replicaReads.size!(questions),
  create: ({ requestId, ringEpoch, questions }) => ({
    kind: MessageKind.ReplicaGet,
    requestId,
    ringEpoch,
    questions,
  }),
});

/**
 * Why a node cannot vouch for a key: the key is in one of its gaps, or its entire store was lost or
 * rolled back.
 */
export type KeyLoss = (typeof keyLosses)[number];
const keyLosses = [null, 'gap', 'amnesia'] as const;

/** The result of reading one key from a replica node. */
export interface ReplicaReadResult {
  /** The record, or `null` if it is missing, is corrupt or matches the request's digest. */
  readonly record: Uint8Array | null;
  /** True if the node's record has the request's digest. The node may not have read its value. */
  readonly isMatch: boolean;
  readonly isCorrupt: boolean;
  /** True if the node has lost data of this partition and has not been repaired yet. */
  readonly isBehind: boolean;
  readonly loss: KeyLoss;
  /** The partition's tombstone GC epoch at the replica node at the time of the read. */
  readonly epoch: CollectionEpoch;
}

/** The estimated size of one read result without its record. */
const RESULT_HEAD_BYTES = 4;

const CORRUPT_BIT = 1;
const BEHIND_BIT = 2;
const MATCH_BIT = 4;
const LOSS_SHIFT = 3;

const replicaReadResults: FieldType<readonly ReplicaReadResult[]> = {
  read: (from) => {
    const answers: ReplicaReadResult[] = [];
    for (let left = from.varint(); left > 0; left--) {
      const bits = from.uint8();
      const loss = keyLosses[bits >> LOSS_SHIFT];
      if (loss === undefined) throw new MalformedError('bits of an answer');
      const epoch = from.varint();
      answers.push({
        record: from.optionalBlob(),
        isMatch: (bits & MATCH_BIT) !== 0,
        isCorrupt: (bits & CORRUPT_BIT) !== 0,
        isBehind: (bits & BEHIND_BIT) !== 0,
        loss,
        epoch,
      });
    }
    return answers;
  },
  write: (to, answers) => {
    to.varint(answers.length);
    for (const { record, isMatch, isCorrupt, isBehind, loss, epoch } of answers) {
      to.uint8(
        (isCorrupt ? CORRUPT_BIT : 0) |
          (isBehind ? BEHIND_BIT : 0) |
          (isMatch ? MATCH_BIT : 0) |
          (loss === null ? 0 : keyLosses.indexOf(loss) << LOSS_SHIFT),
      );
      to.varint(epoch);
      to.optionalBlob(record);
    }
  },
  size: (answers) => {
    // The fixed message size already covers the overhead of the first result.
    let size = RESULT_HEAD_BYTES * Math.max(0, answers.length - 1);
    for (const { record } of answers) if (record !== null) size += record.length;
    return size;
  },
};

/**
 * The outcome of a replica read. `moved` means that the request used an outdated ring, whose
 * replica nodes no longer receive writes.
 */
const readStatus = oneOf('read', 'overloaded', 'moved');

/**
 * The reply to {@link ReplicaGet}. The results may be split across several replies if the records
 * are large.
 */
export type ReplicaGetReply = MessageOf<typeof replicaGetReply>;
export const replicaGetReply = fastMessage('replica', 'coordinator', 'data', {
  kind: MessageKind.ReplicaGetReply,
  read: (from) => ({
    kind: MessageKind.ReplicaGetReply,
    requestId: idOfRequest.read(from),
    /** Any status other than `read` rejects all reads of the request. */
    status: readStatus.read(from),
    load: from.varint(),
    /** The index in the request of the read that the first result belongs to. */
    first: from.varint(),
    answers: replicaReadResults.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    readStatus.write(to, message.status);
    to.varint(message.load);
    to.varint(message.first);
    replicaReadResults.write(to, message.answers);
  },
  size: ({ answers }) => replicaReadResults.size!(answers),
  create: ({ requestId, status, load, first, answers }) => ({
    kind: MessageKind.ReplicaGetReply,
    requestId,
    status,
    load,
    first,
    answers,
  }),
});

/** Returns the reply that rejects all reads of a {@link ReplicaGet}. */
export function rejectionOfReads(
  requestId: RequestId,
  status: Exclude<ReplicaGetReply['status'], 'read'>,
): ReplicaGetReply {
  return replicaGetReply({ requestId, status, load: 0, first: 0, answers: [] });
}

/** Summarizes a read result for traces as `found`, `missing` or `corrupt`. */
export function statusOfRead({ record, isMatch, isCorrupt }: ReplicaReadResult): string {
  if (isCorrupt) return 'corrupt';
  return record === null && !isMatch ? 'missing' : 'found';
}

/** A record that one node sends to another to be stored as a replica or a hint. */
export interface ReplicaWrite {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /**
   * The partition's tombstone GC epoch when the record was read from a store. A merged record has
   * the lowest epoch of its sources.
   */
  readonly epoch: CollectionEpoch;
  /**
   * If the receiver is a fallback node, the replica node that it stands in for. The receiver then
   * stores the record as a hint for that node (Dynamo §4.6). It is `null` if the receiver is itself
   * a replica node.
   */
  readonly hintFor: ActorAddress | null;
  readonly record: Uint8Array;
}

/** The estimated size of one replica write without its key and record. */
const WRITE_HEAD_BYTES = 10;

const replicaWrite: FieldType<ReplicaWrite> = {
  read: (from) => ({
    partition: from.uint16() as PartitionId,
    key: from.binaryString() as RecordKey,
    epoch: from.varint(),
    hintFor: optionalAddress.read(from),
    record: from.blob(),
  }),
  write: (to, { partition, key, epoch, hintFor, record }) => {
    to.uint16(partition);
    to.binaryString(key);
    to.varint(epoch);
    optionalAddress.write(to, hintFor);
    to.blob(record);
  },
};

export const replicaWrites: FieldType<readonly ReplicaWrite[]> = {
  read: (from) => {
    const copies: ReplicaWrite[] = [];
    for (let left = from.varint(); left > 0; left--) copies.push(replicaWrite.read(from));
    return copies;
  },
  write: (to, copies) => {
    to.varint(copies.length);
    for (const copy of copies) replicaWrite.write(to, copy);
  },
  size: (copies) => {
    // The fixed message size already covers the overhead of the first write.
    let size = WRITE_HEAD_BYTES * Math.max(0, copies.length - 1);
    for (const { key, record } of copies) size += key.length + record.length;
    return size;
  },
};

/**
 * When a replica node acknowledges writes.
 *
 * - `synced`: After an fsync, which starts immediately.
 * - `early`: After the commit, without waiting for an fsync.
 * - `late`: After an fsync, which may be deferred and shared with later writes because no request
 *   is waiting for it.
 */
export type AckMode = TypeOf<typeof ackModeType>;
export const ackModeType = oneOf('synced', 'early', 'late');

/**
 * A request to a replica node to merge records into its store. A coordinator batches all of a
 * turn's writes for one node into one message. The records already have their dots, so the request
 * is idempotent. The reply is {@link ReplicaPutReply}.
 */
export type ReplicaPut = MessageOf<typeof replicaPut>;
export const replicaPut = fastMessage('coordinator', 'replica', 'data', {
  kind: MessageKind.ReplicaPut,
  read: (from) => ({
    kind: MessageKind.ReplicaPut,
    /** The ID is 0 for repairs, which expect no reply, and negative for traced repairs. */
    requestId: idOfReplicaPut.read(from),
    /**
     * The incarnation and commit in which the sender wrote these records, or `null` if it only
     * forwards them.
     */
    progress: optionalProgress.read(from),
    answer: ackModeType.read(from),
    /** The records to store. There is at least one. */
    copies: replicaWrites.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    optionalProgress.write(to, message.progress);
    ackModeType.write(to, message.answer);
    replicaWrites.write(to, message.copies);
  },
  size: ({ copies }) => replicaWrites.size!(copies),
  create: ({ requestId, progress, answer, copies }) => ({
    kind: MessageKind.ReplicaPut,
    requestId,
    progress,
    answer,
    copies,
  }),
});

/**
 * The outcome of one write at a replica node. `stale` means that the record could resurrect a
 * deleted key. The record was read in an earlier tombstone GC epoch than the node's current one.
 */
export type ReplicaWriteStatus = TypeOf<typeof replicaWriteStatus>;
const replicaWriteStatus = oneOf('stored', 'disk-full', 'stale', 'overloaded');

/** The result of a write whose status differs from the overall status of its batch. */
export interface ReplicaWriteResult {
  /** The index of the write in the request. */
  readonly index: number;
  readonly status: ReplicaWriteStatus;
  /** The partition's tombstone GC epoch at the replica node. */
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
 * The reply to {@link ReplicaPut}. It is sent when the turn that stored the writes is durable, or
 * already after the commit in the `early` mode.
 */
export type ReplicaPutReply = MessageOf<typeof replicaPutReply>;
export const replicaPutReply = fastMessage('replica', 'coordinator', 'data', {
  kind: MessageKind.ReplicaPutReply,
  read: (from) => ({
    kind: MessageKind.ReplicaPutReply,
    requestId: idOfRequest.read(from),
    load: from.varint(),
    /** The acknowledgment mode of this reply, with the same meaning as in the request. */
    answer: ackModeType.read(from),
    /** The status of all writes that are not listed in `others`. */
    status: replicaWriteStatus.read(from),
    others: replicaWriteResults.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    to.varint(message.load);
    ackModeType.write(to, message.answer);
    replicaWriteStatus.write(to, message.status);
    replicaWriteResults.write(to, message.others);
  },
  size: ({ others }) => replicaWriteResults.size!(others),
  create: ({ requestId, load, answer, status, others }) => ({
    kind: MessageKind.ReplicaPutReply,
    requestId,
    load,
    answer,
    status,
    others,
  }),
});

/**
 * Returns the result of the write at `index`. The epoch is meaningful only if the status is
 * `stale`.
 */
export function statusOfWrite(
  { status, others }: ReplicaPutReply,
  index: number,
): Pick<ReplicaWriteResult, 'status' | 'epoch'> {
  for (const other of others) if (other.index === index) return other;
  return { status, epoch: 0 };
}

const scanEpochs = listOf(collectionEpoch, 1, 8);
const optionalCountDigest = optional(countDigest);

/** A request to a replica node for a page of its records. The reply is {@link ReplicaScanReply}. */
export type ReplicaScan = MessageOf<typeof replicaScan>;
export const replicaScan = message('coordinator', 'replica', 'data', (from) => ({
  kind: MessageKind.ReplicaScan,
  requestId: from.read(idOfRequest),
  wanted: from.read(pageRequest),
  /**
   * Each partition's tombstone GC epoch at the requester. The page must be from this epoch or a
   * later one.
   */
  epochs: from.read(scanEpochs),
  /** The epoch of the ring that the coordinator reads from, or 0 to skip the epoch check. */
  ringEpoch: from.read(varint),
  /**
   * True if the node may skip leading tombstones, which it reports in `begin` of
   * {@link ReplicaScanReply}.
   */
  passesDeleted: from.read(flag),
}));

const scanStatus = oneOf('read', 'overloaded', 'moved');

/** The reply to {@link ReplicaScan}, with one replica node's records, including tombstones. */
export type ReplicaScanReply = MessageOf<typeof replicaScanReply>;
export const replicaScanReply = message('replica', 'coordinator', 'data', (from) => ({
  kind: MessageKind.ReplicaScanReply,
  requestId: from.read(idOfRequest),
  status: from.read(scanStatus),
  /**
   * The key at which the page starts if leading tombstones were skipped, or `null` if none were. It
   * replaces the request's `from`, or its `to` in a descending scan. The node has no live value in
   * the skipped range.
   */
  begin: from.read(optionalKey),
  page: from.read(recordPage),
  /** The result of a count, or `null` if only a merge of the keys can count them. */
  digest: from.read(optionalCountDigest),
  load: from.read(nodeLoad),
  /** Each partition's tombstone GC epoch at the replica node at the time of the read. */
  epochs: from.read(scanEpochs),
  /** True if the node may have lost records of any of the partitions. */
  isBehind: from.read(flag),
  /** The node's data loss in the requested interval of the first such partition. */
  loss: from.read(optionalLossReport),
}));
