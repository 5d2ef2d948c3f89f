/**
 * The queue of the simulation's runnable tasks. A task is a thread that has messages or timers to
 * process, or a channel that has a batch of messages to deliver. The scheduler picks the next task,
 * and running it is one simulation step.
 *
 * Invariant: a task is in the queue at most once.
 */
import type { Scheduler } from './scheduler.ts';

export class RunQueue {
  /** The numbers of the runnable tasks, in the order in which they became ready. */
  private readonly ready: number[] = [];
  private readonly scheduler: Scheduler;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  get isEmpty(): boolean {
    return this.ready.length === 0;
  }

  /** Adds a task, which must not already be in the queue. */
  add(task: number): void {
    this.ready.push(task);
  }

  /** Removes a task if it is in the queue. */
  remove(task: number): void {
    const index = this.ready.indexOf(task);
    if (index >= 0) this.removeAt(index);
  }

  /** Removes and returns the task that the scheduler picks. The queue must not be empty. */
  take(): number {
    const index = this.ready.length === 1 ? 0 : this.scheduler.choose(this.ready);
    const task = this.ready[index]!;
    this.removeAt(index);
    return task;
  }

  /**
   * Removes the task at an index. The queue is short, so a loop is faster than `splice`, which
   * allocates an array for its result.
   */
  private removeAt(index: number): void {
    const { ready } = this;
    for (let next = index + 1; next < ready.length; next++) ready[next - 1] = ready[next]!;
    ready.pop();
  }
}
