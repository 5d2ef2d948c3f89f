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
import { callName } from '../../core/base/check.ts';
import type { Steps } from '../../core/base/steps.ts';
import type { StepTiming } from '../../core/base/time.ts';
import { RingletError } from '../../core/errors.ts';
import type { RangeSet } from '../../map-contract/format/range-set.ts';
import { conflictError } from '../../map-contract/store/isolation-errors.ts';
import type { TimedSettings } from '../requests/item-requests.ts';
import { awaitCommits } from '../tracking/pending-commits.ts';
import { RangeIndex } from '../tracking/range-index.ts';
import type { Commit, WriteTracker } from '../tracking/write-tracker.ts';

interface Guard {
  readonly commit: Commit;
  /** The keys of items and index entries on which the transaction depends. */
  readonly ranges: RangeSet;
}

export class ReadGuards {
  private readonly tracker: WriteTracker;
  private readonly time: StepTiming;
  private readonly guards = new RangeIndex<Guard>();
  /** The order in which the commits were guarded. */
  private readonly ranks = new Map<Commit, number>();
  private lastRank = 0;

  constructor(tracker: WriteTracker, time: StepTiming) {
    this.tracker = tracker;
    this.time = time;
  }

  get isEmpty(): boolean {
    return this.guards.isEmpty;
  }

  add(commit: Commit, ranges: RangeSet): void {
    const guard = { commit, ranges };
    this.guards.add(guard);
    this.ranks.set(commit, ++this.lastRank);
    this.tracker.afterEnd(commit, () => {
      this.guards.delete(guard);
      this.ranks.delete(commit);
    });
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
    const keys = [
      ...commit.items.map(({ location }) => location.recordKey),
      ...commit.entries.map(({ entry }) => entry.recordKey),
    ];
    for (const { commit: other } of this.guards.ownersOf(keys)) {
      if (other === commit || !this.tracker.pendingCommits.has(other)) continue;
      // The newer transaction was validated before this one's index entries were known.
      if (this.ranks.get(other)! > (this.ranks.get(commit) ?? this.lastRank)) throw conflictError();
      blocking.push(other);
    }
    return blocking;
  }
}
