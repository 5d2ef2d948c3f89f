/**
 * Protects what a validated transaction has read, until it has committed. A later write to those keys
 * must not commit first: a reader could see that write without the transaction, although the transaction
 * precedes it in every serial order. A transaction on named keys needs a guard only while it is in doubt,
 * because it holds their locks until then.
 *
 * Invariant: commits cannot wait for each other in a cycle, because a guarded commit waits only for
 * guards that are older than its own.
 */
import { TIMEOUT_ADVICE } from '../../api/client/request-errors.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import type { Steps } from '../../core/base/steps.ts';
import type { StepTiming } from '../../core/base/time.ts';
import { RingletError } from '../../core/errors.ts';
import { conflictError } from '../../map-contract/store/isolation-errors.ts';
import type { TimedSettings } from '../requests/item-requests.ts';
import { awaitCommits } from '../tracking/pending-commits.ts';
import type { Commit, WriteTracker } from '../tracking/write-tracker.ts';

/** The keys of items and index entries on which a transaction depends. */
export interface ReadSet {
  has(key: RecordKey): boolean;
}

export class ReadGuards {
  private readonly tracker: WriteTracker;
  private readonly time: StepTiming;
  /** The guarded commits, from the oldest to the newest. */
  private readonly guards = new Map<Commit, ReadSet>();

  constructor(tracker: WriteTracker, time: StepTiming) {
    this.tracker = tracker;
    this.time = time;
  }

  get isEmpty(): boolean {
    return this.guards.size === 0;
  }

  add(commit: Commit, reads: ReadSet): void {
    this.guards.set(commit, reads);
  }

  /**
   * Waits until a commit whose entries are known may store its items.
   *
   * @throws {RingletError} Always definite.
   */
  *pass(commit: Commit, { caller, endMs }: TimedSettings): Steps<void> {
    const { tracker, time } = this;
    for (
      let blocking = this.blocking(commit);
      blocking.length > 0;
      blocking = this.blocking(commit)
    ) {
      if (yield* awaitCommits(tracker, time, blocking, endMs)) continue;
      const problem = `${callName(caller)}: timed out waiting for the commit of a transaction that has read the same items`;
      throw new RingletError('RINGLET_TIMEOUT', problem, {
        definite: true,
        advice: TIMEOUT_ADVICE,
      });
    }
  }

  private blocking(commit: Commit): Commit[] {
    const blocking: Commit[] = [];
    let isNewer = false;
    for (const [other, reads] of this.guards) {
      if (other === commit) isNewer = true;
      else if (!this.tracker.pendingCommits.has(other)) this.guards.delete(other);
      else if (writesTo(commit, reads)) {
        // The newer transaction was validated before this one's index entries were known.
        if (isNewer) throw conflictError();
        blocking.push(other);
      }
    }
    return blocking;
  }
}

function writesTo({ items, entries }: Commit, reads: ReadSet): boolean {
  if (items.some(({ location }) => reads.has(location.recordKey))) return true;
  return entries.some(({ entry }) => reads.has(entry.recordKey));
}
