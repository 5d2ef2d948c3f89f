/** A closed loop, in which each client starts its next operation when the previous one has completed. */
import type { Loop } from './loop.ts';
import type { Measurement } from './measurement.ts';

export class ClosedLoop implements Loop {
  private readonly count: number;
  private readonly lengthMs: number;
  private readonly readyCounts: Float64Array;
  private readonly readyMs: Float64Array;
  private steadyCount = 0;
  private steadyMs = 0;

  constructor(clients: number, count: number, lengthMs: number) {
    this.count = count;
    this.lengthMs = lengthMs;
    this.readyCounts = new Float64Array(clients);
    this.readyMs = new Float64Array(clients);
  }

  /**
   * Each client is measured from the end of its first operation to the end of its last. The first operations
   * are left out, because they find the target's queues empty.
   */
  mayStart(client: number, elapsedMs: number, startedCount: number): boolean {
    if (++this.readyCounts[client]! > 2) {
      this.steadyCount += 1;
      this.steadyMs += elapsedMs - this.readyMs[client]!;
    }
    this.readyMs[client] = elapsedMs;
    return startedCount < this.count && elapsedMs < this.lengthMs;
  }

  partTimeOf(elapsedMs: number, startedCount: number): [progress: number, ms: number] {
    return [Math.max(startedCount / this.count, elapsedMs / this.lengthMs), elapsedMs];
  }

  finish(total: Measurement, startedCount: number, interruptedMs: number | null): void {
    // This is Little's law. It does not apply if a client spent the phase in its first operation.
    if (interruptedMs !== null || this.readyCounts.some((ready) => ready <= 2)) return;
    total.setLoadedMs((startedCount * this.steadyMs) / this.steadyCount / this.readyMs.length);
  }
}
