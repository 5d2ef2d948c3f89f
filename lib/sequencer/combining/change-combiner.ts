/**
 * Write combining for hot keys. When a waiting change gets its locks and others wait directly behind
 * it, it starts a batch (`change-batch.ts`), which stores only the last value of each item. A change
 * never waits for others to arrive, and an uncontended change does not pass through here.
 *
 * Invariant: a batch has the changes of each key in the order of that key's queue.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { Alarm } from '../../core/base/alarm.ts';
import { run, type Steps, wait } from '../../core/base/steps.ts';
import { ChangeBatch, type ChangeBatchOptions } from './change-batch.ts';
import { Prefetcher, type PrefetcherOptions } from './prefetcher.ts';
import { type ChangeRequest, WaitingChange } from './waiting-change.ts';

type CombinerOptions = ChangeBatchOptions & PrefetcherOptions;

export class ChangeCombiner {
  private readonly options: CombinerOptions;
  private readonly running = new Set<ChangeBatch>();
  /** Enforces the deadlines of the changes that batches have taken from the lock queue. */
  private readonly deadlines: Alarm;
  private readonly prefetcher: Prefetcher;

  constructor(options: CombinerOptions) {
    this.options = options;
    this.prefetcher = new Prefetcher(options);
    this.deadlines = new Alarm(options.time, () => {
      for (const batch of this.running) batch.rejectAbandoned();
    });
  }

  /**
   * Waits for the locks of a change, and applies it in a batch if other changes are waiting too.
   *
   * @returns The sequence number of each item after the change, or `null` if it was not combined.
   * The caller then holds the locks, and must apply the change and release them.
   */
  lockOrApply(request: ChangeRequest): Steps<readonly number[] | null> {
    return wait((onDone, onFailed) => {
      const { queue } = this.options;
      const change = new WaitingChange(request, onDone, onFailed);
      if (this.options.indexes.lacksConstraint(request.settings)) change.isCombinable = false;
      const begin = () => {
        const held = new Set(request.keys);
        if (
          change.isCombinable &&
          request.keys.some((key) => change.combinesWith(queue.nextOf(key, held)))
        ) {
          this.start(change);
        } else {
          this.prefetcher.remove(request);
          change.continueAlone();
        }
      };
      if (change.isCombinable) this.prefetcher.add(request);
      queue.acquire(request.keys, change, begin, (error) => {
        this.prefetcher.remove(request);
        onFailed(error);
      });
    });
  }

  /** Takes the lock of a key from a change that has not started. The caller must release it. */
  borrow(key: RecordKey): boolean {
    const lender = this.options.queue.borrow(key);
    // The borrower may write the item, so the lender must read it again.
    if (lender instanceof WaitingChange) this.prefetcher.remove(lender.request);
    return lender !== null;
  }

  private start(first: WaitingChange): void {
    const batch = new ChangeBatch(this.options, first, this.prefetcher, this.deadlines);
    const fail = (error: unknown) => {
      // A batch passes all expected errors to its members, so this one is a bug.
      throw error;
    };
    this.running.add(batch);
    run(batch.apply(), () => this.running.delete(batch), fail);
  }
}
