/**
 * Write combining for hot keys. When a waiting change gets its locks, the changes that wait directly
 * behind it join it in a batch (`change-batch.ts`), which stores only the last value of each item.
 * A change never waits for others to arrive, and an uncontended change does not pass through here.
 *
 * Invariant: a batch has the changes of each key in the order of that key's queue.
 */
import { Alarm } from '../../../core/base/alarm.ts';
import type { Caller } from '../../../core/base/key-queue.ts';
import { type Resume, resumeIn, run, type Scope, type Steps, wait } from '../steps.ts';
import { ChangeBatch, type ChangeBatchOptions } from './change-batch.ts';
import { COMBINED_BYTES_MAX } from './combined-write.ts';
import { type ChangeRequest, WaitingChange } from './waiting-change.ts';

const CHANGE_COUNT_MAX = 2048;
/** A batch locks no more items than the largest transaction. */
const KEY_COUNT_MAX = 256;

interface CombinerOptions extends ChangeBatchOptions {
  readonly traceScope: Scope<unknown> | undefined;
}

export class ChangeCombiner {
  private readonly options: CombinerOptions;
  /** The members of each running batch. The lock queue no longer enforces their deadlines. */
  private readonly running = new Set<readonly WaitingChange[]>();
  private readonly alarm: Alarm;

  constructor(options: CombinerOptions) {
    this.options = options;
    this.alarm = new Alarm(options.time, () => {
      for (const members of this.running) this.rejectAbandoned(members);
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
      const { traceScope } = this.options;
      const resume: Resume = traceScope ? resumeIn(traceScope) : (work) => work();
      const change = new WaitingChange(request, traceScope?.getStore(), onDone, onFailed);
      const begin = () => {
        const members = this.membersFrom(change);
        if (members.length === 1) onDone(null);
        else resume(() => this.start(members, resume));
      };
      this.options.queue.acquire(request.keys, change, begin, onFailed);
    });
  }

  /** Returns a change that holds its locks, followed by the changes that can join it. */
  private membersFrom(first: WaitingChange): readonly WaitingChange[] {
    const members = [first];
    if (!isCombinable(first.request)) return members;
    let { bytes } = first;
    this.options.queue.absorb(first.request.keys, (caller: Caller, keyCount: number) => {
      if (!(caller instanceof WaitingChange) || !isCombinable(caller.request)) return false;
      if (!haveSameRoute(first.request, caller.request)) return false;
      // A trace records all requests of its own changes, and no others.
      if (caller.trace !== first.trace) return false;
      if (members.length === CHANGE_COUNT_MAX || keyCount > KEY_COUNT_MAX) return false;
      if (bytes + caller.bytes > COMBINED_BYTES_MAX) return false;
      bytes += caller.bytes;
      members.push(caller);
      return true;
    });
    return members;
  }

  private start(members: readonly WaitingChange[], resume: Resume): void {
    const signals = new Set<AbortSignal>();
    for (const { signal } of members) if (signal !== null) signals.add(signal);
    const onAbort = () => this.rejectAbandoned(members);
    for (const signal of signals) signal.addEventListener('abort', onAbort);
    this.running.add(members);
    this.rejectAbandoned(members);
    const end = () => {
      this.running.delete(members);
      for (const signal of signals) signal.removeEventListener('abort', onAbort);
    };
    const fail = (error: unknown) => {
      // A batch passes all expected errors to its members, so this one is a bug.
      throw error;
    };
    const isFull = members.length === CHANGE_COUNT_MAX;
    run(new ChangeBatch(this.options, members, isFull).apply(), end, fail, resume);
  }

  /** Fails the members that are aborted or late, and sets the alarm for the others. */
  private rejectAbandoned(members: readonly WaitingChange[]): void {
    const { nowMs } = this.options.time;
    let nextMs = Number.POSITIVE_INFINITY;
    for (const member of members) {
      member.rejectIfAbandoned(nowMs);
      if (!member.isSettled) nextMs = Math.min(nextMs, member.endMs);
    }
    this.alarm.set(nextMs);
  }
}

/** A write with `ifConfirmed` runs alone, because it checks its item on the nodes. */
function isCombinable({ action }: ChangeRequest): boolean {
  return typeof action === 'function' || action.ifConfirmed !== true;
}

/** True if two changes have the same coordinator and write quorum. */
function haveSameRoute(
  { settings: one }: ChangeRequest,
  { settings: other }: ChangeRequest,
): boolean {
  return one.coordinatorId === other.coordinatorId && one.replication.w === other.replication.w;
}
