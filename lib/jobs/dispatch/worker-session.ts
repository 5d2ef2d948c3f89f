/**
 * A dispatcher's record of one worker: the jobs that it holds, and its requests that wait for a job
 * or a notice. A claim belongs to the session and not to one request, so the worker receives its
 * jobs in order, whichever of its outcomes is stored first.
 *
 * Invariant: {@link WorkerSession.held} contains every job that the worker may be running.
 */
import type { Claim, NextResponse, Notice, OpenRequest } from './protocol.ts';

/**
 * The state of a job that a worker holds. It is `claiming` until its claim is sent to the worker,
 * and `ending` while its outcome is being stored. An `inherited` job was claimed in an earlier
 * session.
 */
export type HeldState = 'claiming' | 'running' | 'inherited' | 'ending';

export type Respond<Response> = (response: Response | null | Promise<never>) => void;

/**
 * A worker gets jobs for this long after its last request. After that, it must send a new request
 * first. Otherwise jobs would be claimed for a blocked or suspended worker, and would wait for it.
 */
const RESPONSIVE_MS = 100;

const NO_CLAIM: NextResponse = { claim: null };

export class WorkerSession {
  readonly worker: string;
  readonly concurrency: number;
  readonly held: Map<string, HeldState>;
  /** The jobs whose outcomes cannot be stored. They stay assigned to the worker. */
  readonly stuckIds = new Set<string>();
  /** The suspected poison job that the worker holds. It gets only one at a time. */
  suspectId: string | null = null;
  state: 'open' | 'stopping' | 'closed' = 'open';
  /** Resolves when the worker's latest claim has been passed to {@link endClaim}, or has failed. */
  lastClaim = Promise.resolve();
  /** The dispatcher's operations for this worker that are in flight. */
  readonly operations = new Set<Promise<void>>();
  private readonly onClosed: () => void;
  /** The number of requests that want a job, including those whose outcomes are being stored. */
  private wantedCount = 0;
  /** The number of claims that are in flight or in `claimed`. */
  private claimCount = 0;
  /** The requests that only wait for a job. */
  private readonly waiting: Respond<NextResponse>[] = [];
  /** The stored claims that wait for a request. */
  private readonly claimed: Claim[] = [];
  /** The jobs that have changed while they were `claiming`. */
  private readonly changedClaimIds = new Set<string>();
  /** The monotonic time of the worker's last request for a job. */
  private requestedMs = 0;
  /** True from a {@link probe} until the worker's next request. */
  private isProbed = false;
  private notice: Notice | null = null;
  private listener: Respond<Notice> | null = null;

  constructor({ worker, concurrency, heldIds }: OpenRequest, onClosed: () => void) {
    this.worker = worker;
    this.concurrency = concurrency;
    this.held = new Map(heldIds.map((id) => [id, 'inherited']));
    this.onClosed = onClosed;
  }

  // ------------------------------------------------------------------------------ Requests for jobs

  get wantsJob(): boolean {
    return this.state === 'open' && !this.isProbed && this.wantedCount > this.claimCount;
  }

  isResponsive(nowMs: number): boolean {
    return this.waiting.length === 0 || nowMs - this.requestedMs < RESPONSIVE_MS;
  }

  /** Answers one waiting request without a job, so that a responsive worker sends another. */
  probe(): void {
    this.isProbed = true;
    this.respond(NO_CLAIM);
  }

  /** Counts a request that wants a job. It must be followed by {@link wait} or {@link withdraw}. */
  request(nowMs: number): void {
    this.wantedCount++;
    this.requestedMs = nowMs;
    this.isProbed = false;
  }

  withdraw(): void {
    this.wantedCount--;
  }

  /** Answers a request with the worker's next claim, as soon as there is one. */
  wait(respond: Respond<NextResponse>): void {
    this.waiting.push(respond);
    if (this.state === 'open') this.deliver();
    else this.respond(this.state === 'closed' ? null : NO_CLAIM);
  }

  beginClaim(id: string, isSuspect: boolean): void {
    this.claimCount++;
    this.held.set(id, 'claiming');
    this.stuckIds.delete(id);
    if (isSuspect) this.suspectId = id;
  }

  /** @param claim `null` if the claim has not produced a job for the worker. */
  endClaim(claim: Claim | null): void {
    if (claim === null) this.claimCount--;
    else this.claimed.push(claim);
    this.deliver();
  }

  /** Removes and returns the stored claims that no request is going to receive. */
  takeSurplus(): Claim[] {
    const surplus = this.claimed.splice(this.state === 'open' ? this.wantedCount : 0);
    this.claimCount -= surplus.length;
    return surplus;
  }

  private deliver(): void {
    while (this.waiting.length > 0 && this.claimed.length > 0) {
      const claim = this.claimed.shift()!;
      this.claimCount--;
      this.held.set(claim.id, 'running');
      this.respond({ claim });
      if (this.changedClaimIds.delete(claim.id)) this.onJobChanged(claim.id);
    }
  }

  private respond(response: Parameters<Respond<NextResponse>>[0]): void {
    this.wantedCount--;
    this.waiting.shift()!(response);
  }

  forget(id: string): void {
    this.held.delete(id);
    this.changedClaimIds.delete(id);
    if (this.suspectId === id) this.suspectId = null;
  }

  // ---------------------------------------------------------------------------------------- Notices

  listen(respond: Respond<Notice>): void {
    this.listener = respond;
    this.sendNotice();
  }

  /** Makes the worker check whether it still owns a job, once it has received the job. */
  onJobChanged(id: string): void {
    const state = this.held.get(id);
    if (state === 'claiming') this.changedClaimIds.add(id);
    if (state !== 'running' && state !== 'inherited') return;
    this.notify(({ changedIds }) => changedIds.includes(id) || changedIds.push(id));
  }

  /** Adds something to the worker's next notice. */
  notify(add: (notice: Notice) => void): void {
    this.notice ??= { isHeartbeatDue: false, changedIds: [], barrierIds: [], itemErrors: [] };
    add(this.notice);
    this.sendNotice();
  }

  private sendNotice(): void {
    if (this.listener === null || this.notice === null) return;
    this.listener(this.notice);
    this.listener = null;
    this.notice = null;
  }

  // ----------------------------------------------------------------------------- Ending the session

  stop(): void {
    this.state = 'stopping';
    while (this.waiting.length > 0) this.respond(NO_CLAIM);
  }

  /** @param failure The error with which the waiting requests are rejected, if any. */
  close(failure: { readonly error: unknown } | null): void {
    this.state = 'closed';
    const response = () => (failure === null ? null : Promise.reject(failure.error));
    while (this.waiting.length > 0) this.respond(response());
    this.listener?.(response());
    this.listener = null;
    this.onClosed();
  }
}
