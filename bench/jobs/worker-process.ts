/**
 * A child process of the job benchmark. It runs one worker and responds to each command from the
 * trial. Its argument is a {@link WorkerSetup} as JSON.
 *
 * Each job's handler adds a new job, so the backlog stays constant and every job costs one add, one
 * claim and one completion. Adds have the same concurrency as jobs. No worker is ever idle, and the
 * SQLite worker never polls an empty queue.
 */
import { setTimeout } from 'node:timers/promises';
import { startMeter } from '../harness/meter.ts';
import { openClusterQueues } from './cluster-queues.ts';
import { type Queue, TASK, type Task } from './queue.ts';
import { openSqliteQueues } from './sqlite-queues.ts';

export interface WorkerSetup {
  readonly store: 'cluster' | 'SQLite';
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
  readonly isShared: boolean;
}

interface WorkOrder {
  readonly kind: 'work';
  readonly queue: string;
  readonly concurrency: number;
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

export type Order =
  | WorkOrder
  | { readonly kind: 'fill'; readonly queue: string; readonly count: number }
  | { readonly kind: 'close' };

/** The response to a {@link WorkOrder}. Its numbers exclude the warm-up. */
export interface Work {
  readonly jobCount: number;
  readonly seconds: number;
  /** The CPU time of all threads of this process. */
  readonly cpuSeconds: number;
}

async function work(queue: Queue, order: WorkOrder): Promise<Work> {
  const { concurrency, warmUpSeconds, seconds } = order;
  const stop = new AbortController();
  const warm = setTimeout(warmUpSeconds * 1000);
  const over = setTimeout((warmUpSeconds + seconds) * 1000);
  let jobCount = 0;
  const measure = async () => {
    await warm;
    jobCount = 0;
    const meter = startMeter();
    await over;
    const { seconds, cpuSeconds } = meter();
    stop.abort();
    return { jobCount, seconds, cpuSeconds };
  };
  const handle = async (task: Task) => {
    // A failed add exits the process, because the queue would otherwise retry the job and hide the
    // error.
    await queue.add(task).catch(fail);
    jobCount++;
  };
  const [measured] = await Promise.all([
    measure(),
    queue.work(handle, { concurrency, signal: stop.signal }),
  ]);
  return measured;
}

function fail(error: unknown): never {
  console.error(error);
  process.exit(1);
}

const setup = JSON.parse(process.argv[2]!) as WorkerSetup;
const queues = setup.store === 'SQLite' ? openSqliteQueues() : await openClusterQueues(setup);

async function carryOut(order: Order): Promise<unknown> {
  if (order.kind === 'close') return queues.close();
  const queue = queues.open(order.queue);
  return order.kind === 'fill' ? queue.fill(TASK, order.count) : work(queue, order);
}

process.on('message', async (order: Order) => process.send!((await carryOut(order)) ?? 'done'));
process.on('disconnect', () => process.exit());
process.send!('open');
