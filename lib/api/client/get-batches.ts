/**
 * Collects the reads of one event loop iteration, and sends them with one `BatchGet` for each node.
 * It never retries. If a node stops or stays silent, its reads end without a result.
 *
 * Invariants:
 * 1. Every read ends no later than the first sweep after its deadline or its abort.
 * 2. A node has at most one request in flight, which bounds the memory for replies.
 */
import type { ActorAddress, RequestId } from '../../core/base/address.ts';
import { type BatchGetReply, type BatchRead, batchGet } from '../../core/protocol/messages.ts';
import type { ClientLink } from './client-link.ts';
import type { NodeSelector } from './node-selector.ts';
import type { RequestSender } from './request-sender.ts';

/** The limits on the number and the total length of the keys in one request. */
const READ_COUNT_MAX = 256;
const KEY_BYTES_MAX = 32 * 1024;

/** A node's reads are abandoned if it has not replied for this long. */
const SILENCE_MS_MAX = 100;

export interface QueuedRead extends BatchRead {
  /**
   * The epoch of the ring in which the node was chosen. The node checks it, so that no quorum mixes
   * the replica nodes of two rings.
   */
  readonly ringEpoch: number;
  readonly signal: AbortSignal | null;
  readonly waiter: {
    readonly deadlineMs: number;
    /**
     * Receives a result of {@link BatchGetReply}, which may be a view into a received frame. It must
     * ignore all calls after a `null`, because an aborted read stays in its batch.
     */
    onResult(result: Uint8Array | null): void;
  };
}

interface NodeQueue {
  waiting: QueuedRead[];
  /** The reads of the request in flight, if any. */
  sent: readonly QueuedRead[];
  requestId: RequestId;
  sentMs: number;
  /** The size of the next request. It shrinks if replies are truncated, to avoid repeated lookups. */
  countMax: number;
}

export interface GetBatchesOptions {
  readonly link: ClientLink;
  readonly nodes: NodeSelector;
  readonly sender: RequestSender;
  readonly firstId: number;
}

export class GetBatches {
  private readonly options: GetBatchesOptions;
  /** The nodes that have reads waiting or in flight. */
  private readonly queues = new Map<ActorAddress, NodeQueue>();
  private lastId: number;
  private isScheduled = false;

  constructor(options: GetBatchesOptions) {
    this.options = options;
    this.lastId = options.firstId;
  }

  add(node: ActorAddress, read: QueuedRead): void {
    let queue = this.queues.get(node);
    if (queue === undefined) {
      const requestId = 0 as RequestId;
      queue = { waiting: [], sent: [], requestId, sentMs: 0, countMax: READ_COUNT_MAX };
      this.queues.set(node, queue);
    }
    queue.waiting.push(read);
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.options.link.inNextRound(this.sendAll);
    this.options.link.keepSweeping();
  }

  private readonly sendAll = (): void => {
    const { link, nodes, sender } = this.options;
    this.isScheduled = false;
    if (this.queues.size === 0) return;
    // Queued writes leave first, so that a read does not find replicas that differ.
    sender.directWrites.sendAll();
    for (const [node, queue] of this.queues) {
      if (queue.sent.length > 0) continue;
      queue.sent = takeRequest(queue);
      const { ringEpoch } = queue.sent[0]!;
      queue.requestId = ++this.lastId as RequestId;
      queue.sentMs = link.nowMs();
      const request = batchGet({ requestId: queue.requestId, ringEpoch, reads: queue.sent });
      if (link.send(sender.address, node, request)) nodes.health.onSent(node, queue.sentMs);
      else this.abandon(node);
    }
  };

  receive(node: ActorAddress, { requestId, results }: BatchGetReply): void {
    this.options.nodes.health.onMessage(node);
    const queue = this.queues.get(node);
    if (queue?.requestId !== requestId || queue.sent.length === 0) return;
    const { sent } = queue;
    if (results.length === 0 || results.length > sent.length) return this.abandon(node);
    queue.sent = [];
    const isTruncated = results.length < sent.length;
    queue.countMax = isTruncated ? results.length : Math.min(READ_COUNT_MAX, 2 * queue.countMax);
    if (isTruncated) queue.waiting = [...sent.slice(results.length), ...queue.waiting];
    if (queue.waiting.length === 0) this.queues.delete(node);
    else this.schedule();
    for (let index = 0; index < results.length; index++)
      sent[index]!.waiter.onResult(results[index]!);
  }

  /** Abandons the reads of the nodes that are too slow, and ends the aborted reads. */
  sweep(): void {
    const nowMs = this.options.link.nowMs();
    const isOverdue = ({ waiter }: QueuedRead) => nowMs >= waiter.deadlineMs;
    for (const [node, { sent, sentMs, waiting }] of this.queues) {
      const isSilent = sent.length > 0 && nowMs - sentMs >= SILENCE_MS_MAX;
      if (isSilent || sent.some(isOverdue) || waiting.some(isOverdue)) this.abandon(node);
      else for (const read of [...sent, ...waiting]) endIfAborted(read);
    }
  }

  /** Ends all reads of a node without a result. */
  abandon(node: ActorAddress): void {
    const queue = this.queues.get(node);
    if (queue === undefined) return;
    this.queues.delete(node);
    for (const { waiter } of [...queue.sent, ...queue.waiting]) waiter.onResult(null);
  }

  abandonAll(): void {
    for (const node of [...this.queues.keys()]) this.abandon(node);
  }
}

function endIfAborted({ signal, waiter }: QueuedRead): void {
  if (signal?.aborted === true) waiter.onResult(null);
}

/** Removes the reads for the next request from a queue. */
function takeRequest({ waiting, countMax }: NodeQueue): QueuedRead[] {
  const end = Math.min(countMax, waiting.length);
  let count = 0;
  for (let bytes = 0; count < end && bytes < KEY_BYTES_MAX; count++) {
    if (waiting[count]!.ringEpoch !== waiting[0]!.ringEpoch) break;
    bytes += waiting[count]!.key.length;
  }
  return waiting.splice(0, count);
}
