/**
 * Measures the bytes that this thread allocates, on its heap and in array buffers. It needs `--expose-gc`.
 *
 * A garbage collection during a measurement would hide the array buffers that it frees. The measurement therefore
 * starts with an empty young generation, which must be large enough to hold all of its objects.
 */
import { GCProfiler } from 'node:v8';

const profiler = new GCProfiler();
let startBytes = 0;

/** Call this on all threads before any starts to measure, because a thread frees the buffers that others sent it. */
export function emptyYoungGeneration(): void {
  globalThis.gc!({ type: 'minor' });
}

export function startAllocations(): void {
  profiler.start();
  startBytes = usedBytes();
}

/** Returns the bytes that were allocated since {@link startAllocations}. */
export function stopAllocations(): number {
  let bytes = usedBytes() - startBytes;
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  return bytes;
}

function usedBytes(): number {
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
