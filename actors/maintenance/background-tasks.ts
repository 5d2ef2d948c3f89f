/**
 * Runs a node's background tasks. Each task is a part of the node, and says when it wants to run
 * again. A task that waits for an event has no timer: {@link BackgroundTasks.poll} finds out when it
 * has something to do. All tasks pause while the node waits to take part.
 *
 * Invariant: once started, each task has exactly one timer, or it sleeps.
 */
import { type BackgroundTask, backgroundTimeout } from '../../lib/core/protocol/messages.ts';
import type { Context, TimerId } from '../../lib/core/runtime/actor.ts';

/** A part of a node that works by itself, when its timer fires. */
interface BackgroundPart {
  /** There is nothing to do now, except to look again later. */
  readonly isIdle: boolean;
  /**
   * Does a slice of the work.
   *
   * @returns milliseconds until the next call; Infinity if only an event brings new work. An idle
   * part is also called when it is not idle any more.
   */
  tick(context: Context): number;
}

/** Detection is no such task: it runs always, and finds out when the pause ends. */
type PausableTask = Exclude<BackgroundTask, 'detect'>;

/** Shorter waits have a timer, because the next look may come too late for them. */
const SLEEP_MS_MIN = 50;

export class BackgroundTasks {
  private readonly parts: Readonly<Record<PausableTask, BackgroundPart>>;
  private readonly names: readonly PausableTask[];
  private readonly timers = new Map<PausableTask, TimerId>();
  /** The tasks that sleep, and until when they do so if nothing happens. */
  private readonly sleepers = new Map<PausableTask, number>();

  constructor(parts: Readonly<Record<PausableTask, BackgroundPart>>) {
    this.parts = parts;
    this.names = Object.keys(parts) as PausableTask[];
  }

  /** No part has anything to do now. */
  get isIdle(): boolean {
    return this.names.every((task) => this.parts[task].isIdle);
  }

  start(context: Context): void {
    for (const task of this.names) this.wake(context, task);
  }

  /** Wakes the tasks that have something to do. Call this every now and then. */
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
    const part = this.parts[task];
    const delayMs = context.isWaiting ? 0 : part.tick(context);
    if (context.isWaiting || this.canSleep(part, delayMs)) {
      this.sleepers.set(task, context.nowMs + delayMs);
    } else this.setTimer(context, task, delayMs);
  }

  /**
   * Runs a task at once. Otherwise it would find new work only at the next look or when its timer
   * fires, which may be much later.
   */
  wake(context: Context, task: PausableTask): void {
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
