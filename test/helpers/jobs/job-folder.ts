/** The shared folder of `npm run verify -- job-kills`, as each of its processes opens it. */
import { importJobs, importPackage } from '../../../bench/macro/package.ts';
import type { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { Cluster, ClusterMap } from '../../../lib/index.ts';

export interface Task {
  /** A name that no other job has. */
  readonly job: string;
  readonly key: string | undefined;
  readonly durationMs: number;
}

interface JobFolder {
  readonly cluster: Cluster;
  readonly queue: JobQueue<Task>;
  /** The items that transactions add together with a job, by the name of the job. */
  readonly items: ClusterMap<boolean>;
}

/** So long that nothing in a sound cluster reaches its deadline on a busy machine. */
const TIMEOUT_MS = 60_000;

/** @param isBuilt True for the built package, which is loaded sooner; false for the sources. */
export async function openJobFolder(dataDir: string, isBuilt: boolean): Promise<JobFolder> {
  const { Cluster } = await importPackage(isBuilt);
  const { JobQueue } = await importJobs(isBuilt);
  const cluster = await Cluster.open({
    dataDir,
    shared: true,
    requestTimeoutMs: TIMEOUT_MS,
    controlTimeoutMs: TIMEOUT_MS,
  });
  // With the default, a job that meets five kills would be dead.
  const queue = new JobQueue<Task>(cluster, 'mails', { attemptsMax: 1000 });
  return { cluster, queue, items: cluster.map('orders') };
}
