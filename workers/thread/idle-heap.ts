/**
 * Shrinks the heap of an idle worker thread. V8 collects garbage when a thread allocates, so an idle
 * thread would keep the heap and the dead buffers of its last load. Never use this on the
 * application's thread.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate } from '../system/host-time.ts';
import { CollectionSchedule } from './collection-schedule.ts';

/** A thread is idle while its event loop is busy for at most this fraction of the time. */
const UTILIZATION_MAX = 0.05;

/** A collection pauses the thread, so it runs only if the heap has grown this much since the last. */
const GROWTH_BYTES_MIN = 16 * 1024 * 1024;

export class IdleHeap {
  private readonly intervalMs: number;
  private readonly schedule: CollectionSchedule;
  private nextCheckMs = 0;
  private lastUtilization = performance.eventLoopUtilization();
  /** The lowest results of {@link readSizes} since the last collection. */
  private baseSizes = readSizes();

  constructor(idleMs: number) {
    // Any idle period contains one complete interval of half its length.
    this.intervalMs = idleMs / 2;
    this.schedule = new CollectionSchedule(idleMs);
  }

  /** Starts a collection if one is due. Call this regularly. */
  poll(): void {
    const nowMs = performance.now();
    if (nowMs < this.nextCheckMs) return;
    this.nextCheckMs = nowMs + this.intervalMs;
    const { utilization } = performance.eventLoopUtilization(this.lastUtilization);
    this.lastUtilization = performance.eventLoopUtilization();
    const sizes = readSizes();
    this.baseSizes = sizes.map((size, index) => Math.min(size, this.baseSizes[index]!));
    const hasGrown = sizes.some((size, index) => size >= this.baseSizes[index]! + GROWTH_BYTES_MIN);
    const isBusy = utilization > UTILIZATION_MAX;
    if (isBusy) this.schedule.onBusy(nowMs);
    if (isBusy || !hasGrown || !this.schedule.tryStart(nowMs)) return;
    this.baseSizes = sizes;
    collectGarbage(() => {
      this.baseSizes = readSizes();
    });
  }
}

/**
 * Returns the sizes of the heap and of the array buffers. They are compared separately, because a
 * flush frees a buffer while it fills the heap with garbage.
 */
function readSizes(): number[] {
  const heap = process.getBuiltinModule('node:v8').getHeapStatistics();
  return [heap.total_physical_size, heap.external_memory];
}

/** Collects this thread's garbage through a local inspector session, which needs no port or V8 flag. */
function collectGarbage(onCollected: () => void): void {
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    // The session must not be disconnected while V8 is still delivering its response.
    session.post('HeapProfiler.collectGarbage', () =>
      setImmediate(() => {
        session.disconnect();
        onCollected();
      }),
    );
  } catch {
    // Node.js was built without the inspector, or the permission model denies it. The heap then
    // shrinks whenever V8 decides.
  }
}
