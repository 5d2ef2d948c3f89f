/**
 * The timers of a node's background tasks. Each task is a component of the node, and returns
 * the delay until its next run. A task that waits for an event sleeps without a timer, and
 * {@link BackgroundTasks.poll} wakes it when it has work. All tasks pause while the node waits for
 * its rejoin check.
 *
 * Invariant: after the start, each task either has exactly one timer, waits for its time slice, or
 * is asleep.
 */
import { type BackgroundTask, backgroundTimeout } from '../../lib/core/protocol/messages.ts';
import type { Context, TimerId } from '../../lib/core/runtime/actor.ts';
import type { BackgroundWork } from '../replica/admission.ts';
import type { DeferredSteps } from './deferred-steps.ts';

/** A component of a node that does background work when its timer fires. */
interface BackgroundPart {
  /** True if the component currently has no work. */
  readonly isIdle: boolean;
  /**
   * Does a bounded amount of work. An idle component is also called as soon as it has work again.
   * @returns the delay until the next call in milliseconds, or Infinity to wait for an event
   */
  tick(context: Context): number;
}

/**
 * The background tasks that pause while a starting node checks whether it has lost data. The
 * `detect` task (the periodic poll) always runs, because it ends the pause.
 */
type PausableTask = Exclude<BackgroundTask, 'detect'>;

/**
 * The shortest delay for which an idle task sleeps without a timer. The node's periodic poll wakes
 * such a task, and the poll could be too late for a shorter delay.
 */
const SLEEP_MS_MIN = 50;

const WORK_OF_TASK: Readonly<Record<PausableTask, BackgroundWork>> = {
  handoff: 'handoff',
  sync: 'anti-entropy',
  scrub: 'scrub',
  collect: 'collection',
  release: 'transfer',
  transfer: 'transfer',
};

export class BackgroundTasks {
  private readonly parts: Readonly<Record<PausableTask, BackgroundPart>>;
  private readonly names: readonly PausableTask[];
  private readonly timers = new Map<PausableTask, TimerId>();
  /**
   * The sleeping tasks, each with the time at which it is due. They have no timer. {@link poll}
   * wakes a task at that time, or earlier if the task has new work.
   */
  private readonly sleepers = new Map<PausableTask, number>();
  private readonly deferred = new Set<PausableTask>();
  private readonly steps: DeferredSteps;

  constructor(parts: Readonly<Record<PausableTask, BackgroundPart>>, steps: DeferredSteps) {
    this.steps = steps;
    this.parts = parts;
    this.names = Object.keys(parts) as PausableTask[];
  }

  /** True if no task currently has work. */
  get isIdle(): boolean {
    return this.steps.isEmpty && this.names.every((task) => this.parts[task].isIdle);
  }

  start(context: Context): void {
    for (const task of this.names) this.wake(context, task);
  }

  /** Wakes the sleeping tasks that have work or are due. The node calls this periodically. */
  poll(context: Context): void {
    if (context.isWaiting) return;
    for (const task of this.names) {
      const untilMs = this.sleepers.get(task);
      if (untilMs === undefined) continue;
      if (context.nowMs >= untilMs || !this.parts[task].isIdle) this.wake(context, task);
    }
  }

  onTimeout(context: Context, task: PausableTask): void {
    this.timers.delete(task);
    if (context.isWaiting) return this.run(context, task);
    this.deferred.add(task);
    const work = this.parts[task].isIdle ? null : WORK_OF_TASK[task];
    this.steps.add(context, work, () => this.run(context, task));
  }

  private run(context: Context, task: PausableTask): void {
    this.deferred.delete(task);
    const part = this.parts[task];
    const delayMs = context.isWaiting ? 0 : part.tick(context);
    if (context.isWaiting || this.canSleep(part, delayMs)) {
      this.sleepers.set(task, context.nowMs + delayMs);
    } else this.setTimer(context, task, delayMs);
  }

  /** Runs a task immediately, instead of waiting for the next poll or for its timer. */
  wake(context: Context, task: PausableTask): void {
    if (this.deferred.has(task)) return;
    const timer = this.timers.get(task);
    if (timer !== undefined) context.cancel(timer);
    this.setTimer(context, task, 0);
  }

  private canSleep({ isIdle }: BackgroundPart, delayMs: number): boolean {
    return delayMs === Number.POSITIVE_INFINITY || (delayMs >= SLEEP_MS_MIN && isIdle);
  }

  private setTimer(context: Context, task: PausableTask, delayMs: number): void {
    this.sleepers.delete(task);
    this.timers.set(task, context.schedule(delayMs, backgroundTimeout({ task })));
  }
}
