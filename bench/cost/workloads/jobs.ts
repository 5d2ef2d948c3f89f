/**
 * The job workload. Each job's handler adds a new job, so every operation costs one add, one claim
 * and one completion, and the backlog stays constant. A job that is lost or that runs twice changes
 * the backlog, which is verified at the end. No worker ever polls an empty queue.
 */
import { inParallel } from '../../../lib/core/base/parallel.ts';
import type { Queue } from './queue.ts';
import { sqliteQueue } from './sqlite-queue.ts';
import { type Context, type Driver, expectEqual, type Workload } from './workload.ts';

/** The payload of every job, which is 100 bytes as JSON. */
const TASK = { to: 'ann@example.org', order: 4711, text: 'x'.repeat(53) };
type Task = typeof TASK;

/** The number of jobs that are added concurrently when the backlog is created. */
const FILL_IN_FLIGHT = 1000;

export const job: Workload = {
  sqlite: ({ db }, context) => startWorker(sqliteQueue(db), context),
  ringlet({ cluster, jobs }, context) {
    const queue = new jobs.JobQueue<Task>(cluster, 'bench');
    const count = async () => {
      const { waiting, running } = await queue.stats();
      return waiting + running;
    };
    return startWorker(
      { add: (task) => queue.add(task), work: (handle, given) => queue.work(handle, given), count },
      context,
    );
  },
  floor: (floor, context) => startWorker(floor.queue(), context),
};

/** Starts a worker whose handlers wait until an operation lets one of them proceed. */
async function startWorker(
  queue: Queue<Task>,
  { processes, inFlight, size, isFirst }: Context,
): Promise<Driver> {
  const jobCount = size + processes * inFlight;
  const add = async () => void (await queue.add(TASK));
  if (isFirst) await inParallel(new Array(jobCount), FILL_IN_FLIGHT, add);

  const gate = new Gate();
  const stop = new AbortController();
  const handle = async (task: Task) => {
    const leave = await gate.enter();
    try {
      expectEqual("A job's order", task.order, TASK.order);
      await queue.add(task);
    } catch (error) {
      // The process exits because the queue would otherwise retry the job and hide the error.
      console.error(error);
      process.exit(1);
    }
    leave();
  };
  const working = queue.work(handle, { concurrency: inFlight, signal: stop.signal });
  return {
    perform: () => gate.admitOne(),
    async stop() {
      stop.abort();
      gate.open();
      await working;
    },
    verify: async () => expectEqual('The number of unfinished jobs', await queue.count(), jobCount),
  };
}

type Leave = () => void;

/** Pairs each operation with one handler, so that a worker runs an exact number of jobs per turn. */
class Gate {
  private readonly waitingHandlers: ((leave: Leave) => void)[] = [];
  private readonly waitingOperations: Leave[] = [];
  private isOpen = false;

  /** Waits until the handler is admitted, and returns the function that ends the operation. */
  enter(): Promise<Leave> | Leave {
    if (this.isOpen) return () => {};
    return (
      this.waitingOperations.shift() ?? new Promise((admit) => this.waitingHandlers.push(admit))
    );
  }

  /** Admits one handler, and resolves when that handler leaves. */
  admitOne(): Promise<void> {
    return new Promise((leave) => {
      const admit = this.waitingHandlers.shift();
      if (admit === undefined) this.waitingOperations.push(leave);
      else admit(leave);
    });
  }

  /** Admits all handlers from now on. */
  open(): void {
    this.isOpen = true;
    for (const admit of this.waitingHandlers.splice(0)) admit(() => {});
  }
}
