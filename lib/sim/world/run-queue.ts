/**
 * The tasks of a world that can run now: a thread that has a turn to run, or a channel whose oldest
 * frame can arrive. The scheduler decides which of them runs next; running one is a step.
 *
 * Invariant: a task is in the queue at most once.
 */
import type { Scheduler } from './scheduler.ts';

export class RunQueue {
  /** Numbers of tasks, in the order in which they became ready. */
  private readonly ready: number[] = [];
  private readonly scheduler: Scheduler;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  get isEmpty(): boolean {
    return this.ready.length === 0;
  }

  /** The task must not be in the queue already. */
  add(task: number): void {
    this.ready.push(task);
  }

  /** Does nothing if the task is not in the queue. */
  remove(task: number): void {
    const index = this.ready.indexOf(task);
    if (index >= 0) this.removeAt(index);
  }

  /** Takes out the task that runs next. The queue must not be empty. */
  take(): number {
    const index = this.ready.length === 1 ? 0 : this.scheduler.choose(this.ready);
    const task = this.ready[index]!;
    this.removeAt(index);
    return task;
  }

  /** The queue is short, so a loop is faster than `splice`, which makes a list of what it removes. */
  private removeAt(index: number): void {
    const { ready } = this;
    for (let next = index + 1; next < ready.length; next++) ready[next - 1] = ready[next]!;
    ready.pop();
  }
}
