/**
 * The messages of background maintenance: anti-entropy, tombstone garbage collection (GC) and
 * partition transfers.
 */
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
  optionalLossReport,
  partitionId,
  partitionIds,
  recordKeys,
  uint8,
  uint32,
  varint,
} from './field-types.ts';
import { type FieldSource, type MessageOf, message, structOf, type TypeOf } from './layout.ts';
import { MessageKind } from './message-kind.ts';

// ---------------------------------------------------------------------- anti-entropy (Dynamo §4.7)

/**
 * Identifies a range: the keys of one partition that have the same replication factor. They share
 * their replica nodes and one hash tree (Merkle tree).
 */
export type RangeName = Pick<RangeRoot, 'partition' | 'replicationFactor'>;

/**
 * A range with the 64-bit root of its hash tree, as two 32-bit halves, and the tombstone GC epoch
 * of its records.
 */
export type RangeRoot = TypeOf<typeof rangeRoot>;
const rangeRoot = structOf((from) => ({
  partition: from.read(partitionId),
  replicationFactor: from.read(uint8),
  high: from.read(uint32),
  low: from.read(uint32),
  epoch: from.read(collectionEpoch),
}));
const rangeRoots = listOf(rangeRoot, 12, 12);

/**
 * The first step of anti-entropy, which asks another replica node which of these ranges have
 * different roots. The reply is {@link SyncRootsReply}.
 */
export type SyncRoots = MessageOf<typeof syncRoots>;
export const syncRoots = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncRoots,
  requestId: from.read(idOfRequest),
  ranges: from.read(rangeRoots),
}));

/**
 * The result of comparing a range. `building` means that the receiver's hash tree is incomplete,
 * and `damaged` that the range is equal except for corrupt records.
 */
const rangeComparison = oneOf('equal', 'different', 'building', 'damaged');

export type RangeState = TypeOf<typeof rangeState>;
const rangeState = structOf((from) => ({
  state: from.read(rangeComparison),
  /** True if the range may contain corrupt application data, whatever the comparison's result. */
  hasCorruptData: from.read(flag),
  /** The node's data loss in the partition. Only the first range of each partition reports it. */
  loss: from.read(optionalLossReport),
  /** The later of the two nodes' tombstone GC epochs. */
  epoch: from.read(collectionEpoch),
}));
const rangeStates = listOf(rangeState, 3, 3);

export type SyncRootsReply = MessageOf<typeof syncRootsReply>;
export const syncRootsReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncRootsReply,
  requestId: from.read(idOfRequest),
  /** The result for each requested range, in order. */
  states: from.read(rangeStates),
}));

/**
 * The second step of anti-entropy, which asks which leaves of a range's hash tree differ. The reply
 * is {@link SyncLeavesReply}.
 */
export type SyncLeaves = MessageOf<typeof syncLeaves>;
export const syncLeaves = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncLeaves,
  requestId: from.read(idOfRequest),
  partition: from.read(partitionId),
  replicationFactor: from.read(uint8),
  /** The digests of all leaves of the sender's tree, 8 bytes each. */
  leaves: from.read(bytes),
}));

export type SyncLeavesReply = MessageOf<typeof syncLeavesReply>;
export const syncLeavesReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncLeavesReply,
  requestId: from.read(idOfRequest),
  loss: from.read(optionalLossReport),
  /**
   * A bitmap in which bit i is set if leaf i differs, or `null` if the receiver's tree is
   * incomplete.
   */
  differing: from.read(optionalBytes),
}));

/** A range whose keys are being compared. */
export type ComparedRange = TypeOf<typeof comparedRange>;
const comparedRange = structOf((from) => ({
  partition: from.read(partitionId),
  replicationFactor: from.read(uint8),
  /** A bitmap in which bit i is set if leaf i is being compared, or `null` for all leaves. */
  leaves: from.read(optionalBytes),
  /**
   * The partition's tombstone GC epoch at the sender. Both nodes adopt the later of their epochs
   * before they read records for each other.
   */
  epoch: from.read(collectionEpoch),
}));
const comparedRanges = listOf(comparedRange, 5, 12);

/**
 * The last step of anti-entropy, which compares individual keys. The sender lists its keys and
 * their digests, limited to one key interval and to selected leaves of several ranges. The receiver
 * sends back the records that are missing or different at the sender. The reply is
 * {@link SyncKeysReply}.
 */
export type SyncKeys = MessageOf<typeof syncKeys>;
export const syncKeys = message('replica', 'replica', 'data', (from) =>
  checkDigestCount({
    kind: MessageKind.SyncKeys,
    requestId: from.read(idOfRequest),
    ranges: from.read(comparedRanges),
    /** The exclusive lower bound of the key interval, or `null` to start at the first key. */
    after: from.read(optionalKey),
    /** The inclusive upper bound of the key interval, or `null` to end at the last key. */
    through: from.read(optionalKey),
    /** The sender's keys, ordered by key and then by partition. */
    keys: from.read(recordKeys),
    /** The partition of each key. */
    partitions: from.read(partitionIds),
    /** The 8-byte digest of each key's record. */
    digests: from.read(bytes),
    /** True if the receiver must read its values to find corrupt ones, and not only their digests. */
    isThorough: from.read(flag),
  }),
);

/** The result of comparing the keys of one partition. */
const keyDifference = structOf((from) => ({
  partition: from.read(partitionId),
  loss: from.read(optionalLossReport),
  /** The keys whose records the replying node needs from the requester. */
  wanted: from.read(recordKeys),
  /** The number of records that were sent to the requester. */
  sentCount: from.read(varint),
  epoch: from.read(collectionEpoch),
}));
const keyDifferences = listOf(keyDifference, 6, 16);

export type SyncKeysReply = MessageOf<typeof syncKeysReply>;
export const syncKeysReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.SyncKeysReply,
  requestId: from.read(idOfRequest),
  /** The key up to which the interval was compared, or `null` if all of it was. */
  through: from.read(optionalKey),
  /** The result for each partition, except those that the node cannot compare now. */
  results: from.read(keyDifferences),
}));

// ------------------------------------------------------------------- tombstone garbage collection

const expiryTimes = listOf(varint, 1, 6);

const namedRecords = (from: FieldSource) =>
  checkDigestCount({
    requestId: from.read(idOfRequest),
    partition: from.read(partitionId),
    epoch: from.read(collectionEpoch),
    keys: from.read(recordKeys),
    /** The 8-byte digest of each key's record. */
    digests: from.read(bytes),
  });

/**
 * The first phase of tombstone GC, which asks every member whether these deleted keys may be
 * removed in this epoch. With epoch 0, it lists no keys and only asks whether the member may have
 * stale data of the partition (`isClear`). The reply is {@link CollectCheckReply}.
 */
export type CollectCheck = MessageOf<typeof collectCheck>;
export const collectCheck = message('replica', 'node', 'data', (from) => ({
  kind: MessageKind.CollectCheck,
  ...namedRecords(from),
  /**
   * The expiry time of each key that is an expired index entry, and 0 for each other key. The list
   * is empty if there are no such entries.
   */
  entryExpiriesMs: from.read(expiryTimes),
}));

export type CollectCheckReply = MessageOf<typeof collectCheckReply>;
export const collectCheckReply = message('node', 'replica', 'data', (from) => ({
  kind: MessageKind.CollectCheckReply,
  requestId: from.read(idOfRequest),
  epoch: from.read(collectionEpoch),
  /**
   * True if this node has no stale data that could resurrect the keys: no hints for the partition,
   * and no records left from an earlier ring or from before a data loss. It is also false during a
   * ring change, or if the node already knew the request's epoch.
   */
  isClear: from.read(flag),
  /**
   * A bitmap of the deleted keys that this node agrees to remove. Bit i is set if the node's record
   * of key i matches the request, or if the node has no such record.
   */
  confirmed: from.read(bytes),
  /** A bitmap of the expired index entries whose items this node still stores. It may be empty. */
  retained: from.read(bytes),
}));

/**
 * The second phase of tombstone GC, which tells a member to remove these records if their digests
 * still match. The reply is {@link CollectReply}.
 */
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

// ---------------------------------------------------------------------------- partition transfers

/**
 * Notifies a replica node that another one has missed a write to this partition, which only
 * anti-entropy can repair. Either a hint was discarded, or a direct write did not arrive.
 */
export type RangeOwed = MessageOf<typeof rangeOwed>;
export const rangeOwed = message('any', 'replica', 'data', (from) => ({
  kind: MessageKind.RangeOwed,
  partition: from.read(partitionId),
}));

/**
 * What the receiver of an offer must have for a key: a record with the same stored `digest`, also an
 * intact `value`, or `any` intact record because the sender's is corrupt.
 */
export type OfferCheck = TypeOf<typeof offerCheck>;
const offerCheck = oneOf('digest', 'value', 'any');
const offerChecks = listOf(offerCheck, 1, 1);
const collectionEpochs = listOf(collectionEpoch, 1, 8);

/**
 * Offers a replica node the records that the sender is about to drop, listed by key and digest. Each
 * list has one element for each key. The reply is {@link TransferOfferReply}.
 */
export type TransferOffer = MessageOf<typeof transferOffer>;
export const transferOffer = message('replica', 'replica', 'data', (from) =>
  checkDigestCount({
    kind: MessageKind.TransferOffer,
    requestId: from.read(idOfRequest),
    keys: from.read(recordKeys),
    partitions: from.read(partitionIds),
    epochs: from.read(collectionEpochs),
    digests: from.read(bytes),
    checks: from.read(offerChecks),
  }),
);

export type TransferOfferReply = MessageOf<typeof transferOfferReply>;
export const transferOfferReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferOfferReply,
  requestId: from.read(idOfRequest),
  /** The tombstone GC epoch of each key's partition. */
  epochs: from.read(collectionEpochs),
  /**
   * A bitmap of the offered records that the replica node wants to receive. Bit i is set unless the
   * node already has an identical record for key i.
   */
  wanted: from.read(bytes),
  /** True if the sender should slow down, because other nodes are still offering earlier keys. */
  isAhead: from.read(flag),
}));

/**
 * A future replica node's request to a current one for the next batch of several partitions, in
 * key order. The source keeps no state between requests. The reply is {@link TransferReadReply}.
 */
export type TransferRead = MessageOf<typeof transferRead>;
export const transferRead = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferRead,
  requestId: from.read(idOfRequest),
  partitions: from.read(partitionIds),
  /** The tombstone GC epoch of each partition. */
  epochs: from.read(collectionEpochs),
  /** The lowest replication factor of the requested records, for each partition. */
  factorMin: from.read(bytes),
  /** The highest replication factor of the requested records, for each partition. */
  factorMax: from.read(bytes),
  /** The last key that the requester has already received, or `null` to start at the first key. */
  after: from.read(optionalKey),
  /** The target size of the batch, which ends with the record that exceeds this size. */
  bytesMax: from.read(varint),
}));

/**
 * The outcome of a transfer read. `busy` asks the requester to retry later, and `behind` means that
 * the source is itself missing data of the partition. Neither includes records.
 */
const transferStatus = oneOf('read', 'busy', 'behind');
const transferStatuses = listOf(transferStatus, 1, 1);

export type TransferReadReply = MessageOf<typeof transferReadReply>;
export const transferReadReply = message('replica', 'replica', 'data', (from) => ({
  kind: MessageKind.TransferReadReply,
  requestId: from.read(idOfRequest),
  /** The outcome for each requested partition, in order. */
  statuses: from.read(transferStatuses),
  /** The tombstone GC epoch in which each partition was read. */
  epochs: from.read(collectionEpochs),
  page: from.read(intactPage),
}));
