/** Reads for a worker's {@link Line} what the queue has stored. */
import { inBatches, inParallel } from '../core/base/parallel.ts';
import { isItemError } from './error-kinds.ts';
import { GENERATED_END, GENERATED_PREFIX, isJob, PLAIN_PREFIX, sortKeyOf } from './job.ts';
import { type JobStore, ORDER_INDEX } from './job-store.ts';
import type { PageItem } from './prefetch-queue.ts';

/** The index of release 0.3.0, which cost each job four more writes. */
export const LEGACY_INDEX = 'due';

const PARALLEL_COUNT = 64;

/** The priorities that jobs in the index have. */
export async function findPriorities<Task>({ jobs }: JobStore<Task>): Promise<number[]> {
  const found: number[] = [];
  for (let count = -1; count < found.length; ) {
    count = found.length;
    const gt = found.at(-1) ?? Number.MIN_SAFE_INTEGER;
    for await (const job of jobs.values({ index: ORDER_INDEX, gt, limit: 1 }))
      found.push(job.priority!);
  }
  return found;
}

/** @param priority `null` for plain jobs. */
export async function listLane<Task>(
  { jobs }: JobStore<Task>,
  priority: number | null,
  after: string,
  limit: number,
): Promise<PageItem[]> {
  const wanted =
    priority === null
      ? { prefix: PLAIN_PREFIX, gt: PLAIN_PREFIX + after, limit }
      : { index: ORDER_INDEX, equals: priority, gt: after, limit };
  const page: PageItem[] = [];
  for await (const { key, value } of jobs.items(wanted)) {
    const id = String(key);
    // A plain job that was put off is in another lane.
    const isInLane = isJob(value) && (value.priority ?? null) === priority;
    const sortKey = priority === null ? id.slice(PLAIN_PREFIX.length) : value.place!;
    page.push({ id, sortKey, job: isInLane ? { ...value, task: null } : undefined });
  }
  return page;
}

/**
 * Gives places to the jobs that have none. They are in no lane until then.
 *
 * @param isFullScan It also looks at ids that begin as the queue's own do. */
export async function backfillSortKeys<Task>(
  store: JobStore<Task>,
  signal: AbortSignal,
  isFullScan = false,
): Promise<void> {
  async function* idsWithoutSortKey(): AsyncGenerator<string, void, void> {
    for (const range of isFullScan ? [{}] : [{ lt: GENERATED_PREFIX }, { gte: GENERATED_END }]) {
      for await (const { key, value } of store.jobs.items({ ...range, signal })) {
        if (typeof key === 'string' && isJob(value) && sortKeyOf(key, value) === null) yield key;
      }
    }
  }
  for await (const ids of inBatches(idsWithoutSortKey(), PARALLEL_COUNT)) {
    await inParallel(ids, PARALLEL_COUNT, (id) =>
      store.assignSortKey(id).catch((error: unknown) => {
        if (!isItemError(error)) throw error;
      }),
    );
  }
}
