/**
 * Lets callers have a key one after the other.
 *
 * Invariants:
 * 1. A key goes to its callers in the order in which they asked.
 * 2. A caller that asks for several keys stands in all their lines at once. So no two wait for each other.
 * 3. A caller that waits has done nothing yet, so an error that ends the wait is definite.
 */
import { abortError, RingletError, withCaller } from '../errors.ts';
import { Alarm } from './alarm.ts';
import { callName } from './check.ts';
import type { StepTiming } from './time.ts';

/** A request that wants keys, and how long it waits for them. */
export interface Caller {
  /** Names the caller's request in errors. */
  readonly operation: string;
  /** When the wait ends, by the clock of the queue. @default never */
  readonly endMs?: number;
  /**
   * The wait also ends when a request before it has failed, and none has succeeded for this long.
   *
   * @default Infinity
   */
  readonly patienceMs?: number;
  readonly signal?: AbortSignal | null;
  /** Memory that the request holds. @default 0 */
  readonly bytes?: number;
}

interface QueueOptions {
  readonly time: StepTiming;
  /** The most callers that may wait, over all keys. @default 100,000 */
  readonly waitingCountMax?: number;
  /** Memory of all callers that wait, and of those in {@link KeyQueue.run}. @default Infinity */
  readonly bytesMax?: number;
}

/** The requests that wait for a key which another one has. */
interface WaitList {
  first: WaitListEntry | null;
  last: WaitListEntry | null;
  /** When one of its requests succeeded while others waited; 0 if never. */
  succeededMs: number;
}

/**
 * A caller in the line of a key that it does not have yet. The entries of a line are linked, because one
 * may leave from anywhere, and an array or a Set becomes slow when thousands leave at its front.
 */
interface WaitListEntry {
  readonly waiting: Waiter;
  readonly waitList: WaitList;
  before: WaitListEntry | null;
  after: WaitListEntry | null;
}

interface Waiter {
  readonly caller: Caller;
  readonly sinceMs: number;
  readonly endMs: number;
  /** Keys that it has already. */
  readonly held: string[];
  readonly entries: Set<WaitListEntry>;
  readonly begin: () => void;
  readonly reject: (error: unknown) => void;
  onAbort: (() => void) | null;
  isOver: boolean;
}

/**
 * The line of every key that nobody has had to wait for. So taking a free key costs no
 * memory.
 */
const UNCONTENDED: WaitList = Object.freeze({ first: null, last: null, succeededMs: 0 });

const WAITING_COUNT_MAX = 100_000;

/** With more deadlines there is more time between two looks at them, so that looking takes little of it. */
const DEADLINE_CHECKS_PER_MS = 1000;

export class KeyQueue {
  private readonly options: QueueOptions;
  private readonly waitLists = new Map<string, WaitList>();
  private waitingCount = 0;
  private heldBytes = 0;
  /** The callers with a deadline. One alarm serves all, which costs less than a timer for each: most end long before. */
  private readonly timed = new Set<Waiter>();
  private readonly alarm: Alarm;
  /** Callers that have got their keys, in the order in which they begin. */
  private beginning: Waiter[] = [];
  private isBeginning = false;

  constructor(options: QueueOptions) {
    this.options = options;
    this.alarm = new Alarm(options.time, () => this.rejectExpired());
  }

  /** Nobody has a key. */
  get isIdle(): boolean {
    return this.waitLists.size === 0;
  }

  get lockedKeys(): readonly string[] {
    return [...this.waitLists.keys()];
  }

  isLocked(key: string): boolean {
    return this.waitLists.has(key);
  }

  /**
   * Takes keys if all of them are free. {@link release} must follow then.
   *
   * @returns false if somebody has one of them
   */
  tryAcquire(keys: readonly string[]): boolean {
    for (const key of keys) if (this.waitLists.has(key)) return false;
    for (const key of keys) this.waitLists.set(key, UNCONTENDED);
    return true;
  }

  /**
   * Takes keys, at once or when others have freed them. {@link release} must follow.
   *
   * @param keys Each of them once.
   * @param begin Called when the caller has all keys. It must not throw.
   * @param reject Called instead if the wait ends without them. The error is definite: RINGLET_TIMEOUT,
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
   * Frees keys, and begins what waits for them.
   *
   * @param hasFailed The request had no success, and the next one may have none either: see
   * {@link Caller.patienceMs}.
   */
  release(keys: readonly string[], hasFailed = false): void {
    for (const key of keys) {
      const waitList = this.waitLists.get(key)!;
      if (waitList === UNCONTENDED) {
        this.waitLists.delete(key);
        continue;
      }
      if (hasFailed) this.rejectStalled(waitList);
      else waitList.succeededMs = this.options.time.nowMs;
      this.grantToNext(key, waitList);
    }
    if (this.beginning.length > 0) this.beginNext();
  }

  /**
   * Does some work while the caller has keys. It begins at once if they are free.
   *
   * @param isFailure Whether an error of `work` is one that {@link Caller.patienceMs} is about.
   * @throws {RingletError} as {@link acquire}, and what `work` throws
   */
  async run<Result>(
    keys: readonly string[],
    caller: Caller,
    work: () => Promise<Result>,
    isFailure: (error: unknown) => boolean = () => false,
  ): Promise<Result> {
    const { bytes = 0 } = caller;
    const each = keys.length > 1 ? [...new Set(keys)] : keys;
    if (!this.hasRoom(bytes)) throw withCaller(this.overload(caller));
    this.heldBytes += bytes;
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
      this.heldBytes -= bytes;
    }
  }

  private async waitForKeys(keys: readonly string[], caller: Caller): Promise<void> {
    // Its bytes are counted already.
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
    const waiting: Waiter = {
      caller,
      sinceMs: time.nowMs,
      endMs,
      held: [],
      entries: new Set(),
      begin,
      reject,
      onAbort: null,
      isOver: false,
    };
    for (const key of keys) {
      if (this.tryAcquire([key])) waiting.held.push(key);
      else waiting.entries.add(this.enqueue(key, waiting));
    }
    this.waitingCount++;
    this.heldBytes += bytes;
    if (signal) {
      waiting.onAbort = () => {
        this.reject(waiting, abortError(callName(operation), signal, true));
        this.beginNext();
      };
      signal.addEventListener('abort', waiting.onAbort);
    }
    if (endMs !== Number.POSITIVE_INFINITY) this.timed.add(waiting);
    this.alarm.set(endMs);
  }

  private enqueue(key: string, waiting: Waiter): WaitListEntry {
    let waitList = this.waitLists.get(key)!;
    if (waitList === UNCONTENDED) {
      waitList = { ...UNCONTENDED };
      this.waitLists.set(key, waitList);
    }
    const entry: WaitListEntry = { waiting, waitList, before: waitList.last, after: null };
    if (waitList.last === null) waitList.first = entry;
    else waitList.last.after = entry;
    waitList.last = entry;
    return entry;
  }

  private dequeue(entry: WaitListEntry): void {
    const { waiting, waitList, before, after } = entry;
    if (before === null) waitList.first = after;
    else before.after = after;
    if (after === null) waitList.last = before;
    else after.before = before;
    waiting.entries.delete(entry);
  }

  /** Gives a key to the caller that is next, if there is one. */
  private grantToNext(key: string, { first }: WaitList): void {
    if (first === null) {
      this.waitLists.delete(key);
      return;
    }
    const { waiting } = first;
    this.dequeue(first);
    waiting.held.push(key);
    if (waiting.entries.size > 0) return;
    this.endWait(waiting);
    this.beginning.push(waiting);
  }

  private beginNext(): void {
    // One that begins may free its keys before it returns. The next ones wait for this loop, not in its stack.
    if (this.isBeginning) return;
    this.isBeginning = true;
    for (let index = 0; index < this.beginning.length; index++) this.beginning[index]!.begin();
    this.beginning = [];
    this.isBeginning = false;
  }

  private endWait(waiting: Waiter): void {
    const { signal, bytes = 0 } = waiting.caller;
    waiting.isOver = true;
    this.waitingCount--;
    this.heldBytes -= bytes;
    this.timed.delete(waiting);
    if (waiting.onAbort !== null) signal!.removeEventListener('abort', waiting.onAbort);
  }

  /** Call {@link beginNext} afterwards: another request may be next. */
  private reject(waiting: Waiter, error: unknown): void {
    if (waiting.isOver) return;
    this.endWait(waiting);
    for (const entry of waiting.entries) this.dequeue(entry);
    for (const key of waiting.held) this.grantToNext(key, this.waitLists.get(key)!);
    waiting.reject(error);
  }

  /** Otherwise each of them would begin and fail, one after the other. */
  private rejectStalled(waitList: WaitList): void {
    const { nowMs } = this.options.time;
    for (let entry = waitList.first; entry !== null; entry = entry.after) {
      const { waiting } = entry;
      const { operation, patienceMs = Number.POSITIVE_INFINITY } = waiting.caller;
      if (nowMs - Math.max(waiting.sinceMs, waitList.succeededMs) < patienceMs) continue;
      const problem = `${callName(operation)}: timed out waiting for earlier requests on the same key, which got no response`;
      const advice = 'Check `cluster.stats()` for slow or unreachable nodes, then retry.';
      this.reject(
        waiting,
        new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }),
      );
    }
  }

  private rejectExpired(): void {
    const { nowMs } = this.options.time;
    const late: Waiter[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const waiting of this.timed) {
      if (waiting.endMs <= nowMs) late.push(waiting);
      else nextMs = Math.min(nextMs, waiting.endMs);
    }
    this.alarm.set(
      Math.max(nextMs, nowMs + (this.timed.size - late.length) / DEADLINE_CHECKS_PER_MS),
    );
    for (const waiting of late) {
      const problem = `${callName(waiting.caller.operation)}: timed out waiting for earlier requests on the same key to finish`;
      const advice =
        'Retry with a larger `timeoutMs`, or make fewer concurrent changes to one key.';
      this.reject(
        waiting,
        new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }),
      );
    }
    this.beginNext();
  }

  /** A request without bytes always has room, and so has any request if no other holds bytes. */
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
