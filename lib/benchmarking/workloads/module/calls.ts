/**
 * Attributes the calls of Ringlet's API to the operation of a workload module that made them. A module
 * keeps its own maps, buckets and queues, so their classes are instrumented, and the async context
 * identifies the operation.
 *
 * Invariant: a call counts only once it has succeeded, and the calls that it makes itself do not count.
 * The counts therefore depend on the module, and not on retries, caches or the speed of the machine.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { JobQueue } from '../../../adapters/jobs.ts';
import {
  type BatchOperation,
  type BatchOutcome,
  Bucket,
  Cluster,
  Counters,
  type Entry,
  type ImportResult,
  type Key,
  type RepairResult,
  RingletError,
  type UpdateProgress,
} from '../../../index.ts';
import { simulation } from '../current-simulation.ts';
import type { Work } from '../task.ts';

/** The calls that one execution of an operation has completed. */
export class Calls implements Work {
  /** The name of the operation. */
  name = '';
  reads = 0;
  writes = 0;
  items = 0;
  /** The errors that calls reported in their results, by the bucket and key that they concern. */
  private failures: Map<string, RingletError> | null = null;

  /** The first failure that a call reported instead of throwing, and that no retry has resolved. */
  get failure(): RingletError | undefined {
    return this.failures?.values().next().value;
  }

  /** Runs `operation`, and records its calls here. */
  record<T>(operation: () => T): T {
    return current.run(this, operationObserver?.(this, operation) ?? operation);
  }

  addWrite({ name }: Collection, key: Key, error?: RingletError): void {
    if (error === undefined) {
      this.writes += 1;
      this.removeFailure(`${name}\0${key}`);
    } else this.addFailure(error, `${name}\0${key}`);
  }

  addFailure(error: RingletError, subject = ''): void {
    this.failures ??= new Map();
    this.failures.set(subject, error);
  }

  removeFailure(subject: string): void {
    this.failures?.delete(subject);
  }
}

/** The executions of a read-only operation that are all counted, and the interval of later samples. */
const SAMPLING = { afterCount: 20_000, interval: 17 } as const;

/**
 * Selects the executions of one operation whose calls are counted. Counting would noticeably slow down
 * a cached read, so an operation is sampled for as long as it has never been seen to write or fail.
 */
export class CallSampler {
  private count = 0;
  private isReadOnly = true;

  isNextCounted(): boolean {
    this.count += 1;
    return (
      !this.isReadOnly || this.count <= SAMPLING.afterCount || this.count % SAMPLING.interval === 0
    );
  }

  observe(calls: Calls): void {
    this.isReadOnly &&= calls.writes === 0 && calls.failure === undefined;
  }
}

const current = new AsyncLocalStorage<Calls | undefined>();

/** Returns the calls of the running operation, if there is one. */
export function currentCalls(): Calls | undefined {
  return current.getStore();
}

/** Continues an operation in code that its async context does not reach. */
export function withCalls<T>(calls: Calls | undefined, work: () => T): T {
  return current.run(calls, work);
}

type Collection = { readonly name: string };

/** Counts a call that has succeeded. Most methods take their key or keys as the first argument. */
type Counter = (calls: Calls, result: never, first: never, collection: Collection) => void;

const sizeOf = (keys: unknown): number => (Array.isArray(keys) ? keys.length : 1);

function read<T>(itemsOf: (result: T) => number): Counter {
  return (calls, result, keys) => {
    calls.reads += sizeOf(Array.isArray(result) ? keys : null);
    calls.items += itemsOf(result);
  };
}

function write<T>(itemsOf: (result: T) => number): Counter {
  return (calls, result) => {
    calls.writes += 1;
    calls.items += itemsOf(result);
  };
}

const plainRead = read(() => 0);
const plainWrite = write(() => 0);
const page = read(({ items }: { items: unknown[] }) => items.length);
const scan = read(Number);
const scans = { entries: scan, items: scan, keys: scan, values: scan, page };
const isDefined = (value: unknown): boolean => value !== undefined;
const hasValue = ({ siblings }: Entry<unknown>): boolean => siblings.length > 0;

const mapCounters: Record<string, Counter> = {
  ...scans,
  get: read((value) => Number(isDefined(value))),
  getMany: read((values: unknown[]) => values.filter(isDefined).length),
  entry: read(({ value }: { value: unknown }) => Number(isDefined(value))),
  first: read((item) => Number(isDefined(item))),
  has: read(Number),
  count: read(Number),
  ...{ set: plainWrite, add: plainWrite, update: plainWrite },
  ...{ delete: write(Number), clear: write(Number), drop: write(Number) },
  updateMany: write(({ updated, deleted, skipped }: UpdateProgress) => updated + deleted + skipped),
  setMany(calls, _, entries: unknown) {
    calls.writes += entries instanceof Map ? entries.size : sizeOf(entries);
  },
};

const bucketWrite: Counter = (calls, _, key, bucket) => calls.addWrite(bucket, key);

const bucketCounters: Record<string, Counter> = {
  ...scans,
  get: read((entry: Entry<unknown>) => Number(hasValue(entry))),
  getMany: read((entries: Entry<unknown>[]) => entries.filter(hasValue).length),
  has: read(Number),
  ...{ set: bucketWrite, put: bucketWrite, update: bucketWrite, delete: bucketWrite },
  batch(calls, outcomes: BatchOutcome[], operations: BatchOperation<unknown>[], bucket) {
    for (const [index, outcome] of outcomes.entries()) {
      const error = outcome.status === 'failed' ? outcome.error : undefined;
      calls.addWrite(bucket, operations[index]?.key ?? '', error);
    }
  },
};

/** The counters of a job queue. They omit the items found, which depend on the speed of its workers. */
const queueCounters: Record<string, Counter> = Object.fromEntries([
  ...['add', 'enqueue', 'repeat', 'revive', 'retry', 'cancel', 'remove'].map((name) => [
    name,
    plainWrite,
  ]),
  ...['get', 'result', 'list', 'page', 'counts', 'stats', 'drain'].map((name) => [name, plainRead]),
]);

const clusterCounters: Record<string, Counter> = {
  // A transaction that reads as it goes can resolve to anything, and counts as one write.
  transaction(calls, _, items: unknown) {
    calls.writes += sizeOf(items);
  },
  import(calls, { writtenCount, unchangedCount, badCount }: ImportResult) {
    calls.writes += writtenCount + unchangedCount;
    if (badCount > 0)
      calls.addFailure(new RingletError('RINGLET_LINE_INVALID', 'import() skipped lines'));
  },
  repair(calls, { isComplete }: RepairResult) {
    if (!isComplete)
      calls.addFailure(new RingletError('RINGLET_UNAVAILABLE', 'repair() is incomplete'));
  },
};

let isInstrumented = false;

/** The number of calls of the API that this thread has started since it was instrumented. */
export let startedCallCount = 0;

/** Sees each call of the API before it starts, and may return a function that then receives its promise. */
export type CallObserver = (call: {
  readonly calls: Calls | undefined;
  readonly collection: Collection;
  readonly method: string;
  /** The observer may replace an argument with an equivalent one. */
  readonly args: unknown[];
}) => ((returned: unknown) => void) | null;

/** Sees each execution of an operation before it starts, and returns an equivalent function to run in its place. */
export type OperationObserver = <T>(calls: Calls, operation: () => T) => () => T;

let observer: CallObserver | null = null;
let operationObserver: OperationObserver | undefined;

export function observeCalls(next: CallObserver | null, onOperation?: OperationObserver): void {
  observer = next;
  operationObserver = onOperation;
}

/** Instruments the API for the rest of the process. Calls outside {@link Calls.record} are unaffected. */
export function instrumentApi(cluster: Cluster): void {
  if (isInstrumented) return;
  isInstrumented = true;
  for (const [prototype, counters] of apiOf(cluster)) instrument(prototype, counters);
  // A worker is not counted, but the observer follows its handler.
  const { work } = JobQueue.prototype;
  JobQueue.prototype.work = function (...args) {
    observer?.({ calls: undefined, collection: this, method: 'work', args });
    return work.apply(this, args);
  };
}

/** Returns the prototypes of the API's classes, each with the counters of its methods. */
export function apiOf(cluster: Cluster): [object, Record<string, Counter>][] {
  return [
    // The package exports only the type of a map. Opening one stores nothing.
    [Object.getPrototypeOf(cluster.map('bench')), mapCounters],
    [Bucket.prototype, bucketCounters],
    [Cluster.prototype, clusterCounters],
    [Counters.prototype, { get: plainRead, add: plainWrite }],
    [JobQueue.prototype, queueCounters],
  ];
}

type Method = (this: Collection, ...args: unknown[]) => Promise<unknown> | AsyncGenerator<unknown>;

/** Replaces a method with one that calls `around`, which decides whether and when the original runs. */
export function interceptMethod(
  prototype: object,
  name: string,
  around: (target: object, call: () => ReturnType<Method>) => unknown,
): void {
  const method: Method = Reflect.get(prototype, name);
  function value(this: Collection, ...args: unknown[]): unknown {
    return around(this, () => method.apply(this, args));
  }
  Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
}

function instrument(prototype: object, counters: Record<string, Counter>): void {
  for (const [name, count] of Object.entries(counters)) {
    const method: Method = Reflect.get(prototype, name);
    const value: Method = function (...args) {
      const calls = current.getStore();
      startedCallCount += 1;
      const onStarted = observer?.({ calls, collection: this, method: name, args });
      const returned =
        calls === undefined
          ? method.apply(this, args)
          : current.run(undefined, () => method.apply(this, args));
      onStarted?.(returned);
      // The observer's handler must not hide an unhandled rejection, so the module gets a promise of its own.
      if (calls === undefined)
        return simulation !== null && 'then' in returned ? returned.then() : returned;
      const finish = (result: unknown): unknown => {
        count(calls, result as never, args[0] as never, this);
        return result;
      };
      if ('then' in returned) return returned.then(finish);
      return observeScan(returned, (isFirst, hasItem) => {
        if (isFirst) finish(0);
        if (hasItem && count === scan) calls.items += 1;
      });
    };
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
}

/** Reports each step of a scan, whose requests run only when it is read. */
function observeScan(
  items: AsyncGenerator<unknown>,
  onStep: (isFirst: boolean, hasItem: boolean) => void,
): AsyncGenerator<unknown> {
  const next = items.next.bind(items);
  let stepCount = 0;
  const observe = (step: IteratorResult<unknown>): IteratorResult<unknown> => {
    onStep(stepCount++ === 0, !step.done);
    return step;
  };
  items.next = () => current.run(undefined, next).then(observe);
  return items;
}
