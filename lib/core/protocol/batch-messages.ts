/**
 * The messages of batched gets, in which a client reads many keys from a replica node without a
 * coordinator (see `lib/api/client/direct-gets.ts`).
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { idOfRequest, listOf, oneOf, optionalBytes, varint } from './field-types.ts';
import { type FieldType, type MessageOf, message, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';

/**
 * The result that a client requests for a key. `record` and `digest` count toward a quorum. `listed`
 * requests a record whose digest a scan has already established, so any node may supply it.
 */
export type BatchContent = TypeOf<typeof batchContent>;
const batchContent = oneOf('record', 'digest', 'listed');

export interface BatchRead {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly replicationFactor: number;
  readonly content: BatchContent;
}

const batchRead: FieldType<BatchRead> = {
  read: (from) => ({
    partition: from.uint16() as PartitionId,
    key: from.binaryString() as RecordKey,
    replicationFactor: from.uint8(),
    content: batchContent.read(from),
  }),
  write: (to, { partition, key, replicationFactor, content }) => {
    to.uint16(partition);
    to.binaryString(key);
    to.uint8(replicationFactor);
    batchContent.write(to, content);
  },
  size: ({ key }) => key.length,
};

const batchReads = listOf(batchRead, 5, 6);
const batchResults = listOf(optionalBytes, 1, 2);

/** A client's request for a node's own records of some keys. The reply is {@link BatchGetReply}. */
export type BatchGet = MessageOf<typeof batchGet>;
export const batchGet = message('client', 'replica', 'data', (from) => ({
  kind: MessageKind.BatchGet,
  requestId: from.read(idOfRequest),
  /** The epoch of the ring from which the client chose the replica nodes. */
  ringEpoch: from.read(varint),
  reads: from.read(batchReads),
}));

/** The reply to {@link BatchGet}. */
export type BatchGetReply = MessageOf<typeof batchGetReply>;
export const batchGetReply = message('replica', 'client', 'data', (from) => ({
  kind: MessageKind.BatchGetReply,
  requestId: from.read(idOfRequest),
  /**
   * The results of as many reads as fit in one reply, or none if the node is overloaded. A result is
   * a record, a digest (`deferredRecord`), no bytes for an absent key, or `null` if the key needs a
   * coordinator.
   */
  results: from.read(batchResults),
}));
