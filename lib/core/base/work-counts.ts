/**
 * Counts the work that a function's calls on maps, buckets, transactions and job queues cause. Counting
 * never changes the path of a request. While nobody counts, each call only tests one variable.
 *
 * A public method finds the {@link WorkMeter} of its async context, and counts the rows that it reads.
 * The meter then travels in the request's settings to the commit, the caches and the client.
 *
 * Invariant: the logical counters are taken above the caches and never from messages. For a serial sequence
 * of calls on the same data, they are exactly repeatable, however the caches and the nodes behave.
 *
 * @example
 * const counts = emptyWorkCounts();
 * await countWork(counts, () => users.getMany(ids)); // Concurrent calls are counted separately.
 * for (const name of logicalCounters) console.log(name, counts[name]);
 * const foundNothing = counts.rowsReturned === 0;
 * const wroteNothing = counts.rowsWritten === 0;
 */
import { createStorage, type Storage, setDetachedContext } from './async-context.ts';

/**
 * The counters that depend only on the calls and on the data. Caches, load, hedged requests, repairs and
 * background work do not affect them. They omit the workers of job queues, and watches.
 */
export interface LogicalWork {
  /** The calls of public methods. A `getMany()` is one call, and so is a transaction and each call in it. */
  calls: number;
  /**
   * The keys that were looked up, and the items and index entries that were listed or counted. An index
   * query examines an entry and an item for each result, and an `offset` counts in full.
   */
  rowsExamined: number;
  /** The existing items or keys that the application received. A count above zero is one row. */
  rowsReturned: number;
  /** The size of the values that were read, in bytes. */
  bytesRead: number;
  /** The items and bucket keys that were written or deleted. */
  rowsWritten: number;
  /** The size of the values that were written, in bytes, without their replicas. */
  bytesWritten: number;
  /**
   * The replicas that the writes need: N for each item, for each index entry that is added or removed,
   * and for the intent record of a transaction. A client in another thread or process counts only the items.
   */
  replicaWrites: number;
}

/**
 * The counters that depend on the caches and on timing. For a client in another thread or process, they
 * omit the requests that the sequencer sends on its behalf.
 */
export interface PhysicalWork {
  /** The rows and counts that a cache supplied without a message. */
  cacheHits: number;
  /** The records and digests that replica nodes read and returned. */
  replicaReads: number;
  /** The length of the longest chain of requests in which each began after the previous one had ended. */
  roundTrips: number;
}

/** The work that some calls have caused. */
export interface WorkCounts extends LogicalWork, PhysicalWork {}

export const logicalCounters = [
  'calls',
  'rowsExamined',
  'rowsReturned',
  'bytesRead',
  'rowsWritten',
  'bytesWritten',
  'replicaWrites',
] as const satisfies readonly (keyof LogicalWork)[];

export const workCounters = [
  ...logicalCounters,
  'cacheHits',
  'replicaReads',
  'roundTrips',
] as const satisfies readonly (keyof WorkCounts)[];

export function emptyWorkCounts(): WorkCounts {
  return Object.fromEntries(workCounters.map((name) => [name, 0])) as unknown as WorkCounts;
}

export function addWorkCounts(total: WorkCounts, added: Readonly<WorkCounts>): void {
  for (const name of workCounters) total[name] += added[name];
}

/** Collects the work of one {@link countWork} call. */
export class WorkMeter {
  readonly counts: WorkCounts = emptyWorkCounts();
  /** The total time that the calls have waited for admission. */
  queuedMs = 0;
  /** The requests in flight, each with its position in a chain of round trips. */
  private readonly rounds = new Map<object, number>();

  /** Counts the lookup of a key. Its value is `null` if the key does not exist. */
  addLookup(value: Uint8Array | null): void {
    this.addRows(1, value === null ? 0 : 1, value?.length ?? 0);
  }

  addRows(examinedCount: number, returnedCount = 0, bytes = 0): void {
    this.counts.rowsExamined += examinedCount;
    this.counts.rowsReturned += returnedCount;
    this.counts.bytesRead += bytes;
  }

  /** Counts the write of an item or a bucket key. Its value is `null` for a delete. */
  addWrite(value: Uint8Array | null, replicaCount: number): void {
    this.counts.rowsWritten++;
    this.counts.bytesWritten += value?.length ?? 0;
    this.counts.replicaWrites += replicaCount;
  }

  addCacheHits(count: number): void {
    this.counts.cacheHits += count;
  }

  beginRequest(request: object): void {
    this.rounds.set(request, this.counts.roundTrips + 1);
  }

  endRequest(request: object, replicaReadCount = 0): void {
    this.counts.roundTrips = Math.max(this.counts.roundTrips, this.rounds.get(request) ?? 0);
    this.counts.replicaReads += replicaReadCount;
    this.rounds.delete(request);
  }
}

/** Passes the requests of a shared commit on to the meters of all its changes. */
export class SharedMeter extends WorkMeter {
  private readonly meters: ReadonlySet<WorkMeter>;

  constructor(meters: Iterable<WorkMeter>) {
    super();
    this.meters = new Set(meters);
  }

  override beginRequest(request: object): void {
    for (const meter of this.meters) meter.beginRequest(request);
  }

  override endRequest(request: object, replicaReadCount = 0): void {
    for (const meter of this.meters) meter.endRequest(request, replicaReadCount);
  }
}

interface CountingScope {
  readonly meter: WorkMeter;
  /** True inside a public method that is built on others, whose calls do not count again. */
  readonly isInCall: boolean;
}

/** The meters whose functions are running. */
const openMeters = new Set<WorkMeter>();
/** Holds `null` in work that is never counted. */
let storage: Storage<CountingScope | null | undefined> | null = null;
/** The scope of the calls whose async context has none. Only {@link enableThreadCounts} creates one. */
let threadScope: CountingScope | undefined;
/** A browser has no async contexts, so all work there belongs to the latest {@link countWork} call. */
let latestScope: CountingScope | undefined;

/**
 * Runs a function, and adds its work to `counts` when it settles, even if it throws. Work that it has not
 * awaited may be missing. An enclosing call counts the same work too.
 */
export async function countWork<Result>(
  counts: WorkCounts,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  const outer = currentScope();
  const meter = new WorkMeter();
  const scope = { meter, isInCall: false };
  storage ??= createStorage();
  if (storage === null) latestScope = scope;
  openMeters.add(meter);
  try {
    return await runIn(scope, work);
  } finally {
    openMeters.delete(meter);
    if (storage === null) latestScope = outer;
    // Before Node.js 24, an enabled storage slows down every promise of the thread.
    if (openMeters.size === 0) storage?.disable();
    addWorkCounts(counts, meter.counts);
    if (outer !== undefined) addWorkCounts(outer.meter.counts, meter.counts);
  }
}

/**
 * Enables {@link countThreadWork} for the rest of the thread's life. Open the cluster afterwards and in
 * {@link runUncounted}, so that its background work can be told apart from the application's calls.
 */
export function enableThreadCounts(): void {
  storage ??= createStorage();
  threadScope ??= { meter: new WorkMeter(), isInCall: false };
  openMeters.add(threadScope.meter);
  runUncounted(setDetachedContext);
}

/** Like {@link countWork}, but includes the calls in all other async contexts. Its runs must not overlap. */
export function countThreadWork<Result>(
  counts: WorkCounts,
  work: () => Promise<Result>,
): Promise<Result> {
  const idle = threadScope;
  return countWork(counts, async () => {
    threadScope = currentScope();
    try {
      return await work();
    } finally {
      threadScope = idle;
    }
  });
}

/** Calls application code from uncounted work, so that {@link countThreadWork} includes it. */
export function runAsThreadWork<Result>(work: () => Result): Result {
  return threadScope === undefined ? work() : runIn(undefined, work);
}

function currentScope(): CountingScope | undefined {
  if (openMeters.size === 0) return undefined;
  const scope = storage === null ? latestScope : storage.getStore();
  if (scope && openMeters.has(scope.meter)) return scope;
  return scope === null || scope?.isInCall ? undefined : threadScope;
}

function runIn<Result>(scope: CountingScope | null | undefined, work: () => Result): Result {
  return storage === null ? work() : storage.run(scope, work);
}

/** Returns the meter of the running code. Callbacks that a reply invokes must use that of their settings. */
export function currentMeter(): WorkMeter | undefined {
  return currentScope()?.meter;
}

/** Counts a call of a public method, and returns the meter of the running code. */
export function countCall(): WorkMeter | undefined {
  const scope = currentScope();
  if (scope?.isInCall === false) scope.meter.counts.calls++;
  return scope?.meter;
}

/** Runs part of a public method that is built on other public methods, without counting their calls. */
export function runInCall<Result>(work: () => Result): Result {
  const meter = currentMeter();
  return meter === undefined ? work() : runIn({ meter, isInCall: true }, work);
}

/** Starts work that does not belong to the call which has triggered it, or whose amount depends on timing. */
export function runUncounted<Result>(work: () => Result): Result {
  return currentScope() === undefined ? work() : runIn(null, work);
}

/** Adds the meter of the running code to the settings of a request. */
export function withMeter<Settings extends object>(settings: Settings): Settings {
  const meter = currentMeter();
  return meter === undefined ? settings : { ...settings, meter };
}
