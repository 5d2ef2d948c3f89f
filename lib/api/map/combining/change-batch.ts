/**
 * Applies a batch of changes in order, while it holds the locks of all their items. Normally one
 * combined write stores the whole batch. The changes so far are stored earlier if their values grow
 * too large or deciding takes too long, for example because a callback runs in a busy process.
 *
 * Invariants:
 *
 * 1. At most one write of the batch is in flight.
 * 2. A decision is used only if every value that it saw is durable or part of the same write.
 * 3. A key stays locked until the last member that uses it has finished.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, sleep, Task } from '../steps.ts';
import { BatchItems, type BatchItemsOptions } from './batch-items.ts';
import { CombinedWrite, type CombinedWriteOptions, type DecidedChange } from './combined-write.ts';
import type { WaitingChange } from './waiting-change.ts';

export interface ChangeBatchOptions extends BatchItemsOptions, CombinedWriteOptions {
  readonly queue: KeyQueue;
}

/** How long a batch decides changes before it stores them, or at least yields to the event loop. */
const SLICE_MS = 10;
/** A decided change waits for later ones for at most this fraction of its remaining time. */
const WAIT_FRACTION_MAX = 0.125;

export class ChangeBatch {
  private readonly options: ChangeBatchOptions;
  private readonly members: readonly WaitingChange[];
  private readonly isFull: boolean;
  private readonly items: BatchItems;
  /** For each key, the index of the last member that uses it. */
  private readonly lastUses = new Map<RecordKey, number>();
  /** The write for the members from `finishedCount` up to `decidedCount`. */
  private write: CombinedWrite;
  private finishedCount = 0;
  private decidedCount = 0;
  private sliceEndMs: number;
  private deciding: Task<DecidedChange> | null = null;
  private readonly alarm: Alarm;

  /** @param isFull True if more changes would have joined the batch without its size limit. */
  constructor(options: ChangeBatchOptions, members: readonly WaitingChange[], isFull: boolean) {
    this.options = options;
    this.members = members;
    this.isFull = isFull;
    members.forEach(({ request }, index) => {
      for (const key of request.keys) this.lastUses.set(key, index);
    });
    this.items = new BatchItems(options, this.lastUses.size > 1);
    this.write = new CombinedWrite(options);
    this.sliceEndMs = options.time.nowMs + SLICE_MS;
    this.alarm = new Alarm(options.time, () => this.deciding?.wake());
  }

  /** Gives every member its outcome, and releases all locks. */
  *apply(): Steps<void> {
    const { members } = this;
    const { time } = this.options;
    this.items.prefetch(members);
    while (this.finishedCount < members.length) {
      do yield* this.decideNext();
      while (this.decidedCount < members.length && time.nowMs < this.sliceEndMs);
      const { write } = this;
      // Changes that write nothing never wait for a node, so they could starve the event loop.
      const hasMore = this.isFull || this.decidedCount < members.length;
      if (write.isEmpty && hasMore) yield* sleep(time, 0);
      if (!(yield* this.flush())) this.items.discard(write.keys);
    }
  }

  /** Decides the next member and adds it to the write, unless it has to be decided again. */
  private *decideNext(): Steps<void> {
    const { time } = this.options;
    const { write } = this;
    const change = this.members[this.decidedCount]!;
    const startMs = time.nowMs;
    change.rejectIfAbandoned(startMs);
    const task = new Task(this.items.decide(change));
    // A synchronous callback cannot be interrupted, but it must not make earlier changes time out.
    const blockedMs = time.nowMs - startMs;
    if (blockedMs > SLICE_MS) write.extendDeadlines(blockedMs);
    this.deciding = task;
    while (!task.isDone && !write.isEmpty && time.nowMs < this.sliceEndMs) {
      this.alarm.set(this.sliceEndMs);
      yield* task.waitUntilWoken();
    }
    this.deciding = null;
    if (!task.isDone || !write.hasRoomFor(task.result)) {
      const isStored = yield* this.flush();
      yield* task.join();
      this.sliceEndMs = time.nowMs + SLICE_MS;
      if (!isStored) {
        this.items.discard(write.keys);
        return;
      }
    }
    this.decidedCount++;
    if (change.isSettled) return;
    this.items.apply(task.result);
    this.write.add(task.result);
    const { nowMs } = time;
    this.sliceEndMs = Math.min(this.sliceEndMs, nowMs + (change.endMs - nowMs) * WAIT_FRACTION_MAX);
  }

  /** Stores the decided changes, and starts a new slice. Returns false if that did not succeed. */
  private *flush(): Steps<boolean> {
    const outcome = this.write.isEmpty ? 'stored' : yield* this.write.commit();
    if (outcome === 'superseded') this.decidedCount = this.finishedCount;
    this.write = new CombinedWrite(this.options);
    const unused: RecordKey[] = [];
    for (; this.finishedCount < this.decidedCount; this.finishedCount++) {
      for (const key of this.members[this.finishedCount]!.request.keys) {
        if (this.lastUses.get(key) === this.finishedCount) unused.push(key);
      }
    }
    this.options.queue.release(unused);
    this.sliceEndMs = this.options.time.nowMs + SLICE_MS;
    return outcome === 'stored';
  }
}
