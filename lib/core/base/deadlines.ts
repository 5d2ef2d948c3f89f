/** Deadlines that share one timer, because almost all of them are canceled before they are due. */

import { Alarm } from './alarm.ts';
import { Heap, type HeapNode } from './heap.ts';
import type { StepTiming } from './time.ts';

/**
 * The longest time for which the timer outlives a canceled deadline. A simulated cluster is not idle
 * until the timer has fired.
 */
const TIMER_MS_MAX = 60_000;

export interface Deadline {
  readonly endMs: number;
  readonly node: HeapNode<() => void>;
  onDue(): void;
}

export class Deadlines {
  private readonly time: StepTiming;
  private readonly heap = new Heap<() => void>();
  private readonly alarm: Alarm;

  constructor(time: StepTiming) {
    this.time = time;
    this.alarm = new Alarm(time, () => this.check(), TIMER_MS_MAX);
  }

  add(endMs: number, onDue: () => void): Deadline {
    this.alarm.set(endMs);
    return { endMs, node: this.heap.add(endMs, onDue), onDue };
  }

  cancel(deadline: Deadline | null): void {
    if (deadline !== null) this.heap.delete(deadline.node);
  }

  private check(): void {
    const { heap, time } = this;
    // The count ends the loop if callbacks keep adding deadlines that are already due.
    for (let leftCount = heap.size; leftCount > 0; leftCount--) {
      const { first } = heap;
      if (first === undefined || first.priority > time.nowMs) break;
      heap.delete(first);
      first.item();
    }
    if (heap.first !== undefined) this.alarm.set(heap.first.priority);
  }
}
