/**
 * The requests of a client: what each kind says, which node it is for, and its result.
 *
 * The object is itself the message that its coordinator gets, and it has the state of the request.
 * `lib/api/client/requests.ts` has the life of a request.
 */
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { NO_BYTES } from '../../core/base/bytes.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import type { VersionVector, VersionVectorEntry } from '../../core/clock/version-vector.ts';
import type { Replication } from '../../core/config/replication.ts';
import { RingletError } from '../../core/errors.ts';
import {
  type ChangeRing,
  type ClientGet,
  type ClientPut,
  type ClientScan,
  type MadeWrite,
  MessageKind,
  type PageRequest,
  type ProposedChange,
  type RecordPage,
  type RepairRange,
  type RepairRangeReply,
} from '../../core/protocol/messages.ts';
import type { Linked, RequestList } from '../../core/runtime/request-list.ts';
import type { ClientOperation, Reply } from './client-link.ts';
import type { NodeChoice } from './node-choice.ts';
import { putError, readError } from './request-errors.ts';

/** True for operations that may have been applied although no answer came. */
export function isWriting(operation: ClientOperation): boolean {
  return operation === 'put' || operation === 'change';
}

export interface RequestTiming {
  readonly timeoutMs: number;
  /** The timeout counts from the call instead of the first sending. @default false */
  readonly countsWaiting?: boolean;
  readonly signal: AbortSignal | null;
  /** Names what the application has called, for errors. @default the operation */
  readonly caller?: string;
}

export type OpenSettings = RequestTiming &
  Partial<Pick<RequestSettings, 'replication' | 'coordinatorId'>>;

export const NO_NODES: readonly ActorAddress[] = [];

/** Stands for the id of a request that the client refused. */
export const NOT_SENT = 0 as RequestId;

export abstract class Request implements Linked<Request> {
  readonly operation: ClientOperation;
  readonly settings: OpenSettings;
  /**
   * The request waits while the nodes are busy. Repairs and ring changes do not: they are few, and
   * help the nodes.
   */
  readonly isThrottled: boolean;
  /** Size of the value in the message. */
  readonly bytes: number;
  readonly reject: (error: RingletError) => void;

  // The first fields of the message. A message that is sent again has new times.
  requestId: RequestId = NOT_SENT;
  /** The part of the timeout that is left to the coordinator. */
  timeoutMs = 0;
  ringEpoch = 0;

  /** The node that the request was last sent to, and in the end the one that has answered. */
  coordinator = 0 as ActorAddress;
  openedMs = 0;
  firstSentMs = 0;
  lastSentMs = 0;
  /** Counts once the request was sent. */
  deadlineMs = 0;
  /**
   * The coordinator's refusal. The next sweep sends the request again. `null` while an answer is
   * awaited.
   */
  refusal: Reply | null = null;
  /** If the coordinator is silent, the request may be sent to a second node too. */
  mayAskSecondNode: boolean;
  /** How often a node said that another one must handle the request. */
  redirectCount = 0;
  /** The nodes that said that they cannot reach enough others. */
  cutOff: readonly ActorAddress[] = NO_NODES;
  /**
   * Earlier coordinators that may still answer. They were silent, or said that others do not answer
   * them.
   */
  earlier: readonly ActorAddress[] = NO_NODES;
  /** A node may have stored the write, so no refusal of another one is definite. */
  isDoubtful = false;
  /** A node has refused the write because its disk is full. */
  hasMetFullDisk = false;
  /** It was sent with smaller quorums than its caller asked for, because owners were excused. */
  isLowered = false;
  onAbort: (() => void) | null = null;
  /** The timeout counts from the call instead of the first sending. */
  countsWaiting: boolean;
  /** The list of requests that are not sent yet; `null` once it was sent. */
  heldIn: RequestList<ClientRequest> | null = null;
  previous: this | null = null;
  next: this | null = null;

  constructor(
    operation: ClientOperation,
    settings: OpenSettings,
    bytes: number,
    reject: (error: RingletError) => void,
  ) {
    this.operation = operation;
    this.settings = settings;
    this.isThrottled = operation !== 'repair' && operation !== 'change';
    this.bytes = bytes;
    this.reject = reject;
    this.countsWaiting = settings.countsWaiting ?? false;
    this.mayAskSecondNode = operation === 'get' || operation === 'scan';
  }

  /** The name of the request in errors. */
  get caller(): string {
    return this.settings.caller ?? this.operation;
  }

  /** The key, or the first key of a scan. Errors use it to tell buckets from maps. */
  get subject(): RecordKey | null {
    return null;
  }

  /**
   * @param avoided Nodes to choose only if there is no other.
   *
   * @returns `null` if too few nodes are up
   */
  abstract chooseNode(
    nodes: NodeChoice,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null;

  /** Sets the quorums of the message by the nodes that are excused now. */
  fitQuorums(_: NodeChoice): void {}

  /**
   * Checks a good answer to a strict request that {@link isLowered}. An owner may have come back since
   * and caught up, and then fewer nodes have answered than make a quorum.
   *
   * @returns the answer, or a failure in its place
   */
  recount(_: NodeChoice, reply: Reply): Reply {
    return reply;
  }

  /** A coordinator has made the write, and cannot bring it to enough nodes. */
  onMade(_: MadeWrite): void {}

  /** A second node is asked, because the first one is silent. */
  onRepeated(): void {}

  /** Ends with the answer of {@link coordinator}. */
  abstract settle(reply: Reply): void;

  /** True if a request that ends now changes nothing, so that its error is definite. */
  get isUndone(): boolean {
    if (!isWriting(this.operation)) return true;
    return !this.isDoubtful && (this.heldIn !== null || this.refusal !== null);
  }
}

/** Settings of every request. The bucket has filled in the defaults. */
export interface RequestSettings extends RequestTiming {
  readonly replication: Replication;
  /**
   * A read must see at least these writes, because its session has seen them. Empty without a
   * session.
   */
  readonly required: VersionVector;
  /** Coordinates a read if it is up. With R = 1 its own copy is the answer. @default any owner */
  readonly reader?: ActorAddress;
  /**
   * The id of the node that gets the request, whatever it owns. No other is tried. @default any
   */
  readonly coordinatorId?: string | undefined;
  /** A read's quorum is not lowered for excused owners: it is after their copies too. @default false */
  readonly countsExcused?: boolean;
}

/** Is told how a request ends: exactly one of two such functions is called, once. */
type OnDone<Result> = (result: Result) => void;
type OnFailed = (error: RingletError) => void;

export type ClientRequest =
  | GetRequest
  | PutRequest
  | ScanRequest
  | RepairRequest
  | ChangeRingRequest;

// ------------------------------------------------------------------------------------- reads

export interface GetResult {
  /**
   * An encoded version set; `null` if the key does not exist. May be a view of a received frame.
   */
  readonly record: Uint8Array | null;
  /**
   * The node that takes the next write of the key (Dynamo §5): the replica that answered first, or whose
   * shared copy was read.
   */
  readonly preferred: ActorAddress;
  /** False if so many of the nodes that answered have lost records that some may be missing here. */
  readonly isWhole: boolean;
  /** R replicas hold exactly this, so no later read sees less unless it asks fewer. */
  readonly isAgreed: boolean;
}

/** The common parts of gets and scans. */
abstract class ReadRequest extends Request {
  readonly replicationFactor: number;
  readQuorum: number;
  /** Only for gets. */
  primaryQuorum: number;
  private readonly countsExcused: boolean;
  private readonly place: PartitionId;
  private readonly replication: Replication;
  private readonly reader: ActorAddress | null;

  constructor(
    operation: 'get' | 'scan',
    partition: PartitionId,
    settings: RequestSettings,
    onFailed: OnFailed,
  ) {
    super(operation, settings, 0, onFailed);
    const { replication, reader = null } = settings;
    this.replicationFactor = replication.n;
    this.readQuorum = replication.r;
    this.primaryQuorum = replication.pr;
    this.countsExcused = settings.countsExcused === true;
    this.place = partition;
    this.replication = replication;
    this.reader = reader;
  }

  chooseNode(
    nodes: NodeChoice,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { place, reader } = this;
    if (reader !== null && nodes.isAnswering(reader, nowMs)) return reader;
    return nodes.coordinator('get', place, this.quorumsBy(nodes), null, avoided, nowMs);
  }

  private quorumsBy(nodes: NodeChoice): Replication {
    return this.countsExcused ? this.replication : nodes.quorumsOf(this.place, this.replication);
  }

  override fitQuorums(nodes: NodeChoice): void {
    const { r, pr } = this.quorumsBy(nodes);
    this.readQuorum = r;
    this.primaryQuorum = pr;
    this.isLowered ||= r < this.replication.r;
  }

  /** The read is made again, as one that has met another ring. */
  override recount(nodes: NodeChoice, reply: Reply): Reply {
    const { kind } = reply;
    if (kind !== MessageKind.ClientGetReply && kind !== MessageKind.ClientScanReply) return reply;
    return reply.needed < this.quorumsBy(nodes).r ? { ...reply, status: 'moved' } : reply;
  }
}

export class GetRequest extends ReadRequest implements ClientGet {
  readonly kind = MessageKind.ClientGet;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly fanout: ClientGet['fanout'];
  readonly isStrict: boolean;
  readonly required: VersionVector;
  private readonly onDone: OnDone<GetResult>;

  constructor(
    partition: PartitionId,
    key: RecordKey,
    fanout: 'quorum' | 'all',
    settings: RequestSettings,
    onDone: OnDone<GetResult>,
    onFailed: OnFailed,
  ) {
    super('get', partition, settings, onFailed);
    const { replication } = settings;
    this.partition = partition;
    this.key = key;
    this.fanout = settings.reader === undefined ? fanout : 'copy';
    this.isStrict = replication.strict;
    this.required = settings.required;
    this.onDone = onDone;
  }

  override get subject(): RecordKey {
    return this.key;
  }

  settle(reply: Reply): void {
    assert(reply.kind === MessageKind.ClientGetReply, 'a get is answered by its reply');
    if (reply.status === 'found' || reply.status === 'missing') {
      const { record, fastest: preferred, isWhole, isAgreed } = reply;
      this.onDone({ record, preferred, isWhole, isAgreed });
    } else {
      this.reject(readError(this, reply.status, reply));
    }
  }
}

export interface ScanResult {
  readonly page: RecordPage;
  readonly coordinator: ActorAddress;
}

export class ScanRequest extends ReadRequest implements ClientScan {
  readonly kind = MessageKind.ClientScan;
  readonly wanted: PageRequest;
  private readonly onDone: OnDone<ScanResult>;

  constructor(
    wanted: PageRequest,
    settings: RequestSettings,
    onDone: OnDone<ScanResult>,
    onFailed: OnFailed,
  ) {
    super('scan', wanted.partition, settings, onFailed);
    this.wanted = wanted;
    this.onDone = onDone;
  }

  override get subject(): RecordKey {
    return this.wanted.from;
  }

  settle(reply: Reply): void {
    assert(reply.kind === MessageKind.ClientScanReply, 'a scan is answered by its reply');
    if (reply.status === 'read') {
      this.onDone({ page: reply.page, coordinator: this.coordinator });
    } else {
      this.reject(readError(this, reply.status, reply));
    }
  }
}

// ------------------------------------------------------------------------------------- writes

/** The value of a put, and the context that it replaces. */
export interface ClientWrite {
  /**
   * `null` is a tombstone. Nobody may change the bytes any more: the request may be sent later, or
   * again.
   */
  readonly value: Uint8Array | null;
  /** Stored before the value, as a part of it. @default nothing */
  readonly head?: Uint8Array;
  readonly context: VersionVector;
  /** See {@link NodeChoice.coordinator}. */
  readonly preferred: ActorAddress | 'first' | null;
  readonly lastWriterWins: boolean;
  /** Whole milliseconds since 1970. @default NO_EXPIRY */
  readonly expiresMs?: number;
  /**
   * Also replaces siblings that the coordinator has and the context does not cover.
   * @default false
   */
  readonly isReplacing?: boolean;
  /**
   * The write may be applied twice, even after later writes. So it is sent to a second node if its
   * coordinator is silent. @default false
   */
  readonly isRepeatable?: boolean;
}

export interface ClientPutResult {
  /** The context after the write; `null` if siblings remain that the writer has not seen. */
  readonly context: VersionVector | null;
  /** The name of the write; `null` if the context has it. */
  readonly dot: VersionVectorEntry | null;
  readonly coordinator: ActorAddress;
}

export class PutRequest extends Request implements ClientPut {
  declare readonly kind: typeof MessageKind.ClientPut;
  declare readonly partition: PartitionId;
  declare readonly key: RecordKey;
  declare head: Uint8Array;
  /** `null` for a tombstone, and once there is {@link made}. */
  declare value: Uint8Array | null;
  declare readonly context: VersionVector;
  declare readonly replicationFactor: number;
  declare writeQuorum: number;
  declare primaryQuorum: number;
  declare durableQuorum: number;
  declare readonly isStrict: boolean;
  declare readonly lastWriterWins: boolean;
  declare readonly isReplacing: boolean;
  declare readonly expiresMs: number;
  declare made: MadeWrite | null;
  declare private readonly preferred: ClientWrite['preferred'];
  declare private readonly replication: Replication;
  declare private readonly onDone: OnDone<ClientPutResult>;

  constructor(
    partition: PartitionId,
    key: RecordKey,
    write: ClientWrite,
    settings: RequestSettings,
    onDone: OnDone<ClientPutResult>,
    onFailed: OnFailed,
  ) {
    const { value, head = NO_BYTES } = write;
    super('put', settings, value === null ? 0 : head.length + value.length, onFailed);
    const { expiresMs = NO_EXPIRY, isReplacing = false } = write;
    const { replication } = settings;
    this.kind = MessageKind.ClientPut;
    this.made = null;
    this.partition = partition;
    this.key = key;
    this.head = head;
    this.value = value;
    this.context = write.context;
    this.replicationFactor = replication.n;
    this.writeQuorum = replication.w;
    this.primaryQuorum = replication.pw;
    this.durableQuorum = replication.dw ?? replication.w;
    this.isStrict = replication.strict;
    this.lastWriterWins = write.lastWriterWins;
    this.isReplacing = isReplacing;
    this.expiresMs = expiresMs;
    this.preferred = write.preferred;
    this.mayAskSecondNode = write.isRepeatable === true;
    this.replication = replication;
    this.onDone = onDone;
  }

  chooseNode(
    nodes: NodeChoice,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { partition, refusal, coordinator } = this;
    const replication = nodes.quorumsOf(partition, this.replication);
    // A preferred node that has refused may be cut off and full of waiting requests. It would refuse
    // again each time, so any owner will do.
    const hasRefused = refusal !== null && this.preferred === coordinator;
    const preferred = hasRefused ? null : this.preferred;
    return nodes.coordinator('put', partition, replication, preferred, avoided, nowMs);
  }

  override fitQuorums(nodes: NodeChoice): void {
    const { w, pw, dw = w } = nodes.quorumsOf(this.partition, this.replication);
    this.writeQuorum = w;
    this.primaryQuorum = pw;
    this.durableQuorum = dw;
    this.isLowered ||= w < this.replication.w;
  }

  override recount(nodes: NodeChoice, reply: Reply): Reply {
    if (reply.kind !== MessageKind.ClientPutReply) return reply;
    const { w: needed } = nodes.quorumsOf(this.partition, this.replication);
    return reply.received < needed ? { ...reply, status: 'quorum-unmet', needed } : reply;
  }

  /** A coordinator has made the write. From now on others only bring it to the nodes. */
  override onMade(made: MadeWrite): void {
    this.made = made;
    this.head = NO_BYTES;
    this.value = null;
    this.isDoubtful = true;
  }

  override onRepeated(): void {
    this.isDoubtful = true;
  }

  override get subject(): RecordKey {
    return this.key;
  }

  settle(reply: Reply): void {
    assert(reply.kind === MessageKind.ClientPutReply, 'a put is answered by its reply');
    const { status, context, dot } = reply;
    if (status !== 'stored') {
      // A node stops when its disk fills, so the next one may find too few that are up.
      const cause = this.hasMetFullDisk && status === 'unavailable' ? 'disk-full' : status;
      this.reject(putError(this, this.isDoubtful ? 'timeout' : cause, reply));
    } else {
      const { coordinator } = this;
      this.onDone({ context: context.length > 0 ? context : null, dot, coordinator });
    }
  }
}

// ------------------------------------------------------------------------------- for operators

/** Asks an owner to compare keys with the other owners. */
export interface ClientRepair {
  readonly partition: PartitionId;
  /** The number of owners. The first that is up gets the request. */
  readonly replicationFactor: number;
  /** Only keys that begin with this; empty for all. */
  readonly prefix: string;
  /** Read all records, and not only those of ranges whose hash trees differ. */
  readonly isThorough: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
}

export type ClientRepairResult = Pick<
  RepairRangeReply,
  'status' | 'comparedCount' | 'sentCount' | 'receivedCount' | 'damagedKeys'
>;

export class RepairRequest extends Request implements RepairRange {
  readonly kind = MessageKind.RepairRange;
  readonly partition: PartitionId;
  readonly prefix: string;
  readonly isThorough: boolean;
  private readonly replicationFactor: number;
  private readonly onDone: OnDone<ClientRepairResult>;

  constructor(repair: ClientRepair, onDone: OnDone<ClientRepairResult>, onFailed: OnFailed) {
    super('repair', repair, 0, onFailed);
    this.partition = repair.partition;
    this.prefix = repair.prefix;
    this.isThorough = repair.isThorough;
    this.replicationFactor = repair.replicationFactor;
    this.onDone = onDone;
  }

  chooseNode(nodes: NodeChoice): ActorAddress | null {
    return nodes.firstOwner(this.partition, this.replicationFactor);
  }

  settle(reply: Reply): void {
    assert(reply.kind === MessageKind.RepairRangeReply, 'a repair is answered by its reply');
    const { status, comparedCount, sentCount, receivedCount, damagedKeys } = reply;
    this.onDone({ status, comparedCount, sentCount, receivedCount, damagedKeys });
  }
}

export class ChangeRingRequest extends Request implements ChangeRing {
  readonly kind = MessageKind.ChangeRing;
  readonly changes: readonly ProposedChange[];
  private readonly readHeard: () => Uint8Array | null;
  private readonly onDone: OnDone<Uint8Array>;

  /**
   * @param readHeard Returns the last membership state that a node has sent.
   * @param onDone Gets the membership state, encoded.
   */
  constructor(
    changes: readonly ProposedChange[],
    settings: RequestTiming,
    readHeard: () => Uint8Array | null,
    onDone: OnDone<Uint8Array>,
    onFailed: OnFailed,
  ) {
    super('change', settings, 0, onFailed);
    this.changes = changes;
    this.readHeard = readHeard;
    this.onDone = onDone;
  }

  get heard(): Uint8Array | null {
    return this.readHeard();
  }

  chooseNode(
    nodes: NodeChoice,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    return nodes.member(avoided, nowMs);
  }

  settle(reply: Reply): void {
    assert(reply.kind === MessageKind.ChangeRingReply, 'a change is answered by its reply');
    if (reply.status === 'taken') this.onDone(reply.state);
    else {
      const problem = 'The ring change was rejected, because too many changes are already pending';
      const advice = 'Wait for the pending changes to finish, then commit the plan again.';
      this.reject(new RingletError('RINGLET_OVERLOADED', problem, { advice }));
    }
  }
}
