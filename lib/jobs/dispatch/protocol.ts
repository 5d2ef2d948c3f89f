/**
 * The requests that workers and producers send to the dispatch service, and its responses. All are
 * JSON values, because the service may run in another thread or process.
 *
 * A worker talks to its queue's dispatcher in a **session**. Every request of a session is answered
 * with `null` if the session has ended, for example in a failover. After that response or an error,
 * the worker ignores the session's other responses and opens a new session. It then lists the jobs
 * that it has, so the dispatcher can release any job whose claim the worker never received.
 */
import type { ErrorData } from '../../core/error-serialization.ts';
import type { Job } from '../job.ts';
import type { Ending } from '../job-store.ts';

/** Opens a session, which replaces any earlier session of the worker. */
export interface OpenRequest {
  readonly type: 'open';
  /** The session's id, which the worker never uses again. */
  readonly session: string;
  readonly worker: string;
  readonly queue: string;
  /** The queue's options. They are strings, because JSON cannot represent `Infinity`. */
  readonly settings: Readonly<Record<string, string>>;
  readonly concurrency: number;
  /** The jobs that the worker is running, or whose outcomes have not been acknowledged. */
  readonly heldIds: readonly string[];
}

/**
 * Stores the outcome of an attempt, claims the next job, or both. The response comes once the
 * outcome is stored and a job is claimed, so it can take any length of time.
 */
export interface NextRequest {
  readonly type: 'next';
  readonly session: string;
  readonly ended: EndedAttempt | null;
  readonly wantsJob: boolean;
}

export interface EndedAttempt {
  readonly id: string;
  /** The job as it was claimed, without its task. */
  readonly job: Job<unknown>;
  readonly ending: Ending<unknown>;
}

export interface NextResponse {
  /** The claimed job. If it is `null`, a worker that wants a job sends another request. */
  readonly claim: Claim | null;
}

export interface Claim {
  readonly id: string;
  readonly job: Job<unknown>;
}

/** Waits for the next {@link Notice}. A worker has one such request in flight at a time. */
export interface ListenRequest {
  readonly type: 'listen';
  readonly session: string;
  /** The result of the worker's heartbeat, or `null` if it has sent none since its last request. */
  readonly heartbeat: Heartbeat | null;
}

/** The result of a lease renewal. `term` is the epoch of the sequencer that the worker reached. */
export type Heartbeat = { readonly term: number } | 'failed';

/** The tasks that a dispatcher gives a worker, apart from jobs. */
export interface Notice {
  /** True if the worker must renew its lease. */
  isHeartbeatDue: boolean;
  /** The running jobs that may have been canceled, removed or reassigned. */
  readonly changedIds: string[];
  /** The canceled or removed jobs whose barriers the worker must lift once their handlers end. */
  readonly barrierIds: string[];
  /** The errors of jobs that cannot be read or updated, which the worker reports as warnings. */
  readonly itemErrors: ErrorData[];
}

/** Ends the waiting requests for jobs. It is answered once no write for the worker is in flight. */
export interface StopRequest {
  readonly type: 'stop';
  readonly session: string;
  /** True if the worker has had an earlier session, in which a claim may have been lost. */
  readonly isResumed: boolean;
}

/** Ends the session. */
export interface CloseRequest {
  readonly type: 'close';
  readonly session: string;
}

/** Stores a batch of jobs with generated ids. It needs no session. */
export interface AddRequest {
  readonly type: 'add';
  readonly queue: string;
  readonly jobs: readonly (readonly [id: string, job: Job<unknown>])[];
}

export type SessionRequest = OpenRequest | NextRequest | ListenRequest | StopRequest | CloseRequest;

export type DispatchRequest = SessionRequest | AddRequest;

/** The response to each type of request, unless its session has ended. */
export interface Responses {
  readonly open: true;
  readonly next: NextResponse;
  readonly listen: Notice;
  readonly stop: true;
  readonly close: true;
}
