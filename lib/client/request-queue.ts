/**
 * The requests that a client has accepted but not sent. A request waits either for room in the send
 * window, or for the host to restart the nodes that its quorum needs. Both kinds share the limits on
 * count and bytes.
 *
 * Invariant: a request expires when no node has responded to any request for
 * {@link QUEUED_TIMEOUTS_MAX} times its timeout. If its timeout started at the call, or if it has waited
 * for nodes, it expires after that timeout instead.
 */
import type { Limits } from '../core/config/limits.ts';
import { RequestList } from '../core/runtime/request-list.ts';
import type { ClientRequest } from './request.ts';

/**
 * A queued request fails if no node has responded to anything for this many times its timeout. With
 * a factor of 1, one slow request that fills the window would fail all requests behind it.
 */
export const QUEUED_TIMEOUTS_MAX = 3;

type QueueLimits = Pick<Limits, 'clientHeldCountMax' | 'clientHeldBytesMax'>;

/** The reason that a request is queued: the send window is full, or nodes are restarting. */
type Awaited = 'window' | 'nodes';

export class RequestQueue {
  private readonly limits: QueueLimits;
  private readonly forWindow = new RequestList<ClientRequest>();
  /** Other requests pass these while scans have their whole share of the window. */
  private readonly scansForWindow = new RequestList<ClientRequest>();
  private readonly forNodes = new RequestList<ClientRequest>();
  /** The total size of the queued values. */
  bytes = 0;
  /** The number of times that a request has had to wait for the send window. */
  windowWaitCount = 0;
  /** A lower bound for the deadlines of all queued requests. */
  private dueMs = Number.POSITIVE_INFINITY;
  /** The time of the last response from any node that was not a timeout. */
  private answeredMs = 0;

  constructor(limits: QueueLimits) {
    this.limits = limits;
  }

  /** True if a request waits for room in the send window. */
  get awaitsWindow(): boolean {
    return this.forWindow.count + this.scansForWindow.count > 0;
  }

  /** Returns the request to send when the window has room, or `null` if none waits for that. */
  next(admitsScan: boolean): ClientRequest | null {
    const { first } = this.forWindow;
    const scan = admitsScan ? this.scansForWindow.first : null;
    return scan === null || (first !== null && first.requestId < scan.requestId) ? first : scan;
  }

  /** Returns a snapshot of all queued requests. */
  all(): ClientRequest[] {
    return [...this.forNodes.all(), ...this.forWindow.all(), ...this.scansForWindow.all()];
  }

  hasRoom(bytes: number): boolean {
    const { clientHeldCountMax, clientHeldBytesMax } = this.limits;
    const count = this.forWindow.count + this.scansForWindow.count + this.forNodes.count;
    // One write may exceed the limit, or a large transaction would succeed only on an idle client.
    const fits = bytes === 0 || this.bytes === 0 || this.bytes + bytes <= clientHeldBytesMax;
    return count < clientHeldCountMax && fits;
  }

  /** Appends a request regardless of the limits. A request that is already queued is moved. */
  add(request: ClientRequest, awaited: Awaited): void {
    this.remove(request);
    if (awaited === 'window') this.windowWaitCount++;
    const forWindow = request.operation === 'scan' ? this.scansForWindow : this.forWindow;
    request.queuedIn = awaited === 'nodes' ? this.forNodes : forWindow;
    request.queuedIn.add(request);
    if (awaited === 'nodes') request.countsWaiting = true;
    this.bytes += request.bytes;
    this.dueMs = Math.min(this.dueMs, this.deadlineOf(request));
  }

  /** Removes a request. Returns `false` if it was not queued. */
  remove(request: ClientRequest): boolean {
    if (request.queuedIn === null) return false;
    request.queuedIn.remove(request);
    request.queuedIn = null;
    this.bytes -= request.bytes;
    return true;
  }

  /** Lets the requests that wait for nodes be sent again. Returns `false` if there are none. */
  stopAwaitingNodes(): boolean {
    if (this.forNodes.count === 0) return false;
    for (const request of this.forNodes.all()) this.add(request, 'window');
    return true;
  }

  /** Records a response that was not a timeout, which shows that the queue is moving. */
  onResponse(nowMs: number): void {
    this.answeredMs = nowMs;
  }

  /** Yields the requests whose deadline has passed. The caller must remove each of them. */
  *expired(nowMs: number): Generator<readonly [ClientRequest, Awaited]> {
    if (nowMs < this.dueMs) return;
    this.dueMs = Number.POSITIVE_INFINITY;
    for (const request of this.all()) {
      const dueMs = this.deadlineOf(request);
      if (nowMs < dueMs) this.dueMs = Math.min(this.dueMs, dueMs);
      else yield [request, request.queuedIn === this.forNodes ? 'nodes' : 'window'];
    }
  }

  /**
   * Returns the deadline of a queued request. Each response from a node extends it, unless the
   * request's timeout started at the call.
   */
  private deadlineOf({ countsWaiting, openedMs, settings }: ClientRequest): number {
    const { timeoutMs } = settings;
    if (countsWaiting) return openedMs + timeoutMs;
    return Math.max(openedMs, this.answeredMs) + QUEUED_TIMEOUTS_MAX * timeoutMs;
  }
}
