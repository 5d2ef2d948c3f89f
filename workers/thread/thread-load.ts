/**
 * The meters of a thread's nodes, which outlive node restarts. While the nodes have a modeled
 * capacity, this also measures how busy the real thread and its disks are.
 */
import { performance as nodePerformance } from 'node:perf_hooks';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import { NodeMeter } from '../../lib/core/runtime/node-meter.ts';
import { performance } from '../system/host-time.ts';

/** A thread's cumulative counters. */
export interface ThreadLoadSample {
  readonly threadIndex: number;
  /** The time spent in turns, plus the time for which the average node then waited for its disk. */
  readonly busyMs: number;
  /** The time for which the thread's event loop was not idle, with or without a capacity. */
  readonly activeMs: number;
  readonly nodes: readonly { id: string; operationCount: number; transferBytes: number }[];
}

export class ThreadLoad {
  private readonly meters = new Map<string, NodeMeter>();
  private capacity: number | null = null;
  private busyMs = 0;
  /** The time at which the thread last began or ended its turns. */
  private markMs = 0;
  /** The share of the nodes that were waiting for an fsync after the last turn. */
  private syncingShare = 0;

  meterOf(id: string): NodeMeter {
    const meter = this.meters.get(id) ?? new NodeMeter();
    meter.setCapacity(this.capacity);
    this.meters.set(id, meter);
    return meter;
  }

  setCapacity(opsPerSecond: number | null): void {
    this.capacity = opsPerSecond;
    this.syncingShare = 0;
    for (const meter of this.meters.values()) meter.setCapacity(opsPerSecond);
  }

  beginTurns(): void {
    if (this.capacity !== null) this.addTime(this.syncingShare);
  }

  endTurns(runner: { all(): Iterable<NodeCell> }): void {
    if (this.capacity === null) return;
    this.addTime(1);
    const cells = [...runner.all()];
    const syncing = cells.filter(({ awaitsFsync, state }) => awaitsFsync && state === 'running');
    this.syncingShare = syncing.length / Math.max(1, cells.length);
  }

  private addTime(busyShare: number): void {
    const nowMs = performance.now();
    this.busyMs += (nowMs - this.markMs) * busyShare;
    this.markMs = nowMs;
  }

  sample(threadIndex: number): ThreadLoadSample {
    const nodes = [...this.meters].map(([id, { operationCount, transferBytes }]) => ({
      id,
      operationCount,
      transferBytes,
    }));
    return {
      threadIndex,
      busyMs: this.busyMs,
      activeMs: nodePerformance.eventLoopUtilization().active,
      nodes,
    };
  }
}
