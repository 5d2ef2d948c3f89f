/**
 * A worker's connection to the dispatcher of its queue. It opens a session (see
 * `dispatch/protocol.ts`), and a new one whenever a request fails. It also renews the worker's lease
 * when the dispatcher asks for a heartbeat, and deletes the lease when the worker stops.
 *
 * Invariant: no response of a session is returned after that session was abandoned. A new session
 * therefore lists every job that the worker will ever run from the earlier ones.
 */

import { ownProcessName } from '../../workers/system/processes.ts';
import { backoffMs } from '../core/base/backoff.ts';
import type { FailureStreak } from '../core/base/failure-streak.ts';
import { isRingletError } from '../core/errors.ts';
import {
  type ServiceCaller,
  serviceCallerOf,
  setEphemeral,
  setUrgently,
} from '../maps/api/internal.ts';
import type {
  EndedAttempt,
  Heartbeat,
  NextResponse,
  Notice,
  Responses,
  SessionRequest,
} from './dispatch/protocol.ts';
import { dispatchService } from './dispatch/service.ts';
import { isClosed, isFatal } from './error-kinds.ts';
import type { JobStore } from './job-store.ts';
import { heldKey, leaseName } from './leases-and-limiters.ts';
import { RETRY_BACKOFF } from './retry-transient.ts';
import { Waiter } from './waiter.ts';

export interface DispatcherClientOptions {
  readonly concurrency: number;
  /** Returns the jobs that the worker is running, or whose outcomes are not acknowledged yet. */
  readonly heldIds: () => string[];
  readonly onNotice: (notice: Notice) => void;
  /** Called with a fatal error or RINGLET_CLOSED, after which the client sends no more requests. */
  readonly onFailed: (error: unknown) => void;
}

/** How long a stopping worker tries to replace a lost session before it gives up its lease. */
const STOP_RECONNECT_MS = 2000;

/** A session that has stayed open for this long ends a streak of failed sessions. */
const STABLE_SESSION_MS = 5000;

export class DispatcherClient<Task> {
  private readonly store: JobStore<Task>;
  private readonly options: DispatcherClientOptions;
  private readonly callService: ServiceCaller;
  private readonly worker: string;
  /** Woken when the session is abandoned. */
  private readonly waiter: Waiter;
  /** Woken when the state changes, or when the last request for a job is answered. */
  private readonly stopWaiter: Waiter;
  /** The id of the latest session. */
  private session = '';
  private sessionCount = 0;
  /** The number of the latest session's unanswered requests for a job. */
  private wantingCount = 0;
  private state: 'opening' | 'open' | 'lost' | 'ended' = 'lost';
  /** Resolves when the next session is open, or the client has ended. */
  private opened = Promise.withResolvers<void>();
  /** The latest renewal of the lease. */
  private renewal: Promise<Heartbeat> = Promise.resolve('failed');
  /** The number of sessions that were lost since the last one that received a notice. */
  private retryCount = 0;
  private readonly sessionFailures: FailureStreak;
  private readonly renewalFailures: FailureStreak;
  /** The monotonic time at which the latest session was opened. */
  private openedMs = 0;

  constructor(store: JobStore<Task>, worker: string, options: DispatcherClientOptions) {
    this.store = store;
    this.worker = worker;
    this.options = options;
    this.sessionFailures = store.newStreak('Calling the dispatcher');
    this.renewalFailures = store.newStreak("Renewing a worker's lease");
    this.callService = serviceCallerOf(store.jobs, dispatchService);
    this.waiter = new Waiter(store.environment.time);
    this.stopWaiter = new Waiter(store.environment.time);
  }

  get isOpen(): boolean {
    return this.state === 'open';
  }

  /** Waits for a session. Returns false if there will be none, because the client has ended. */
  async waitUntilOpen(): Promise<boolean> {
    while (this.state !== 'open' && this.state !== 'ended') await this.opened.promise;
    return this.isOpen;
  }

  /** Sends a `NextRequest` in the open session. Returns `null` if that session has been lost. */
  next(ended: EndedAttempt | null, wantsJob: boolean): Promise<NextResponse | null> {
    if (wantsJob) this.wantingCount++;
    return this.call({ type: 'next', session: this.session, ended, wantsJob });
  }

  /**
   * Ends the waiting requests for jobs, and waits until each claim has arrived or is released. A lost
   * session may have lost a claim, which only a new session can release. The client waits
   * {@link STOP_RECONNECT_MS} for one.
   */
  async stop(): Promise<void> {
    const { time } = this.store.environment;
    if (this.sessionCount === 0 || (this.isOpen && (await this.stopSession()))) return;
    const endMs = time.nowMs + STOP_RECONNECT_MS;
    while (!this.hasEnded && time.nowMs < endMs) {
      if (!this.isOpen) await this.stopWaiter.wait(endMs - time.nowMs);
      else if (await this.stopSession()) return;
    }
  }

  /** Returns false if the session was lost before all of its requests for jobs were answered. */
  private async stopSession(): Promise<boolean> {
    const { session } = this;
    await this.call({ type: 'stop', session, isResumed: this.sessionCount > 1 });
    while (this.isCurrent(session) && this.wantingCount > 0)
      await this.stopWaiter.wait(Number.POSITIVE_INFINITY);
    return this.isCurrent(session);
  }

  /** Keeps a session open until the signal is aborted, and then deletes the worker's lease. */
  async run(signal: AbortSignal): Promise<void> {
    const { held, environment } = this.store;
    signal.addEventListener('abort', () => this.end());
    while (!this.hasEnded) {
      await this.runSession();
      // A renewal in flight must not overlap the next one, or bring back a deleted lease.
      await this.renewal;
      if (!this.hasEnded) await environment.time.sleep(backoffMs(RETRY_BACKOFF, this.retryCount++));
    }
    // After a fatal error, running jobs keep their lease until the worker has stopped.
    while (!signal.aborted) await this.waiter.wait(Number.POSITIVE_INFINITY);
    const key = heldKey(leaseName(this.worker));
    // Failures are ignored, because a lease that is left behind expires.
    await Promise.allSettled([
      this.callService({ type: 'close', session: this.session }),
      held.delete(key).then(() => setEphemeral(held, key, false)),
    ]);
  }

  private get hasEnded(): boolean {
    return this.state === 'ended';
  }

  /** Opens a session, and returns when it has been lost. */
  private async runSession(): Promise<void> {
    const { store, worker, options } = this;
    const heartbeat = await this.renewLease();
    if (this.hasEnded) return;
    const session = `${worker} ${++this.sessionCount}`;
    this.session = session;
    this.wantingCount = 0;
    this.state = 'opening';
    const texts = Object.entries(store.settings).map(([name, value]) => [name, String(value)]);
    await this.call({
      type: 'open',
      session,
      worker,
      queue: store.jobs.name,
      settings: Object.fromEntries(texts),
      concurrency: options.concurrency,
      heldIds: options.heldIds(),
    });
    if (!this.isCurrent(session)) return;
    this.state = 'open';
    this.openedMs = store.environment.time.nowMs;
    this.opened.resolve();
    this.opened = Promise.withResolvers();
    this.stopWaiter.wake();
    this.listen(session, heartbeat).catch(this.fail);
    while (this.isOpen) await this.waiter.wait(Number.POSITIVE_INFINITY);
  }

  private async listen(session: string, first: Heartbeat): Promise<void> {
    for (let heartbeat: Heartbeat | null = first; this.isCurrent(session); ) {
      const notice: Notice | null = await this.call({ type: 'listen', session, heartbeat });
      if (notice === null || !this.isCurrent(session)) return;
      this.retryCount = 0;
      this.options.onNotice(notice);
      heartbeat = notice.isHeartbeatDue ? await this.renewLease() : null;
    }
  }

  private isCurrent(session: string): boolean {
    return session === this.session && (this.state === 'open' || this.state === 'opening');
  }

  /** Sends a request. If it fails, its session is abandoned, and the result is `null`. */
  private async call<Request extends SessionRequest>(
    request: Request,
  ): Promise<Responses[Request['type']] | null> {
    const isEndless = request.type === 'next' || request.type === 'listen';
    let response: unknown = null;
    try {
      response = await this.callService(request, isEndless);
    } catch (error) {
      this.checkError(error);
      if (this.isCurrent(request.session)) this.onSessionFailed(error);
    }
    if (!this.isCurrent(request.session)) return null;
    if (request.type === 'next' && request.wantsJob && --this.wantingCount === 0)
      this.stopWaiter.wake();
    if (request.type === 'next' && response !== null) this.sessionFailures.reset();
    if (response !== null) return response as Responses[Request['type']];
    this.state = 'lost';
    this.waiter.wake();
    this.stopWaiter.wake();
    return null;
  }

  private onSessionFailed(error: unknown): void {
    const { nowMs } = this.store.environment.time;
    if (this.isOpen && nowMs - this.openedMs >= STABLE_SESSION_MS) this.sessionFailures.reset();
    this.sessionFailures.add(error);
  }

  private renewLease(): Promise<Heartbeat> {
    const { held, settings } = this.store;
    const key = heldKey(leaseName(this.worker));
    const renew = async (): Promise<Heartbeat> => {
      try {
        const reserving = this.store.reserveName();
        if (reserving !== null) await reserving;
        const epoch = await setEphemeral(held, key, true);
        await setUrgently(held, key, {
          leaseMs: settings.leaseMs,
          ...epoch,
          process: ownProcessName(),
        });
        this.renewalFailures.reset();
        return { term: epoch.term };
      } catch (error) {
        if (isRingletError(error, 'RINGLET_OPTION_INVALID')) this.fail(error);
        else this.checkError(error);
        if (!this.hasEnded) this.renewalFailures.add(error);
        return 'failed';
      }
    };
    this.renewal = renew();
    return this.renewal;
  }

  private checkError(error: unknown): void {
    if (isFatal(error) || isClosed(error)) this.fail(error);
  }

  private readonly fail = (error: unknown): void => {
    this.end();
    this.options.onFailed(error);
  };

  private end(): void {
    this.state = 'ended';
    this.opened.resolve();
    this.waiter.wake();
    this.stopWaiter.wake();
  }
}
