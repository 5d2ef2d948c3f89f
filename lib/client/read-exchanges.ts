/**
 * The direct reads in flight. An exchange sends one `NodeRead` to each of its nodes, and collects
 * their replies. It never retries, because a coordinator reads whatever is missing.
 *
 * Invariant: an exchange ends exactly once, no later than the first sweep after its deadline or abort.
 */

import type { ActorAddress, RequestId } from '../core/base/address.ts';
import { type NodeRead, type NodeReadReply, nodeRead } from '../core/protocol/messages.ts';
import type { Probe } from '../core/runtime/actor.ts';
import type { ClientLink, EndListener } from './client-link.ts';
import type { ReadPath } from './nearest-quorums.ts';
import { UNRESPONSIVE_MS } from './node-health.ts';
import type { NodeSelector } from './node-selector.ts';
import type { ReadDelays } from './read-delays.ts';
import type { ReadPlans } from './read-plans.ts';
import { needsCoordinator, type ReadShortcuts } from './read-shortcuts.ts';
import type { RequestSettings } from './request.ts';
import type { ClientLimits, ClientRequests } from './requests.ts';
import { TracedExchange } from './traced-exchange.ts';

/**
 * An exchange stops waiting for a silent node after this time, if its other nodes have replied. It allows
 * for the other reads in flight, because repeating them would only add to the load of a busy node.
 */
const SILENCE_MS_MAX = 100;
const QUEUED_READ_MS = 10;
/** The nodes of a thread reply together, so each group of this many requests counts as another read. */
const READ_NODE_COUNT = 8;
/** A count reads more keys than a page, and repeating it through coordinators costs far more. */
const COUNTING_NODE_COUNT = 1;

/** Each exchange is assumed to use this much of a link's credit. Further reads go to coordinators. */
const EXCHANGE_BYTES = 32 * 1024;

/** The parts of a client that its direct reads use. */
export interface DirectReadOptions {
  readonly link: ClientLink;
  readonly nodes: NodeSelector;
  readonly requests: ClientRequests;
  readonly shortcuts: ReadShortcuts;
  readonly plans: ReadPlans;
  readonly delays: ReadDelays;
  readonly limits: ClientLimits;
  readonly firstId: number;
  readonly onEnded: EndListener;
  readonly probe: Pick<Probe, 'sometimes'>;
}

export interface ReadCaller {
  readonly settings: RequestSettings;
  readonly beganMs: number;
}

export type NodeRequest = Pick<NodeRead, 'keys' | 'range' | 'supplied' | 'slices'>;

/** The request with which a read checks that a node at its location responds. */
const EMPTY_REQUEST: NodeRequest = { keys: [], range: null, supplied: [], slices: [] };

interface Exchange {
  readonly sentMs: number;
  /** The additional time that the exchange gets for its number of nodes. */
  readonly graceMs: number;
  /** The longest time for which a caller holds its result afterward (`read-delays.ts`). */
  readonly delayMs: number;
  /** True if it requests keys. The nodes of a range do unequal work, so their latencies are not compared. */
  readonly isGet: boolean;
  /** The latency of the first reply that has rows. */
  firstMs: number | null;
  readonly callers: readonly ReadCaller[];
  readonly awaited: Set<ActorAddress>;
  /** The replies that have rows. */
  readonly replies: Map<ActorAddress, NodeReadReply>;
  readonly onEnd: (replies: Exchange['replies']) => void;
  readonly traced: TracedExchange | null;
}

/** True if a read is aborted or has used a quarter of its timeout. The rest is for a coordinator. */
export function isOver({ settings, beganMs }: ReadCaller, nowMs: number): boolean {
  return settings.signal?.aborted === true || nowMs - beganMs >= settings.timeoutMs / 4;
}

/** Returns the settings for the next attempt of a read, which gets the rest of its timeout. */
export function remainingSettings(
  { settings, beganMs }: ReadCaller,
  nowMs: number,
): RequestSettings {
  // Any time beyond half of the timeout has passed in a queue, or while this thread was blocked.
  const usedMs = Math.floor(Math.min(nowMs - beganMs, settings.timeoutMs / 2));
  return { ...settings, timeoutMs: settings.timeoutMs - usedMs };
}

export class ReadExchanges {
  /** True while the nodes have a modeled capacity, whose load only coordinators balance. */
  isMetered = false;
  isClosed = false;
  private readonly options: DirectReadOptions;
  private readonly exchanges = new Map<RequestId, Exchange>();
  private lastId: number;

  constructor(options: DirectReadOptions) {
    this.options = options;
    this.lastId = options.firstId;
  }

  /** The number of exchanges and coordinated requests that are pending. */
  get pendingCount(): number {
    return this.exchanges.size + this.options.requests.table.count;
  }

  /** False while an observer of the links or a trace with `useCoordinators` must see the messages of each quorum read. */
  get mayReadReplicas(): boolean {
    const { nodes, requests } = this.options;
    return (
      !this.isClosed &&
      nodes.health.gate?.isObserved !== true &&
      requests.sender.tracer?.needsCoordinators !== true
    );
  }

  accepts(settings: RequestSettings): boolean {
    const { requests, limits } = this.options;
    if (!this.mayReadReplicas || this.isMetered) return false;
    if (settings.reader !== undefined || needsCoordinator(settings)) return false;
    // A short timeout leaves no time to notice a silent node and then ask a coordinator.
    if (settings.timeoutMs < SILENCE_MS_MAX) return false;
    // A coordinator reports the timeout of a read that the latency between zones may cause.
    if (settings.timeoutMs < 2 * this.options.nodes.health.zoneRoundTripMs) return false;
    // An exchange bypasses the send window, so it would overtake queued writes.
    if (requests.queue.awaitsWindow || this.pendingCount >= limits.clientCountMax) return false;
    const { size } = this.exchanges;
    return size < limits.clientSentCountMax && size * EXCHANGE_BYTES < limits.linkCreditBytes;
  }

  /**
   * Sends requests that were just planned. All callers must have the same plan. If the entry node of a
   * path does not reply, the other replies are discarded.
   */
  start(
    paths: readonly ReadPath[],
    wanted: ReadonlyMap<ActorAddress, NodeRequest>,
    callers: readonly ReadCaller[],
    sentMs: number,
    onEnd: Exchange['onEnd'],
  ): void {
    const entry = paths.find((path) => path.entry !== null)?.entry ?? null;
    const delayMs = paths.reduce((longest, path) => Math.max(longest, path.delayMs), 0);
    if (entry === null) return this.send(wanted, callers, sentMs, delayMs, onEnd);
    this.send(new Map([[entry, EMPTY_REQUEST], ...wanted]), callers, sentMs, delayMs, (replies) =>
      onEnd(replies.has(entry) ? replies : new Map()),
    );
  }

  private send(
    wanted: ReadonlyMap<ActorAddress, NodeRequest>,
    callers: readonly ReadCaller[],
    sentMs: number,
    delayMs: number,
    onEnd: Exchange['onEnd'],
  ): void {
    const { link, nodes, requests } = this.options;
    const requestId = ++this.lastId as RequestId;
    const ringEpoch = nodes.lists.ring.epoch;
    const replicationFactor = callers[0]!.settings.replication.n;
    const checksGate = nodes.health.gate === null;
    const awaited = new Set<ActorAddress>();
    // Queued writes leave first, so that a read does not find replicas that differ.
    requests.sender.directWrites.sendAll();
    for (const [node, { keys, range, supplied, slices }] of wanted) {
      const read = {
        requestId,
        ringEpoch,
        replicationFactor,
        checksGate,
        keys,
        range,
        supplied,
        slices,
      };
      if (!link.send(requests.sender.address, node, nodeRead(read))) continue;
      nodes.health.onSent(node, sentMs);
      awaited.add(node);
    }
    if (awaited.size === 0) return onEnd(new Map());
    const isCount = [...wanted.values()].some(({ slices }) => slices.length > 0);
    const graceMs =
      QUEUED_READ_MS * Math.floor(awaited.size / (isCount ? COUNTING_NODE_COUNT : READ_NODE_COUNT));
    const { tracer } = requests.sender;
    const traced = tracer && new TracedExchange(tracer, wanted, callers, sentMs);
    const replies = new Map<ActorAddress, NodeReadReply>();
    this.exchanges.set(requestId, {
      sentMs,
      graceMs,
      delayMs,
      isGet: [...wanted.values()].some(({ keys }) => keys.length > 0),
      firstMs: null,
      callers,
      awaited,
      replies,
      onEnd,
      traced,
    });
    for (const caller of callers) caller.settings.meter?.beginRequest(caller);
    link.keepSweeping();
  }

  receive(node: ActorAddress, reply: NodeReadReply): void {
    this.options.nodes.health.onMessage(node);
    this.exchanges.get(reply.requestId)?.traced?.onReply(node, reply, this.options.link.nowMs());
    this.stopAwaiting(reply.requestId, node, reply.rows === null ? null : reply);
  }

  private stopAwaiting(id: RequestId, node: ActorAddress, reply: NodeReadReply | null): void {
    const exchange = this.exchanges.get(id);
    if (exchange === undefined || !exchange.awaited.delete(node)) return;
    const nowMs = this.options.link.nowMs();
    const latencyMs = nowMs - exchange.sentMs;
    if (reply !== null) {
      exchange.replies.set(node, reply);
      exchange.firstMs ??= latencyMs;
    }
    if (exchange.isGet && exchange.firstMs !== null)
      this.options.nodes.health.onDirectGet(node, latencyMs, exchange.firstMs, nowMs);
    if (exchange.awaited.size > 0) return;
    this.exchanges.delete(id);
    exchange.traced?.end(nowMs, exchange.replies.size > 0 ? exchange.delayMs : 0);
    for (const caller of exchange.callers)
      caller.settings.meter?.endRequest(caller, listedCountOf(exchange.replies));
    exchange.onEnd(exchange.replies);
  }

  onMemberDown(node: ActorAddress): void {
    for (const id of [...this.exchanges.keys()]) this.stopAwaiting(id, node, null);
  }

  /** Stops waiting for silent nodes, and ends the exchanges that are overdue, aborted or closed. */
  sweep(): void {
    const { link, nodes } = this.options;
    const nowMs = link.nowMs();
    const busyMs = SILENCE_MS_MAX + QUEUED_READ_MS * this.exchanges.size;
    for (const [id, { sentMs, graceMs, callers, awaited, replies }] of [...this.exchanges]) {
      const ageMs = nowMs - sentMs - graceMs;
      const silenceMsMax = replies.size > 0 ? Math.min(busyMs, UNRESPONSIVE_MS) : UNRESPONSIVE_MS;
      // A node that answers other requests may have lost this one.
      const mustEnd =
        this.isClosed ||
        ageMs >= busyMs + UNRESPONSIVE_MS ||
        callers.some((one) => isOver(one, nowMs));
      for (const node of awaited) {
        const isSilent = Math.min(ageMs, nodes.health.onAwaited(node, nowMs)) >= silenceMsMax;
        if (mustEnd || isSilent) this.stopAwaiting(id, node, null);
      }
    }
  }
}

/** Returns the number of rows that the nodes have listed for a range. It is 0 for a request of keys. */
function listedCountOf(replies: Exchange['replies']): number {
  let count = 0;
  for (const { listedCount } of replies.values()) count += listedCount;
  return count;
}
