/**
 * The steps of a node's background work that wait for the thread's scheduler
 * (`lib/core/runtime/background-scheduler.ts`). To the protocol, this is a late timer or a slow link.
 *
 * Invariant: each step runs once, in the order in which the steps were added.
 */
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { AdmissionStats, BackgroundWork } from '../replica/admission.ts';

/** Beyond this many waiting steps, the oldest one runs immediately. */
const STEP_COUNT_MAX = 64;

export class DeferredSteps {
  private readonly steps: (() => void)[] = [];
  /** The number of steps of each type of work, and how many of them had to wait. */
  private readonly counts = {
    handoff: { grantedCount: 0, refusedCount: 0 },
    'anti-entropy': { grantedCount: 0, refusedCount: 0 },
    scrub: { grantedCount: 0, refusedCount: 0 },
    collection: { grantedCount: 0, refusedCount: 0 },
    transfer: { grantedCount: 0, refusedCount: 0 },
  };

  stats(): AdmissionStats['works'] {
    const entries = Object.entries(this.counts).map(([work, counts]) => [work, { ...counts }]);
    return Object.fromEntries(entries);
  }

  get isEmpty(): boolean {
    return this.steps.length === 0;
  }

  /**
   * Runs a step now, or later if requests are competing for the thread.
   * @param work The type under which the statistics count the step, or `null` for a mere check.
   */
  add(context: Context, work: BackgroundWork | null, step: () => void): void {
    const mustWait = context.isContended || !this.isEmpty;
    context.probe.sometimes('node: a background step waits for requests', mustWait);
    if (work !== null) this.counts[work].grantedCount++;
    if (work !== null && mustWait) this.counts[work].refusedCount++;
    if (!mustWait) step();
    else if (this.steps.push(step) > STEP_COUNT_MAX) this.runNext();
  }

  runNext(): void {
    this.steps.shift()!();
  }
}
