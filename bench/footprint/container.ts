/** Makes a process behave as it would in a container. Nothing enforces the memory limit. */
import { syncBuiltinESMExports } from 'node:module';
import v8 from 'node:v8';
import { MIB } from './usage.ts';

/** These flags give the application's thread the heap that it has in a container of 512 MiB. */
export const SMALL_HEAP_FLAGS: readonly string[] = [
  '--max-semi-space-size=1',
  '--max-old-space-size=256',
];

/** Resets the flags, which would otherwise override the heap limits of new worker threads. */
export function resetHeapFlags(): void {
  for (const flag of SMALL_HEAP_FLAGS) v8.setFlagsFromString(flag.replace(/\d+$/, '0'));
}

/** Makes Node.js report this memory limit, or no limit if it is 0. */
export function reportMemoryLimit(limitMiB: number): void {
  process.constrainedMemory = () => limitMiB * MIB;
  if (limitMiB > 0) {
    process.availableMemory = () => Math.max(0, limitMiB * MIB - process.memoryUsage.rss());
  }
  syncBuiltinESMExports();
}
