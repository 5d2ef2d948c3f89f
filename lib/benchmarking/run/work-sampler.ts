/**
 * Counts the work of a sample of a timed run's operations. The sample shows the cache hits and round trips
 * under the real load, and the run needs no extra operations, which would change its data.
 *
 * Invariant: after its first executions, an operation is being counted for at most 5% of the time, because
 * counting slows down the thread. The choice of an execution never depends on what that execution does.
 */
import { countWork, emptyWorkCounts } from '../../core/base/work-counts.ts';
import type { Task } from '../workloads/task.ts';

/** This many executions of each operation are always counted, so that a rare one has a sample too. */
const FIRST_COUNT = 20;

/** The pause after a counted execution, as a multiple of its latency and in milliseconds. */
const PAUSE = { ratio: 20, msMin: 25 } as const;

export class WorkSampler {
  private readonly states = new Map<string, { count: number; nextMs: number }>();

  /** Returns the task itself, or a copy that has `counts`. */
  select(task: Task, nowMs: number): Task {
    const { states } = this;
    const state =
      states.get(task.kind) ?? states.set(task.kind, { count: 0, nextMs: 0 }).get(task.kind)!;
    if (state.count >= FIRST_COUNT && nowMs < state.nextMs) return task;
    state.count += 1;
    state.nextMs = Number.POSITIVE_INFINITY;
    const counts = emptyWorkCounts();
    const pause = (): void => {
      const endMs = performance.now();
      state.nextMs = endMs + Math.max(PAUSE.msMin, PAUSE.ratio * (endMs - nowMs));
    };
    return { ...task, counts, run: () => countWork(counts, () => task.run()).finally(pause) };
  }
}
