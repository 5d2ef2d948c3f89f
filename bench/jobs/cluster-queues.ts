/**
 * The Ringlet side of the job benchmark: job queues with default options, on a default cluster with
 * durability `full`.
 */
import os from 'node:os';
import path from 'node:path';
import { CLUSTER } from '../host/cluster-options.ts';
import { importJobs, importPackage } from '../macro/package.ts';
import type { Queues, Task } from './queue.ts';

/** The number of jobs that are added concurrently when a queue is prefilled. */
const FILL_COUNT = 1000;

/**
 * Opens a cluster for job queues. Its timeouts are long, so that slow requests are measured instead
 * of failing.
 */
export async function openClusterQueues(options: {
  readonly isBuilt: boolean;
  readonly isShared: boolean;
}): Promise<Queues> {
  const { Cluster } = await importPackage(options.isBuilt);
  const { JobQueue } = await importJobs(options.isBuilt);
  const cluster = await Cluster.open({
    ...CLUSTER,
    dataDir: path.join(os.tmpdir(), 'data'),
    durability: 'full',
    shared: options.isShared,
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
  });
  return {
    open(name) {
      const queue = new JobQueue<Task>(cluster, name);
      return {
        add: (task) => queue.add(task),
        async fill(task, count) {
          for (let left = count; left > 0; left -= FILL_COUNT) {
            const length = Math.min(left, FILL_COUNT);
            await Promise.all(Array.from({ length }, () => queue.add(task)));
          }
        },
        work: (handle, options) => queue.work(handle, options),
      };
    },
    close: () => cluster.close(),
  };
}
