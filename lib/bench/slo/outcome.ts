/** The outcome of an SLO search, and the texts that describe it in the terminal and the report. */
import { addCounts } from '../../terminal/latencies.ts';
import { formatCount, formatMs, plural } from '../../terminal/output.ts';
import { WARM_SECONDS_MIN } from '../report/notices.ts';
import { describeSlo, type Objective } from './objective.ts';
import { type SearchResult, STEPS_MAX } from './search.ts';
import type { Step } from './step.ts';
import { type Failure, operationsNeeded, percentilesOf } from './step-recorder.ts';

export interface Outcome extends SearchResult {
  readonly objectives: readonly Objective[];
  readonly stepSeconds: number;
  readonly steps: readonly Step[];
  readonly isInterrupted: boolean;
}

const failureTexts: Readonly<Record<Failure, string>> = {
  latency: 'too slow',
  errors: 'errors',
  rate: 'fell behind',
};

/** Returns the header for a table of {@link stepRow} rows. */
export function stepHead(objectives: readonly Objective[]): string[] {
  const latencies = percentilesOf(objectives).map((percentile) => `p${percentile} ms`);
  return ['step', 'target', 'ops/s', ...latencies, 'errors', 'result'];
}

export function stepRow(step: Step, index: number): string[] {
  const reasons = step.failures.map((failure) => failureTexts[failure]);
  if (step.throttled) reasons.push('throttled');
  return [
    String(index + 1),
    formatCount(step.targetPerSecond),
    formatCount(step.opsPerSecond),
    ...Object.values(step.latenciesMs).map(formatMs),
    formatCount(step.errors),
    step.passed ? 'pass' : `fail: ${reasons.join(', ')}`,
  ];
}

export function headlineOf({ objectives, rate, isConfirmed }: Outcome): string {
  const slo = describeSlo(objectives);
  if (rate === null)
    return isConfirmed ? `No tested rate meets ${slo}` : `No rate has met ${slo} so far`;
  return `Highest rate with ${slo}: ${formatCount(rate)} ops/s${isConfirmed ? '' : ' (unconfirmed)'}`;
}

/** Returns the sentences that explain the result and warn about its limits. */
export function notesOf(outcome: Outcome): string[] {
  const { steps, failedRate, isConfirmed, isInterrupted } = outcome;
  const notes: string[] = [];
  const failed = steps.findLast((step) => step.targetPerSecond === failedRate && !step.passed);
  if (isInterrupted) notes.push('The search was interrupted, so these results are partial.');
  else if (!isConfirmed) {
    notes.push(
      `The search stopped after ${STEPS_MAX} steps without confirming a result. Use a longer --duration or a less busy machine.`,
    );
  } else if (outcome.rate === null) notes.push(...explainNoRate(outcome, failed!));
  if (failed?.throttled === true) {
    notes.push(
      `At ${formatCount(failed.targetPerSecond)} ops/s, the load was throttled by the limit of ${plural(failed.clients, 'operation')} in flight, so the cluster may sustain a higher rate. The limit is set by --clients, and is at most 65,536.`,
    );
  }
  if (outcome.rate !== null && outcome.stepSeconds < WARM_SECONDS_MIN) {
    notes.push(
      `Steps of ${outcome.stepSeconds} s are too short to show that the cluster can sustain this rate. Use a --duration of at least ${WARM_SECONDS_MIN}s.`,
    );
  }
  const errors = addCounts(steps.map(({ errorsByCode }) => errorsByCode));
  for (const [code, count] of Object.entries(errors)) {
    notes.push(`${plural(count, 'operation')} failed with ${code}.`);
  }
  return notes;
}

/** @param lowest The last step at the lowest rate. */
function explainNoRate({ objectives, stepSeconds }: Outcome, lowest: Step): string[] {
  const latencies = objectives.map(
    ({ percentile }) => `p${percentile} was ${formatMs(lowest.latenciesMs[`p${percentile}`]!)} ms`,
  );
  const facts = [
    ...latencies,
    ...(lowest.failures.includes('errors') ? [`${plural(lowest.errors, 'operation')} failed`] : []),
    ...(lowest.failures.includes('rate')
      ? [`the throughput was ${formatCount(lowest.opsPerSecond)} ops/s`]
      : []),
  ];
  return [
    `At the lowest rate, ${formatCount(lowest.targetPerSecond)} ops/s, ${new Intl.ListFormat('en-US').format(facts)}.`,
    `A step needs ${plural(operationsNeeded(objectives), 'operation')} to measure this SLO, and lasts ${stepSeconds} s. Relax the SLO, or raise --duration to try lower rates.`,
  ];
}
