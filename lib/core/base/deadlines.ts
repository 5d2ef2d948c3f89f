/** Deadlines that share one timer, because almost all of them are canceled before they are due. */

import { Alarm } from './alarm.ts';
import { InFlightSet } from './in-flight-map.ts';
import type { StepTiming } from './time.ts';

export interface Deadline {
  readonly endMs: number;
  onDue(): void;
}

export class Deadlines {
  private readonly time: StepTiming;
  private readonly deadlines = new InFlightSet<Deadline>();
  private readonly alarm: Alarm;

  constructor(time: StepTiming) {
    this.time = time;
    this.alarm = new Alarm(time, () => this.check());
  }

  add(endMs: number, onDue: () => void): Deadline {
    const deadline = { endMs, onDue };
    this.deadlines.add(deadline);
    this.alarm.set(endMs);
    return deadline;
  }

  cancel(deadline: Deadline | null): void {
    if (deadline !== null) this.deadlines.delete(deadline);
  }

  private check(): void {
    for (const deadline of this.deadlines) {
      if (deadline.endMs > this.time.nowMs) this.alarm.set(deadline.endMs);
      else if (this.deadlines.delete(deadline)) deadline.onDue();
    }
  }
}
