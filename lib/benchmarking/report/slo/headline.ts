/** States the result of an SLO check or search. It says if a side meets the SLO only with stale reads. */
import { formatCount } from '../../../terminal/output.ts';
import { describeSlo, latencyNameOf, type Objective } from '../../options/objective.ts';
import { formatList } from '../../plan/descriptions.ts';
import { PRECISION } from '../../verdicts/slo/search.ts';
import { formatStaleShare } from '../observations.ts';
import { decidingStepOf, type Outcome } from './outcome.ts';

export function headlineOf(outcomes: readonly Outcome[]): string {
  const { objectives, targetPerSecond } = outcomes[0]!;
  const slo = describeSlo(objectives);
  const isConfirmed = outcomes.every((outcome) => outcome.isConfirmed);
  const met = outcomes.filter(({ rate }) => rate !== null);
  if (met.length === 0 && !isConfirmed) return `No rate has met ${slo} so far`;
  const describe = targetPerSecond === null ? describeSearch : describeCheck;
  return `${describe(slo, outcomes, met)}${isConfirmed ? '' : ' (unconfirmed)'}`;
}

function describeCheck(slo: string, all: readonly Outcome[], met: readonly Outcome[]): string {
  const rate = all[0]!.targetPerSecond!;
  const isCommonRate = all.every(({ targetPerSecond }) => targetPerSecond === rate);
  const load = isCommonRate ? ` at ${formatCount(rate)} ops/s` : '';
  if (met.length === 0) return `${describeSlo(missedByAll(all)) || slo}${load} is not met`;
  return `${slo}${load} is met by ${formatList(met.map((one) => one.label + staleNoteOf(one)))}`;
}

/** Returns the objectives whose latency limit every side has exceeded. */
function missedByAll(outcomes: readonly Outcome[]): Objective[] {
  const steps = outcomes.map(decidingStepOf);
  return outcomes[0]!.objectives.filter((objective) =>
    steps.every((step) => (step?.latenciesMs[latencyNameOf(objective)] ?? 0) > objective.limitMs),
  );
}

function describeSearch(slo: string, all: readonly Outcome[], met: readonly Outcome[]): string {
  const ranked = met.toSorted((a, b) => b.rate! - a.rate!);
  const [best] = ranked;
  if (best === undefined) return `No tested rate meets ${slo}`;
  const rateOf = (one: Outcome): string =>
    `${formatCount(one.rate!)} ops/s${all.length > 1 ? ` with ${one.label}` : ''}${staleNoteOf(one)}`;
  // The search cannot rank sides whose rates are within its precision.
  const leaders = ranked.filter(({ rate }) => rate! * PRECISION >= best.rate!);
  const fresh = ranked.find((one) => !isStale(one)) ?? best;
  const tie = leaders.length > 1 ? ', which are too close to rank' : '';
  const alternative = leaders.includes(fresh) ? '' : `, or ${rateOf(fresh)} (no stale reads)`;
  return `The highest rate that meets ${slo} is ${formatList(leaders.map(rateOf))}${tie}${alternative}${isLimitedByErrors(best) ? ' (limited by errors, not by latency)' : ''}`;
}

function isLimitedByErrors({ steps, rate }: Outcome): boolean {
  const [next] = steps
    .filter((step) => !step.passed && step.targetPerSecond > rate!)
    .sort((a, b) => a.targetPerSecond - b.targetPerSecond);
  return next?.failures.join() === 'errors';
}

function isStale({ steps }: Outcome): boolean {
  return steps.some(({ consistency }) => consistency?.staleReads);
}

function staleNoteOf(outcome: Outcome): string {
  const step = decidingStepOf(outcome)!;
  if (step.consistency?.staleReads) return ` (${formatStaleShare(step)} stale reads)`;
  return isStale(outcome) ? ' (stale reads in other steps)' : '';
}
