/**
 * The order in which processes take over a shared folder. Each move of the nodes holds up all requests and ends all
 * watches. So when the workers of a server are replaced one after the other, the nodes go to a new one, which stays.
 */

/** A process counts as new for so long, if it came so much later than the one with the nodes. */
const NEW_MS = 30_000;

/** A worker ends, its supervisor hears of it, and starts the next one. */
const REPLACE_MS = 1000;

/** The process that is about to close the nodes. Its times count from its start. */
interface LeavingHost {
  readonly nowMs: number;
  /** When it opened the folder. Its replacement needs about as long. */
  readonly openedMs: number;
  readonly requestTimeoutMs: number;
}

export class Successors<Successor> {
  /** When each of them opened the folder. The order of their connections changes with each move. */
  private readonly openedMs = new Map<Successor, number>();

  add(successor: Successor, openedMs: number): void {
    this.openedMs.set(successor, openedMs);
  }

  delete(successor: Successor): boolean {
    return this.openedMs.delete(successor);
  }

  /** The youngest comes first. */
  ranked(): Successor[] {
    return [...this.openedMs]
      .sort(([, one], [, other]) => other - one)
      .map(([successor]) => successor);
  }

  /**
   * How long the successors leave the folder to the replacement of a worker, which may start only after that has ended.
   * Requests wait meanwhile, so it is half of their time at most.
   *
   * @returns 0 if a new process is there already, or if none can come in time
   */
  replacementMs({ nowMs, openedMs, requestTimeoutMs }: LeavingHost): number {
    const youngestMs = Math.max(...this.openedMs.values());
    const hasNew = youngestMs > openedMs + NEW_MS && youngestMs > nowMs - NEW_MS;
    const waitMsMax = requestTimeoutMs / 2;
    if (hasNew || openedMs > waitMsMax) return 0;
    return Math.min(waitMsMax, REPLACE_MS + 2 * openedMs);
  }
}
