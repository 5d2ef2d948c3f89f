/**
 * The steps of a node's background work that wait for their thread's budget
 * (`lib/core/runtime/background-budget.ts`). To the protocol, this is a late timer or a slow link.
 *
 * Invariant: each step runs once, in the order in which the steps were added.
 */
import type { Context } from '../../lib/core/runtime/actor.ts';

/** Beyond this many waiting steps, the oldest one runs immediately. */
const STEP_COUNT_MAX = 64;

export class DeferredSteps {
  private readonly steps: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.steps.length === 0;
  }

  /** Runs a step now, or later if requests are competing for the thread. */
  add(context: Context, step: () => void): void {
    const mustWait = context.isContended || context.probe.buggify('node: defer a background step');
    if (!mustWait && this.isEmpty) step();
    else if (this.steps.push(step) > STEP_COUNT_MAX) this.runNext();
  }

  runNext(): void {
    this.steps.shift()!();
  }
}
