/** The memory bound of a dispatcher's prefetch queue, with the limits that production uses. */
import test from 'ava';
import {
  type PageItem,
  PrefetchQueue,
  prefetchLimits,
} from '../../../lib/jobs/dispatch/prefetch-queue.ts';
import { keyLimiterName } from '../../../lib/jobs/leases-and-limiters.ts';

const { pageSize, countMax } = prefetchLimits;

function itemAt(index: number): PageItem {
  const place = String(index).padStart(7, '0');
  const fields = { state: 'waiting', dueMs: 0, attempts: 0, priority: 0, key: 'k' } as const;
  return { id: place, sortKey: place, job: { task: null, place, ...fields } };
}

/** Lists an endless queue. */
async function list(after: string, count: number): Promise<PageItem[]> {
  return Array.from({ length: count }, (_, index) => itemAt(Number(after) + index + 1));
}

/** Takes up to `count` jobs, and returns their positions and the largest size of the cache. */
async function take(prefetch: PrefetchQueue, count: number, isBlocked: (name: string) => boolean) {
  const positions: number[] = [];
  let sizeMax = prefetch.size;
  while (positions.length < count && sizeMax < 2 * countMax) {
    const action = prefetch.next(0, isBlocked, null);
    if ('dueMs' in action) break;
    if ('lane' in action) await prefetch.read(action.lane, list, { wallMs: 0 });
    else {
      prefetch.remove(action.entry);
      positions.push(Number(action.entry.id));
    }
    sizeMax = Math.max(sizeMax, prefetch.size);
  }
  return { positions, sizeMax };
}

test('a burst of 50,000 jobs caches one page at a time, and all are returned in order', async (t) => {
  const prefetch = new PrefetchQueue(prefetchLimits);
  for (let index = 1; index <= 50_000; index++) {
    const { id, job } = itemAt(index);
    prefetch.update(id, job, 0);
  }
  const { positions, sizeMax } = await take(prefetch, 50_000, () => false);
  t.is(sizeMax, pageSize);
  t.is(positions.length, 50_000);
  t.true(positions.every((position, index) => position === index + 1));
});

test('the job dispatcher scans past at most about 100,000 blocked jobs', async (t) => {
  const prefetch = new PrefetchQueue(prefetchLimits);
  prefetch.markUnread(0);
  const { sizeMax } = await take(prefetch, 1, (name) => name === keyLimiterName('k'));
  t.true(sizeMax >= 100_000 && sizeMax < 100_000 + pageSize, `${sizeMax} jobs are cached`);
});
