/** The `ringlet/bench` entry point, which defines a workload for `ringlet bench --workload FILE`. */
import type { Cluster } from '../index.ts';

/**
 * A source of random numbers that is seeded by `--seed`. Draw from it before an operation's first
 * `await`, because the order of later draws depends on timing.
 */
export interface WorkloadRandom {
  /** Returns an integer from 0 to `limit - 1`. The limit must be between 1 and 2^32. */
  int(limit: number): number;
  /** Returns a number that is at least 0 and less than 1. */
  float(): number;
  /** Returns `true` with the given probability, from 0 to 1. */
  chance(probability: number): boolean;
  /** Returns an element of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T;
}

/** The argument of a workload's `setup` function. */
export interface SetupContext {
  /** The cluster under test. The benchmark opens and closes it. */
  readonly cluster: Cluster;
  /** The seeded source for random keys and values. */
  readonly random: WorkloadRandom;
  /** The value of `--records`: how many records `setup` should load. */
  readonly records: number;
  /** True with `--no-load`, which means that an earlier run has loaded the data. */
  readonly isLoaded: boolean;
  /** Aborts just before `teardown`. Pass it to job workers and other background tasks. */
  readonly signal: AbortSignal;
}

/** The argument of a workload's `verify` and `teardown` functions. */
export interface WorkloadContext<State> extends SetupContext {
  /** The value that `setup` returned for this cluster. */
  readonly state: State;
}

/** The argument of a workload's `start` function. Its `cluster` is the instance's own client. */
export interface StartContext<State> extends WorkloadContext<State> {
  /** The name of the instance, such as `app-1`. */
  readonly name: string;
  /**
   * Imports a file, whose path is relative to the workload module. Each start of an instance gets new copies of
   * that file and of your files that it imports. The instances share packages. For a typed result, pass the
   * type of the module, as in `load<typeof Shop>('./shop.ts')` after `import type * as Shop`.
   */
  // biome-ignore lint/suspicious/noExplicitAny: TypeScript cannot infer the type of a module from its path.
  readonly load: <Module = any>(file: string | URL) => Promise<Module>;
}

/**
 * The argument of a workload's operations. If the workload has `start`, then `instance` is what that function has
 * returned in the instance that runs the operation, and `cluster` is that instance's client.
 */
export type OperationContext<State, Instance = undefined> = WorkloadContext<State> &
  (undefined extends Instance ? { readonly instance?: Instance } : { readonly instance: Instance });

/** One kind of operation, whose throughput and latency are reported under its name. */
export interface WorkloadOperation<State, Instance = undefined> {
  /**
   * How often the operation runs, relative to the others. Zero disables it. With `--counts`, all enabled
   * operations run equally often. @default 1
   */
  readonly weight?: number | undefined;
  /**
   * Performs the operation once. A `RingletError`, or an error that was caused by one, counts as a
   * failed operation, and so does a failed write in `bucket.batch()`. Any other error ends the
   * benchmark. If it returns an iterator such as a scan, the benchmark reads it to its end, so do not
   * return a watch. Each operation also runs once before a warm-up, to detect a broken one.
   */
  readonly run: (context: OperationContext<State, Instance>) => unknown;
}

/**
 * The default export of a workload module. All of its functions may be asynchronous. The module must
 * load within 30 seconds, so put slow work into `setup`. Its imports of `ringlet` resolve to the
 * installation that runs the benchmark, and `console.log` writes to stderr.
 *
 * With `--counts`, an operation's counts include its indirect work, such as that of job handlers
 * and watches, for up to five seconds. Bytes may vary by 2%, and an operation may read two more
 * rows for each call that it saves. The baseline must have the same operations, `--records`,
 * `--executions`, `--seed` and N.
 *
 * A simulation of the module has these limits:
 *
 * - Performance measures, CPU usage and generated cryptographic keys stay real. A loop that only
 *   polls the clock never ends, and the `requestTimeout` and `headersTimeout` of an HTTP server
 *   never expire.
 * - Synchronous file functions change real files. TLS, HTTP/2, UDP, DNS queries, child processes,
 *   worker threads, `MessageChannel`, asynchronous native addons and most asynchronous file
 *   functions other than reads end a search with status 2.
 * - Each seed gets new copies of your files and their packages, but sees the changes that earlier
 *   seeds have made to built-in objects. If they load a native addon, or a package that one of
 *   Ringlet's adapters uses too, each seed also gets a new thread, which is slower.
 * - Each thread runs your preloaded modules, such as tsx, which resolves imports without an
 *   extension only from Node.js 22.22.3 or 24.11.1.
 * - A killed or paused instance still runs to its next `await` if other code resolves its promise,
 *   and a paused one if the state calls its callback. After `process.exit`, enclosing `catch` and
 *   `finally` blocks run without a cluster.
 * - A pause holds the data of the instance's connections. A kill resets them, but closes a
 *   connection normally if its other end has no `error` listener.
 * - A comparison cannot use the provided servers. Redis reads are never stale, and DynamoDB keys
 *   must fit the cluster's `limits.keyBytesMax`.
 * - A story omits the operation and the line of a Redis command that its client has queued behind
 *   another one. It explains a stale read only by a partition, a stopped node or a wipe.
 * - A search checks reads of maps, except for watches, reads with `copy`, reads in snapshots and
 *   callback transactions, `count()` and `first()` on an index, and counts above 2,000 keys. It
 *   detects the omissions of an index query only in maps of up to 256 keys. After a restart of the
 *   host, it skips an item whose write was in flight until its next write. It checks no reads or
 *   writes in a run with `wipe` or `remove`.
 */
export interface Workload<State, Instance = undefined> {
  /** Loads the data and returns the state. It runs once for each cluster. */
  readonly setup?: ((context: SetupContext) => State | Promise<State>) | undefined;
  /** The number of instances in which `start` runs, up to 32. They are named `app-1`, `app-2` and so on. @default 1 */
  readonly instances?: number | undefined;
  /**
   * Starts the application in one instance, and returns what the operations receive as `instance`. It runs after
   * `setup`, and again after each crash of the instance. The state stands for the outside world, and survives crashes.
   */
  readonly start?:
    | ((context: StartContext<NoInfer<State>>) => Instance | Promise<Instance>)
    | undefined;
  /** Up to 64 operations, by name. */
  readonly operations: Readonly<
    Record<string, WorkloadOperation<NoInfer<State>, NoInfer<Instance>>>
  >;
  /**
   * Checks the data after the run. The check fails if it throws, or returns `false` or a string
   * that describes the problem.
   */
  readonly verify?: ((context: WorkloadContext<NoInfer<State>>) => unknown) | undefined;
  /** Releases what `setup` has acquired. It runs before the cluster closes, also after a failure. */
  readonly teardown?: ((context: WorkloadContext<NoInfer<State>>) => unknown) | undefined;
  /**
   * The time after which an unfinished operation ends the benchmark. It counts from when all earlier
   * operations have finished, so a long queue under overload is not mistaken for a hang. In a search, only
   * time without injected faults counts.
   *
   * @default 30000
   */
  readonly operationTimeoutMs?: number | undefined;
  /** The time limit for each of `setup`, `start`, `verify` and `teardown`. @default 120000 */
  readonly hookTimeoutMs?: number | undefined;
}

/**
 * Returns `workload` unchanged, and lets TypeScript infer the types of its state and its instances. For the
 * inference to work, `setup` must come first, and `start` must precede the operations.
 */
export function defineWorkload<State = undefined, Instance = undefined>(
  workload: Workload<State, Instance>,
): Workload<State, Instance> {
  return workload;
}
