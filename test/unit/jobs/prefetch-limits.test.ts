/** The memory bound of a dispatcher's prefetch queue when jobs have many priorities. */
import test from 'ava';
import {
  type Entry,
  PrefetchQueue,
  prefetchLimits,
} from '../../../lib/jobs/dispatch/prefetch-queue.ts';
import type { Job } from '../../../lib/jobs/job.ts';
import { keyLimiterName } from '../../../lib/jobs/leases-and-limiters.ts';

const { countMax, pageSize } = prefetchLimits;
const SIZE_MAX = countMax + 2 * pageSize;
const BLOCKED_KEY = 'blocked';

function jobAt(priority: number, index: number) {
  const sortKey = String(index).padStart(6, '0');
  const job: Job<null> = {
    task: null,
    state: 'waiting',
    dueMs: 0,
    attempts: 0,
    priority,
    place: sortKey,
  };
  return { id: `${priority} ${sortKey}`, sortKey, job };
}

/** Reads pages from lanes that never end, until the queue returns a job or has to wait. */
async function nextOf(queue: PrefetchQueue): Promise<Entry | undefined> {
  while (queue.size <= 2 * SIZE_MAX) {
    const action = queue.next(0, (name) => name === keyLimiterName(BLOCKED_KEY), null);
    if (!('lane' in action)) return 'entry' in action ? action.entry : undefined;
    const list = async (after: string, length: number) =>
      Array.from({ length }, (_, at) => jobAt(action.lane.priority!, Number(after) + at + 1));
    await queue.read(action.lane, list, { wallMs: 0 });
  }
  return undefined;
}

test('the job prefetch cache stays bounded and keeps priority order with 201 priorities [slow]', async (t) => {
  const queue = new PrefetchQueue(prefetchLimits);
  for (let priority = 100; priority >= -100; priority--) {
    for (let index = 1; index <= pageSize + 1; index++) {
      const { id, job } = jobAt(priority, index);
      queue.update(id, job, 0);
    }
  }
  t.true(queue.size <= SIZE_MAX, `${queue.size} jobs are cached`);
  // The running jobs stay in the cache, which therefore remains full.
  for (let index = 1; index <= 2 * pageSize; index++) {
    const { id, job } = jobAt(100, index);
    const entry = await nextOf(queue);
    if (entry?.id !== id) return t.is(entry?.id, id);
    queue.update(id, { ...job, state: 'running', worker: 'w', key: BLOCKED_KEY }, 0);
  }
  t.true(queue.size <= SIZE_MAX, `${queue.size} jobs are cached`);
});
