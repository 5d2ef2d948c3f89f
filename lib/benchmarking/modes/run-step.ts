/**
 * Runs the steps of the SLO search. A step is an open-loop run at one rate, with the plan's timeline.
 *
 * Invariant: a step ends only when all of its operations have completed, unless it is interrupted.
 */

import type { Measurement, PhaseReport } from '../run/measurement.ts';
import { PART_COUNT, type Session } from '../run/session.ts';
import { Timeline } from '../run/timeline/timeline.ts';
import { failIfInvalid, prepareStep, type Step } from '../verdicts/slo/step.ts';
import { failuresOf } from '../verdicts/timeline-checks.ts';

/** The limit on operations in flight while the store settles. */
const PROBE_CLIENTS = 1024;

/** The light load that probes for the end of a backlog, and the limit on the number of probes. */
const PROBE = { targetPerSecond: 200, secondsMax: 0.25, countMax: 40 } as const;

/**
 * Runs one step, and resolves to `null` if it is interrupted.
 * @param onMeasured Receives the measurement, which has more detail than the step.
 */
export async function runStep(
  session: Session,
  rate: number,
  onMeasured?: (measurement: Measurement) => void,
): Promise<Step | null> {
  const { plan, signal } = session;
  if (signal.aborted) return null;
  const { phase, judge } = prepareStep(session, rate);
  const timeline = plan.events && new Timeline(session);
  const measurement = await (timeline ?? session).measure({ ...phase, partCount: PART_COUNT });
  onMeasured?.(measurement);
  const step = failIfInvalid(session, judge(measurement.report(), timeline?.phases));
  const results = await timeline?.finish();
  if (signal.aborted) return null;
  return results === undefined ? step : { ...step, timelineFailures: failuresOf(results) };
}

/**
 * Waits until the store has recovered from an overload. Nodes can still have queued work after the
 * last response, such as requests that timed out and writes to the remaining replicas. The function
 * probes with a light load until its errors and its latency stop falling.
 * @param opsPerSecond A rate that the store has reached. The probes stay well below it.
 */
export async function settle(
  session: Session,
  opsPerSecond = Number.POSITIVE_INFINITY,
): Promise<void> {
  const secondsMax = Math.min(PROBE.secondsMax, session.plan.workload.secondsMax! / 4);
  const phase = {
    label: 'settle',
    clients: PROBE_CLIENTS,
    targetPerSecond: Math.min(PROBE.targetPerSecond, 1 + opsPerSecond / 4),
    arrivalRandom: null,
    secondsMax,
  };
  let previous: PhaseReport | null = null;
  for (let count = 0; count < PROBE.countMax && !session.signal.aborted; count++) {
    const probe = (await session.measure(phase)).report();
    if (previous !== null && probe.errors >= previous.errors && probe.mean >= previous.mean / 2) {
      return;
    }
    previous = probe;
  }
}
