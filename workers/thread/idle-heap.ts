/**
 * Shrinks the heap of an idle worker thread. V8 collects garbage when a thread allocates, so an idle
 * thread would keep the heap and the dead buffers of its last load. Never use this on the
 * application's thread.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate } from '../system/host-time.ts';

/** A thread is idle while its event loop is busy for at most this fraction of the time. */
const UTILIZATION_MAX = 0.05;

/** A collection pauses the thread, so it runs only if the heap has grown this much since the last. */
const GROWTH_BYTES_MIN = 16 * 1024 * 1024;

export class IdleHeap {
  private readonly intervalMs: number;
  private nextCheckMs = 0;
  private lastUtilization = performance.eventLoopUtilization();
  /** The memory use after the last collection, without the write buffers. */
  private baseBytes = usedBytes();

  constructor(idleMs: number) {
    // Any idle period contains one complete interval of half its length.
    this.intervalMs = idleMs / 2;
  }

  /** @param bufferedBytes Returns the size of the thread's write buffers, which are not garbage. */
  poll(bufferedBytes: () => number): void {
    const nowMs = performance.now();
    if (nowMs < this.nextCheckMs) return;
    this.nextCheckMs = nowMs + this.intervalMs;
    const { utilization } = performance.eventLoopUtilization(this.lastUtilization);
    this.lastUtilization = performance.eventLoopUtilization();
    if (utilization > UTILIZATION_MAX) return;
    const measure = () => usedBytes() - bufferedBytes();
    if (measure() < this.baseBytes + GROWTH_BYTES_MIN) return;
    // No further collection starts until this one has completed.
    this.baseBytes = Number.POSITIVE_INFINITY;
    collectGarbage(() => {
      this.baseBytes = measure();
    });
  }
}

function usedBytes(): number {
  const heap = process.getBuiltinModule('node:v8').getHeapStatistics();
  return heap.total_physical_size + heap.external_memory;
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
