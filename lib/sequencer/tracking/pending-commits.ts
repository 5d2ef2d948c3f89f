/** Finds the commits that are pending, and waits for them. */

import { keyAfter } from '../../core/base/address.ts';
import { type Steps, Task, wait } from '../../core/base/steps.ts';
import type { StepTiming } from '../../core/base/time.ts';
import type { ItemWrite } from '../../map-contract/format/item.ts';
import { isInRange, type KeyRange } from '../../map-contract/format/key-ranges.ts';
import type { Commit, WriteObserver, WriteTracker, WrittenItem } from './write-tracker.ts';

/** Returns the state that reads must show for a pending write, or `null` if it is unknown. */
export function shownStateOf(
  { isShown }: Commit,
  { before, write }: WrittenItem,
): ItemWrite | null {
  return isShown ? write : before;
}

/** Returns the pending commits that replace an item in a range without having read it. */
export function blindCommits(tracker: WriteTracker, range: KeyRange): Commit[] {
  const isBlind = ({ location, before }: WrittenItem) =>
    before === null && isInRange(range, location.recordKey);
  const commits: Commit[] = [];
  for (const commit of tracker.pendingCommits) if (commit.items.some(isBlind)) commits.push(commit);
  return commits;
}

/** Waits until commits have ended, but not beyond a monotonic time. Returns true if all have ended. */
export function* awaitCommits(
  tracker: WriteTracker,
  time: StepTiming,
  commits: readonly Commit[],
  endMs: number,
): Steps<boolean> {
  for (const commit of commits) {
    if (!tracker.pendingCommits.has(commit)) continue;
    if (time.nowMs >= endMs) return false;
    const from = commit.items[0]!.location.recordKey;
    let observer!: WriteObserver;
    const task = new Task(
      wait<void>((onDone) => {
        // The waiter resumes only after all observers have received the commit.
        const onEnd = () => tracker.afterNotifying(onDone);
        observer = { from, to: keyAfter(from), onCommit: onEnd, onAbort: onEnd };
        tracker.add(observer);
      }),
    );
    yield* task.waitAtMost(time, endMs - time.nowMs);
    tracker.remove(observer);
    if (!task.isDone) return false;
  }
  return true;
}
