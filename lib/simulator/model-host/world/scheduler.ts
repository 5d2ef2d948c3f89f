/**
 * The simulator's scheduler, which picks the next task when several are ready. A task is a thread's
 * turn or the delivery of a frame. On a real machine this order is nondeterministic. Here it is
 * derived from the seed, so an interleaving that exposes a bug can be reproduced.
 *
 * - `ordered` runs tasks in the order in which they became ready.
 * - `random` picks each task at random.
 * - `priority` gives each task a random priority and runs the highest first. At a few random steps,
 *   it demotes the next task to the lowest priority. This is the best strategy for bugs that need a
 *   few specific reorderings: a bug that needs d of them appears in about one of tasks x
 *   steps^(d-1) runs (probabilistic concurrency testing, Burckhardt et al., ASPLOS 2010).
 */
import { unreachable } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';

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
   * Picks the task to run next.
   * @param ready The numbers of the runnable tasks. There is at least one.
   * @returns the index of the chosen task in `ready`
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
  /**
   * The priority of each task. The highest runs first, and demoted tasks have negative priorities.
   */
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
