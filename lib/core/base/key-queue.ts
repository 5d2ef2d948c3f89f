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
interface Line {
  first: LineEntry | null;
  last: LineEntry | null;
  /** When one of its requests succeeded while others waited; 0 if never. */
  succeededMs: number;
}

/**
 * A caller in the line of a key that it does not have yet. The entries of a line are linked, because one
 * may leave from anywhere, and an array or a Set becomes slow when thousands leave at its front.
 */
interface LineEntry {
  readonly waiting: Waiting;
  readonly line: Line;
  before: LineEntry | null;
  after: LineEntry | null;
}

interface Waiting {
  readonly caller: Caller;
  readonly sinceMs: number;
  readonly endMs: number;
  /** Keys that it has already. */
  readonly held: string[];
  readonly entries: Set<LineEntry>;
  readonly begin: () => void;
  readonly refuse: (error: unknown) => void;
  onAbort: (() => void) | null;
  isOver: boolean;
}

/**
 * The line of every key that nobody has had to wait for. So taking a free key costs no
 * memory.
 */
const ALONE: Line = Object.freeze({ first: null, last: null, succeededMs: 0 });

const WAITING_COUNT_MAX = 100_000;

/** With more deadlines there is more time between two looks at them, so that looking takes little of it. */
const LOOKED_AT_PER_MS = 1000;

export class KeyQueue {
  private readonly options: QueueOptions;
  private readonly lines = new Map<string, Line>();
  private waitingCount = 0;
  private heldBytes = 0;
  /** The callers with a deadline. One alarm serves all, which costs less than a timer for each: most end long before. */
  private readonly timed = new Set<Waiting>();
  private readonly alarm: Alarm;
  /** Callers that have got their keys, in the order in which they begin. */
  private beginning: Waiting[] = [];
  private isBeginning = false;

  constructor(options: QueueOptions) {
    this.options = options;
    this.alarm = new Alarm(options.time, () => this.refuseLate());
  }

  /** Nobody has a key. */
  get isIdle(): boolean {
    return this.lines.size === 0;
  }

  get takenKeys(): readonly string[] {
    return [...this.lines.keys()];
  }

  isTaken(key: string): boolean {
    return this.lines.has(key);
  }

  /**
   * Takes keys if all of them are free. {@link free} must follow then.
   *
   * @returns false if somebody has one of them
   */
  takeFree(keys: readonly string[]): boolean {
    for (const key of keys) if (this.lines.has(key)) return false;
    for (const key of keys) this.lines.set(key, ALONE);
    return true;
  }

  /**
   * Takes keys, at once or when others have freed them. {@link free} must follow.
   *
   * @param keys Each of them once.
   * @param begin Called when the caller has all keys. It must not throw.
   * @param refuse Called instead if the wait ends without them. The error is definite: RINGLET_TIMEOUT,
   * RINGLET_ABORTED or RINGLET_OVERLOADED.
   */
  take(
    keys: readonly string[],
    caller: Caller,
    begin: () => void,
    refuse: (error: unknown) => void,
  ): void {
    if (this.takeFree(keys)) begin();
    else this.wait(keys, caller, begin, refuse);
  }

  /**
   * Frees keys, and begins what waits for them.
   *
   * @param hasFailed The request had no success, and the next one may have none either: see
   * {@link Caller.patienceMs}.
   */
  free(keys: readonly string[], hasFailed = false): void {
    for (const key of keys) {
      const line = this.lines.get(key)!;
      if (line === ALONE) {
        this.lines.delete(key);
        continue;
      }
      if (hasFailed) this.refuseImpatient(line);
      else line.succeededMs = this.options.time.nowMs;
      this.passOn(key, line);
    }
    if (this.beginning.length > 0) this.beginNext();
  }

  /**
   * Does some work while the caller has keys. It begins at once if they are free.
   *
   * @param isFailure Whether an error of `work` is one that {@link Caller.patienceMs} is about.
   * @throws {RingletError} as {@link take}, and what `work` throws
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
      if (!this.takeFree(each)) await this.waited(each, caller);
      let hasFailed = false;
      try {
        return await work();
      } catch (error) {
        hasFailed = isFailure(error);
        throw error;
      } finally {
        this.free(each, hasFailed);
      }
    } finally {
      this.heldBytes -= bytes;
    }
  }

  private async waited(keys: readonly string[], caller: Caller): Promise<void> {
    // Its bytes are counted already.
    const waiter = { ...caller, bytes: 0 };
    try {
      await new Promise<void>((begin, refuse) => this.wait(keys, waiter, begin, refuse));
    } catch (error) {
      throw withCaller(error);
    }
  }

  private wait(
    keys: readonly string[],
    caller: Caller,
    begin: () => void,
    refuse: (error: unknown) => void,
  ): void {
    const { operation, endMs = Number.POSITIVE_INFINITY, signal, bytes = 0 } = caller;
    if (signal?.aborted === true) {
      refuse(abortError(callName(operation), signal, true));
      return;
    }
    const { waitingCountMax = WAITING_COUNT_MAX, time } = this.options;
    if (this.waitingCount >= waitingCountMax || !this.hasRoom(bytes)) {
      refuse(this.overload(caller));
      return;
    }
    const waiting: Waiting = {
      caller,
      sinceMs: time.nowMs,
      endMs,
      held: [],
      entries: new Set(),
      begin,
      refuse,
      onAbort: null,
      isOver: false,
    };
    for (const key of keys) {
      if (this.takeFree([key])) waiting.held.push(key);
      else waiting.entries.add(this.standInLine(key, waiting));
    }
    this.waitingCount++;
    this.heldBytes += bytes;
    if (signal) {
      waiting.onAbort = () => {
        this.refuse(waiting, abortError(callName(operation), signal, true));
        this.beginNext();
      };
      signal.addEventListener('abort', waiting.onAbort);
    }
    if (endMs !== Number.POSITIVE_INFINITY) this.timed.add(waiting);
    this.alarm.set(endMs);
  }

  private standInLine(key: string, waiting: Waiting): LineEntry {
    let line = this.lines.get(key)!;
    if (line === ALONE) {
      line = { ...ALONE };
      this.lines.set(key, line);
    }
    const entry: LineEntry = { waiting, line, before: line.last, after: null };
    if (line.last === null) line.first = entry;
    else line.last.after = entry;
    line.last = entry;
    return entry;
  }

  private leaveLine(entry: LineEntry): void {
    const { waiting, line, before, after } = entry;
    if (before === null) line.first = after;
    else before.after = after;
    if (after === null) line.last = before;
    else after.before = before;
    waiting.entries.delete(entry);
  }

  /** Gives a key to the caller that is next, if there is one. */
  private passOn(key: string, { first }: Line): void {
    if (first === null) {
      this.lines.delete(key);
      return;
    }
    const { waiting } = first;
    this.leaveLine(first);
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

  private endWait(waiting: Waiting): void {
    const { signal, bytes = 0 } = waiting.caller;
    waiting.isOver = true;
    this.waitingCount--;
    this.heldBytes -= bytes;
    this.timed.delete(waiting);
    if (waiting.onAbort !== null) signal!.removeEventListener('abort', waiting.onAbort);
  }

  /** Call {@link beginNext} afterwards: another request may be next. */
  private refuse(waiting: Waiting, error: unknown): void {
    if (waiting.isOver) return;
    this.endWait(waiting);
    for (const entry of waiting.entries) this.leaveLine(entry);
    for (const key of waiting.held) this.passOn(key, this.lines.get(key)!);
    waiting.refuse(error);
  }

  /** Otherwise each of them would begin and fail, one after the other. */
  private refuseImpatient(line: Line): void {
    const { nowMs } = this.options.time;
    for (let entry = line.first; entry !== null; entry = entry.after) {
      const { waiting } = entry;
      const { operation, patienceMs = Number.POSITIVE_INFINITY } = waiting.caller;
      if (nowMs - Math.max(waiting.sinceMs, line.succeededMs) < patienceMs) continue;
      const problem = `${callName(operation)}: timed out waiting for earlier requests on the same key, which got no response`;
      const advice = 'Check `cluster.stats()` for slow or unreachable nodes, then retry.';
      this.refuse(
        waiting,
        new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }),
      );
    }
  }

  private refuseLate(): void {
    const { nowMs } = this.options.time;
    const late: Waiting[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const waiting of this.timed) {
      if (waiting.endMs <= nowMs) late.push(waiting);
      else nextMs = Math.min(nextMs, waiting.endMs);
    }
    this.alarm.set(Math.max(nextMs, nowMs + (this.timed.size - late.length) / LOOKED_AT_PER_MS));
    for (const waiting of late) {
      const problem = `${callName(waiting.caller.operation)}: timed out waiting for earlier requests on the same key to finish`;
      const advice =
        'Retry with a larger `timeoutMs`, or make fewer concurrent changes to one key.';
      this.refuse(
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
