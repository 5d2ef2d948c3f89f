/** Statistics for the faults that are link settings, such as loss, duplication and reordering. */

import type { VerdictEvent } from '../../../core/network/observers.ts';
import type { Plan } from '../plan/plan.ts';
import type { LinkKind } from './link-faults.ts';

/**
 * Counts the faults that link settings actually cause, by observing what the network does with each
 * message. A message counts as reordered if it arrives before an earlier message on the same link.
 */
export class LinkFaultCounter {
  private readonly plan: Plan;
  private readonly count: (kind: LinkKind) => void;
  /** The latest arrival time of any message so far on each link, indexed by source and target. */
  private readonly lastDueMs: Float64Array;

  constructor(plan: Plan, count: (kind: LinkKind) => void) {
    this.plan = plan;
    this.count = count;
    this.lastDueMs = new Float64Array(plan.nodes * plan.nodes);
  }

  onVerdict({ timeMs, source, target, verdict }: VerdictEvent): void {
    switch (verdict.type) {
      case 'drop':
        if (verdict.reason === 'loss') this.count('loss');
        if (verdict.reason === 'queue') this.count('bandwidth');
        return;
      case 'duplicate':
        return this.count('duplication');
      case 'deliver':
        return this.onArrival(source * this.plan.nodes + target, timeMs);
      case 'delay':
        if (this.plan.faults.includes('delay')) this.count('delay');
        else if (this.plan.faults.includes('bandwidth')) this.count('bandwidth');
        return this.onArrival(source * this.plan.nodes + target, timeMs + verdict.delayMs);
      case 'hold':
        return;
    }
  }

  private onArrival(link: number, dueMs: number): void {
    if (dueMs < this.lastDueMs[link]!) this.count('reordering');
    else this.lastDueMs[link] = dueMs;
  }
}
