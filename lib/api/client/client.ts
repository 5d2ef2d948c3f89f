/**
 * The client. It chooses a coordinator for each request from the ring (Dynamo §4.5, the
 * partition-aware client library), and turns replies into results or typed errors.
 *
 * It has no thread and no timer. A {@link ClientLink} carries its messages, and the host calls
 * {@link Client.sweep} regularly. `lib/api/client/requests.ts` has the life of a request.
 *
 * Each kind of request has a method with a promise, such as `get`, and one with callbacks, `startGet`.
 * Exactly one of the callbacks is called, once.
 *
 * Invariant: if a node no longer owns a key, it sends the client the present ring, and the client
 * sends the request to another node (Dynamo §6.4).
 */
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { RingletError } from '../../core/errors.ts';
import {
  type Message,
  MessageKind,
  type PageRequest,
  type ProposedChange,
} from '../../core/protocol/messages.ts';
import type { MembershipState } from '../../core/ring/membership.ts';
import { decodeMembershipState, decodeRing } from '../../core/ring/membership-codec.ts';
import type { Ring } from '../../core/ring/ring.ts';
import type { ClientLink, ClientTracer, EndListener } from './client-link.ts';
import type { DirectReads } from './direct-reads.ts';
import { NodeChoice, type NodeStatus } from './node-choice.ts';
import {
  ChangeRingRequest,
  type ClientPutResult,
  type ClientRepair,
  type ClientRepairResult,
  type ClientWrite,
  GetRequest,
  type GetResult,
  NOT_SENT,
  PutRequest,
  RepairRequest,
  type RequestSettings,
  ScanRequest,
  type ScanResult,
} from './request.ts';
import { type ClientLimits, ClientRequests } from './requests.ts';

export type { ClientLink, ClientTracer, EndListener } from './client-link.ts';
export type {
  ClientPutResult,
  ClientRepair,
  ClientRepairResult,
  ClientWrite,
  GetResult,
  RequestSettings,
  ScanResult,
} from './request.ts';

interface ClientOptions {
  readonly address: ActorAddress;
  readonly link: ClientLink;
  /** The present ring. Nodes send later ones. */
  readonly ring: Ring;
  readonly random: Prng;
  readonly limits: ClientLimits;
  /** Answers reads from shared memory where possible. @default null */
  readonly direct?: DirectReads | null;
  readonly onEnded?: EndListener;
}

/** After this many direct reads in a row, a millisecond or two, the event loop goes on. */
const DIRECT_COUNT_MAX = 256;

/** The internal client that routes requests to coordinator nodes and tracks their responses. */
export class Client {
  private readonly options: ClientOptions;
  private readonly nodes: NodeChoice;
  private readonly requests: ClientRequests;
  private isClosed = false;
  /** Answers reads from shared memory where possible. */
  private ownDirect: DirectReads | null;
  /** `null` while a tracer must see all requests as messages. */
  private direct: DirectReads | null;
  /** Direct reads in this round of the event loop. */
  private directCount = 0;
  /** The last membership state that a node has sent, encoded. */
  private heardState: Uint8Array | null = null;

  constructor(options: ClientOptions) {
    this.options = options;
    this.ownDirect = options.direct ?? null;
    this.direct = this.ownDirect;
    const { address, ring, random, link, limits, onEnded = ignoreEnd } = options;
    this.nodes = new NodeChoice({ ring, random, link });
    const firstId = 1 + random.int(2 ** 20) * 2 ** 32;
    const { nodes } = this;
    this.requests = new ClientRequests({ address, link, nodes, limits, firstId, onEnded });
  }

  /** Makes requests for the user of this client too, and is traced with it. */
  helper: Pick<Client, 'trace'> | null = null;

  /** Sets the tracer of all further requests; `null` ends tracing. */
  trace(tracer: ClientTracer | null): void {
    this.helper?.trace(tracer);
    this.requests.tracer = tracer;
    this.direct = tracer === null ? this.ownDirect : null;
  }

  get address(): ActorAddress {
    return this.requests.address;
  }

  /** The host is about to go. Requests that were not sent wait for {@link moveTo}, and the others are answered. */
  prepareToLeave(): void {
    for (const { address } of this.ring.members) this.nodes.onMemberStatus(address, 'returning');
    this.requests.onNodesChanged();
  }

  /** Requests that a node may be working on. */
  get sentCount(): number {
    return this.requests.sentCount;
  }

  /** The host has gone. Reads wait for {@link moveTo}, and writes that were sent end. */
  leaveHost(): void {
    this.requests.keepReads();
    for (const { address } of this.ring.members) this.onMemberStatus(address, 'returning');
  }

  /** Goes on with another host, which runs the same nodes. */
  moveTo(address: ActorAddress, direct: DirectReads | null): void {
    this.requests.address = address;
    this.ownDirect = direct;
    this.direct = this.requests.tracer === null ? direct : null;
  }

  get ring(): Ring {
    return this.nodes.lists.ring;
  }

  /** How often a node went down. */
  get outageCount(): number {
    return this.nodes.outageCount;
  }

  /** Requests that have not ended. */
  get pendingCount(): number {
    return this.requests.table.count;
  }

  /**
   * Reads a key's merged record from R nodes.
   *
   * @throws {RingletError} RINGLET_TIMEOUT, RINGLET_QUORUM_UNMET, RINGLET_UNAVAILABLE,
   * RINGLET_OVERLOADED, RINGLET_NODE_STOPPED, RINGLET_RECORD_CORRUPT, RINGLET_SESSION_BEHIND,
   * RINGLET_ABORTED, RINGLET_CLOSED
   */
  get(
    partition: PartitionId,
    key: RecordKey,
    fanout: 'quorum' | 'all',
    settings: RequestSettings,
  ): Promise<GetResult> {
    return new Promise((resolve, reject) => {
      this.startGet(partition, key, fanout, settings, resolve, reject);
    });
  }

  startGet(
    partition: PartitionId,
    key: RecordKey,
    fanout: 'quorum' | 'all',
    settings: RequestSettings,
    onDone: (result: GetResult) => void,
    onFailed: (error: RingletError) => void,
  ): void {
    const found = fanout === 'quorum' ? this.readDirectly(partition, key, settings) : null;
    if (found !== null) this.endDirectly(found, onDone);
    else this.requests.open(new GetRequest(partition, key, fanout, settings, onDone, onFailed));
  }

  /**
   * Counts as a read whose answer the caller knows already. Faults must not be hidden by that, so it
   * takes place only while all owners would answer.
   *
   * @param onDone Gets `false` if the caller has to ask the nodes.
   */
  recall(
    partition: PartitionId,
    settings: RequestSettings,
    onDone: (isRecalled: boolean) => void,
  ): void {
    const owners = this.nodes.lists.of(partition, settings.replication.n);
    if (this.directFor(settings)?.areAnswering(owners, this.ring.epoch) === true) {
      this.options.onEnded?.('get', 0, false, NOT_SENT, null);
      this.endDirectly(true, onDone);
    } else onDone(false);
  }

  /** @returns `null` if a read with these settings has to be a message */
  private directFor({ required, signal, coordinatorId }: RequestSettings): DirectReads | null {
    if (this.nodes.downCount > 0 || this.isClosed) return null;
    if (required.length > 0 || signal?.aborted === true || coordinatorId !== undefined) return null;
    return this.direct;
  }

  /** @returns `null` if a coordinator must be asked: see {@link DirectReads} */
  private readDirectly(
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
  ): GetResult | null {
    const direct = this.directFor(settings);
    if (direct === null) return null;
    const { replication, reader } = settings;
    const { link, onEnded } = this.options;
    const beganMs = link.nowMs();
    const owners = reader === undefined ? this.nodes.lists.of(partition, replication.n) : [reader];
    const disks = replication.strict ? this.nodes.disks : null;
    const found = direct.read(partition, key, owners, replication.r, this.ring.epoch, disks);
    if (found === null) return null;
    onEnded?.('get', link.nowMs() - beganMs, false, NOT_SENT, null);
    return { record: found.record, preferred: found.owner, isWhole: true, isAgreed: true };
  }

  /**
   * Yields after {@link DIRECT_COUNT_MAX} direct reads, so that a loop of reads cannot starve the
   * event loop.
   */
  private endDirectly<Result>(found: Result, onDone: (result: Result) => void): void {
    if (this.directCount++ === 0) this.options.link.inNextRound(this.resetDirectCount);
    if (this.directCount <= DIRECT_COUNT_MAX) onDone(found);
    else this.options.link.inNextRound(() => onDone(found));
  }

  private readonly resetDirectCount = (): void => {
    this.directCount = 0;
  };

  /**
   * Writes a value, or a tombstone for `null`, to W nodes.
   *
   * @throws {RingletError} as {@link get}, RINGLET_SESSION_BEHIND aside; and
   * RINGLET_CONTEXT_UNKNOWN_DOT, RINGLET_TOO_MANY_SIBLINGS, RINGLET_DISK_FULL
   */
  put(
    partition: PartitionId,
    key: RecordKey,
    write: ClientWrite,
    settings: RequestSettings,
  ): Promise<ClientPutResult> {
    return new Promise((resolve, reject) => {
      this.startPut(partition, key, write, settings, resolve, reject);
    });
  }

  /** @returns the id of the request; 0 if the client refused it */
  startPut(
    partition: PartitionId,
    key: RecordKey,
    write: ClientWrite,
    settings: RequestSettings,
    onDone: (result: ClientPutResult) => void,
    onFailed: (error: RingletError) => void,
  ): RequestId {
    return this.requests.open(new PutRequest(partition, key, write, settings, onDone, onFailed));
  }

  /**
   * Reads a page of a partition from R owners.
   *
   * @throws {RingletError} as {@link get}, RINGLET_RECORD_CORRUPT and RINGLET_SESSION_BEHIND aside
   */
  scan(wanted: PageRequest, settings: RequestSettings): Promise<ScanResult> {
    return new Promise((resolve, reject) => this.startScan(wanted, settings, resolve, reject));
  }

  startScan(
    wanted: PageRequest,
    settings: RequestSettings,
    onDone: (result: ScanResult) => void,
    onFailed: (error: RingletError) => void,
  ): void {
    this.requests.open(new ScanRequest(wanted, settings, onDone, onFailed));
  }

  /**
   * Makes an owner compare a partition with the other owners now.
   *
   * @throws {RingletError} RINGLET_UNAVAILABLE if no owner is up, RINGLET_TIMEOUT,
   * RINGLET_NODE_STOPPED, RINGLET_OVERLOADED, RINGLET_ABORTED, RINGLET_CLOSED, RINGLET_INTERRUPTED
   */
  repair(request: ClientRepair): Promise<ClientRepairResult> {
    return new Promise((resolve, reject) => this.startRepair(request, resolve, reject));
  }

  startRepair(
    request: ClientRepair,
    onDone: (result: ClientRepairResult) => void,
    onFailed: (error: RingletError) => void,
  ): void {
    this.requests.open(new RepairRequest(request, onDone, onFailed));
  }

  /**
   * Proposes changes of the ring to a member. They take effect when all members have agreed.
   * Without changes, only returns the present state.
   *
   * @throws {RingletError} RINGLET_OVERLOADED if too many wait already; as {@link repair} besides
   */
  changeRing(
    changes: readonly ProposedChange[],
    settings: Pick<RequestSettings, 'timeoutMs' | 'signal'>,
  ): Promise<MembershipState> {
    return new Promise((resolve, reject) => {
      this.startChangeRing(changes, settings, resolve, reject);
    });
  }

  startChangeRing(
    changes: readonly ProposedChange[],
    settings: Pick<RequestSettings, 'timeoutMs' | 'signal'>,
    onDone: (state: MembershipState) => void,
    onFailed: (error: RingletError) => void,
  ): void {
    const readHeard = () => this.heardState;
    const onTaken = (state: Uint8Array) => {
      this.heardState = copyBytes(state);
      onDone(decodeMembershipState(state));
    };
    this.requests.open(new ChangeRingRequest(changes, settings, readHeard, onTaken, onFailed));
  }

  /** Handles a message to this client. */
  receive(source: ActorAddress, message: Message): void {
    if (message.kind === MessageKind.MemberStatus) {
      this.onMemberStatus(message.member, message.status);
      return;
    }
    if (message.kind === MessageKind.RingUpdate) {
      const ring = decodeRing(message.ring);
      if (ring.epoch > this.ring.epoch) this.updateRing(ring);
      return;
    }
    if (message.kind === MessageKind.RequestStalled) {
      this.requests.onStalled(source, message);
      return;
    }
    assert(
      message.kind === MessageKind.ClientGetReply ||
        message.kind === MessageKind.ClientPutReply ||
        message.kind === MessageKind.ClientScanReply ||
        message.kind === MessageKind.RepairRangeReply ||
        message.kind === MessageKind.ChangeRingReply,
      'a client receives replies alone',
    );
    this.requests.receive(source, message);
  }

  /**
   * Uses the host's ring from now on, unless it is older than the present one. It replaces one of the same
   * epoch: the few nodes that knew that one may have lost their disk, and all agreed on another.
   */
  updateRing(ring: Ring): void {
    this.nodes.updateRing(ring);
  }

  onMemberStatus(member: ActorAddress, status: NodeStatus): void {
    this.nodes.onMemberStatus(member, status);
    if (status !== 'up') this.requests.onMemberDown(member);
    this.requests.onNodesChanged();
  }

  /** See {@link ClientRequests.sweep}. */
  sweep(): void {
    this.requests.sweep();
  }

  close(): void {
    this.isClosed = true;
    this.requests.close();
  }
}

function ignoreEnd(): void {}
