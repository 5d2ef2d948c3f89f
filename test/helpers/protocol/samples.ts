/**
 * A sample message of each kind. Tests override the fields that matter to them: `{ ...samples.Ping,
 * requestId }`.
 */
import {
  bucketPrefix,
  clientAddress,
  nodeAddress,
  type PartitionId,
  type RequestId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  NO_EXPIRY,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import * as messages from '../../../lib/core/protocol/messages.ts';
import { initialMembership } from '../../../lib/core/ring/membership.ts';
import {
  encodeMembershipState,
  encodeMembershipUpdate,
  encodeRing,
} from '../../../lib/core/ring/membership-codec.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import { equalMembers } from './ring-members.ts';

/** Request IDs start at a multiple of 2^32, which their text form omits. */
const requestId = (3 * 2 ** 32 + 17) as RequestId;
const partition = 5 as PartitionId;
const key = recordKey(bucketPrefix('carts'), 'k17');
const node = nodeAddress(1);
const actor = createActorId(0, 0x2a3f);
const value = new TextEncoder().encode('milk');
const digests = new Uint8Array(8);

/** The context that the writer of {@link sampleRecord} had read. */
export const sampleVector = [
  { actor, counter: 7 },
  { actor: createActorId(27, 1), counter: 2 },
];

const sampleRecord = encodeVersionSet(
  updateVersionSet(emptyVersionSet(false, 3), sampleVector, actor, { value, timestamp: 0 }),
);

const ring = createRing({
  members: equalMembers(3),
  partitionCount: 8,
  replicationFactor: 3,
  hashSeed: { high: 1, low: 2 },
});
const leave = { type: 'leave', address: node } as const;
const changes = [{ id: 1, issuer: node, issuedMs: 5, request: leave }];
const state = encodeMembershipState({ ...initialMembership(ring).state, changes });

const place = { requestId, partition, key };
const range = { partition, replicationFactor: 3 };
const named = { requestId, partition, epoch: 4, keys: [key], digests };
const listed = { requestId, keys: [key], partitions: [partition], digests };
const answered = { requestId, needed: 2, received: 2, load: 0 };
const read = {
  ...place,
  replicationFactor: 3,
  readQuorum: 2,
  quorumRule: 0,
  primaryQuorum: 0,
  isStrict: false,
};
const write = {
  ...place,
  replicationFactor: 3,
  writeQuorum: 2,
  quorumRule: 0,
  primaryQuorum: 0,
  durableQuorum: 2,
  isStrict: false,
};
const progress = { incarnation: 1, commitNumber: 2 };
const page = { through: key, keys: [key], partitions: [partition], records: [sampleRecord] };
const wanted: messages.PageRequest = {
  partitions: [partition],
  from: key,
  to: recordKey(bucketPrefix('carts'), 'k18'),
  order: 'ascending',
  countMax: 9,
  bytesMax: 99,
  content: 'values',
  wallMs: 0,
};

const clientPut = messages.clientPut({
  zone: null,
  ...write,
  lastWriterWins: false,
  isReplacing: false,
  isImport: false,
  timeoutMs: 100,
  ringEpoch: 0,
  context: [],
  value,
  expiresMs: NO_EXPIRY,
  made: null,
});

export const samples = {
  ClientGet: messages.clientGet({
    zone: null,
    ...read,
    fanout: 'quorum',
    timeoutMs: 100,
    ringEpoch: 0,
    required: [],
  }),
  ClientGetReply: messages.clientGetReply({
    ...answered,
    status: 'found',
    fastest: node,
    isWhole: true,
    isAgreed: true,
    record: sampleRecord,
  }),
  ClientPut: clientPut,
  ClientPutReply: messages.clientPutReply({
    ...answered,
    status: 'stored',
    context: [],
    dot: null,
  }),
  ReplicaGet: messages.replicaGet({
    requestId,
    ringEpoch: 0,
    questions: [{ partition, key, epoch: 0, digest: null }],
  }),
  ReplicaGetReply: messages.replicaGetReply({
    requestId,
    status: 'read',
    load: 0,
    first: 0,
    answers: [
      {
        record: sampleRecord,
        isMatch: false,
        isCorrupt: false,
        isBehind: false,
        loss: null,
        epoch: 0,
      },
    ],
  }),
  ReplicaPut: messages.replicaPut({
    requestId,
    progress: null,
    answer: 'synced',
    copies: [{ partition, key, epoch: 0, hintFor: null, record: sampleRecord }],
  }),
  ReplicaPutReply: messages.replicaPutReply({
    requestId,
    status: 'stored',
    load: 0,
    answer: 'synced',
    others: [],
  }),
  NodeRead: messages.nodeRead({
    requestId,
    ringEpoch: 1,
    replicationFactor: 3,
    checksGate: false,
    keys: [{ partition, key, needsRecord: true }],
    range: null,
    supplied: [],
    slices: [],
  }),
  NodeReadReply: messages.nodeReadReply({
    requestId,
    rows: Uint8Array.of(1, 0),
    records: [],
    listedCount: 0,
    through: null,
    declined: [],
    counts: [],
  }),
  DirectPut: messages.directPut({
    requestId,
    ringEpoch: 1,
    answer: 'synced',
    latencyUs: 250,
    commits: [{ node, ...progress }],
    copies: [{ partition, key, epoch: 0, hintFor: null, record: sampleRecord }],
  }),
  DirectPutReply: messages.directPutReply({
    requestId,
    answer: 'synced',
    progress,
    status: 'stored',
    others: [{ index: 0, status: 'stale', epoch: 2 }],
  }),
  MemberStatus: messages.memberStatus({ member: node, status: 'up' }),
  Ping: messages.ping({ requestId, progress: null }),
  PingReply: messages.pingReply({ requestId, load: 0, progress, heard: null }),
  CoordinatorTimeout: messages.coordinatorTimeout(),
  BackgroundTimeout: messages.backgroundTimeout({ task: 'scrub' }),
  SyncRoots: messages.syncRoots({ requestId, ranges: [{ ...range, high: 1, low: 2, epoch: 3 }] }),
  SyncRootsReply: messages.syncRootsReply({
    requestId,
    states: [{ state: 'equal', hasCorruptData: false, loss: null, epoch: 3 }],
  }),
  SyncLeaves: messages.syncLeaves({ requestId, ...range, leaves: value }),
  SyncLeavesReply: messages.syncLeavesReply({
    loss: null,
    requestId,
    differing: Uint8Array.of(5, 128),
  }),
  SyncKeys: messages.syncKeys({
    isThorough: false,
    ...listed,
    ranges: [{ ...range, leaves: Uint8Array.of(1), epoch: 4 }],
    after: null,
    through: key,
  }),
  SyncKeysReply: messages.syncKeysReply({
    requestId,
    through: key,
    results: [{ partition, loss: null, wanted: [key], sentCount: 2, epoch: 4 }],
  }),
  CollectCheck: messages.collectCheck({ ...named, entryExpiriesMs: [1e12] }),
  CollectCheckReply: messages.collectCheckReply({
    requestId,
    epoch: 4,
    isClear: true,
    confirmed: Uint8Array.of(1),
    retained: Uint8Array.of(0),
  }),
  Collect: messages.collect(named),
  CollectReply: messages.collectReply({ requestId, removedCount: 1 }),
  RepairRange: messages.repairRange({
    requestId,
    partitions: [partition],
    timeoutMs: 100,
    prefix: '',
    isThorough: true,
  }),
  RepairRangeReply: messages.repairRangeReply({
    requestId,
    status: 'partial',
    outcomes: ['partial'],
    comparedCount: 3,
    sentCount: 2,
    receivedCount: 1,
    damagedKeys: [key],
  }),
  RangeOwed: messages.rangeOwed({ partition }),
  Barrier: messages.barrier({ sentMs: 7 }),
  Survey: messages.survey({ requestId, stage: 'result', silent: [nodeAddress(1), nodeAddress(3)] }),
  BarrierReply: messages.barrierReply({ sentMs: 7 }),
  RecallEpochs: messages.recallEpochs({ requestId }),
  RecallEpochsReply: messages.recallEpochsReply({ requestId, isSure: false, epochs: [0, 7] }),
  GossipDigest: messages.gossipDigest({ epoch: 3, sum: 99 }),
  GossipState: messages.gossipState({
    wantsAnswer: false,
    state: encodeMembershipUpdate({ epoch: 1, settled: null, changes, groups: [] }),
  }),
  ChangeRing: messages.changeRing({
    requestId,
    timeoutMs: 100,
    changes: [{ id: 1, request: leave }],
    heard: null,
  }),
  ChangeRingReply: messages.changeRingReply({ requestId, status: 'taken', state }),
  RingUpdate: messages.ringUpdate({ ring: encodeRing(ring) }),
  TransferOffer: messages.transferOffer({ ...listed, epochs: [4], checks: ['value'] }),
  TransferOfferReply: messages.transferOfferReply({
    requestId,
    epochs: [4],
    wanted: Uint8Array.of(5),
    isAhead: true,
  }),
  TransferRead: messages.transferRead({
    requestId,
    partitions: [partition],
    epochs: [4],
    factorMin: Uint8Array.of(1),
    factorMax: Uint8Array.of(3),
    after: key,
    bytesMax: 100,
  }),
  TransferReadReply: messages.transferReadReply({
    requestId,
    statuses: ['read'],
    epochs: [4],
    page,
  }),
  ClientScan: messages.clientScan({
    listsDisputed: true,
    zone: null,
    requestId,
    wanted,
    replicationFactor: 3,
    readQuorum: 2,
    quorumRule: 0,
    timeoutMs: 100,
    ringEpoch: 0,
  }),
  ClientScanReply: messages.clientScanReply({
    ...answered,
    isWhole: true,
    status: 'read',
    page,
    mustSplit: false,
    count: 0,
    nextExpiryMs: 0,
  }),
  ReplicaScan: messages.replicaScan({
    requestId,
    wanted,
    epochs: [4],
    ringEpoch: 0,
    passesDeleted: true,
  }),
  ReplicaScanReply: messages.replicaScanReply({
    requestId,
    status: 'read',
    begin: null,
    page,
    digest: null,
    load: 0,
    epochs: [4],
    isBehind: false,
    loss: null,
  }),
  NodeDelay: messages.nodeDelay({ delayMs: 200 }),
  WithdrawRequest: messages.withdrawRequest({ requestId }),
  RequestStalled: messages.requestStalled({ requestId, made: null }),
  RoutedRequest: messages.routedRequest({ client: clientAddress(0), request: clientPut }),
  TracedRequest: messages.tracedRequest({ traceId: 7, request: clientPut }),
} satisfies Record<messages.MessageKindName, messages.Message>;
