/** A job queue on a real cluster, for tests of the web UI and the REPL. */
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { Cluster } from '../../../lib/index.ts';
import { askUntil } from '../runner/ask-until.ts';

/**
 * The failed job's error message. It contains HTML and a terminal escape sequence, and is too long
 * for a listing.
 */
export const PROBLEM = `<img src=x> \x1b[2J\n${'long '.repeat(100)}end`;

/**
 * Opens the queue `mails` with one job in each state, using the state's name as the job's ID. The
 * only worker stays busy with the running job until the cluster closes, even if that job is
 * canceled.
 */
export async function openAllStates(cluster: Cluster): Promise<JobQueue<string>> {
  const queue = new JobQueue<string>(cluster, 'mails', { retryMs: 3_600_000 });
  await queue.add('dead', { id: 'dead' });
  await queue.cancel('dead');
  await queue.add('done', { id: 'done', keepMs: 3_600_000 });
  for (const id of ['failed', 'running', 'waiting']) await queue.add(id, { id });
  await queue.add('delayed', { id: 'delayed', delayMs: 10_800_000, priority: 5, key: 'ann' });
  void queue.work(
    (task, { progress }) => {
      if (task === 'failed') throw new Error(PROBLEM);
      if (task === 'done') return 7;
      progress({ percent: 40 });
      return new Promise(() => {});
    },
    { graceMs: 0 },
  );
  await askUntil(async () => (await queue.get('running'))?.progress !== undefined);
  await askUntil(async () => (await queue.get('failed'))?.state === 'failed');
  await askUntil(() => queue.done.has('done'));
  return queue;
}
