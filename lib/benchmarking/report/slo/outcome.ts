/** The outcome of an SLO search, and the texts that describe it in the terminal and the report. */

import { addCounts, formatLatency } from '../../../terminal/latencies.ts';
import { formatCount, formatMs, plural } from '../../../terminal/output.ts';
import { latencyNameOf, latencyNamesOf, type Objective } from '../../options/objective.ts';
import type { PhaseReport } from '../../run/measurement.ts';
import type { Failure } from '../../run/step-recorder.ts';
import { WARM_SECONDS_MIN } from '../../verdicts/notices.ts';
import { operationsNeeded } from '../../verdicts/slo/judge-slo.ts';
import { type SearchResult, STEPS_MAX } from '../../verdicts/slo/search.ts';
import type { Step } from '../../verdicts/slo/step.ts';
import { describeBottleneck } from '../load-notices.ts';
import { formatStaleShare } from '../observations.ts';
import { failureNotesOf } from '../summary.ts';

export interface Outcome extends SearchResult {
  readonly objectives: readonly Objective[];
  readonly label: string;
  /** The only rate that was checked, or `null` for a search. */
  readonly targetPerSecond: number | null;
  /** The closed loop that preceded a search. */
  readonly peak: PhaseReport | null;
  readonly stepSeconds: number;
  readonly steps: readonly Step[];
  readonly isInterrupted: boolean;
}

const failureTexts: Readonly<Record<Failure, string>> = {
  latency: 'too slow',
  errors: 'errors',
  rate: 'fell behind',
  stale: 'stale reads',
  saturated: 'node saturated',
  unmeasured: 'no samples',
  invalid: 'invalid',
  phase: 'missed in a phase',
};

/** Returns the header for a table of {@link stepRow} rows. */
export function stepHead(objectives: readonly Objective[]): string[] {
  const latencies = latencyNamesOf(objectives).map((name) => `${name} ms`);
  return ['step', 'target', 'ops/s', ...latencies, 'errors', 'stale', 'result'];
}

/** Returns a short phrase for each reason why a step failed. There are none if it passed. */
export function missesOf({ passed, failures, throttled }: Step): string[] {
  if (passed) return [];
  return [...failures.map((failure) => failureTexts[failure]), ...(throttled ? ['throttled'] : [])];
}

export function verdictOf(step: Step): string {
  return step.passed ? 'pass' : `fail: ${missesOf(step).join(', ')}`;
}

export function stepRow(step: Step, index: number): string[] {
  return [
    String(index + 1),
    formatCount(step.targetPerSecond),
    formatCount(step.opsPerSecond),
    ...Object.values(step.latenciesMs).map(formatLatency),
    formatCount(step.errors),
    formatStaleShare(step),
    verdictOf(step),
  ];
}

/** Returns the last step that passed at the resulting rate, or else the last one that failed. */
export function decidingStepOf({ steps, rate, failedRate }: Outcome): Step | undefined {
  return steps.findLast(
    (step) => step.targetPerSecond === (rate ?? failedRate) && step.passed === (rate !== null),
  );
}

export function notesOnPhases(step: Step | null | undefined): string[] {
  if (!step?.missedPhases.length) return [];
  const { missedPhases, passed } = step;
  const advice = passed
    ? ' It was met over the whole run. To require it in each phase, add --every-phase.'
    : '';
  return [
    `The SLO was missed in the ${missedPhases.length > 1 ? 'phases' : 'phase'} ${missedPhases.join(', ')}.${advice}`,
  ];
}

/** Returns the sentences that explain the result and warn about its limits. */
export function notesOf(outcome: Outcome): string[] {
  const { steps, failedRate, isConfirmed, isInterrupted, targetPerSecond, peak } = outcome;
  const notes: string[] = [];
  const failed = steps.findLast((step) => step.targetPerSecond === failedRate && !step.passed);
  if (isInterrupted) notes.push('The search was interrupted, so these results are partial.');
  else if (!isConfirmed) {
    notes.push(
      `The search stopped after ${STEPS_MAX} steps without confirming a result. Use a longer --duration or a less busy machine.`,
    );
  } else if (outcome.rate === null && targetPerSecond === null)
    notes.push(...explainNoRate(outcome, failed!));
  notes.push(...notesOnPhases(decidingStepOf(outcome)));
  const needed = operationsNeeded(outcome.objectives);
  if (targetPerSecond !== null && targetPerSecond * outcome.stepSeconds < needed) {
    notes.push(
      `A step needs ${plural(needed, 'operation')} to measure this SLO reliably. Use a --duration of at least ${Math.ceil(needed / targetPerSecond)}s.`,
    );
  }
  for (const [index, { timelineFailures = [] }] of steps.entries()) {
    notes.push(...timelineFailures.map((text) => `Step ${index + 1}: ${text}`));
  }
  if (failed?.failures.every((failure) => failure === 'saturated')) {
    notes.push(
      `At ${formatCount(failed.targetPerSecond)} ops/s, a node was so close to its capacity that a step of ${outcome.stepSeconds} s cannot show how long its queue becomes. Use a longer --duration to test this rate.`,
    );
  }
  if (failed?.throttled === true) {
    notes.push(
      `At ${formatCount(failed.targetPerSecond)} ops/s, the load was throttled by the limit of ${plural(failed.clients, 'operation')} in flight, so the cluster may sustain a higher rate. Raise or remove --clients.`,
    );
  } else if (failed?.bottleneck && failed !== decidingStepOf(outcome)) {
    notes.push(
      `At ${formatCount(failed.targetPerSecond)} ops/s, ${describeBottleneck(failed.bottleneck, failed.clients)}`,
    );
  }
  if (outcome.rate !== null && outcome.stepSeconds < WARM_SECONDS_MIN) {
    notes.push(
      `Steps of ${outcome.stepSeconds} s are too short to show that the cluster can sustain this rate. Use a --duration of at least ${WARM_SECONDS_MIN}s.`,
    );
  }
  const errorsByCode = addCounts(steps.map((step) => step.errorsByCode));
  notes.push(...failureNotesOf({ errorsByCode, notFound: 0 }).map((note) => `${note}.`));
  if (peak?.notFound)
    notes.push(`${plural(peak.notFound, 'read')} found no record in the closed loop.`);
  return notes;
}

/** @param lowest The last step at the lowest rate. */
function explainNoRate({ objectives, stepSeconds }: Outcome, lowest: Step): string[] {
  if (lowest.failures.includes('invalid')) return [];
  if (lowest.failures.includes('stale')) {
    return [
      `At ${formatCount(lowest.targetPerSecond)} ops/s, ${formatStaleShare(lowest)} of the reads were stale, which is more than --max-stale allows.`,
    ];
  }
  const latencies = objectives.map(latencyNameOf).map((name) => {
    const latencyMs = lowest.latenciesMs[name]!;
    return `${name} was ${latencyMs === 0 ? 'not measured' : `${formatMs(latencyMs)} ms`}`;
  });
  const facts = [
    ...latencies,
    ...(lowest.failures.includes('errors')
      ? [
          `${plural(lowest.errors + lowest.late, 'operation')} failed${lowest.late > 0 ? ' or were late' : ''}`,
        ]
      : []),
    ...(lowest.failures.includes('rate')
      ? [`the throughput was ${formatCount(lowest.opsPerSecond)} ops/s`]
      : []),
  ];
  return [
    `At the lowest rate, ${formatCount(lowest.targetPerSecond)} ops/s, ${new Intl.ListFormat('en-US').format(facts)}.`,
    `A step needs ${plural(operationsNeeded(objectives), 'operation')} to measure this SLO, and lasts ${stepSeconds} s. Relax the SLO, or raise --duration to try lower rates.`,
  ];
}
