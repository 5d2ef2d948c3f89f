/**
 * Holds the results of direct reads for the latency between zones. A client's messages bypass the links
 * between nodes, so it waits for the round trip that a coordinator would need (`nearest-quorums.ts`).
 *
 * Invariant: a result is released exactly once. That happens early only if its read was aborted or the
 * client was closed, and the caller must then fail the read.
 */
import type { ClientLink } from './client-link.ts';
import type { RequestSettings } from './request.ts';

interface HeldResult {
  readonly signal: RequestSettings['signal'];
  readonly release: () => void;
}

export class ReadDelays {
  private readonly link: ClientLink;
  /** The results by the time at which they are due. Those of one exchange share a timer. */
  private readonly held = new Map<number, HeldResult[]>();
  private isClosed = false;
  count = 0;

  constructor(link: ClientLink) {
    this.link = link;
  }

  hold(delayMs: number, nowMs: number, { signal }: RequestSettings, release: () => void): void {
    if (delayMs === 0 || this.isClosed) return release();
    const dueMs = nowMs + delayMs;
    if (!this.held.has(dueMs)) {
      this.held.set(dueMs, []);
      this.wakeAt(dueMs);
    }
    this.held.get(dueMs)!.push({ signal, release });
    this.count++;
    this.link.keepSweeping();
  }

  private wakeAt(dueMs: number): void {
    const { link } = this;
    link.setTimer(Math.max(0, dueMs - link.nowMs()), () => {
      if (!this.held.has(dueMs)) return;
      // A real timer can fire a fraction of a millisecond early.
      if (link.nowMs() < dueMs) this.wakeAt(dueMs);
      else this.release(dueMs, () => true);
    });
  }

  /** Releases the results that are overdue or aborted. */
  sweep(): void {
    const nowMs = this.link.nowMs();
    for (const dueMs of [...this.held.keys()])
      this.release(dueMs, ({ signal }) => this.isClosed || dueMs <= nowMs || !!signal?.aborted);
  }

  close(): void {
    this.isClosed = true;
    this.sweep();
  }

  private release(dueMs: number, isOver: (result: HeldResult) => boolean): void {
    const all = this.held.get(dueMs) ?? [];
    const over = all.filter(isOver);
    if (over.length === all.length) this.held.delete(dueMs);
    else
      this.held.set(
        dueMs,
        all.filter((result) => !isOver(result)),
      );
    this.count -= over.length;
    for (const { release } of over) release();
  }
}
