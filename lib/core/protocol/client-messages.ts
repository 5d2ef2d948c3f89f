/** The requests that clients send to nodes, and the replies to them. */
import type { ActorAddress, PartitionId, RecordKey } from '../base/address.ts';
import { MalformedError } from '../base/bytes.ts';
import { NO_EXPIRY } from '../clock/version-set.ts';
import { readVector, writeVector } from '../clock/version-vector.ts';
import { readRequest, writeRequest } from '../ring/membership-codec.ts';
import type { ChangeRequest } from '../ring/ring-change.ts';
import {
  address,
  binaryString,
  bytes,
  collectionEpoch,
  flag,
  idOfRequest,
  listOf,
  nodeLoad,
  oneOf,
  optional,
  optionalBytes,
  pageRequest,
  partitionIds,
  recordKeys,
  recordPage,
  timeLimit,
  uint8,
  varint,
  versionVector,
  writeDot,
} from './field-types.ts';
import {
  type FieldType,
  fastMessage,
  type MessageOf,
  message,
  messageIn,
  structOf,
  type TypeOf,
} from './layout.ts';
import { MessageKind } from './message-kind.ts';
import { TRACE_ID_COUNT } from './trace-ids.ts';

const fanout = oneOf('quorum', 'all', 'copy');
const quorumZone = optional(binaryString);

/**
 * A client's request to a coordinator to read a key (Dynamo §4.5). The reply is
 * {@link ClientGetReply}.
 */
export type ClientGet = MessageOf<typeof clientGet>;
export const clientGet = fastMessage('client', 'coordinator', 'data', {
  kind: MessageKind.ClientGet,
  read: (from) => ({
    kind: MessageKind.ClientGet,
    requestId: idOfRequest.read(from),
    partition: from.uint16() as PartitionId,
    replicationFactor: from.uint8(),
    readQuorum: from.uint8(),
    /** The rule from which the coordinator recomputes `readQuorum`, or 0 if that is fixed. */
    quorumRule: from.uint8(),
    /**
     * The number of replies that must come from the key's own replica nodes (PR), from 0 to
     * `readQuorum`.
     */
    primaryQuorum: from.uint8(),
    /** True for a strict quorum, in which fallback nodes do not count. */
    isStrict: from.uint8() === 1,
    /**
     * Which replicas to query: a `quorum`, `all` of them for read repair, or the coordinator's own
     * (`copy`).
     */
    fanout: fanout.read(from),
    /**
     * The time remaining when the message was sent. It is relative because threads have different
     * clocks.
     */
    timeoutMs: from.varint(),
    /** The epoch of the ring that the client knows, or 0 to skip the epoch check. */
    ringEpoch: from.varint(),
    key: from.binaryString() as RecordKey,
    /**
     * The writes of the key that the session has seen, all of which the result must include. It is
     * empty without a session.
     */
    required: readVector(from),
    /** The zone of a local quorum, or `null`. Only its replica nodes count toward `primaryQuorum`. */
    zone: quorumZone.read(from),
  }),
  write: (to, get) => {
    to.float64(get.requestId);
    to.uint16(get.partition);
    to.uint8(get.replicationFactor);
    to.uint8(get.readQuorum);
    to.uint8(get.quorumRule);
    to.uint8(get.primaryQuorum);
    to.uint8(get.isStrict ? 1 : 0);
    fanout.write(to, get.fanout);
    timeLimit.write(to, get.timeoutMs);
    to.varint(get.ringEpoch);
    to.binaryString(get.key);
    writeVector(to, get.required);
    quorumZone.write(to, get.zone);
  },
  size: ({ key, required }) => key.length + versionVector.size!(required),
  create: (get) => ({
    kind: MessageKind.ClientGet,
    requestId: get.requestId,
    partition: get.partition,
    replicationFactor: get.replicationFactor,
    readQuorum: get.readQuorum,
    quorumRule: get.quorumRule,
    primaryQuorum: get.primaryQuorum,
    isStrict: get.isStrict,
    fanout: get.fanout,
    timeoutMs: get.timeoutMs,
    ringEpoch: get.ringEpoch,
    key: get.key,
    required: get.required,
    zone: get.zone,
  }),
});

/**
 * The outcome of a read. Only `found` and `missing` mean that the quorum was met. `moved` means
 * that the node no longer coordinates requests, so the client must retry on another node.
 */
export type GetStatus = TypeOf<typeof getStatus>;
const getStatus = oneOf(
  'found',
  'missing',
  'quorum-unmet',
  'unavailable',
  'timeout',
  'corrupt',
  'overloaded',
  'behind',
  'moved',
);

/** The reply to {@link ClientGet}, with the merged record of R replicas. */
export type ClientGetReply = MessageOf<typeof clientGetReply>;
export const clientGetReply = fastMessage('coordinator', 'client', 'data', {
  kind: MessageKind.ClientGetReply,
  read: (from) => ({
    kind: MessageKind.ClientGetReply,
    requestId: idOfRequest.read(from),
    status: getStatus.read(from),
    /**
     * The number of replica replies that the quorum needed, and the number that arrived in time.
     */
    needed: from.uint8(),
    received: from.uint8(),
    /** The replica node that replied fastest, which should coordinate the next put (Dynamo §5). */
    fastest: from.uint16() as ActorAddress,
    /**
     * True if `record` includes every write that a quorum has acknowledged, because enough replies
     * came from nodes that have lost no data.
     */
    isWhole: from.uint8() === 1,
    /**
     * True if R replicas hold exactly `record`, so no later quorum read can return an older
     * version.
     */
    isAgreed: from.uint8() === 1,
    /** The coordinator's load, or 0 if it does not report one. */
    load: from.varint(),
    /**
     * The encoded version set (`lib/core/clock/version-set.ts`), or `null` unless the status is
     * `found`.
     */
    record: from.optionalBlob(),
  }),
  write: (to, reply) => {
    to.float64(reply.requestId);
    getStatus.write(to, reply.status);
    to.uint8(reply.needed);
    to.uint8(reply.received);
    to.uint16(reply.fastest);
    to.uint8(reply.isWhole ? 1 : 0);
    to.uint8(reply.isAgreed ? 1 : 0);
    to.varint(reply.load);
    to.optionalBlob(reply.record);
  },
  size: ({ record }) => (record === null ? 0 : record.length),
  create: ({ requestId, status, needed, received, fastest, isWhole, isAgreed, load, record }) => ({
    kind: MessageKind.ClientGetReply,
    requestId,
    status,
    needed,
    received,
    fastest,
    isWhole,
    isAgreed,
    load,
    record,
  }),
});

/**
 * A write that already has its dot: either from the sequencer, or from a coordinator that could not
 * replicate it to enough nodes.
 */
export type VersionedWrite = TypeOf<typeof versionedWrite>;
const versionedWrite = structOf((from) => ({
  /** The key's record, including the write. */
  record: from.read(bytes),
  /** The tombstone GC epoch in which the record was read. */
  epoch: from.read(collectionEpoch),
  dot: from.read(writeDot),
  /**
   * The context after the write. It is empty if the record has siblings that the writer has not
   * seen.
   */
  context: from.read(versionVector),
}));
const optionalVersionedWrite = optional(versionedWrite);

/** The flag bits in the first byte of an encoded {@link ClientPut}. */
const [IS_STRICT, LAST_WRITER_WINS, REPLACES, EXPIRES, IS_VERSIONED, IS_IMPORT, IS_LOCAL] = [
  1, 2, 4, 8, 16, 32, 64,
];

/**
 * A client's request to a replica node to coordinate a write (Dynamo §4.5). The reply is
 * {@link ClientPutReply}.
 */
export type ClientPut = MessageOf<typeof clientPut>;
export const clientPut = fastMessage('client', 'coordinator', 'data', {
  kind: MessageKind.ClientPut,
  read: (from) => {
    const bits = from.uint8();
    return {
      kind: MessageKind.ClientPut,
      requestId: idOfRequest.read(from),
      partition: from.uint16() as PartitionId,
      replicationFactor: from.uint8(),
      writeQuorum: from.uint8(),
      /** The rule from which the coordinator recomputes `writeQuorum`, or 0 if that is fixed. */
      quorumRule: from.uint8(),
      /**
       * The number of acknowledgments that must come from the key's own replica nodes (PW), from 0
       * to `writeQuorum`.
       */
      primaryQuorum: from.uint8(),
      /**
       * The number of replicas that must be durable at the cluster's durability level (DW), from 1
       * to `writeQuorum`.
       */
      durableQuorum: from.uint8(),
      /** True for a strict quorum, in which fallback nodes do not count. */
      isStrict: (bits & IS_STRICT) !== 0,
      /** True to keep only the value with the newest timestamp instead of siblings. */
      lastWriterWins: (bits & LAST_WRITER_WINS) !== 0,
      /**
       * True if the write replaces every version that the coordinator holds, as if the writer had
       * read them all.
       */
      isReplacing: (bits & REPLACES) !== 0,
      /** True for a write of an import, which may exceed the limit on siblings. */
      isImport: (bits & IS_IMPORT) !== 0,
      timeoutMs: from.varint(),
      /** The epoch of the ring that the client knows, or 0 to skip the epoch check. */
      ringEpoch: from.varint(),
      key: from.binaryString() as RecordKey,
      /** The context that the writer read. It is empty for a blind write. */
      context: readVector(from),
      /** The value to write, or `null` to write a tombstone. */
      value: from.optionalBlob(),
      /**
       * The value's expiry time by the client's clock, as Unix time in integer milliseconds, or
       * `NO_EXPIRY`.
       */
      expiresMs: (bits & EXPIRES) === 0 ? NO_EXPIRY : from.varint(),
      /**
       * The write as the sequencer or an earlier coordinator versioned it, or `null` for a new
       * write. If it is set, `value` is `null` and the receiver only replicates the write, which
       * makes a retry idempotent.
       */
      made: (bits & IS_VERSIONED) === 0 ? null : versionedWrite.read(from),
      /** The zone of a local quorum, or `null`. Only its replica nodes count toward `primaryQuorum`. */
      zone: (bits & IS_LOCAL) === 0 ? null : from.binaryString(),
    };
  },
  write: (to, put) => {
    const isExpiring = put.expiresMs !== NO_EXPIRY;
    to.uint8(
      (put.isStrict ? IS_STRICT : 0) |
        (put.lastWriterWins ? LAST_WRITER_WINS : 0) |
        (put.isReplacing ? REPLACES : 0) |
        (put.isImport ? IS_IMPORT : 0) |
        (put.zone === null ? 0 : IS_LOCAL) |
        (isExpiring ? EXPIRES : 0) |
        (put.made === null ? 0 : IS_VERSIONED),
    );
    to.float64(put.requestId);
    to.uint16(put.partition);
    to.uint8(put.replicationFactor);
    to.uint8(put.writeQuorum);
    to.uint8(put.quorumRule);
    to.uint8(put.primaryQuorum);
    to.uint8(put.durableQuorum);
    timeLimit.write(to, put.timeoutMs);
    to.varint(put.ringEpoch);
    to.binaryString(put.key);
    writeVector(to, put.context);
    to.optionalBlob(put.value);
    if (isExpiring) to.varint(put.expiresMs);
    if (put.made !== null) versionedWrite.write(to, put.made);
    if (put.zone !== null) to.binaryString(put.zone);
  },
  size: ({ key, context, value, made }) =>
    key.length +
    versionVector.size!(context) +
    optionalBytes.size!(value) +
    optionalVersionedWrite.size!(made),
  create: (put) => ({
    kind: MessageKind.ClientPut,
    requestId: put.requestId,
    partition: put.partition,
    replicationFactor: put.replicationFactor,
    writeQuorum: put.writeQuorum,
    quorumRule: put.quorumRule,
    primaryQuorum: put.primaryQuorum,
    durableQuorum: put.durableQuorum,
    isStrict: put.isStrict,
    lastWriterWins: put.lastWriterWins,
    isReplacing: put.isReplacing,
    isImport: put.isImport,
    timeoutMs: put.timeoutMs,
    ringEpoch: put.ringEpoch,
    key: put.key,
    context: put.context,
    value: put.value,
    expiresMs: put.expiresMs,
    made: put.made,
    zone: put.zone,
  }),
});

/**
 * The outcome of a write. `putError` in `lib/client/request-errors.ts` defines which failures
 * are definite. `moved` means that the node is no longer a replica node of the key, so the client
 * must retry on one that is. `replicas-full` is `quorum-unmet` after a node has reported a full disk.
 */
export type PutStatus = TypeOf<typeof putStatus>;
const putStatus = oneOf(
  'stored',
  'quorum-unmet',
  'unavailable',
  'timeout',
  'unknown-dot',
  'too-many-siblings',
  'disk-full',
  'overloaded',
  'moved',
  'replicas-full',
);

/**
 * The reply to {@link ClientPut}. It confirms that W nodes have the write and DW of them have it
 * durably, or gives the reason for the failure.
 */
export type ClientPutReply = MessageOf<typeof clientPutReply>;
export const clientPutReply = fastMessage('coordinator', 'client', 'data', {
  kind: MessageKind.ClientPutReply,
  read: (from) => ({
    kind: MessageKind.ClientPutReply,
    requestId: idOfRequest.read(from),
    status: putStatus.read(from),
    needed: from.uint8(),
    received: from.uint8(),
    load: from.varint(),
    /**
     * The context after the write. It is empty if the record has siblings that the writer has not
     * seen.
     */
    context: readVector(from),
    /**
     * The dot of the write if it was stored but is not covered by `context`, and otherwise `null`.
     */
    dot: from.uint8() === 0 ? null : writeDot.read(from),
  }),
  write: (to, reply) => {
    to.float64(reply.requestId);
    putStatus.write(to, reply.status);
    to.uint8(reply.needed);
    to.uint8(reply.received);
    to.varint(reply.load);
    writeVector(to, reply.context);
    to.uint8(reply.dot === null ? 0 : 1);
    if (reply.dot !== null) writeDot.write(to, reply.dot);
  },
  size: ({ context, dot }) =>
    versionVector.size!(context) + (dot === null ? 0 : writeDot.size!(dot)),
  create: ({ requestId, status, needed, received, load, context, dot }) => ({
    kind: MessageKind.ClientPutReply,
    requestId,
    status,
    needed,
    received,
    load,
    context,
    dot,
  }),
});

/**
 * A client's request to a coordinator for one page of partitions with the same replica nodes. The
 * reply is {@link ClientScanReply}.
 */
export type ClientScan = MessageOf<typeof clientScan>;
export const clientScan = message('client', 'coordinator', 'data', (from) => ({
  kind: MessageKind.ClientScan,
  requestId: from.read(idOfRequest),
  wanted: from.read(pageRequest),
  /** See `RequestSettings.listsDisputed`. */
  listsDisputed: from.read(flag),
  replicationFactor: from.read(uint8),
  /** The number of replica nodes that must reply. Scans never use fallback nodes. */
  readQuorum: from.read(uint8),
  /** The rule from which the coordinator recomputes `readQuorum`, or 0 if that is fixed. */
  quorumRule: from.read(uint8),
  timeoutMs: from.read(timeLimit),
  /** The epoch of the ring that the client knows, or 0 to skip the epoch check. */
  ringEpoch: from.read(varint),
  /** The zone of a local quorum, or `null` if the replica nodes of all zones count. */
  zone: from.read(quorumZone),
}));

/**
 * The outcome of a scan. `read` is a success, and the other values mean the same as in
 * {@link GetStatus}. A `corrupt` reply still has a page with the surviving records.
 */
export type ScanStatus = TypeOf<typeof scanStatus>;
const scanStatus = oneOf(
  'read',
  'quorum-unmet',
  'unavailable',
  'timeout',
  'overloaded',
  'moved',
  'corrupt',
);

/**
 * The reply to {@link ClientScan}, with the merged records of R replica nodes and without deleted
 * keys.
 */
export type ClientScanReply = MessageOf<typeof clientScanReply>;
export const clientScanReply = message('coordinator', 'client', 'data', (from) => ({
  kind: MessageKind.ClientScanReply,
  requestId: from.read(idOfRequest),
  status: from.read(scanStatus),
  needed: from.read(uint8),
  received: from.read(uint8),
  /** False if so many of the responding nodes have lost data that the page may be incomplete. */
  isWhole: from.read(flag),
  /** The page of records, which is empty unless the status is `read`. */
  page: from.read(recordPage),
  /**
   * True if nothing was read, because the partitions need separate quorums after a data loss or a ring
   * change. The client must request each of them separately.
   */
  mustSplit: from.read(flag),
  /** The number of items that the page covers without listing them. Only a count has any. */
  count: from.read(varint),
  /** None of those items expires before this time. It is 0 if none expires at all. */
  nextExpiryMs: from.read(varint),
  load: from.read(nodeLoad),
}));

/**
 * A coordinator's notice to the client that too few nodes are responding. The coordinator keeps
 * trying, but it may be partitioned, so the client also sends the request to another node. The
 * first successful reply wins.
 */
export type RequestStalled = MessageOf<typeof requestStalled>;
export const requestStalled = message('coordinator', 'client', 'data', (from) => ({
  kind: MessageKind.RequestStalled,
  requestId: from.read(idOfRequest),
  /**
   * The versioned write to pass to the next coordinator, or `null` if the request is not a write.
   */
  made: from.read(optionalVersionedWrite),
}));

/**
 * A client's request to give back a write that its coordinator keeps waiting. If the write is stuck in
 * the mailbox, it is removed and rejected as `moved`. If only the coordinator's own fsync is missing,
 * the reply is {@link RequestStalled}. Otherwise there is no reply.
 */
export type WithdrawRequest = MessageOf<typeof withdrawRequest>;
export const withdrawRequest = message('client', 'coordinator', 'data', (from) => ({
  kind: MessageKind.WithdrawRequest,
  requestId: from.read(idOfRequest),
}));

// --------------------------------------------------------- wrappers for traced and routed requests

const traceId: FieldType<number> = {
  read: (reader) => {
    const id = reader.uint32();
    if (id >= TRACE_ID_COUNT) throw new MalformedError('trace id');
    return id;
  },
  write: (writer, id) => writer.uint32(id),
};

const traceable = messageIn(clientGet, clientPut, clientScan);

/**
 * A wrapper that tags all messages of a request with a trace ID (see
 * `lib/core/protocol/trace-ids.ts`). The reply is that of the wrapped request.
 */
export type TracedRequest = MessageOf<typeof tracedRequest>;
export const tracedRequest = message('client', 'coordinator', 'data', (from) => ({
  kind: MessageKind.TracedRequest,
  traceId: from.read(traceId),
  request: from.read(traceable),
}));

/**
 * A wrapper for a request that the caller addressed to a specific node. If that node is not a
 * replica node of the key, it forwards the request to one (Dynamo §4.5). The node that coordinates
 * the wrapped request replies directly to the client.
 */
export type RoutedRequest = MessageOf<typeof routedRequest>;
export const routedRequest = message('any', 'coordinator', 'data', (from) => ({
  kind: MessageKind.RoutedRequest,
  /** The address of the client that receives the reply. */
  client: from.read(address),
  request: from.read(messageIn(clientGet, clientPut, clientScan, tracedRequest)),
}));

// ------------------------------------------------------------------------ administrative requests

/**
 * A request to a replica node to run anti-entropy on partitions with all their other replica nodes now.
 * It replies with {@link RepairRangeReply} when it has finished.
 */
export type RepairRange = MessageOf<typeof repairRange>;
export const repairRange = message('client', 'replica', 'data', (from) => ({
  kind: MessageKind.RepairRange,
  requestId: from.read(idOfRequest),
  partitions: from.read(partitionIds),
  timeoutMs: from.read(timeLimit),
  /** The prefix of the keys to repair, or an empty string for all keys. */
  prefix: from.read(binaryString),
  /**
   * True to read every record. Otherwise, the nodes rely on their hash trees where those are
   * complete.
   */
  isThorough: from.read(flag),
}));

/**
 * The outcome of a repair. `partial` means that some replica nodes could not be compared. `damaged`
 * means that all replicas now agree, except for corrupt records of which no node has an intact
 * replica.
 */
const repairStatus = oneOf('done', 'partial', 'overloaded', 'damaged');
/** `misrouted` means that the node is not a replica node of the partition. */
const repairOutcomes = listOf(oneOf('done', 'partial', 'damaged', 'misrouted'), 1, 1);

export type RepairRangeReply = MessageOf<typeof repairRangeReply>;
export const repairRangeReply = message('replica', 'client', 'data', (from) => ({
  kind: MessageKind.RepairRangeReply,
  requestId: from.read(idOfRequest),
  status: from.read(repairStatus),
  /** The outcome for each requested partition, in order. A rejected request has none. */
  outcomes: from.read(repairOutcomes),
  comparedCount: from.read(varint),
  sentCount: from.read(varint),
  receivedCount: from.read(varint),
  /**
   * The keys that are corrupt on a replica node and intact on none of the nodes that were asked. A
   * long list is truncated.
   */
  damagedKeys: from.read(recordKeys),
}));

/** A requested ring change with an ID. A client reuses the ID when it retries the request. */
export interface ProposedChange {
  readonly id: number;
  readonly request: ChangeRequest;
}

/**
 * The field type of a list of changes. An encoded change takes at least 3 bytes (ID, type and
 * address), and its size is estimated as 64 bytes to allow for a member's name, weight and rack.
 */
const proposedChanges = listOf<ProposedChange>(
  {
    read: (reader) => ({ id: reader.varint(), request: readRequest(reader) }),
    write: (writer, { id, request }) => {
      writer.varint(id);
      writeRequest(writer, request);
    },
  },
  3,
  64,
);

/**
 * A client's request to a member to apply membership changes. With no changes, it only fetches the
 * ring. The reply is {@link ChangeRingReply}.
 */
export type ChangeRing = MessageOf<typeof changeRing>;
export const changeRing = message('client', 'node', 'data', (from) => ({
  kind: MessageKind.ChangeRing,
  requestId: from.read(idOfRequest),
  timeoutMs: from.read(timeLimit),
  changes: from.read(proposedChanges),
  /**
   * The last membership state that the client received, or `null`. It lets the receiver order the
   * new changes after the earlier ones. The receiver may not know the earlier changes, because the
   * only member that knew them may have failed.
   */
  heard: from.read(optionalBytes),
}));

/**
 * The outcome of a ring change request. `overloaded` means that no change was accepted, because too
 * many are already pending.
 */
const changeStatus = oneOf('taken', 'overloaded');

export type ChangeRingReply = MessageOf<typeof changeRingReply>;
export const changeRingReply = message('node', 'client', 'data', (from) => ({
  kind: MessageKind.ChangeRingReply,
  requestId: from.read(idOfRequest),
  status: from.read(changeStatus),
  /** The member's encoded membership state, including the accepted changes. */
  state: from.read(bytes),
}));

/** A node's notice of the current ring to a client that is using an older one. */
export type RingUpdate = MessageOf<typeof ringUpdate>;
export const ringUpdate = message('node', 'client', 'data', (from) => ({
  kind: MessageKind.RingUpdate,
  /** The ring, encoded by `lib/core/ring/membership-codec.ts`. */
  ring: from.read(bytes),
}));
