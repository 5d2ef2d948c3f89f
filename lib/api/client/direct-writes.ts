/**
 * Direct writes: the client sends the sequencer's records straight to their replica nodes, and counts
 * the acknowledgments itself (Dynamo §6.4). A write then takes one turn instead of three.
 *
 * All writes of one round of the event loop leave as one message per node. The client picks as few
 * nodes as possible that give each write its quorum, and those fsync at once. Under a steady stream
 * of writes, the records for the other nodes are deferred, so that they share a message and an fsync.
 * They leave with the first round after {@link DEFERRED_MS}, or with the client's next sweep.
 *
 * A write that misses its quorum is handed back to the client, which sends the same record to a
 * coordinator. Coordinators handle everything unusual, such as ring changes and lost disks.
 *
 * Invariants:
 * 1. A write is acknowledged only once W replica nodes have fsynced it. If its replica nodes are on
 *    several disks, those nodes are on at least two.
 * 2. A record gets a newer tombstone GC epoch only while its request is waiting. Until then, it is
 *    the newest write of its key. Afterward, the item may be deleted and garbage-collected, and only
 *    the old epoch keeps the record from resurrecting it.
 * 3. If a replica node misses a write, a node that has the write is told to run anti-entropy.
 */
import type { ActorAddress, PartitionId, RequestId } from '../../core/base/address.ts';
import { SmallMap } from '../../core/base/small-map.ts';
import {
  type AcknowledgedCommit,
  type CollectionEpoch,
  type DirectPutReply,
  type DirectWriteStatus,
  directPut,
  type ReplicaWrite,
  rangeOwed,
} from '../../core/protocol/messages.ts';
import {
  countReply,
  createTally,
  markSent,
  quorumOutcome,
  type Tally,
} from '../../core/protocol/quorum.ts';
import type { RingDisks } from '../../core/ring/disks.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import type { ClientLink } from './client-link.ts';
import type { NodeSelector } from './node-selector.ts';
import { PromptNodes } from './prompt-nodes.ts';
import type { PutRequest } from './request.ts';

/** The records that no quorum needs wait this long for more writes to the same node. */
const DEFERRED_MS = 5;
/** After this long without writes, nothing is deferred, because no more writes may follow. */
const IDLE_GAP_MS = 20;
/** If a quorum has waited this long for a node, the other replica nodes stop deferring the write. */
const SLOW_REPLY_MS = 10;
/** A message without a reply counts as lost after this time. */
const LOST_MS = 3000;
/** A node with a modeled capacity has a backlog if a message to it has had no reply for this long. */
const BACKLOG_MS = 100;
/** A round is sent early at this many writes, so that the nodes work while the caller adds more. */
const ROUND_COUNT_MAX = 256;
/** A batch is split after this many bytes, so that a nearly full mailbox can still accept it. */
const MESSAGE_BYTES_MAX = 256 * 1024;

const NO_COMMITS: readonly AcknowledgedCommit[] = [];

export interface DirectWritesOptions {
  readonly link: ClientLink;
  readonly nodes: NodeSelector;
  readonly probe: Pick<Probe, 'sometimes'>;
  /** The ID of the first message. Later IDs count up from it. */
  readonly firstId: number;
  /** False for in-memory nodes, where only the other replicas survive the crash of a thread. */
  readonly mayDefer: boolean;
  readonly address: () => ActorAddress;
  /** Called with the outcome of a write on each replica node, even after it has its quorum. */
  readonly onReply: (request: PutRequest, node: ActorAddress, status: string) => void;
  /** Called when a write has its quorum. */
  readonly onStored: (request: PutRequest, nowMs: number) => void;
  /** Called when a write needs a coordinator. */
  readonly onMissed: (request: PutRequest, mayBeStored: boolean, nowMs: number) => void;
}

/**
 * A write until all of its replica nodes have replied. It is also the entry in their messages.
 *
 * It must not be an object literal. After a burst of writes, V8 may allocate all further objects of a
 * literal in the old generation, where they keep finished requests alive and prolong each minor GC.
 */
class DirectWrite implements ReplicaWrite {
  readonly partition: PartitionId;
  readonly key: ReplicaWrite['key'];
  epoch: CollectionEpoch = 0;
  readonly hintFor = null;
  readonly record: Uint8Array;
  readonly request: PutRequest;
  readonly owners: readonly ActorAddress[];
  readonly ringEpoch: number;
  /** The replies, in the order of `owners`. A deferred record counts as outstanding. */
  readonly tally: Tally;
  /** The ring's disks while the write still needs a second one, and otherwise `null`. */
  disks: RingDisks | null = null;
  /** The first node that stored the write. */
  holder: ActorAddress | null = null;
  /** True if a node may have the write without having acknowledged it. */
  isUncertain = false;
  /** True if a replica node is down, rejected the write or did not reply. */
  isIncomplete = false;

  constructor(
    request: PutRequest,
    record: Uint8Array,
    owners: readonly ActorAddress[],
    ringEpoch: number,
    writeQuorum: number,
  ) {
    this.partition = request.partition;
    this.key = request.key;
    this.record = record;
    this.request = request;
    this.owners = owners;
    this.ringEpoch = ringEpoch;
    this.tally = createTally(owners.length, writeQuorum, 0);
  }
}

interface SentBatch {
  readonly node: ActorAddress;
  readonly writes: readonly DirectWrite[];
  readonly sentMs: number;
  /** True if the node may delay its fsync, because no quorum was waiting for it. */
  isDeferred: boolean;
  /** True once the reply was slow, and the other replica nodes were told to stop deferring. */
  isExpedited: boolean;
}

export class DirectWrites {
  /**
   * True while the nodes have a modeled capacity. Each write then has its own message and none is
   * deferred, because a node would appear unresponsive while it works off a large batch.
   */
  isMetered = false;
  private readonly options: DirectWritesOptions;
  /** The nodes that must acknowledge the current round without delay. */
  private readonly prompt: PromptNodes;
  /** The writes that have not been sent yet, for each node that has any. */
  private readonly queued = new SmallMap<ActorAddress, DirectWrite[]>();
  /** The messages in flight by request ID, oldest first. */
  private readonly sent = new SmallMap<number, SentBatch>();
  /** The highest tombstone GC epoch that a node has reported for each partition. */
  private readonly epochs: CollectionEpoch[] = [];
  /** The commits that nodes have acknowledged, and that no other node has been told of yet. */
  private readonly commits = new SmallMap<ActorAddress, AcknowledgedCommit>();
  /** For each node, the latency of its last reply, until the next message reports it to the node. */
  private readonly latenciesMs: number[] = [];
  /** The partitions in which a replica node has missed a write, with a node that has the write. */
  private readonly incomplete = new Map<PartitionId, ActorAddress>();
  /** The callers of {@link drain}, with the ID of the last message that each one waits for. */
  private readonly drains: { readonly lastId: number; readonly onDone: () => void }[] = [];
  private lastId: number;
  private roundCount = 0;
  private isRoundScheduled = false;
  private lastRoundMs = Number.NEGATIVE_INFINITY;
  /** The last time at which all queued writes were sent. */
  private emptiedMs = Number.NEGATIVE_INFINITY;

  constructor(options: DirectWritesOptions) {
    this.options = options;
    this.prompt = new PromptNodes(options.nodes.delays);
    this.lastId = options.firstId - 1;
  }

  /** The amount of work that is queued or in flight. It is 0 once all replicas have replied. */
  get pendingCount(): number {
    return this.queued.size + this.sent.size + this.incomplete.size;
  }

  // ---------------------------------------------------------------- Queueing and sending writes

  /** Adds a write to the current round. `owners` are those of its replica nodes that are up. */
  start(
    request: PutRequest,
    record: Uint8Array,
    owners: readonly ActorAddress[],
    nowMs: number,
  ): void {
    if (this.roundCount >= ROUND_COUNT_MAX) this.sendRound();
    const { partition } = request;
    const writeQuorum = this.quorumOf(request, owners, nowMs);
    const { disks, lists } = this.options.nodes;
    const spansDisks = disks !== null && owners.some((node) => disks.areApart(owners[0]!, node));
    const write = new DirectWrite(request, record, owners, lists.ring.epoch, writeQuorum);
    write.epoch = this.epochs[partition] ?? 0;
    write.disks = spansDisks ? disks : null;
    write.isIncomplete = owners.length < lists.of(partition, request.replicationFactor).length;
    for (let slot = 0; slot < owners.length; slot++) {
      markSent(write.tally, slot);
      this.enqueue(owners[slot]!, write);
    }
    this.prompt.addQuorum(owners, writeQuorum, write.disks, nowMs);
    if (this.isMetered) for (const node of owners) this.prompt.add(node);
    this.roundCount++;
    this.scheduleRound();
  }

  /**
   * Returns how many acknowledgments a write waits for. If a replica node is behind because of its
   * modeled capacity, the write waits for all of them. Otherwise, the backlog of the node that no
   * quorum needs would grow, and a benchmark would report a rate that the cluster cannot sustain.
   */
  private quorumOf(
    { writeQuorum }: PutRequest,
    owners: readonly ActorAddress[],
    nowMs: number,
  ): number {
    if (!this.isMetered) return writeQuorum;
    const { delays } = this.options.nodes;
    if (owners.some((node) => delays.isSlow(node, owners, nowMs))) return writeQuorum;
    for (const { node, sentMs } of this.sent.values()) {
      if (nowMs - sentMs < BACKLOG_MS) break;
      if (owners.includes(node)) return Math.max(writeQuorum, owners.length);
    }
    return writeQuorum;
  }

  private enqueue(node: ActorAddress, write: DirectWrite): void {
    const writes = this.queued.get(node);
    if (writes === undefined) this.queued.add(node, [write]);
    else writes.push(write);
  }

  private scheduleRound(): void {
    if (this.isRoundScheduled) return;
    this.isRoundScheduled = true;
    this.options.link.inNextRound(this.onRoundDue);
  }

  private readonly onRoundDue = (): void => {
    this.isRoundScheduled = false;
    this.sendRound();
  };

  /** Sends the writes of the current round to the nodes that their quorums need. */
  private sendRound(): void {
    if (this.prompt.isEmpty) return;
    const nowMs = this.options.link.nowMs();
    const isSteady = this.options.mayDefer && nowMs - this.lastRoundMs < IDLE_GAP_MS;
    this.lastRoundMs = nowMs;
    this.send(!isSteady || nowMs - this.emptiedMs >= DEFERRED_MS, nowMs);
  }

  /** Sends all queued writes, including the deferred ones. */
  sendAll(): void {
    if (this.queued.size > 0) this.send(true, this.options.link.nowMs());
  }

  private send(includesDeferred: boolean, nowMs: number): void {
    const { queued, prompt } = this;
    let commits = NO_COMMITS;
    if (includesDeferred) {
      this.emptiedMs = nowMs;
      commits = [...this.commits.values()];
      this.commits.clear();
    }
    const unsent: SentBatch[] = [];
    for (const [node, writes] of queued.entries()) {
      const isPrompt = prompt.has(node);
      if (!isPrompt && !includesDeferred) continue;
      queued.delete(node);
      for (const batch of inBatches(writes, this.isMetered ? 1 : MESSAGE_BYTES_MAX)) {
        const sent = {
          node,
          writes: batch,
          sentMs: nowMs,
          isDeferred: !isPrompt,
          isExpedited: false,
        };
        if (!this.sendBatch(sent, commits)) unsent.push(sent);
      }
    }
    prompt.clear();
    this.roundCount = 0;
    this.options.link.flush();
    // The failures are handled later, because their callbacks may start or end other requests.
    if (unsent.length === 0) return;
    this.options.link.inNextRound(() => {
      for (const batch of unsent) this.failBatch(batch, 'overloaded', this.options.link.nowMs());
    });
  }

  /** Sends one message. Returns `false` if the send buffer is full. */
  private sendBatch(batch: SentBatch, commits: readonly AcknowledgedCommit[]): boolean {
    const { link, nodes, address } = this.options;
    const { node, writes: copies, sentMs } = batch;
    const requestId = ++this.lastId as RequestId;
    const ringEpoch = copies[0]?.ringEpoch ?? nodes.lists.ring.epoch;
    const answer = batch.isDeferred ? 'late' : 'synced';
    const latencyUs = Math.ceil((this.latenciesMs[node] ?? 0) * 1000);
    this.latenciesMs[node] = 0;
    const message = directPut({ requestId, ringEpoch, answer, latencyUs, commits, copies });
    if (!link.send(address(), node, message)) return false;
    nodes.health.onSent(node, sentMs);
    this.sent.add(requestId, batch);
    return true;
  }

  // ------------------------------------------------------------------- Counting acknowledgments

  receive(source: ActorAddress, reply: DirectPutReply): void {
    const { link, nodes } = this.options;
    const { requestId, progress, others } = reply;
    nodes.health.onMessage(source);
    const batch = this.sent.get(requestId);
    if (batch?.node !== source) return;
    this.sent.delete(requestId);
    const nowMs = link.nowMs();
    if (progress !== null) {
      const { incarnation, commitNumber } = progress;
      this.commits.delete(source);
      this.commits.add(source, { node: source, incarnation, commitNumber });
      if (reply.answer === 'synced' && batch.writes.length > 0)
        this.latenciesMs[source] = nowMs - batch.sentMs;
    }
    let otherIndex = 0;
    for (let index = 0; index < batch.writes.length; index++) {
      const write = batch.writes[index]!;
      const other = others[otherIndex]?.index === index ? others[otherIndex++]! : null;
      if (other?.status === 'stale' && this.resendInEpoch(write, source, other.epoch)) continue;
      this.count(write, source, other?.status ?? reply.status, nowMs);
    }
    if (this.drains.length > 0) this.endDrains();
  }

  /**
   * Resends a write that a node rejected because a tombstone GC round has begun.
   *
   * @returns `false` if the write must keep its older epoch (invariant 2)
   */
  private resendInEpoch(write: DirectWrite, node: ActorAddress, epoch: CollectionEpoch): boolean {
    const { partition, request } = write;
    this.epochs[partition] = Math.max(this.epochs[partition] ?? 0, epoch);
    if (request.isDirect) write.epoch = Math.max(write.epoch, epoch);
    this.options.probe.sometimes('client: a direct write predates a GC round', true);
    if (write.epoch < epoch) return false;
    this.enqueue(node, write);
    this.prompt.add(node);
    this.scheduleRound();
    return true;
  }

  /** Counts the outcome of a write on one of its replica nodes. */
  private count(
    write: DirectWrite,
    node: ActorAddress,
    status: DirectWriteStatus | 'lost',
    nowMs: number,
  ): void {
    const { request, owners, tally } = write;
    this.options.onReply(request, node, status);
    const isStored = status === 'stored';
    if (!countReply(tally, owners.indexOf(node), isStored)) return;
    if (isStored) {
      write.holder ??= node;
      if (write.disks?.areApart(write.holder, node) === true) write.disks = null;
    } else {
      if (status === 'lost' || status === 'superseded') write.isUncertain = true;
      if (status !== 'superseded') write.isIncomplete = true;
      if (request.isDirect) this.expedite(write);
    }

    if (tally.outstanding === 0 && write.isIncomplete && write.holder !== null) {
      this.options.probe.sometimes('client: a replica misses a direct write', true);
      this.incomplete.set(write.partition, write.holder);
    }
    if (!request.isDirect) return;
    if (quorumOutcome(tally) === 'met' && write.disks === null)
      this.options.onStored(request, nowMs);
    else if (tally.outstanding === 0) this.handBack(write, nowMs);
  }

  /** Stops deferring a write, because its quorum now needs the other replica nodes. */
  private expedite({ owners }: DirectWrite): void {
    for (const node of owners) this.expediteNode(node);
    this.scheduleRound();
  }

  /**
   * Makes a node acknowledge its deferred writes in the next round. If they were already sent, an
   * empty message makes the node start its fsync.
   */
  private expediteNode(node: ActorAddress): void {
    if (this.prompt.has(node)) return;
    for (const batch of this.sent.values()) {
      if (batch.node !== node || !batch.isDeferred) continue;
      batch.isDeferred = false;
      if (!this.queued.has(node)) this.queued.add(node, []);
    }
    if (this.queued.has(node)) this.prompt.add(node);
  }

  private handBack({ request, holder, isUncertain, tally }: DirectWrite, nowMs: number): void {
    this.options.probe.sometimes('client: a direct write needs a coordinator', true);
    this.options.onMissed(request, holder !== null || isUncertain || tally.outstanding > 0, nowMs);
  }

  // ------------------------------------------------------ Handling timeouts and node failures

  /**
   * Sends the deferred writes, stops waiting for unresponsive nodes, and requests anti-entropy for
   * the replicas that have missed writes.
   */
  sweep(nowMs: number): void {
    const { health } = this.options.nodes;
    for (const [requestId, batch] of this.sent.entries()) {
      const { node, writes, sentMs } = batch;
      if (nowMs - sentMs >= LOST_MS) {
        if (this.sent.delete(requestId)) this.failBatch(batch, 'lost', nowMs);
      } else if (health.isUnresponsive(node, nowMs)) {
        for (const write of writes) if (write.request.isDirect) this.handBack(write, nowMs);
      } else if (!batch.isDeferred && nowMs - sentMs >= SLOW_REPLY_MS && !this.isMetered) {
        this.expediteBatch(batch, nowMs);
      }
    }
    this.sendAll();
    this.requestRepairs();
    this.endDrains();
  }

  /** Stops deferring the writes whose quorums wait for a slow node's reply to a batch. */
  private expediteBatch(batch: SentBatch, nowMs: number): void {
    const { node, writes } = batch;
    if (!writes.some(({ request }) => request.isDirect)) return;
    this.prompt.onSlow(node, nowMs);
    if (batch.isExpedited) return;
    batch.isExpedited = true;
    const isAwaited: boolean[] = [];
    for (const { request, owners } of writes) {
      if (!request.isDirect) continue;
      for (const owner of owners) {
        if (isAwaited[owner] !== true) this.expediteNode(owner);
        isAwaited[owner] = true;
      }
    }
    this.scheduleRound();
  }

  /** Keeps a starting node out of quorums for a while, because it first checks its data. */
  onMemberUp(member: ActorAddress): void {
    this.prompt.onSlow(member, this.options.link.nowMs());
  }

  /** Stops waiting for a node that has stopped. */
  onMemberDown(member: ActorAddress): void {
    const nowMs = this.options.link.nowMs();
    // All of the node's messages are removed first, so that no failed write expedites one of them.
    const writes = this.queued.get(member) ?? [];
    this.queued.delete(member);
    const lost = this.sent.entries().filter(([, batch]) => batch.node === member);
    for (const [requestId] of lost) this.sent.delete(requestId);
    this.failBatch({ node: member, writes }, 'moved', nowMs);
    for (const [, batch] of lost) this.failBatch(batch, 'lost', nowMs);
    this.endDrains();
  }

  private failBatch(
    { node, writes }: Pick<SentBatch, 'node' | 'writes'>,
    status: DirectWriteStatus | 'lost',
    nowMs: number,
  ): void {
    for (const write of writes) this.count(write, node, status, nowMs);
  }

  private requestRepairs(): void {
    const { link, address } = this.options;
    for (const [partition, holder] of this.incomplete) {
      link.send(address(), holder, rangeOwed({ partition }));
    }
    this.incomplete.clear();
  }

  // ---------------------------------------------------------- Waiting for all replicas to reply

  /** Sends the deferred writes, and calls `onDone` once all messages so far have had a reply. */
  drain(onDone: () => void): void {
    for (const { address } of this.options.nodes.lists.ring.members) this.expediteNode(address);
    this.sendAll();
    this.drains.push({ lastId: this.lastId, onDone });
    this.endDrains();
  }

  private endDrains(): void {
    const [oldestId = Number.POSITIVE_INFINITY] = this.sent.keys();
    while (this.drains.length > 0 && this.drains[0]!.lastId < oldestId) {
      this.requestRepairs();
      this.drains.shift()!.onDone();
    }
  }

  /** Discards all writes. The client fails their requests. */
  close(): void {
    this.queued.clear();
    this.sent.clear();
    this.incomplete.clear();
    this.endDrains();
  }
}

/** Splits the writes for a node into messages, each of bounded size and for one ring epoch. */
function inBatches(writes: readonly DirectWrite[], bytesMax: number): (readonly DirectWrite[])[] {
  const batches: (readonly DirectWrite[])[] = [];
  let start = 0;
  let bytes = 0;
  for (let index = 0; index < writes.length; index++) {
    const { record, ringEpoch } = writes[index]!;
    if (bytes >= bytesMax || ringEpoch !== writes[start]!.ringEpoch) {
      batches.push(writes.slice(start, index));
      start = index;
      bytes = 0;
    }
    bytes += record.length;
  }
  batches.push(start === 0 ? writes : writes.slice(start));
  return batches;
}
