/**
 * Keeps the requests of partitions without a quorum out of the send window. They cost the nodes no work, and would
 * otherwise fill the window until they time out. Their calls are told when that wait begins and when it succeeds, so that those leave their own windows.
 *
 * A partition is *stalled* if a coordinator has recently reported that too few nodes respond to it, or if too few of the
 * replica nodes respond to this client although another node does. A total outage therefore stalls nothing, and
 * neither does a busy thread that runs all nodes or this client. A node with a slow disk counts as responding while it can still meet the
 * timeout, because further requests would only lengthen its queue.
 *
 * Invariant: at most {@link WINDOW_COUNT_MAX} send windows of requests are in flight without a place.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import { quorumSize } from '../core/base/quorum-size.ts';
import { MessageKind } from '../core/protocol/messages.ts';
import { UNRESPONSIVE_MS } from './node-health.ts';
import { type NodeSelector, SLOW_WRITER_MS } from './node-selector.ts';
import type { ClientRequest, GetRequest, PutRequest, ScanRequest } from './request.ts';
import type { SendWindow } from './send-window.ts';

/** With the default limits, one coordinator still accepts all of these requests. */
const WINDOW_COUNT_MAX = 8;
/** A coordinator's report applies to the further requests of its partition for this long, unless one succeeds. */
const REPORT_LIFETIME_MS = 1000;
/** After a longer gap between two sweeps, a node may seem silent only because its replies have not been read. */
const SWEEP_GAP_MS_MAX = UNRESPONSIVE_MS / 2;
/** Just after one replica node has become unresponsive, a read misses another one after this much silence. */
const SECOND_SILENCE_MS = UNRESPONSIVE_MS / 5;
/** A node counts as missing if its fsyncs take this fraction of a request's timeout. */
const SLOW_FRACTION_MAX = 1 / 3;

type QuorumRequest = GetRequest | PutRequest | ScanRequest;

export class StalledRequests {
  private readonly nodes: NodeSelector;
  private readonly window: SendWindow;
  /** The ends of the reports, for the reads and the writes of each partition. */
  private readonly reports = new Map<number, number>();
  private count = 0;
  private bytes = 0;
  /** The time of the last sweep, and the number of sweeps since the last gap. */
  private sweptMs = Number.NEGATIVE_INFINITY;
  private sweepCount = 0;

  constructor(nodes: NodeSelector, window: SendWindow) {
    this.nodes = nodes;
    this.window = window;
  }

  /** Handles a coordinator's report that too few nodes respond to it. */
  onReport(request: ClientRequest, nowMs: number): void {
    if (!needsQuorum(request)) return;
    const quorum = this.quorumOf(request, nowMs);
    if (quorum === 'slow') return;
    // Nodes that respond only to the client are cut off from each other, which stalls reads and writes alike.
    const keys = quorum === 'prompt' ? keysOf(partitionOf(request)) : [keyOf(request)];
    if (isTypical(request))
      for (const key of keys) this.reports.set(key, nowMs + REPORT_LIFETIME_MS);
    this.stall(request);
  }

  onSweep(nowMs: number): void {
    this.sweepCount = nowMs - this.sweptMs > SWEEP_GAP_MS_MAX ? 0 : this.sweepCount + 1;
    this.sweptMs = nowMs;
  }

  onSuccess(request: ClientRequest): void {
    if (!needsQuorum(request)) return;
    if (this.reports.size > 0) this.reports.delete(keyOf(request));
    if (request.hasReportedOutage) request.settings.origin?.onAvailable(partitionOf(request));
  }

  /** Checks a request that a coordinator has, or that waits for nodes to restart. */
  check(request: ClientRequest, nowMs: number): void {
    if (request.place === 'stalled' || !needsQuorum(request)) return;
    if (!request.settings.replication!.strict) return;
    const isReported = this.reports.size > 0 && nowMs < (this.reports.get(keyOf(request)) ?? 0);
    if (isReported || (this.quorumOf(request, nowMs) === 'missing' && this.isAnyResponding(nowMs)))
      this.stall(request);
  }

  /** Returns the state of the replica nodes that a request needs, as this client sees them. */
  private quorumOf(request: QuorumRequest, nowMs: number): 'prompt' | 'slow' | 'missing' {
    const { lists, health } = this.nodes;
    const { replication, timeoutMs } = request.settings;
    const { n, r, w } = replication!;
    const owners = lists.of(partitionOf(request), n);
    const size = quorumSize(request.operation === 'put' ? w : r, owners.length);
    let [promptCount, slowCount] = [0, 0];
    // Nodes often freeze together, and a read would otherwise wait as long for the second as it has for the first.
    const hasJustFrozen = (node: ActorAddress): boolean =>
      health.isUnresponsive(node, nowMs) && health.silenceMs(node, nowMs) < 2 * UNRESPONSIVE_MS;
    const isSuspicious = request.operation !== 'put' && owners.some(hasJustFrozen);
    const silenceMsMax = isSuspicious ? SECOND_SILENCE_MS : UNRESPONSIVE_MS;
    for (const node of owners) {
      const delayMs = health.delayOf(node, nowMs);
      if (delayMs >= SLOW_WRITER_MS) slowCount += Number(delayMs < SLOW_FRACTION_MAX * timeoutMs);
      else if (this.responds(node, nowMs, silenceMsMax)) promptCount++;
    }
    const needed = Math.min(size, owners.length);
    if (promptCount >= needed) return 'prompt';
    return promptCount + slowCount >= needed ? 'slow' : 'missing';
  }

  private isAnyResponding(nowMs: number): boolean {
    const { lists, health } = this.nodes;
    return lists.ring.members.some(
      ({ address }) =>
        this.responds(address, nowMs) && health.delayOf(address, nowMs) < SLOW_WRITER_MS,
    );
  }

  private responds(node: ActorAddress, nowMs: number, silenceMsMax = UNRESPONSIVE_MS): boolean {
    const { health } = this.nodes;
    if (!health.isUp(node) || health.gate?.isPaused(node) === true) return false;
    const hasReadReplies = this.sweepCount >= 2 && nowMs - this.sweptMs <= SWEEP_GAP_MS_MAX;
    return !hasReadReplies || !health.isUnresponsive(node, nowMs, silenceMsMax);
  }

  private stall(request: QuorumRequest): void {
    const { window } = this;
    request.hasReportedOutage = isTypical(request);
    request.settings.origin?.onWait(request.hasReportedOutage ? partitionOf(request) : 'other');
    if (request.place !== 'window' || !window.fitsIn(WINDOW_COUNT_MAX, this.count, this.bytes))
      return;
    window.onEnded(request.bytes, request.operation === 'scan');
    request.place = 'stalled';
    this.count++;
    this.bytes += request.bytes;
  }

  /** Call this when a request is no longer in flight. */
  onEnded(request: ClientRequest): void {
    if (request.place === 'window')
      this.window.onEnded(request.bytes, request.operation === 'scan');
    if (request.place === 'stalled') {
      this.count--;
      this.bytes -= request.bytes;
    }
    request.place = null;
  }
}

function needsQuorum(request: ClientRequest): request is QuorumRequest {
  return request.isThrottled;
}

/** True if other requests of the partition can be expected to fare the same. */
function isTypical({ settings }: QuorumRequest): boolean {
  return settings.coordinatorId === undefined && settings.location === undefined;
}

function partitionOf(request: QuorumRequest): PartitionId {
  return request.kind === MessageKind.ClientScan
    ? request.wanted.partitions[0]!
    : request.partition;
}

function keysOf(partition: PartitionId): number[] {
  return [2 * partition, 2 * partition + 1];
}

function keyOf(request: QuorumRequest): number {
  return 2 * partitionOf(request) + Number(request.operation === 'put');
}
