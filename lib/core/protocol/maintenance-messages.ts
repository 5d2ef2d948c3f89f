/** How replicas compare their records, collect deleted ones and pass partitions on. */
import {
  bytes,
  checkDigestCount,
  collectionEpoch,
  flag,
  idOfRequest,
  intactPage,
  listOf,
  oneOf,
  optionalBytes,
  optionalKey,
  partitionId,
  recordKeys,
  uint8,
  uint32,
  varint,
} from './field-types.ts';
import { type FieldSource, type MessageOf, message, structOf, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';

// ------------------------------------------------------------------------- anti-entropy (Dynamo §4.7)

/**
 * The keys of a partition whose buckets keep this many copies: they have the same owners, and one
 * hash tree.
 */
export type RangeName = Pick<RangeRoot, 'partition' | 'replicationFactor'>;

/** A range, the root of its hash tree in two halves of 32 bits, and the collection epoch of which its records are. */
export type RangeRoot = TypeOf<typeof rangeRoot>;
const rangeRoot = structOf((from) => ({
  partition: from.read(partitionId),
  replicationFactor: from.read(uint8),
  high: from.read(uint32),
  low: from.read(uint32),
  epoch: from.read(collectionEpoch),
}));
const rangeRoots = listOf(rangeRoot, 12, 12);

/** Asks another owner which of these ranges it holds differently. Answered by {@link SyncRootsReply}. */
export type SyncRoots = MessageOf<typeof syncRoots>;
export const syncRoots = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncRoots,
  requestId: from.read(idOfRequest),
  ranges: from.read(rangeRoots),
}));

/** How an owner's range compares: `building` if its tree is not complete, `damaged` if it is equal but for records that are. */
const rangeComparison = oneOf('equal', 'different', 'building', 'damaged');

export type RangeState = TypeOf<typeof rangeState>;
const rangeState = structOf((from) => ({
  state: from.read(rangeComparison),
  /** The later one of the asker's and the owner's. */
  epoch: from.read(collectionEpoch),
}));
const rangeStates = listOf(rangeState, 2, 2);

export type SyncRootsReply = MessageOf<typeof syncRootsReply>;
export const syncRootsReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncRootsReply,
  requestId: from.read(idOfRequest),
  /** One for each range that was asked for, in order. */
  states: from.read(rangeStates),
}));

/** Asks which leaves of a range's hash tree differ. Answered by {@link SyncLeavesReply}. */
export type SyncLeaves = MessageOf<typeof syncLeaves>;
export const syncLeaves = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncLeaves,
  requestId: from.read(idOfRequest),
  partition: from.read(partitionId),
  replicationFactor: from.read(uint8),
  /** All leaves, 8 bytes each. */
  leaves: from.read(bytes),
}));

export type SyncLeavesReply = MessageOf<typeof syncLeavesReply>;
export const syncLeavesReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncLeavesReply,
  requestId: from.read(idOfRequest),
  /** Bit i is set if leaf i differs; `null` if the tree is not complete. */
  differing: from.read(optionalBytes),
}));

/**
 * The asker's records in an interval of keys, as far as the keys belong to the leaves: these and no
 * others. The receiver sends what the asker lacks or has differently. Answered by {@link
 * SyncKeysReply}.
 */
export type SyncKeys = MessageOf<typeof syncKeys>;
export const syncKeys = message('replica', 'replica', 'data', (from) =>
  checkDigestCount({
    kind: MessageKind.SyncKeys,
    requestId: from.read(idOfRequest),
    partition: from.read(partitionId),
    replicationFactor: from.read(uint8),
    /** Bit i is set if leaf i is compared. */
    leaves: from.read(bytes),
    /** The interval: after this key, `null` for all from the first... */
    after: from.read(optionalKey),
    /** ...through this one, `null` for all to the last. */
    through: from.read(optionalKey),
    /** In order. */
    keys: from.read(recordKeys),
    /** For each key 8 bytes of its record's digest. */
    digests: from.read(bytes),
    /** The partition's, at the asker. The later one of the two is noted by both before a record is read for the other. */
    epoch: from.read(collectionEpoch),
  }),
);

export type SyncKeysReply = MessageOf<typeof syncKeysReply>;
export const syncKeysReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncKeysReply,
  requestId: from.read(idOfRequest),
  /** Compared through this key; `null`: the whole interval. */
  through: from.read(optionalKey),
  /** Keys of which the receiver lacks something. */
  wanted: from.read(recordKeys),
  /** Records that were sent to the asker. */
  sentCount: from.read(varint),
  epoch: from.read(collectionEpoch),
}));

// --------------------------------------------------------------------------- collection of deleted keys

const namedRecords = (from: FieldSource) =>
  checkDigestCount({
    requestId: from.read(idOfRequest),
    partition: from.read(partitionId),
    epoch: from.read(collectionEpoch),
    keys: from.read(recordKeys),
    /** For each key 8 bytes of its record's digest. */
    digests: from.read(bytes),
  });

/**
 * Asks every member whether these deleted keys may be collected in this epoch. With epoch 0 it asks only whether the member is
 * clear, and names no keys. Answered by {@link CollectCheckReply}.
 */
export type CollectCheck = MessageOf<typeof collectCheck>;
export const collectCheck = message('replica', 'node', 'data', (from) => ({
  kind: MessageKind.CollectCheck,
  ...namedRecords(from),
}));

export type CollectCheckReply = MessageOf<typeof collectCheckReply>;
export const collectCheckReply = message('node', 'replica', 'data', (from) => ({
  kind: MessageKind.CollectCheckReply,
  requestId: from.read(idOfRequest),
  epoch: from.read(collectionEpoch),
  /** Nothing that it holds for others, or is on its way through it, may bring the keys back. */
  isClear: from.read(flag),
  /** Bit i is set if this node has nothing of key i, or exactly the record that was named. */
  confirmed: from.read(bytes),
}));

/** Tells a member to remove these records if they are still the ones that were named. Answered by {@link CollectReply}. */
export type Collect = MessageOf<typeof collect>;
export const collect = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.Collect,
  ...namedRecords(from),
}));

export type CollectReply = MessageOf<typeof collectReply>;
export const collectReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.CollectReply,
  requestId: from.read(idOfRequest),
  removedCount: from.read(varint),
}));

// ---------------------------------------------------------------------- partitions that change owners

/** Tells an owner that a hint for an owner of the partition was given up: only comparing can make up for it. */
export type RangeOwed = MessageOf<typeof rangeOwed>;
export const rangeOwed = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.RangeOwed,
  partition: from.read(partitionId),
}));

/** Names records that the sender is about to give up, to one of their owners. Answered by {@link TransferOfferReply}. */
export type TransferOffer = MessageOf<typeof transferOffer>;
export const transferOffer = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferOffer,
  ...namedRecords(from),
}));

export type TransferOfferReply = MessageOf<typeof transferOfferReply>;
export const transferOfferReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferOfferReply,
  requestId: from.read(idOfRequest),
  epoch: from.read(collectionEpoch),
  /** Bit i is set if the owner does not hold exactly the record of key i, and is to be sent it. */
  wanted: from.read(bytes),
}));

/**
 * Asks an owner for the next records of a partition that the asker is to own, in the order of their keys. The owner keeps no
 * state of it. Answered by {@link TransferReadReply}.
 */
export type TransferRead = MessageOf<typeof transferRead>;
export const transferRead = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferRead,
  requestId: from.read(idOfRequest),
  partition: from.read(partitionId),
  epoch: from.read(collectionEpoch),
  /** The asker wants records with an N from this one on... */
  factorMin: from.read(uint8),
  /** ...through this one. */
  factorMax: from.read(uint8),
  /** The asker has all records through this key; `null`: none. */
  after: from.read(optionalKey),
  /** The last record is the one that goes beyond this. */
  bytesMax: from.read(varint),
}));

/** `busy`: ask again later. `behind`: the owner lacks something of the partition itself. Both come without records. */
const transferStatus = oneOf('read', 'busy', 'behind');

export type TransferReadReply = MessageOf<typeof transferReadReply>;
export const transferReadReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferReadReply,
  requestId: from.read(idOfRequest),
  status: from.read(transferStatus),
  /** The part of its full speed that the owner grants background work now: the new owner goes by it. */
  sharePercent: from.read(uint8),
  /** The collection epoch in which the records were read. */
  epoch: from.read(collectionEpoch),
  page: from.read(intactPage),
}));
