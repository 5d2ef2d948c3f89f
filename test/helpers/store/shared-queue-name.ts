/** Creates a job queue that shares its maps with the application's items, as an import or an earlier release can. */
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { MapStore } from '../../../lib/index.ts';

/** The queue gets one job with the ID `job`. Its name is not reserved while `write` runs. */
export async function shareQueueName(store: MapStore, name: string, write: () => Promise<unknown>) {
  await new JobQueue(store, name).add('task', { id: 'job' });
  await store.map(name).removeIndex('line');
  await write();
  const queue = new JobQueue(store, name);
  await queue.add('task', { id: 'job' });
  return queue;
}
