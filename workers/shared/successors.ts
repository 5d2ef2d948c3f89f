/**
 * The failover order of the client processes of a shared data directory. Each failover stalls all
 * requests and ends all watches, so the newest process is preferred. During a rolling restart of a
 * server's workers, the nodes then move once, to a worker that stays.
 */

/**
 * The threshold for recognizing the host's replacement among the client processes. The replacement
 * must have opened the directory less than this long ago, and more than this long after the host.
 */
const NEW_MS = 30_000;

/**
 * The estimated time for a supervisor to notice that a worker has exited, and to spawn its
 * replacement.
 */
const REPLACE_MS = 1000;

/**
 * The host process that is about to shut down. Its times are measured from the start of the
 * process.
 */
interface LeavingHost {
  readonly nowMs: number;
  /**
   * The time at which the host opened the directory. Its replacement will need about as long to
   * start.
   */
  readonly openedMs: number;
  readonly requestTimeoutMs: number;
}

export class Successors<Successor> {
  /**
   * The time at which each client process that may become the host opened the directory. The order
   * of their connections cannot rank them, because it changes with each failover.
   */
  private readonly openedMs = new Map<Successor, number>();

  add(successor: Successor, openedMs: number): void {
    this.openedMs.set(successor, openedMs);
  }

  delete(successor: Successor): boolean {
    return this.openedMs.delete(successor);
  }

  /**
   * Returns the client processes that may become the host, in failover order: the newest process
   * first.
   */
  ranked(): Successor[] {
    return [...this.openedMs]
      .sort(([, one], [, other]) => other - one)
      .map(([successor]) => successor);
  }

  /**
   * Returns how long the successors should wait for the host's replacement worker, which may start
   * only after the host has exited. Requests are stalled during the wait, so it is at most half of
   * their timeout.
   *
   * @returns 0 if a new process is already connected, or if none can start in time
   */
  replacementMs({ nowMs, openedMs, requestTimeoutMs }: LeavingHost): number {
    const youngestMs = Math.max(...this.openedMs.values());
    const hasNew = youngestMs > openedMs + NEW_MS && youngestMs > nowMs - NEW_MS;
    const waitMsMax = requestTimeoutMs / 2;
    if (hasNew || openedMs > waitMsMax) return 0;
    return Math.min(waitMsMax, REPLACE_MS + 2 * openedMs);
  }
}
