/**
 * A per-key FIFO lock with deadlines, cancellation and backpressure. It serializes the operations
 * of one thread on the same keys.
 *
 * Invariants:
 * 1. A key is granted to its callers in the order in which they requested it, except for those with
 *    {@link Caller.skipsQueue} and those that {@link KeyQueue.borrow} it.
 * 2. A caller that needs several keys joins all their wait lists atomically, so deadlock is
 *    impossible.
 * 3. A waiting caller has not done anything yet, so an error that ends the wait is definite.
 */

import { abortError, RingletError, withCaller } from '../errors.ts';
import { addAbortListener, removeAbortListener } from './abort-listeners.ts';
import { callName } from './check.ts';
import { type Deadline, Deadlines } from './deadlines.ts';
import type { StepTiming } from './time.ts';

/** A request to lock keys, with the limits on how long it waits for the locks. */
export interface Caller {
  /** The name of the caller's operation, for error messages. */
  readonly operation: string;
  /** The deadline of the wait, on the queue's monotonic clock. @default no deadline */
  readonly endMs?: number;
  /**
   * Lets a waiting caller give up when the key is stalled. The caller fails if an earlier request
   * on the key fails, and no request on the key has succeeded during this much of its wait.
   *
   * @default Infinity
   */
  readonly stallTimeoutMs?: number;
  readonly signal?: AbortSignal | null;
  /** The memory in bytes that the request holds, which counts toward `bytesMax`. @default 0 */
  readonly bytes?: number;
  /** True to wait at the front of the queue. The caller must need only one key. @default false */
  readonly skipsQueue?: boolean;
}

/**
 * Learns when keys are locked and unlocked. A key that passes directly from one caller to the next
 * stays locked. The methods must not throw or use the queue's locks.
 */
export interface LockObserver {
  onLocked(key: string): void;
  onUnlocked(key: string): void;
}

interface QueueOptions {
  readonly time: StepTiming;
  /** The maximum number of waiting callers, across all keys. @default 100,000 */
  readonly waitingCountMax?: number;
  /**
   * The maximum total memory in bytes of all waiting callers and those in {@link KeyQueue.run}.
   * @default Infinity
   */
  readonly bytesMax?: number;
}

/** The callers that are waiting for one locked key, in FIFO order. */
interface WaitList {
  first: WaitListEntry | null;
  last: WaitListEntry | null;
  /**
   * The last time that a request on this key succeeded while others were waiting, or 0 if none has.
   */
  succeededMs: number;
}

/**
 * A caller's position in the wait list of one key. The list is doubly linked because a caller can
 * leave from any position, and because an array or a Set becomes slow when thousands of entries are
 * removed from its front.
 */
interface WaitListEntry {
  readonly key: string;
  readonly waiter: Waiter;
  readonly waitList: WaitList;
  before: WaitListEntry | null;
  after: WaitListEntry | null;
}

interface Waiter {
  readonly caller: Caller;
  readonly sinceMs: number;
  deadline: Deadline | null;
  /** The keys that have already been granted to this caller. */
  readonly held: string[];
  readonly entries: Set<WaitListEntry>;
  readonly begin: () => void;
  readonly reject: (error: unknown) => void;
  onAbort: (() => void) | null;
  isOver: boolean;
}

/**
 * The shared, empty wait list of all locked keys that have never had a waiter. It lets an
 * uncontended lock avoid an allocation.
 */
const UNCONTENDED: WaitList = Object.freeze({ first: null, last: null, succeededMs: 0 });

const WAITING_COUNT_MAX = 100_000;

export class KeyQueue {
  private readonly options: QueueOptions;
  private readonly waitLists = new Map<string, WaitList>();
  private waitingCount = 0;
  private heldBytes = 0;
  /** The waiters that have a deadline. */
  private readonly timed = new Set<Waiter>();
  private readonly deadlines: Deadlines;
  /** The waiters that have been granted all their keys and are about to start, in order. */
  private beginning: Waiter[] = [];
  private isBeginning = false;
  private observers: readonly LockObserver[] = [];

  constructor(options: QueueOptions) {
    this.options = options;
    this.deadlines = new Deadlines(options.time);
  }

  /** True if no key is locked. */
  get isIdle(): boolean {
    return this.waitLists.size === 0;
  }

  get lockedKeys(): readonly string[] {
    return [...this.waitLists.keys()];
  }

  isLocked(key: string): boolean {
    return this.waitLists.has(key);
  }

  /** Adds an observer, and returns a function that removes it. */
  observe(observer: LockObserver): () => void {
    this.observers = [...this.observers, observer];
    return () => {
      this.observers = this.observers.filter((other) => other !== observer);
    };
  }

  /**
   * Locks all of the keys if none of them is locked. After a success, the caller must call
   * {@link release}.
   *
   * @returns false if any of the keys is already locked
   */
  tryAcquire(keys: readonly string[]): boolean {
    for (const key of keys) if (this.waitLists.has(key)) return false;
    for (const key of keys) {
      this.waitLists.set(key, UNCONTENDED);
      for (const observer of this.observers) observer.onLocked(key);
    }
    return true;
  }

  private unlock(key: string): void {
    this.waitLists.delete(key);
    for (const observer of this.observers) observer.onUnlocked(key);
  }

  /**
   * Locks the keys, either immediately or once other callers have released them. After `begin`, the
   * caller must call {@link release}.
   *
   * @param keys The keys, without duplicates.
   * @param begin Called when the caller holds all keys. It must not throw.
   * @param reject Called instead if the wait fails. The error is definite: RINGLET_TIMEOUT,
   * RINGLET_ABORTED or RINGLET_OVERLOADED.
   */
  acquire(
    keys: readonly string[],
    caller: Caller,
    begin: () => void,
    reject: (error: unknown) => void,
  ): void {
    if (this.tryAcquire(keys)) begin();
    else this.wait(keys, caller, begin, reject);
  }

  /**
   * Unlocks the keys and starts the callers that were waiting for them.
   *
   * @param hasFailed True if the request failed in a way that suggests that the next one will fail
   * too (see {@link Caller.stallTimeoutMs}).
   */
  release(keys: readonly string[], hasFailed = false): void {
    for (const key of keys) {
      const waitList = this.waitLists.get(key)!;
      if (waitList === UNCONTENDED) {
        this.unlock(key);
        continue;
      }
      if (hasFailed) this.rejectStalled(waitList);
      else waitList.succeededMs = this.options.time.nowMs;
      this.grantToNext(key, waitList);
    }
    if (this.beginning.length > 0) this.beginNext();
  }

  /**
   * Takes a key from a caller with a deadline that holds it, but is still waiting for other keys. That caller
   * gets it back when it is released, which must happen without waiting for any of those other keys.
   *
   * @returns false if no such caller holds the key.
   */
  borrow(key: string): boolean {
    for (const waiter of this.timed) {
      const at = waiter.held.indexOf(key);
      if (at < 0) continue;
      waiter.held.splice(at, 1);
      waiter.entries.add(this.enqueue(key, waiter, true));
      return true;
    }
    return false;
  }

  /**
   * Runs `work` while holding the keys. It starts synchronously if none of them is locked.
   *
   * @param isFailure Returns true if an error of `work` counts as a failure for
   * {@link Caller.stallTimeoutMs}.
   * @throws {RingletError} the errors of {@link acquire}, and any error that `work` throws
   */
  async run<Result>(
    keys: readonly string[],
    caller: Caller,
    work: () => Promise<Result>,
    isFailure: (error: unknown) => boolean = () => false,
  ): Promise<Result> {
    const { bytes = 0 } = caller;
    const each = keys.length > 1 ? [...new Set(keys)] : keys;
    this.charge(caller);
    try {
      if (!this.tryAcquire(each)) await this.waitForKeys(each, caller);
      let hasFailed = false;
      try {
        return await work();
      } catch (error) {
        hasFailed = isFailure(error);
        throw error;
      } finally {
        this.release(each, hasFailed);
      }
    } finally {
      this.refund(bytes);
    }
  }

  /** Counts the memory of a caller until {@link refund}. Throws RINGLET_OVERLOADED at the limit. */
  charge(caller: Caller): void {
    const { bytes = 0 } = caller;
    if (!this.hasRoom(bytes)) throw withCaller(this.overload(caller));
    this.heldBytes += bytes;
  }

  refund(bytes: number): void {
    this.heldBytes -= bytes;
  }

  private async waitForKeys(keys: readonly string[], caller: Caller): Promise<void> {
    // `run` has already counted the caller's bytes, so the wait must not count them again.
    const waiter = { ...caller, bytes: 0 };
    try {
      await new Promise<void>((begin, reject) => this.wait(keys, waiter, begin, reject));
    } catch (error) {
      throw withCaller(error);
    }
  }

  private wait(
    keys: readonly string[],
    caller: Caller,
    begin: () => void,
    reject: (error: unknown) => void,
  ): void {
    const { operation, endMs = Number.POSITIVE_INFINITY, signal, bytes = 0 } = caller;
    if (signal?.aborted === true) {
      reject(abortError(callName(operation), signal, true));
      return;
    }
    const { waitingCountMax = WAITING_COUNT_MAX, time } = this.options;
    if (this.waitingCount >= waitingCountMax || !this.hasRoom(bytes)) {
      reject(this.overload(caller));
      return;
    }
    const waiter: Waiter = {
      caller,
      sinceMs: time.nowMs,
      deadline: null,
      held: [],
      entries: new Set(),
      begin,
      reject,
      onAbort: null,
      isOver: false,
    };
    for (const key of keys) {
      if (this.tryAcquire([key])) waiter.held.push(key);
      else waiter.entries.add(this.enqueue(key, waiter, false));
    }
    this.waitingCount++;
    this.heldBytes += bytes;
    if (signal) {
      waiter.onAbort = () => {
        this.reject(waiter, abortError(callName(operation), signal, true));
        this.beginNext();
      };
      addAbortListener(signal, waiter.onAbort);
    }
    if (endMs === Number.POSITIVE_INFINITY) return;
    this.timed.add(waiter);
    waiter.deadline = this.deadlines.add(endMs, () => this.rejectExpired(waiter));
  }

  private enqueue(key: string, waiter: Waiter, isRequeued: boolean): WaitListEntry {
    let waitList = this.waitLists.get(key)!;
    if (waitList === UNCONTENDED) {
      waitList = { ...UNCONTENDED };
      this.waitLists.set(key, waitList);
    }
    let after = isRequeued || waiter.caller.skipsQueue === true ? waitList.first : null;
    while (isRequeued && after?.waiter.caller.skipsQueue === true) after = after.after;
    const before = after === null ? waitList.last : after.before;
    const entry: WaitListEntry = { key, waiter, waitList, before, after };
    if (before === null) waitList.first = entry;
    else before.after = entry;
    if (after === null) waitList.last = entry;
    else after.before = entry;
    return entry;
  }

  private dequeue(entry: WaitListEntry): void {
    const { waiter, waitList, before, after } = entry;
    if (before === null) waitList.first = after;
    else before.after = after;
    if (after === null) waitList.last = before;
    else after.before = before;
    waiter.entries.delete(entry);
  }

  /** Grants a key to the next waiter, or unlocks it if there is none. */
  private grantToNext(key: string, { first }: WaitList): void {
    if (first === null) {
      this.unlock(key);
      return;
    }
    const { waiter } = first;
    this.dequeue(first);
    waiter.held.push(key);
    if (waiter.entries.size > 0) return;
    this.endWait(waiter);
    this.beginning.push(waiter);
  }

  private beginNext(): void {
    // A caller may release its keys from within `begin`. The outer loop then starts the next
    // callers, which avoids deep recursion.
    if (this.isBeginning) return;
    this.isBeginning = true;
    for (let index = 0; index < this.beginning.length; index++) this.beginning[index]!.begin();
    this.beginning = [];
    this.isBeginning = false;
  }

  private endWait(waiter: Waiter): void {
    const { signal, bytes = 0 } = waiter.caller;
    waiter.isOver = true;
    this.waitingCount--;
    this.heldBytes -= bytes;
    this.timed.delete(waiter);
    this.deadlines.cancel(waiter.deadline);
    if (waiter.onAbort !== null) removeAbortListener(signal, waiter.onAbort);
  }

  /**
   * Fails a waiter and passes on the keys that it holds. Call {@link beginNext} afterward, because
   * other waiters may now hold all their keys.
   */
  private reject(waiter: Waiter, error: unknown): void {
    if (waiter.isOver) return;
    this.endWait(waiter);
    for (const entry of waiter.entries) this.dequeue(entry);
    for (const key of waiter.held) this.grantToNext(key, this.waitLists.get(key)!);
    waiter.reject(error);
  }

  /**
   * Fails the waiters of a key whose stall timeout has expired. Otherwise, each of them would start
   * and time out in turn.
   */
  private rejectStalled(waitList: WaitList): void {
    const { nowMs } = this.options.time;
    for (let entry = waitList.first; entry !== null; entry = entry.after) {
      const { waiter } = entry;
      const { operation, stallTimeoutMs = Number.POSITIVE_INFINITY } = waiter.caller;
      if (nowMs - Math.max(waiter.sinceMs, waitList.succeededMs) < stallTimeoutMs) continue;
      const problem = `${callName(operation)}: timed out waiting for earlier requests on the same key, which got no response`;
      const advice = 'Check `cluster.stats()` for slow or unreachable nodes, then retry.';
      this.reject(waiter, new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }));
    }
  }

  private rejectExpired(waiter: Waiter): void {
    const problem = `${callName(waiter.caller.operation)}: timed out waiting for earlier requests on the same key to finish`;
    const advice = 'Retry with a larger `timeoutMs`, or make fewer concurrent changes to one key.';
    this.reject(waiter, new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }));
    this.beginNext();
  }

  /**
   * Returns true if a request of this size fits in the memory limit. An empty request always fits,
   * and so does any request while no memory is held.
   */
  private hasRoom(bytes: number): boolean {
    const { bytesMax = Number.POSITIVE_INFINITY } = this.options;
    return bytes === 0 || this.heldBytes === 0 || this.heldBytes + bytes <= bytesMax;
  }

  private overload({ operation, bytes = 0 }: Caller): RingletError {
    const cause = this.hasRoom(bytes)
      ? `${this.waitingCount} requests are already waiting for earlier requests on the same keys`
      : `pending writes already hold ${this.heldBytes} bytes of values`;
    const problem = `${callName(operation)}: the request queue is full, because ${cause}`;
    return new RingletError('RINGLET_OVERLOADED', problem, {
      advice: 'Await earlier requests before you start more, then retry.',
    });
  }
}
