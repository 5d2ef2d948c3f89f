/**
 * Runs the operations of every load: those of `bench`, `tour`, `replay carts` and the page. In a closed loop each
 * client starts its next operation after the answer to the last one. In an open loop operations start at a constant
 * rate, whether or not earlier ones are answered.
 *
 * Invariants:
 * 1. Each operation that is taken is performed and reported exactly once.
 * 2. At most `clients` operations are under way.
 * 3. Latency counts from the intended start in an open loop, and from the actual start in a closed loop. If a store stalls for
 *    a second, every operation that should have started meanwhile shows the delay, not only the few that were under way.
 *    Measuring only those is known as "coordinated omission".
 */
import { Semaphore } from './semaphore.ts';
import type { Timing } from './time.ts';

interface Work<Operation> {
  /** Its `sleep` also gets durations of 0 and less, if an open loop is late. */
  readonly clock: Timing;
  /** The greatest number of operations under way, from 1. */
  readonly clients: number;
  perform(operation: Operation): Promise<unknown>;
  /** Called when an operation has ended, with its error or `null`. May throw to end the run. @default throws the error */
  finish?(operation: Operation, latencyMs: number, error: unknown): void;
}

interface Loop<Operation> extends Work<Operation> {
  /** The rate of an open loop. @default null, a closed loop */
  readonly targetPerSecond?: number | null;
  /** The rest of a closed loop's client after a failed operation: some errors come at once. @default 0 */
  readonly errorDelayMs?: number;
  /** The next operation, or `null` at the end. @param client Its number in a closed loop. */
  next(client: number): Operation | null;
  /** Once true, no more operations are taken. */
  isStopped?(): boolean;
}

/** Starts operations when its caller says so. {@link runOperations} has the usual loops. */
export class Runner<Operation> {
  /** The errors that `finish` has thrown. */
  readonly failures: unknown[] = [];
  private readonly work: Work<Operation>;
  private readonly slots: Semaphore;

  constructor(work: Work<Operation>) {
    this.work = work;
    this.slots = new Semaphore(work.clients);
  }

  /** Waits until a client is free, then takes an operation and starts it. @returns false if there was none */
  async start(take: () => Operation | null, intendedMs?: number): Promise<boolean> {
    await this.slots.acquire();
    const operation = take();
    if (operation === null) this.slots.release();
    else void this.perform(operation, intendedMs).then(() => this.slots.release());
    return operation !== null;
  }

  /** Waits until no operation is under way. @throws what `finish` has thrown */
  async drain(): Promise<void> {
    await this.slots.allReleased();
    if (this.failures.length > 0) throw this.failures[0];
  }

  /** Performs and reports an operation, and never throws. @returns false if it has failed */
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
 * Runs operations until there are no more or the run is stopped, and waits for the last ones to end.
 *
 * @throws what `finish` throws
 */
export async function runOperations<Operation>(loop: Loop<Operation>): Promise<void> {
  const { clock, clients, targetPerSecond = null, errorDelayMs = 0 } = loop;
  const runner = new Runner(loop);
  const take = (client = 0) =>
    runner.failures.length > 0 || loop.isStopped?.() === true ? null : loop.next(client);
  const runClient = async (client: number) => {
    for (let operation = take(client); operation !== null; operation = take(client)) {
      if (!(await runner.perform(operation)) && errorDelayMs > 0) await clock.sleep(errorDelayMs);
    }
  };
  if (targetPerSecond === null) {
    await Promise.all(Array.from({ length: clients }, (_, client) => runClient(client)));
  } else {
    const startMs = clock.nowMs;
    for (let index = 0; ; index++) {
      // A sum of intervals would add up their rounding errors.
      const intendedMs = startMs + (index * 1000) / targetPerSecond;
      await clock.sleep(intendedMs - clock.nowMs);
      if (!(await runner.start(take, intendedMs))) break;
    }
  }
  await runner.drain();
}
