/** The scheduler that a plan asks for. */

import type { Plan } from '../plan/plan.ts';
import type { WorldOptions } from './world.ts';

export function schedulerOf(plan: Plan): NonNullable<WorldOptions['scheduler']> {
  if (plan.scheduler !== 'priority') return { type: plan.scheduler };
  // A request takes about two steps for the coordinator and two for each replica: one for the
  // message and one for the reply.
  const stepsPerRequest = 2 * (plan.n + 1);
  const requestCount = (plan.durationMs / 1_000) * plan.operationsPerSecond;
  const stepCount = Math.ceil(requestCount * stepsPerRequest);
  return { type: 'priority', changePoints: plan.changePoints, stepCount };
}
