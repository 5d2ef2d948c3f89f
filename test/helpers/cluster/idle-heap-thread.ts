/** A worker that fills its heap with garbage, becomes idle, and reports when the heap has shrunk. */
import { getHeapStatistics } from 'node:v8';
import { parentPort } from 'node:worker_threads';
import { IdleHeap } from '../../../workers/thread/idle-heap.ts';

const heapBytes = (): number => getHeapStatistics().total_physical_size;
const heap = new IdleHeap(100);
const garbage = Array.from({ length: 500_000 }, (_, index) => ({ list: [index] }));
const fullBytes = heapBytes();
garbage.length = 0;

setInterval(() => {
  heap.poll();
  if (heapBytes() < fullBytes / 3) parentPort!.postMessage('collected');
}, 100);
