/** Requests of clients to nodes, and their answers. */
import type { ActorAddress, PartitionId, RecordKey } from '../base/address.ts';
import { MalformedError, NO_BYTES } from '../base/bytes.ts';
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
  partitionId,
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

/** Asks a coordinator for a key (Dynamo §4.5). Answered by {@link ClientGetReply}. */
export type ClientGet = MessageOf<typeof clientGet>;
export const clientGet = fastMessage('client', 'coordinator', 'data', {
  kind: MessageKind.ClientGet,
  read: (from) => ({
    kind: MessageKind.ClientGet,
    requestId: idOfRequest.read(from),
    partition: from.uint16() as PartitionId,
    replicationFactor: from.uint8(),
    readQuorum: from.uint8(),
    /** How many of the replies must be of primaries; 0 to `readQuorum`. */
    primaryQuorum: from.uint8(),
    /** No fallback may stand in for a primary. */
    isStrict: from.uint8() === 1,
    /** `all` asks every replica, so that read repair sees them all. */
    fanout: fanout.read(from),
    /** Milliseconds left when the message was sent. Relative, because threads have different clocks. */
    timeoutMs: from.varint(),
    /** The epoch of the ring that the client knows; 0 if that does not matter. */
    ringEpoch: from.varint(),
    key: from.binaryString() as RecordKey,
    /** The writes of the key that the session has seen. An answer must know them all. Empty without a session. */
    required: readVector(from),
  }),
  write: (to, get) => {
    to.float64(get.requestId);
    to.uint16(get.partition);
    to.uint8(get.replicationFactor);
    to.uint8(get.readQuorum);
    to.uint8(get.primaryQuorum);
    to.uint8(get.isStrict ? 1 : 0);
    fanout.write(to, get.fanout);
    timeLimit.write(to, get.timeoutMs);
    to.varint(get.ringEpoch);
    to.binaryString(get.key);
    writeVector(to, get.required);
  },
  size: ({ key, required }) => key.length + versionVector.size!(required),
  create: (get) => ({
    kind: MessageKind.ClientGet,
    requestId: get.requestId,
    partition: get.partition,
    replicationFactor: get.replicationFactor,
    readQuorum: get.readQuorum,
    primaryQuorum: get.primaryQuorum,
    isStrict: get.isStrict,
    fanout: get.fanout,
    timeoutMs: get.timeoutMs,
    ringEpoch: get.ringEpoch,
    key: get.key,
    required: get.required,
  }),
});

/** How a read ended. Only `found` and `missing` met the quorum. `moved`: the node takes no requests; another one is to be asked. */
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

/** The merged record of R replicas. */
export type ClientGetReply = MessageOf<typeof clientGetReply>;
export const clientGetReply = fastMessage('coordinator', 'client', 'data', {
  kind: MessageKind.ClientGetReply,
  read: (from) => ({
    kind: MessageKind.ClientGetReply,
    requestId: idOfRequest.read(from),
    status: getStatus.read(from),
    /** Replies that were needed, and that came in time. */
    needed: from.uint8(),
    received: from.uint8(),
    /** The replica that answered this read fastest: the next put's coordinator (Dynamo §5). */
    fastest: from.uint16() as ActorAddress,
    /** `record` has all that R replicas have acknowledged: see `isComplete` in `get-core.ts`. */
    isComplete: from.uint8() === 1,
    /** R replicas hold exactly `record`, so no later read of R replicas sees less. */
    isOnQuorum: from.uint8() === 1,
    /** How busy the coordinator is; 0: it does not say. */
    load: from.varint(),
    /** An encoded version set (`lib/core/clock/version-set.ts`); `null` unless `found`. */
    record: from.optionalBlob(),
  }),
  write: (to, reply) => {
    to.float64(reply.requestId);
    getStatus.write(to, reply.status);
    to.uint8(reply.needed);
    to.uint8(reply.received);
    to.uint16(reply.fastest);
    to.uint8(reply.isComplete ? 1 : 0);
    to.uint8(reply.isOnQuorum ? 1 : 0);
    to.varint(reply.load);
    to.optionalBlob(reply.record);
  },
  size: ({ record }) => (record === null ? 0 : record.length),
  create: ({
    requestId,
    status,
    needed,
    received,
    fastest,
    isComplete,
    isOnQuorum,
    load,
    record,
  }) => ({
    kind: MessageKind.ClientGetReply,
    requestId,
    status,
    needed,
    received,
    fastest,
    isComplete,
    isOnQuorum,
    load,
    record,
  }),
});

/** A write that a coordinator has made, with its name, but could not bring to enough nodes. */
export type VersionedWrite = TypeOf<typeof versionedWrite>;
const versionedWrite = structOf((from) => ({
  /** The record of the key, with the write. */
  record: from.read(bytes),
  /** The collection epoch in which the record was read. */
  epoch: from.read(collectionEpoch),
  dot: from.read(writeDot),
  /** The context after the write; empty if siblings remain that the writer has not seen. */
  context: from.read(versionVector),
}));
const optionalVersionedWrite = optional(versionedWrite);

/** Bits of the byte with which a write begins. */
const [IS_STRICT, LAST_WRITER_WINS, REPLACES, EXPIRES, IS_VERSIONED] = [1, 2, 4, 8, 16];

/** Asks a replica of the key to coordinate a write (Dynamo §4.5). Answered by {@link ClientPutReply}. */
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
      /** How many of the copies must be at primaries; 0 to `writeQuorum`. */
      primaryQuorum: from.uint8(),
      /** How many of the copies must be synced, as the durability says; 1 to `writeQuorum`. */
      durableQuorum: from.uint8(),
      /** No fallback may stand in for a primary. */
      isStrict: (bits & IS_STRICT) !== 0,
      /** Keep one value, the newest by time, instead of siblings. */
      lastWriterWins: (bits & LAST_WRITER_WINS) !== 0,
      /** The write replaces all that its coordinator holds, as if the writer had read that too. */
      isReplacing: (bits & REPLACES) !== 0,
      timeoutMs: from.varint(),
      /** The epoch of the ring that the client knows; 0 if that does not matter. */
      ringEpoch: from.varint(),
      key: from.binaryString() as RecordKey,
      /** The context that the writer had read. Empty for a blind write. */
      context: readVector(from),
      /**
       * The first bytes of the value, if the client has them apart. So it need not copy a long value to put
       * something before it. Whoever reads the message finds them in `value`.
       */
      head: NO_BYTES,
      /** `null` writes a tombstone. */
      value: from.optionalBlob(),
      /** When the value expires, by the client's clock: whole milliseconds since 1970, or `NO_EXPIRY`. */
      expiresMs: (bits & EXPIRES) === 0 ? NO_EXPIRY : from.varint(),
      /**
       * The write as an earlier coordinator made it: this one only brings it to other nodes, so it
       * takes effect once. `value` is `null` then. `null`: the receiver makes the write.
       */
      versioned: (bits & IS_VERSIONED) === 0 ? null : versionedWrite.read(from),
    };
  },
  write: (to, put) => {
    const isExpiring = put.expiresMs !== NO_EXPIRY;
    to.uint8(
      (put.isStrict ? IS_STRICT : 0) |
        (put.lastWriterWins ? LAST_WRITER_WINS : 0) |
        (put.isReplacing ? REPLACES : 0) |
        (isExpiring ? EXPIRES : 0) |
        (put.versioned === null ? 0 : IS_VERSIONED),
    );
    to.float64(put.requestId);
    to.uint16(put.partition);
    to.uint8(put.replicationFactor);
    to.uint8(put.writeQuorum);
    to.uint8(put.primaryQuorum);
    to.uint8(put.durableQuorum);
    timeLimit.write(to, put.timeoutMs);
    to.varint(put.ringEpoch);
    to.binaryString(put.key);
    writeVector(to, put.context);
    to.optionalBlob(put.value, put.head);
    if (isExpiring) to.varint(put.expiresMs);
    if (put.versioned !== null) versionedWrite.write(to, put.versioned);
  },
  size: ({ key, context, head, value, versioned }) =>
    key.length +
    versionVector.size!(context) +
    head.length +
    optionalBytes.size!(value) +
    optionalVersionedWrite.size!(versioned),
  create: (put) => ({
    kind: MessageKind.ClientPut,
    requestId: put.requestId,
    partition: put.partition,
    replicationFactor: put.replicationFactor,
    writeQuorum: put.writeQuorum,
    primaryQuorum: put.primaryQuorum,
    durableQuorum: put.durableQuorum,
    isStrict: put.isStrict,
    lastWriterWins: put.lastWriterWins,
    isReplacing: put.isReplacing,
    timeoutMs: put.timeoutMs,
    ringEpoch: put.ringEpoch,
    key: put.key,
    context: put.context,
    head: put.head,
    value: put.value,
    expiresMs: put.expiresMs,
    versioned: put.versioned,
  }),
});

/**
 * How a write ended. `putError` in `lib/api/client/request-errors.ts` says which failures are definite.
 * `moved`: the node is no owner any more, and an owner is to be asked.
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
);

/** W nodes have the write, DW of them durably; or why not. */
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
    /** The context after the write; empty if siblings remain that the writer has not seen. */
    context: readVector(from),
    /** The name of a write that was stored and is not in `context`, else `null`. */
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

/** Asks a coordinator for the keys of a partition, a page at a time. Answered by {@link ClientScanReply}. */
export type ClientScan = MessageOf<typeof clientScan>;
export const clientScan = message('client', 'coordinator', 'data', (from) => ({
  kind: MessageKind.ClientScan,
  requestId: from.read(idOfRequest),
  wanted: from.read(pageRequest),
  replicationFactor: from.read(uint8),
  /** Owners that must answer. No fallback stands in for one. */
  readQuorum: from.read(uint8),
  timeoutMs: from.read(timeLimit),
  /** The epoch of the ring that the client knows; 0 if that does not matter. */
  ringEpoch: from.read(varint),
}));

/** How a scan ended, as in {@link GetStatus}. */
export type ScanStatus = TypeOf<typeof scanStatus>;
const scanStatus = oneOf('read', 'quorum-unmet', 'unavailable', 'timeout', 'overloaded', 'moved');

/** The records of R owners, merged and without deleted keys. */
export type ClientScanReply = MessageOf<typeof clientScanReply>;
export const clientScanReply = message('coordinator', 'client', 'data', (from) => ({
  kind: MessageKind.ClientScanReply,
  requestId: from.read(idOfRequest),
  status: from.read(scanStatus),
  needed: from.read(uint8),
  received: from.read(uint8),
  /** Empty unless `read`. */
  page: from.read(recordPage),
  load: from.read(nodeLoad),
}));

/**
 * The coordinator of a request hears from too few nodes. It goes on, but another node may reach more of them: the client asks one, and
 * the first good answer counts.
 */
export type RequestStalled = MessageOf<typeof requestStalled>;
export const requestStalled = message('coordinator', 'client', 'data', (from) => ({
  kind: MessageKind.RequestStalled,
  requestId: from.read(idOfRequest),
  /** The write, for the next coordinator; `null` for other requests. */
  versioned: from.read(optionalVersionedWrite),
}));

// --------------------------------------------------------------------------------------------- traces

const traceId: FieldType<number> = {
  read: (reader) => {
    const id = reader.uint32();
    if (id >= TRACE_ID_COUNT) throw new MalformedError('trace id');
    return id;
  },
  write: (writer, id) => writer.uint32(id),
};

const traceable = messageIn(clientGet, clientPut, clientScan);

/** A request whose messages are marked, so that a trace finds them: see `lib/core/protocol/trace-ids.ts`. Answered as what it carries. */
export type TracedRequest = MessageOf<typeof tracedRequest>;
export const tracedRequest = message('client', 'coordinator', 'data', (from) => ({
  kind: MessageKind.TracedRequest,
  traceId: from.read(traceId),
  request: from.read(traceable),
}));

/**
 * A request for a node that its caller has named, whether or not that node owns the key. One that does not sends it on to an owner
 * (Dynamo §4.5). Answered as what it carries, by the node that coordinates it.
 */
export type RoutedRequest = MessageOf<typeof routedRequest>;
export const routedRequest = message('any', 'coordinator', 'data', (from) => ({
  kind: MessageKind.RoutedRequest,
  /** The client that gets the answer. */
  client: from.read(address),
  request: from.read(messageIn(clientGet, clientPut, clientScan, tracedRequest)),
}));

// ------------------------------------------------------------------------------- requests of operators

/** Asks an owner to compare a partition with all its other owners now. Answered by {@link RepairRangeReply} when that has ended. */
export type RepairRange = MessageOf<typeof repairRange>;
export const repairRange = message('client', 'replica', 'data', (from) => ({
  kind: MessageKind.RepairRange,
  requestId: from.read(idOfRequest),
  partition: from.read(partitionId),
  timeoutMs: from.read(timeLimit),
  /** Only keys that begin with this; empty for all. */
  prefix: from.read(binaryString),
  /** To read all records. Otherwise the owners trust their hash trees, as far as these are complete. */
  isThorough: from.read(flag),
}));

/**
 * `partial`: not every other owner could be compared with. `damaged`: all owners have the same now,
 * except for damaged records of which nobody has a sound copy.
 */
const repairStatus = oneOf('done', 'partial', 'overloaded', 'damaged');

export type RepairRangeReply = MessageOf<typeof repairRangeReply>;
export const repairRangeReply = message('replica', 'client', 'data', (from) => ({
  kind: MessageKind.RepairRangeReply,
  requestId: from.read(idOfRequest),
  status: from.read(repairStatus),
  comparedCount: from.read(varint),
  sentCount: from.read(varint),
  receivedCount: from.read(varint),
  /** Keys of which an owner has a damaged record, and nobody that was asked a sound one. The first ones, if there are many. */
  damagedKeys: from.read(recordKeys),
}));

/** A requested ring change with an ID. A client reuses the ID when it retries the request. */
export interface ProposedChange {
  readonly id: number;
  readonly request: ChangeRequest;
}

/** An id, a type and an address take 3 bytes at least. A member with its name, weight and rack counts 64. */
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

/** Asks a member for changes of the ring. Without changes it only asks for the ring. Answered by {@link ChangeRingReply}. */
export type ChangeRing = MessageOf<typeof changeRing>;
export const changeRing = message('client', 'node', 'data', (from) => ({
  kind: MessageKind.ChangeRing,
  requestId: from.read(idOfRequest),
  timeoutMs: from.read(timeLimit),
  changes: from.read(proposedChanges),
  /**
   * The membership state that the client was told last; `null`: none. These changes come after those in it, even if the member that
   * told it is gone since and nobody else has heard of them.
   */
  knownState: from.read(optionalBytes),
}));

/** `overloaded`: none was taken, too many wait to come into force. */
const changeStatus = oneOf('taken', 'overloaded');

export type ChangeRingReply = MessageOf<typeof changeRingReply>;
export const changeRingReply = message('node', 'client', 'data', (from) => ({
  kind: MessageKind.ChangeRingReply,
  requestId: from.read(idOfRequest),
  status: from.read(changeStatus),
  /** All that the member knows of the ring, with the changes. */
  state: from.read(bytes),
}));

/** The ring that requests go by, for a client that has an older one. */
export type RingUpdate = MessageOf<typeof ringUpdate>;
export const ringUpdate = message('node', 'client', 'data', (from) => ({
  kind: MessageKind.RingUpdate,
  /** As `lib/core/ring/membership-codec.ts` writes it. */
  ring: from.read(bytes),
}));
