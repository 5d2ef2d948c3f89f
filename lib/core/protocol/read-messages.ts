/** The messages of direct reads, in which a client asks the replica nodes without a coordinator. */

import type { PartitionId, RecordKey } from '../base/address.ts';
import {
  bytes,
  countedSlice,
  flag,
  idOfRequest,
  listOf,
  optional,
  optionalBytes,
  optionalKey,
  pageRequest,
  partitionId,
  partitionIds,
  recordKey,
  sliceCount,
  uint8,
  varint,
} from './field-types.ts';
import { type FieldType, type MessageOf, message } from './layout.ts';
import { MessageKind } from './message-kind.ts';

export interface WantedKey {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** False if the client needs only the record's digest. */
  readonly needsRecord: boolean;
}

const wantedKey: FieldType<WantedKey> = {
  read: (from) => ({
    partition: partitionId.read(from),
    key: recordKey.read(from),
    needsRecord: flag.read(from),
  }),
  write: (to, { partition, key, needsRecord }) => {
    to.uint16(partition);
    to.binaryString(key);
    flag.write(to, needsRecord);
  },
  size: ({ key }) => key.length,
};

const wantedKeys = listOf(wantedKey, 4, 5);
const suppliedRecords = listOf(bytes, 1, 3);
const wantedRange = optional(pageRequest);
const countedSlices = listOf(countedSlice, 4, 12);
const sliceCounts = listOf(optional(sliceCount), 1, 12);

/** A client's request for a node's own records, either of some keys or in a range, or for their counts. */
export type NodeRead = MessageOf<typeof nodeRead>;
export const nodeRead = message('client', 'replica', 'data', (from) => ({
  kind: MessageKind.NodeRead,
  requestId: from.read(idOfRequest),
  /** The epoch of the ring from which the client chose the replica nodes. */
  ringEpoch: from.read(varint),
  replicationFactor: from.read(uint8),
  /** True if the node must check the read gate, because the client is in another process. */
  checksGate: from.read(flag),
  keys: from.read(wantedKeys),
  range: from.read(wantedRange),
  /** The partitions of the range whose records the node supplies. For the others, it sends digests. */
  supplied: from.read(partitionIds),
  slices: from.read(countedSlices),
}));

/** The reply to {@link NodeRead}. */
export type NodeReadReply = MessageOf<typeof nodeReadReply>;
export const nodeReadReply = message('replica', 'client', 'data', (from) => ({
  kind: MessageKind.NodeReadReply,
  requestId: from.read(idOfRequest),
  /** As many rows as fit (`lib/core/scan/read-rows.ts`), or `null` if the node is overloaded. */
  rows: from.read(optionalBytes),
  /** The records of those rows that have one. They are copied only once, into the frame. */
  records: from.read(suppliedRecords),
  /** The number of rows of a range. */
  listedCount: from.read(varint),
  /** The last key that the rows of a range cover, or `null` if they reach its end. */
  through: from.read(optionalKey),
  /** The partitions of the range in which the node does not count toward a quorum. */
  declined: from.read(partitionIds),
  /** The count of each requested slice, or `null` if the node declines it. */
  counts: from.read(sliceCounts),
}));
