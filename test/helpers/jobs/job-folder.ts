/**
 * Opens the shared data directory of `npm run verify -- job-kills` in the same way for each
 * process.
 */
import { importJobs, importPackage } from '../../../bench/macro/package.ts';
import type { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { Cluster, ClusterMap } from '../../../lib/index.ts';

export interface Task {
  /** The job's unique name. */
  readonly job: string;
  readonly key: string | undefined;
  readonly durationMs: number;
}

interface JobFolder {
  readonly cluster: Cluster;
  readonly queue: JobQueue<Task>;
  /** The items that transactions add together with a job, keyed by the job's name. */
  readonly items: ClusterMap<boolean>;
}

/** A timeout that no request to a healthy cluster reaches, even on a busy machine. */
const TIMEOUT_MS = 60_000;

/**
 * Opens the cluster, the queue and the map of items.
 * @param isBuilt True to use the built package, which loads faster than the source files.
 */
export async function openJobFolder(dataDir: string, isBuilt: boolean): Promise<JobFolder> {
  const { Cluster } = await importPackage(isBuilt);
  const { JobQueue } = await importJobs(isBuilt);
  const cluster = await Cluster.open({
    dataDir,
    shared: true,
    requestTimeoutMs: TIMEOUT_MS,
    controlTimeoutMs: TIMEOUT_MS,
  });
  // With the default limit, a job that is interrupted by five kills would go to the dead-letter
  // queue.
  const queue = new JobQueue<Task>(cluster, 'mails', { attemptsMax: 1000 });
  return { cluster, queue, items: cluster.map('orders') };
}
