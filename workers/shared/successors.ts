/**
 * The failover order of the client processes of a shared data directory. Each failover stalls all
 * requests and ends all watches, so the newest process is preferred. During a rolling restart of a
 * server's workers, the nodes then move to a worker that stays as soon as there is one.
 */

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
}
