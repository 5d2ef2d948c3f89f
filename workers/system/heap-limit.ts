/** Passes the heap limit to the JSON checks of `lib/core/`, which cannot use Node.js. */
import { setHeapLimitReader } from '../../lib/core/base/json-limits.ts';

/** Makes this thread reject JSON that is too large for its heap. */
export function applyHeapLimit(): void {
  // Only very large input needs the limit, so `node:v8` is loaded on demand.
  setHeapLimitReader(() => process.getBuiltinModule('node:v8').getHeapStatistics().heap_size_limit);
}
