/** Judges a step of the SLO search, which is an open-loop run at one rate. */
import { formatLatency } from '../../../terminal/latencies.ts';
import { formatCount } from '../../../terminal/output.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { burstCountOf } from '../../run/arrivals.ts';
import { type Observations, observationsIn, type PhaseReport } from '../../run/measurement.ts';
import type { Phase } from '../../run/phase-load.ts';
import type { Session } from '../../run/session.ts';
import { type Failure, StepRecorder, type Verdict } from '../../run/step-recorder.ts';
import type { TimelinePhase } from '../../run/timeline/phases.ts';
import { invalidityOf } from '../validity.ts';
import { judgeSlo } from './judge-slo.ts';

export interface Step
  extends Verdict,
    Observations,
    Pick<PhaseReport, 'operations' | 'errors' | 'errorsByCode' | 'notStarted' | 'byOperation'> {
  readonly targetPerSecond: number;
  /** The limit on operations in flight. */
  readonly clients: number;
  /** True if that limit delayed operations, and a higher limit might have changed the outcome. */
  readonly throttled: boolean;
  /** A description of each phase of the timeline that has missed the SLO. */
  readonly missedPhases: readonly string[];
  /** A sentence for each check of the timeline that failed, such as the loss check. */
  readonly timelineFailures?: readonly string[];
}

/** A node below this utilization never counts as saturated, however short the step is. */
const SATURATION_MIN = 0.8;

/** Returns the load of a step, and a function that judges the run with that load. */
export function prepareStep(
  { plan, inFlightCountMax: clients }: Pick<Session, 'plan' | 'inFlightCountMax'>,
  rate: number,
): { phase: Partial<Phase>; judge(run: PhaseReport, phases?: readonly TimelinePhase[]): Step } {
  const objectives = plan.objectives!;
  // By Little's law, a store with this many operations in flight takes twice as long as the SLO
  // allows. A limit of that size therefore delays operations only in a step that is already too slow.
  const limitMs = Math.max(...objectives.map((objective) => objective.limitMs));
  const clientsNeeded = Math.ceil((2 * rate * limitMs) / 1000);
  const recorder = new StepRecorder(objectives);
  return {
    phase: {
      label: `${formatCount(rate)} ops/s`,
      targetPerSecond: rate,
      onFinished: (sample) => recorder.record(sample),
    },
    judge(run, phases = []) {
      const { byOperation, operations, errors, errorsByCode, notStarted } = run;
      const failures: Failure[] = [];
      if ((run.consistency?.staleShare ?? 0) > (plan.staleShareMax ?? 1)) failures.push('stale');
      if (hasSaturatedNode(plan, run)) failures.push('saturated');
      const missedPhases = phases.length > 1 ? phases.flatMap(describeMiss) : [];
      if (plan.needsEveryPhase && missedPhases.length > 0) failures.push('phase');
      return {
        targetPerSecond: rate,
        missedPhases,
        ...judgeSlo(recorder, run, plan.errorShareMax, failures),
        ...{ operations, errors, errorsByCode, notStarted, clients },
        ...observationsIn(run),
        byOperation,
        throttled: run.heldBack > 0 && clients < clientsNeeded,
      };
    },
  };
}

/** A phase in which an operation never ran has not missed its objective. */
function describeMiss({ atSeconds, label, slo, errors, late }: TimelinePhase): string[] {
  if (slo!.failures.every((failure) => failure === 'unmeasured')) return [];
  const latencies = Object.entries(slo!.latenciesMs).map(
    ([name, ms]) => `${name} ${formatLatency(ms)} ms`,
  );
  const missed = errors + late > 0 ? [`${formatCount(errors + late)} failed or late`] : [];
  return [`"${atSeconds}s ${label}" (${[...latencies, ...missed].join(', ')})`];
}

/**
 * Returns true if a node's spare capacity in a step was smaller than a random burst. The queue of such
 * a node takes longer than the step to build up, so the step's latencies are too low.
 */
function hasSaturatedNode(plan: BenchPlan, { nodeLoad, seconds }: PhaseReport): boolean {
  // The transfers and repairs of a timeline use up spare capacity without a queue of requests.
  if (plan.nodeCapacity === null || plan.arrivals !== 'poisson' || plan.events !== null)
    return false;
  const capacity = plan.nodeCapacity * plan.workload.secondsMax!;
  const countMax = Math.max(SATURATION_MIN * capacity, capacity - burstCountOf(capacity));
  return nodeLoad?.nodes.some(({ opsPerSecond }) => opsPerSecond * seconds > countMax) === true;
}

/** Fails the step of a side whose results are invalid, however fast it responded. */
export function failIfInvalid(session: Session, step: Step): Step {
  if (invalidityOf(session) === null) return step;
  return { ...step, passed: false, failures: [...step.failures, 'invalid'] };
}
