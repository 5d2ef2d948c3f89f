/**
 * The messages of direct writes, in which the sequencer's client sends the records of map items to
 * their replica nodes without a coordinator (see `lib/client/direct-writes.ts`).
 */
import type { ActorAddress } from '../base/address.ts';
import {
  type CollectionEpoch,
  idOfRequest,
  listOf,
  oneOf,
  optionalProgress,
  type StoreProgress,
} from './field-types.ts';
import { type FieldType, fastMessage, type MessageOf, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';
import { ackModeType, replicaWrites } from './replica-messages.ts';

/** The commit in which a node has acknowledged writes to the client. */
export interface AcknowledgedCommit extends StoreProgress {
  readonly node: ActorAddress;
}

const acknowledgedCommits: FieldType<readonly AcknowledgedCommit[]> = listOf(
  {
    read: (from) => ({
      node: from.uint16() as ActorAddress,
      incarnation: from.varint(),
      commitNumber: from.varint(),
    }),
    write: (to, { node, incarnation, commitNumber }) => {
      to.uint16(node);
      to.varint(incarnation);
      to.varint(commitNumber);
    },
  },
  4,
  18,
);

/**
 * A client's request to a replica node to store records that the sequencer has created. It is
 * idempotent. The reply is {@link DirectPutReply}.
 */
export type DirectPut = MessageOf<typeof directPut>;
export const directPut = fastMessage('client', 'replica', 'data', {
  kind: MessageKind.DirectPut,
  read: (from) => ({
    kind: MessageKind.DirectPut,
    requestId: idOfRequest.read(from),
    /** The epoch of the ring from which the client chose the replica nodes. */
    ringEpoch: from.varint(),
    answer: ackModeType.read(from),
    /**
     * The time that the node took to respond to the previous request that the client waited for, in
     * microseconds, or 0 if it was already reported. The node paces its background work by it.
     */
    latencyUs: from.varint(),
    /**
     * Recent commits of the nodes. The receiver remembers them, so that those nodes can detect a
     * rollback of their stores.
     */
    commits: acknowledgedCommits.read(from),
    /** The records to store. A `synced` request without records only starts the node's fsync. */
    copies: replicaWrites.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    to.varint(message.ringEpoch);
    ackModeType.write(to, message.answer);
    to.varint(message.latencyUs);
    acknowledgedCommits.write(to, message.commits);
    replicaWrites.write(to, message.copies);
  },
  size: ({ commits, copies }) => acknowledgedCommits.size!(commits) + replicaWrites.size!(copies),
  create: ({ requestId, ringEpoch, answer, latencyUs, commits, copies }) => ({
    kind: MessageKind.DirectPut,
    requestId,
    ringEpoch,
    answer,
    latencyUs,
    commits,
    copies,
  }),
});

/**
 * The outcome of a direct write on one node. The node has stored the write only if it is `stored`.
 *
 * - `superseded`: The node has a write with a higher sequence number.
 * - `stale`: The record's tombstone GC epoch is lower than the node's.
 * - `moved`: The node uses another ring than the client, or knows of a ring change.
 */
export type DirectWriteStatus = TypeOf<typeof directWriteStatus>;
const directWriteStatus = oneOf(
  'stored',
  'superseded',
  'stale',
  'moved',
  'disk-full',
  'overloaded',
);

/** The result of a write whose status differs from the overall status of its batch. */
export interface DirectWriteResult {
  /** The index of the write in the request. */
  readonly index: number;
  readonly status: DirectWriteStatus;
  /** The partition's tombstone GC epoch at the replica node. */
  readonly epoch: CollectionEpoch;
}

const directWriteResults: FieldType<readonly DirectWriteResult[]> = listOf(
  {
    read: (from) => ({
      index: from.varint(),
      status: directWriteStatus.read(from),
      epoch: from.varint(),
    }),
    write: (to, { index, status, epoch }) => {
      to.varint(index);
      directWriteStatus.write(to, status);
      to.varint(epoch);
    },
  },
  3,
  5,
);

/** The reply to {@link DirectPut}. It is sent when the turn that stored the writes is durable. */
export type DirectPutReply = MessageOf<typeof directPutReply>;
export const directPutReply = fastMessage('replica', 'client', 'data', {
  kind: MessageKind.DirectPutReply,
  read: (from) => ({
    kind: MessageKind.DirectPutReply,
    requestId: idOfRequest.read(from),
    /** The acknowledgment mode of the request. */
    answer: ackModeType.read(from),
    /** The commit that contains the writes, or `null` if the node rejected the whole request. */
    progress: optionalProgress.read(from),
    /** The status of all writes that are not listed in `others`. */
    status: directWriteStatus.read(from),
    others: directWriteResults.read(from),
  }),
  write: (to, message) => {
    to.float64(message.requestId);
    ackModeType.write(to, message.answer);
    optionalProgress.write(to, message.progress);
    directWriteStatus.write(to, message.status);
    directWriteResults.write(to, message.others);
  },
  size: ({ others }) => directWriteResults.size!(others),
  create: ({ requestId, answer, progress, status, others }) => ({
    kind: MessageKind.DirectPutReply,
    requestId,
    answer,
    progress,
    status,
    others,
  }),
});

/** Returns the reply that rejects all writes of a {@link DirectPut}. */
export function rejectionOfDirectPut(
  { requestId }: DirectPut,
  status: 'moved' | 'disk-full' | 'overloaded',
): DirectPutReply {
  return directPutReply({ requestId, answer: 'synced', progress: null, status, others: [] });
}
