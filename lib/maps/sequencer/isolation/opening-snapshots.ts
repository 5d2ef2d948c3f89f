/**
 * Keeps a client's later writes behind its snapshots that have no position yet. A snapshot normally takes its position
 * when it arrives. It cannot do so before recovery, or while a change that has seen an expired item as live is in
 * flight (`expiry-holds.ts`), because no consistent state exists then.
 *
 * Invariants:
 *
 * 1. Only the calls of the snapshot's own client wait.
 * 2. They continue in the order of their arrival.
 */
import type { RequestSettings } from '../../../client/request.ts';

interface Opening {
  readonly sessions: Set<number>;
  readonly writes: (() => void)[];
}

export class OpeningSnapshots {
  private readonly byClient = new Map<object, Opening>();

  /** Returns the function that the snapshot must call once it has its position, or has failed. */
  add(session: number, client: object): () => void {
    const opening = this.byClient.get(client) ?? { sessions: new Set(), writes: [] };
    this.byClient.set(client, opening);
    opening.sessions.add(session);
    return () => {
      opening.sessions.delete(session);
      let count = 0;
      // A write that continues can cause further calls of its client, which must line up behind the others.
      while (opening.sessions.size === 0 && count < opening.writes.length)
        opening.writes[count++]!();
      opening.writes.splice(0, count);
      if (opening.sessions.size === 0 && this.byClient.get(client) === opening)
        this.byClient.delete(client);
    };
  }

  /**
   * Returns the function that queues a write, or `null` if the write need not wait.
   *
   * @param holder The session of a transaction that holds an expiry. A later snapshot may be waiting for its commit.
   */
  queueOf({ origin }: RequestSettings, holder?: number): ((resume: () => void) => void) | null {
    const opening =
      this.byClient.size === 0 ? undefined : origin && this.byClient.get(origin.client);
    if (opening === undefined) return null;
    if (holder !== undefined && [...opening.sessions].every((id) => id > holder)) return null;
    return (resume) => void opening.writes.push(resume);
  }
}
