/**
 * Group commit for a benchmark's store: concurrent writes share one commit, as they do in Ringlet.
 *
 * Invariants:
 * 1. At most one batch is being committed. Writes that arrive meanwhile form the next batch, whose
 *    size is limited by the number of clients.
 * 2. A write settles only when the commit of its batch has settled.
 */
import { setImmediate } from 'node:timers/promises';

export class WriteBatcher<Write> {
  private readonly commit: (writes: readonly Write[]) => unknown;
  private open: { readonly writes: Write[]; readonly done: Promise<unknown> } | null = null;
  private previous: Promise<unknown> = Promise.resolve();

  constructor(commit: (writes: readonly Write[]) => unknown) {
    this.commit = commit;
  }

  add(write: Write): Promise<unknown> {
    if (this.open === null) {
      const writes: Write[] = [];
      this.open = { writes, done: this.commitAfter(this.previous, writes) };
      this.previous = this.open.done.catch(() => {});
    }
    this.open.writes.push(write);
    return this.open.done;
  }

  private async commitAfter(previous: Promise<unknown>, writes: readonly Write[]): Promise<void> {
    await previous;
    // The clients that the previous batch released get one event loop iteration to join this batch.
    await setImmediate();
    this.open = null;
    await this.commit(writes);
  }
}
