/**
 * Takes changes from the lock queue one at a time, decides them in order, and stores them with combined
 * writes. A write is sent when the next change cannot join it or is slow to decide, for example because
 * its callback runs in a busy process.
 *
 * Invariants:
 *
 * 1. At most one write of the batch is in flight.
 * 2. A decision is used only if every value that it saw is durable or part of the same write.
 * 3. The batch holds only the locks of the changes in its write and of the one that it is deciding. All
 *    others stay in the queue, so a stalled change blocks only the keys that it would block alone.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { Alarm } from '../../core/base/alarm.ts';
import { run, type Steps, sleep, Task } from '../../core/base/steps.ts';
import { BatchItems, type BatchItemsOptions } from './batch-items.ts';
import { CombinedWrite, type CombinedWriteOptions, type DecidedChange } from './combined-write.ts';
import type { Prefetcher, PrefetcherOptions } from './prefetcher.ts';
import { WaitingChange } from './waiting-change.ts';

export interface ChangeBatchOptions
  extends BatchItemsOptions,
    CombinedWriteOptions,
    Pick<PrefetcherOptions, 'queue' | 'mayBeInDoubt'> {}

/** How long a batch decides changes before it stores them, or at least yields to the event loop. */
const SLICE_MS = 10;
const SLICE_CHANGE_COUNT_MAX = 2048;
/** A decided change waits for later ones for at most this fraction of its remaining time. */
const WAIT_FRACTION_MAX = 0.125;

export class ChangeBatch {
  private readonly options: ChangeBatchOptions;
  private readonly first: WaitingChange;
  private readonly prefetcher: Prefetcher;
  private readonly deadlines: Alarm;
  private readonly items: BatchItems;
  private readonly held = new Set<RecordKey>();
  /** The held keys whose next waiter may be able to join. */
  private readonly unchecked: RecordKey[] = [];
  private readonly signals = new Set<AbortSignal>();
  private write: CombinedWrite;
  /** The change that has left the queue, but is not part of the write yet. */
  private current: WaitingChange | null = null;
  private deciding: Task<DecidedChange> | null = null;
  private sliceEndMs = 0;
  private sliceChangeCount = 0;
  private readonly sliceAlarm: Alarm;

  /**
   * @param first A change that holds its locks.
   * @param deadlines An alarm that calls {@link rejectAbandoned}.
   */
  constructor(
    options: ChangeBatchOptions,
    first: WaitingChange,
    prefetcher: Prefetcher,
    deadlines: Alarm,
  ) {
    this.options = options;
    this.first = first;
    this.prefetcher = prefetcher;
    this.deadlines = deadlines;
    this.items = new BatchItems(options);
    this.write = new CombinedWrite(options);
    this.sliceAlarm = new Alarm(options.time, () => this.deciding?.wake());
  }

  /** Gives every member its outcome or returns it to the queue, and releases all locks. */
  *apply(): Steps<void> {
    const { time } = this.options;
    this.startSlice();
    this.admit(this.first);
    while (this.current !== null) {
      const { keys } = this.current.request;
      if (!(yield* this.decide(this.current))) break;
      if (++this.sliceChangeCount < SLICE_CHANGE_COUNT_MAX && time.nowMs < this.sliceEndMs)
        this.admitNext();
      // Changes that write nothing never wait for a node, so they could starve the event loop.
      else if (this.write.isEmpty) yield* sleep(time, 0);
      this.releaseUnused(keys);
    }
    yield* this.flush();
  }

  /** Fails the members that are aborted or late, and sets the alarm for the others. */
  readonly rejectAbandoned = (): void => {
    const { nowMs } = this.options.time;
    for (const change of [...this.write.members, this.current]) {
      change?.rejectIfAbandoned(nowMs);
      if (change?.isSettled === false) this.deadlines.set(change.endMs);
    }
  };

  private startSlice(): void {
    this.prefetcher.start();
    this.sliceEndMs = this.options.time.nowMs + SLICE_MS;
    this.sliceChangeCount = 0;
  }

  /** Takes a change that waits only for this batch, if there is one. */
  private admitNext(): void {
    const { queue, mayBeInDoubt } = this.options;
    if (this.write.isExclusive) return;
    while (this.unchecked.length > 0) {
      const key = this.unchecked.shift()!;
      const next = queue.nextOf(key, this.held);
      if (!this.first.combinesWith(next)) continue;
      // Resolving a write needs the item's lock throughout, but `flush` may requeue the change.
      const hasToResolve = next.request.locations.some(
        (location) => !this.items.has(location.recordKey) && mayBeInDoubt(location),
      );
      if (hasToResolve && !this.write.isEmpty) continue;
      queue.takeOver(key);
      this.admit(next);
      return;
    }
  }

  private admit(change: WaitingChange): void {
    const { signal, endMs, request } = change;
    this.current = change;
    for (const key of request.keys) {
      this.held.add(key);
      this.unchecked.push(key);
    }
    this.deadlines.set(endMs);
    if (signal === null || this.signals.has(signal)) return;
    this.signals.add(signal);
    signal.addEventListener('abort', this.rejectAbandoned);
  }

  /** Decides a change and adds it to the write. Returns false if an earlier write ended the batch. */
  private *decide(change: WaitingChange): Steps<boolean> {
    const { time } = this.options;
    const { write } = this;
    const startMs = time.nowMs;
    change.rejectIfAbandoned(startMs);
    const task = new Task(this.items.decide(change, this.prefetcher.remove(change.request)));
    // A synchronous callback cannot be interrupted, but it must not make earlier changes time out.
    const blockedMs = time.nowMs - startMs;
    if (blockedMs > SLICE_MS) write.extendDeadlines(blockedMs);
    this.deciding = task;
    while (!task.isDone && !write.isEmpty && time.nowMs < this.sliceEndMs) {
      this.sliceAlarm.set(this.sliceEndMs);
      yield* task.waitUntilWoken();
    }
    if (!task.isDone || !write.accepts(task.result)) {
      if (!(yield* this.flush())) return false;
      yield* this.serveReads(change.request.keys);
      yield* task.join();
      this.startSlice();
    }
    this.deciding = null;
    this.current = null;
    if (change.isSettled) return true;
    this.items.apply(task.result);
    this.write.add(task.result);
    const { nowMs } = time;
    this.sliceEndMs = Math.min(this.sliceEndMs, nowMs + (change.endMs - nowMs) * WAIT_FRACTION_MAX);
    return true;
  }

  /**
   * Stores the write, and releases all locks that the current change does not need. If that does not
   * succeed, it returns false, and every change without an outcome returns to the queue.
   */
  private *flush(): Steps<boolean> {
    const { write, current } = this;
    const isStored = write.isEmpty || (yield* write.commit());
    this.write = new CombinedWrite(this.options);
    if (!isStored) {
      this.items.close();
      this.current = null;
      if (current !== null) this.requeue(current, this.deciding);
      for (const change of write.members.reverse()) this.requeue(change, null);
    }
    for (const signal of this.signals) {
      if (signal === this.current?.signal) continue;
      signal.removeEventListener('abort', this.rejectAbandoned);
      this.signals.delete(signal);
    }
    this.unchecked.splice(0, this.unchecked.length, ...(this.current?.request.keys ?? []));
    this.releaseUnused([...this.held]);
    return isStored;
  }

  /** Lets a change run again without others, once its obsolete decision has finished. */
  private requeue(change: WaitingChange, obsolete: Task<unknown> | null): void {
    if (change.isSettled) return;
    change.isCombinable = false;
    const resume = () => change.continueAlone();
    const begin = obsolete === null ? resume : () => run(obsolete.join(), resume, resume);
    this.options.queue.requeue(change.request.keys, change, begin, (error) => change.reject(error));
  }

  /** Serves the reads that waited for the last write, because they precede the current change. */
  private *serveReads(keys: readonly RecordKey[]): Steps<void> {
    const { queue } = this.options;
    for (const key of keys) {
      while (this.items.has(key)) {
        const next = queue.nextOf(key, this.held);
        if (!(next instanceof WaitingChange && next.skipsQueue)) break;
        queue.takeOver(key);
        this.write.add(yield* this.items.decide(next, undefined));
      }
    }
  }

  private releaseUnused(keys: readonly RecordKey[]): void {
    const { write, current } = this;
    const unused = keys.filter((key) => !write.uses(key) && !current?.request.keys.includes(key));
    if (unused.length === 0) return;
    for (const key of unused) this.held.delete(key);
    this.items.discard(unused);
    this.options.queue.release(unused);
  }
}
