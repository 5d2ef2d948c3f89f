/** Waits for pending commits. */

import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { type Commit, isPendingCommit, type WriteTracker } from './write-tracker.ts';

/**
 * Waits until commits have ended, but not beyond a monotonic time. Returns true if all have ended.
 *
 * @param waits Has the wait while it lasts. Waking that task ends it early.
 */
export function* awaitCommits(
  tracker: WriteTracker,
  time: StepTiming,
  commits: readonly Commit[],
  endMs: number,
  waits?: Set<Task<void>>,
): Steps<boolean> {
  for (const commit of commits) {
    if (!isPendingCommit(commit)) continue;
    if (time.nowMs >= endMs) return false;
    const task = new Task(wait<void>((onDone) => tracker.afterEnd(commit, onDone)));
    waits?.add(task);
    yield* task.waitAtMost(time, endMs - time.nowMs);
    waits?.delete(task);
    if (!task.isDone) return false;
  }
  return true;
}
