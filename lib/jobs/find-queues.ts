/**
 * Finds the queues of a cluster for the page and the prompt, which know no names.
 *
 * Invariant: nothing is written. A `JobQueue` gives its map an index, so only a map that passes {@link isQueue} may get one.
 */
import { bytes } from '../core/base/codecs.ts';
import { textOf } from '../core/base/json-form.ts';
import type { Cluster } from '../index.ts';
import type { DoneJob, Job } from './job.ts';
import { DEAD_SUFFIX, DONE_SUFFIX, HELD_SUFFIX, type JobSource, ORDER_INDEX } from './job-store.ts';
import { LEGACY_INDEX } from './lanes.ts';

export type QueueSource = JobSource & Pick<Cluster, 'maps' | 'config'>;

/** Items that tell whether a map has jobs. A single one might have been written by hand. */
const SAMPLE_COUNT = 4;

/**
 * The names of the queues that have a job or a worker, in order.
 *
 * @throws {RingletError} as `cluster.maps`
 */
export async function findQueues(source: QueueSource): Promise<string[]> {
  // To ask all owners would fail while a node is down.
  const maps = await source.maps({ r: source.config.replication.r });
  const names = new Set(maps);
  for (const suffix of [DEAD_SUFFIX, DONE_SUFFIX, HELD_SUFFIX]) {
    for (const map of maps) if (map.endsWith(suffix)) names.add(map.slice(0, -suffix.length));
  }
  names.delete('');
  const found: string[] = [];
  for (const name of [...names].sort()) if (await isQueue(source, name)) found.push(name);
  return found;
}

/**
 * True also for a queue that is empty. An application may have an index of the same name, so the items count too.
 *
 * @throws {RingletError} as `cluster.map` and `map.entries`
 */
export async function isQueue(source: JobSource, name: string): Promise<boolean> {
  const indexes = await source.map(name).indexNames();
  const hasOrderIndex = indexes.includes(ORDER_INDEX);
  if (!hasOrderIndex && !indexes.includes(LEGACY_INDEX)) return false;
  let isEmpty = true;
  for await (const value of source.map(name, { codec: bytes }).values({ limit: SAMPLE_COUNT })) {
    if (parseJob(value) !== null) return true;
    isEmpty = false;
  }
  return isEmpty && hasOrderIndex;
}

/** `null` if the bytes are no job. Dates and buffers in it stay the texts that they are stored as. */
export function parseJob(value: Uint8Array): Job<unknown> | DoneJob<unknown> | null {
  try {
    const job = JSON.parse(textOf(value) ?? '');
    const hasState = ['waiting', 'running', 'dead'].includes(job.state);
    const timeMs = hasState ? job.dueMs : job.doneMs;
    return typeof timeMs === 'number' && typeof job.attempts === 'number' ? job : null;
  } catch {
    return null;
  }
}
