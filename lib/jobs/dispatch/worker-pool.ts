/** The open sessions of a dispatcher, and the choice of the worker that gets the next job. */
import { leaseName } from '../leases-and-limiters.ts';
import type { WorkerRegistry } from './job-leases.ts';
import type { WorkerSession } from './worker-session.ts';

export class WorkerPool {
  /** The session of each worker. The worker that has waited longest for a job comes first. */
  readonly sessions = new Map<string, WorkerSession>();
  private readonly registry: WorkerRegistry;

  constructor(registry: WorkerRegistry) {
    this.registry = registry;
  }

  hasLease({ worker }: WorkerSession): boolean {
    return this.registry.has(leaseName(worker));
  }

  /** True if a worker with a lease holds the job. */
  isHeld(id: string): boolean {
    for (const session of this.sessions.values())
      if (session.held.has(id) && this.hasLease(session)) return true;
    return false;
  }

  get isJobWanted(): boolean {
    return this.canAnyTake(false);
  }

  canAnyTake(isSuspect: boolean): boolean {
    for (const session of this.sessions.values()) if (this.canTake(session, isSuspect)) return true;
    return false;
  }

  /**
   * True if a worker can be given a job. Without a lease it cannot, because other workers would take
   * the job over.
   */
  private canTake(session: WorkerSession, isSuspect: boolean): boolean {
    return session.wantsJob && this.hasLease(session) && !(isSuspect && session.suspectId !== null);
  }

  /**
   * Returns the next worker in round-robin order that can take a job, or `null`. A worker that has
   * been silent for a while is probed instead, and keeps its position for a later job.
   */
  choose(isSuspect: boolean, nowMs: number): WorkerSession | null {
    for (const session of this.sessions.values()) {
      if (!this.canTake(session, isSuspect)) continue;
      if (!session.isResponsive(nowMs)) {
        session.probe();
        continue;
      }
      this.sessions.delete(session.worker);
      this.sessions.set(session.worker, session);
      return session;
    }
    return null;
  }

  /** Tells workers to lift a canceled job's barrier, once the outcome of its attempt is stored. */
  reportBarrier(name: string): void {
    for (const [id, worker] of this.registry.limiter(name)?.holders ?? []) {
      const session = this.sessions.get(worker);
      if (session?.held.has(id) === false) session.notify(({ barrierIds }) => barrierIds.push(id));
    }
  }
}
