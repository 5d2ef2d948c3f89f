/**
 * Decides which task runs next when several can: a thread's turn, or the arrival of a frame. On a
 * real machine that is left to chance. Here it is drawn from the seed, so that an order that shows
 * a bug can be had again.
 *
 * - `ordered`: tasks run in the order in which they became ready.
 * - `random`: each choice is drawn.
 * - `priority`: each task gets a random priority, and the highest runs first. At a few random steps
 *   the task that would run next gets the lowest priority instead. Some bugs need few but exact
 *   changes of order, and this finds them best: one that needs d changes shows in about one of
 *   tasks x steps^(d-1) runs (probabilistic concurrency testing, Burckhardt et al., ASPLOS 2010).
 */
import { unreachable } from '../../core/base/assert.ts';
import type { Prng } from '../../core/base/prng.ts';

/**
 * Selects how the simulator picks the next task when several are ready.
 *
 * - `ordered` runs tasks in the order in which they became ready.
 * - `random` picks a task at random.
 * - `priority` assigns random priorities and changes them at a few random steps (probabilistic
 *   concurrency testing).
 */
export type SchedulerOptions =
  | { readonly type: 'ordered' }
  | { readonly type: 'random' }
  | {
      readonly type: 'priority';
      /** The number of times that the priorities change during a run. At least 0. */
      readonly changePoints: number;
      /** The expected number of steps in the run, over which the changes are spread. At least 1. */
      readonly stepCount: number;
    };

export interface Scheduler {
  /**
   * @param ready Numbers of the tasks that can run, at least one.
   * @returns the index in `ready` of the one that does
   */
  choose(ready: readonly number[]): number;
}

export function createScheduler(options: SchedulerOptions, random: Prng): Scheduler {
  switch (options.type) {
    case 'ordered':
      return { choose: () => 0 };
    case 'random':
      return { choose: (ready) => (ready.length === 1 ? 0 : random.int(ready.length)) };
    case 'priority':
      return new PriorityScheduler(options.changePoints, options.stepCount, random);
    default:
      return unreachable(options);
  }
}

class PriorityScheduler implements Scheduler {
  private readonly random: Prng;
  /** By task. The highest runs first. Below 0 are those that were put behind all others. */
  private readonly priorities = new Map<number, number>();
  private readonly changeSteps: Set<number>;
  private step = 0;
  private lowestPriority = 0;

  constructor(changePoints: number, stepCount: number, random: Prng) {
    this.random = random;
    const steps = Array.from({ length: changePoints }, () => random.int(Math.max(1, stepCount)));
    this.changeSteps = new Set(steps);
  }

  choose(ready: readonly number[]): number {
    const first = this.highest(ready);
    if (!this.changeSteps.has(this.step++)) return first;
    this.lowestPriority--;
    this.priorities.set(ready[first]!, this.lowestPriority);
    return this.highest(ready);
  }

  private highest(ready: readonly number[]): number {
    let best = 0;
    let bestPriority = Number.NEGATIVE_INFINITY;
    for (let index = 0; index < ready.length; index++) {
      const priority = this.priorityOf(ready[index]!);
      if (priority <= bestPriority) continue;
      best = index;
      bestPriority = priority;
    }
    return best;
  }

  private priorityOf(task: number): number {
    let priority = this.priorities.get(task);
    if (priority === undefined) {
      priority = this.random.float();
      this.priorities.set(task, priority);
    }
    return priority;
  }
}
