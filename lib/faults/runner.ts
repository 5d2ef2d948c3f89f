/**
 * The load generator of `bench`, `tour` and the web UI. In a closed loop, each
 * client starts its next operation when the previous one completes. In an open loop, operations
 * start on a schedule, whether or not earlier ones have completed.
 *
 * Invariants:
 * 1. Each operation that is taken from the workload is performed and reported exactly once.
 * 2. At most `clients` operations are in flight.
 * 3. Latency is measured from the intended start in an open loop, and from the actual start in a
 *    closed loop. If a store stalls for a second, every operation that should have started during
 *    the stall shows the delay, not only the few that were in flight. This avoids coordinated
 *    omission.
 */
import { TaskSlots } from '../core/base/task-slots.ts';
import type { Timing } from '../core/base/time.ts';

interface Work<Operation> {
  /**
   * The clock. Its `sleep` must accept zero and negative durations, which occur when an open loop
   * falls behind.
   */
  readonly clock: Timing;
  /** The maximum number of operations in flight, at least 1. */
  readonly clients: number;
  perform(operation: Operation): Promise<unknown>;
  /**
   * Called when an operation completes, with its error or `null`. Throwing from it stops the run.
   * @default rethrows the error
   */
  finish?(operation: Operation, latencyMs: number, error: unknown): void;
}

interface Loop<Operation> extends Work<Operation> {
  /** The operations per second of an open loop. @default null, which selects a closed loop */
  readonly targetPerSecond?: number | null;
  /** Returns the time of each operation from the start of an open loop. @default even spacing */
  dueMs?(index: number): number | Promise<number>;
  /**
   * The delay after a failed operation in a closed loop, which keeps immediate errors from causing
   * a busy loop. @default 0
   */
  readonly errorDelayMs?: number;
  /**
   * Returns the next operation, or `null` if there are no more.
   *
   * @param client The index of the client in a closed loop.
   */
  next(client: number): Operation | null;
  /** Returns true if the run should start no more operations. */
  isStopped?(): boolean;
  /**
   * Called between operations. If it returns a promise, the next operation waits for it. In a closed
   * loop, that wait is not part of any latency.
   */
  pause?(): Promise<void> | null;
}

/**
 * Runs operations on demand with bounded concurrency. {@link runOperations} uses this class to
 * generate open-loop and closed-loop load.
 */
export class Runner<Operation> {
  /** The errors that `finish` has thrown. */
  readonly failures: unknown[] = [];
  private readonly work: Work<Operation>;
  private readonly slots: TaskSlots;

  constructor(work: Work<Operation>) {
    this.work = work;
    this.slots = new TaskSlots(work.clients);
  }

  /**
   * Waits until fewer than `clients` operations are in flight, and then starts the operation that
   * `take` returns. Returns false if `take` returned `null`.
   */
  async start(take: () => Operation | null, intendedMs?: number): Promise<boolean> {
    await this.slots.acquire();
    const operation = take();
    if (operation === null) this.slots.release();
    else void this.perform(operation, intendedMs).then(() => this.slots.release());
    return operation !== null;
  }

  /** Waits until no operation is in flight. @throws the first error that `finish` has thrown */
  async drain(): Promise<void> {
    await this.slots.allReleased();
    if (this.failures.length > 0) throw this.failures[0];
  }

  /**
   * Performs an operation and reports its outcome. It returns false if the operation failed, and
   * never throws.
   */
  async perform(operation: Operation, startMs = this.work.clock.nowMs): Promise<boolean> {
    const { work } = this;
    let error: unknown = null;
    try {
      await work.perform(operation);
    } catch (thrown) {
      error = thrown;
    }
    try {
      if (work.finish !== undefined) work.finish(operation, work.clock.nowMs - startMs, error);
      else if (error !== null) throw error;
    } catch (failure) {
      this.failures.push(failure);
    }
    return error === null;
  }
}

/**
 * Runs operations until there are no more or the run is stopped, and then waits for those in
 * flight.
 *
 * @throws the first error that `finish` has thrown
 */
export async function runOperations<Operation>(loop: Loop<Operation>): Promise<void> {
  const { clock, clients, targetPerSecond = null, errorDelayMs = 0 } = loop;
  const runner = new Runner(loop);
  const take = (client = 0) =>
    runner.failures.length > 0 || loop.isStopped?.() === true ? null : loop.next(client);
  const runClient = async (client: number) => {
    for (let operation = take(client); operation !== null; operation = take(client)) {
      if (!(await runner.perform(operation)) && errorDelayMs > 0) await clock.sleep(errorDelayMs);
      const pause = loop.pause?.() ?? null;
      if (pause !== null) await pause;
    }
  };
  if (targetPerSecond === null) {
    await Promise.all(Array.from({ length: clients }, (_, client) => runClient(client)));
  } else {
    const startMs = clock.nowMs;
    for (let index = 0; ; index++) {
      // Each start time is computed from the index, because summing intervals would accumulate
      // rounding errors.
      const due = loop.dueMs?.(index) ?? (index * 1000) / targetPerSecond;
      const intendedMs = startMs + (typeof due === 'number' ? due : await due);
      await clock.sleep(intendedMs - clock.nowMs);
      if (!(await runner.start(take, intendedMs))) break;
      const pause = loop.pause?.() ?? null;
      if (pause !== null) await pause;
    }
  }
  await runner.drain();
}
