/**
 * A counting semaphore, which limits concurrency for callers that start each task themselves.
 */
import { assert } from './assert.ts';

/**
 * A semaphore with `count` slots. The caller acquires a slot before it starts a task, and releases
 * it when the task completes. Only one caller at a time may wait for a slot.
 */
export class TaskSlots {
  private readonly count: number;
  private acquiredCount = 0;
  private wake: (() => void) | null = null;

  constructor(count: number) {
    assert(count >= 1, 'number of slots');
    this.count = count;
  }

  /** Waits until a slot is free, and then acquires it. */
  async acquire(): Promise<void> {
    while (this.acquiredCount === this.count) await this.change();
    this.acquiredCount += 1;
  }

  release(): void {
    assert(this.acquiredCount > 0, 'a slot that was taken');
    this.acquiredCount -= 1;
    this.wake?.();
    this.wake = null;
  }

  /** Waits until all slots have been released. */
  async allReleased(): Promise<void> {
    while (this.acquiredCount > 0) await this.change();
  }

  private change(): Promise<void> {
    assert(this.wake === null, 'one caller waits at a time');
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }
}
