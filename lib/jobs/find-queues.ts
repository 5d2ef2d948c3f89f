/**
 * Discovers the job queues of a cluster for the web UI and the REPL, which do not know the queues'
 * names.
 *
 * Invariant: discovery writes nothing. Opening a `JobQueue` adds an index to its map, so callers
 * may open one only for a map that passes {@link isQueue}.
 */

import { bytes } from '../core/base/codecs.ts';
import { hasJobFields, parseRecord, withoutQueueSuffix } from '../maps/api/internal.ts';
import { LEGACY_INDEX } from './dispatch/lanes.ts';
import type { DoneJob, Job } from './job.ts';
import type { JobSource } from './job-queue.ts';
import { ORDER_INDEX } from './job-store.ts';

/** The part of a cluster that discovery uses. */
export interface QueueSource extends JobSource {
  maps(): Promise<string[]>;
}

/**
 * The number of items that are sampled to decide whether a map holds jobs. One is not enough,
 * because it might have been written by hand.
 */
const SAMPLE_COUNT = 4;

/**
 * Returns the sorted names of the queues that have a job or a worker.
 * @throws {RingletError} the same errors as `cluster.maps`
 */
export async function findQueues(source: QueueSource): Promise<string[]> {
  const maps = await source.maps();
  const names = new Set(maps.flatMap((map) => [map, withoutQueueSuffix(map) ?? map]));
  const found: string[] = [];
  for (const name of [...names].sort()) if (await isQueue(source, name)) found.push(name);
  return found;
}

/**
 * Returns true if the map is a job queue, even an empty one. It also samples the items, because an
 * application's own map may have an index with the same name.
 * @throws {RingletError} the same errors as `cluster.map` and `map.entries`
 */
export async function isQueue(source: JobSource, name: string): Promise<boolean> {
  const indexes = await source.map(name).indexNames();
  const hasOrderIndex = indexes.includes(ORDER_INDEX);
  if (!hasOrderIndex && !indexes.includes(LEGACY_INDEX)) return false;
  let isEmpty = true;
  for await (const value of source
    .map(name, { codec: bytes, keyType: 'any' })
    .values({ limit: SAMPLE_COUNT })) {
    if (parseJob(value) !== null) return true;
    isEmpty = false;
  }
  return isEmpty && hasOrderIndex;
}

/** Returns the queue that a map belongs to, judging only by index definitions, or `null`. */
export function queueOfMap(
  map: string,
  indexesOf: (map: string) => readonly { name: string; fields: readonly string[] }[],
): string | null {
  const queue = withoutQueueSuffix(map) ?? map;
  const order = indexesOf(queue).find(({ name }) => name === ORDER_INDEX);
  return order?.fields.includes('place') === true ? queue : null;
}

/**
 * Parses a stored job, or returns `null` if the bytes are not a job. Dates and buffers in it remain
 * in their stored string form.
 */
export function parseJob(value: Uint8Array): Job<unknown> | DoneJob<unknown> | null {
  const job = parseRecord(value);
  return hasJobFields(job) ? (job as Job<unknown> | DoneJob<unknown>) : null;
}
