/**
 * Waits for the blind writes that are pending when a snapshot opens. Such a write has not read the value that it
 * replaces, so the snapshot could not show its item unless the write ends first.
 *
 * Invariant: an outage delays snapshots once for each write in doubt, and not for as long as it lasts.
 */
import { allKeys } from '../../../client/bucket/scan.ts';
import type { RequestSettings } from '../../../client/client.ts';
import type { PartitionId } from '../../../core/base/address.ts';
import { type Steps, Task } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { SharedTask } from '../requests/shared-work.ts';
import { awaitCommits } from '../tracking/pending-commits.ts';
import type { WriteHistory } from '../tracking/write-history.ts';
import type { Commit } from '../tracking/write-tracker.ts';

interface BlindWritesOptions {
  readonly time: StepTime;
  readonly history: WriteHistory;
  /** True if all replica nodes of a partition respond. */
  readonly isResponsive: (partition: PartitionId) => boolean;
  readonly isDiskFull: () => boolean;
  /** Completes the write of an item that is in doubt. */
  readonly complete: (location: ItemLocation) => Steps<unknown>;
}

/**
 * A client's later writes wait for its snapshot to open. If a blind write fails, as in an outage of its partition,
 * no more of them are made for this long.
 */
const NO_BLIND_MS = 60_000;
/** A snapshot waits for this fraction of its timeout while the writes in doubt are completed. */
const WAIT_FRACTION = 1 / 4;

export class BlindWrites {
  private readonly options: BlindWritesOptions;
  /** The last attempt to complete each commit. */
  private readonly attempts = new WeakMap<Commit, SharedTask<unknown>>();

  constructor(options: BlindWritesOptions) {
    this.options = options;
  }

  /** The history must already have the snapshot's reader, so that no further blind write begins. */
  *settle({ timeoutMs }: RequestSettings): Steps<void> {
    const { time, history } = this.options;
    const commits = history.blindCommitsIn(allKeys.maps);
    for (const commit of commits) {
      while (commit.state === 'writing')
        yield* awaitCommits(history.tracker, time, [commit], time.nowMs + timeoutMs / 16);
      if (commit.state !== 'committed') history.noBlindUntilMs = time.nowMs + NO_BLIND_MS;
    }
    const endMs = time.nowMs + WAIT_FRACTION * timeoutMs;
    for (const attempt of commits.flatMap((commit) => this.attemptFor(commit) ?? [])) {
      if (attempt.outcome === null && time.nowMs < endMs)
        yield* new Task(attempt.join()).waitAtMost(time, endMs - time.nowMs);
    }
  }

  /** Returns the attempt to complete a commit for which a snapshot should wait, and starts one if necessary. */
  private attemptFor(commit: Commit): SharedTask<unknown> | null {
    const { isResponsive, isDiskFull, complete } = this.options;
    if (commit.state !== 'in-doubt' || isDiskFull()) return null;
    const { location } = commit.items[0]!;
    const last = this.attempts.get(commit);
    if (last !== undefined && !isResponsive(location.partition)) return null;
    const attempt = last?.outcome === null ? last : new SharedTask(complete(location));
    this.attempts.set(commit, attempt);
    return attempt;
  }
}
