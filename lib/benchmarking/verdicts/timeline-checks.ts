/** Judges the events of a timeline and the checks that follow it. The terminal and the HTML report share these texts. */
import { delayOf } from '../../faults/player.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import type { Rebalancing } from '../run/timeline/phases.ts';
import type { Convergence } from '../run/timeline/recovery.ts';
import type { TimelineResults } from '../run/timeline/results.ts';
import type { LossReport } from '../workloads/consistency/write-tracker.ts';

/** Returns a sentence for each event that failed, started late or did not run, and for any error. */
export function problemsOf({ events, error }: TimelineResults, isInterrupted: boolean): string[] {
  const problems = events.flatMap((event) => {
    const name = `The event "${event.atSeconds}s ${event.command}"`;
    const delay = delayOf(event);
    if (event.error !== null) return [`${name} failed: ${event.error}`];
    if (event.startedSeconds === null && !isInterrupted) {
      return [`${name} did not start before the run ended. Set a longer --duration.`];
    }
    if (delay === null) return [];
    return [`${name} started ${delay} s late, because an earlier command or the machine was slow.`];
  });
  return error === null ? problems : [...problems, error];
}

/** Returns the name and the result of each step that follows the run. */
export function outcomesOf(results: TimelineResults): [name: string, text: string][] {
  const { recovery, convergence, loss } = results;
  const losses: [string, string] = [
    'Lost writes',
    loss === null ? 'not checked' : describeLoss(loss),
  ];
  if (!results.hasCluster) return [losses];
  return [
    ...results.rebalancing.map((one): [string, string] => [
      'Rebalancing',
      describeRebalancing(one, results),
    ]),
    ['Recovery', recovery.length > 0 ? `ran ${recovery.join('; ')}` : 'no faults remained'],
    ['Convergence', convergence === null ? 'not measured' : describeConvergence(convergence)],
    losses,
  ];
}

function describeRebalancing(
  rebalancing: Rebalancing,
  { durationSeconds }: TimelineResults,
): string {
  const { startedSeconds, finishedSeconds, bytesMoved } = rebalancing;
  const megabytes = (bytesMoved / 1e6).toLocaleString('en-US', { maximumSignificantDigits: 3 });
  const start = `started at ${startedSeconds} s, moved ${megabytes} MB`;
  if (finishedSeconds === null) return `${start}, and did not end`;
  return `${start}, and ended at ${finishedSeconds} s${finishedSeconds > durationSeconds ? ', after the load had stopped' : ''}`;
}

function describeConvergence(convergence: Convergence): string {
  const { isConverged, seconds, divergedRecords, pendingHints, downNodes } = convergence;
  if (isConverged) return `all replicas were identical ${seconds} s after the run`;
  const ring = convergence.isRingChanging ? ', a ring change in progress' : '';
  return `not reached after ${seconds} s (${plural(divergedRecords, 'diverged record')}, ${plural(pendingHints, 'pending hint')}, ${plural(downNodes, 'node')} down${ring})`;
}

function describeLoss(loss: LossReport): string {
  const { acknowledgedWrites, checkedRecords, lostWrites, missingRecords, lostKeys } = loss;
  const records = plural(checkedRecords, 'record');
  if (lostWrites === 0 && !loss.isComplete)
    return `none in ${records}; the run's oldest inserts were not checked`;
  if (lostWrites === 0) {
    return `none (${plural(acknowledgedWrites, 'acknowledged write')} to ${records})`;
  }
  const kinds = `${formatCount(missingRecords)} missing, ${formatCount(lostWrites - missingRecords)} stale`;
  return `${formatCount(lostWrites)} of ${records} lost their latest acknowledged write (${kinds}), such as ${lostKeys[0]}`;
}

/** Returns a short phrase for each check that has failed. A timeline without any has passed. */
export function failedChecksOf(results: TimelineResults): string[] {
  const { loss, events, convergence, error } = results;
  const checks = {
    'lost writes': (loss?.lostWrites ?? 0) > 0,
    'incomplete events': events.some((one) => one.error !== null || one.startedSeconds === null),
    'no convergence': convergence?.isConverged === false,
    'incomplete checks': error !== null || (convergence === null && results.hasCluster),
  };
  return Object.entries(checks).flatMap(([reason, hasFailed]) => (hasFailed ? reason : []));
}

/** Returns the sentences that say why a timeline has not passed. There are none if it has. */
export function failuresOf(results: TimelineResults): string[] {
  if (failedChecksOf(results).length === 0) return [];
  const { convergence, loss } = results;
  return [
    ...problemsOf(results, false),
    ...(convergence?.isConverged === false
      ? [`Convergence was ${describeConvergence(convergence)}.`]
      : []),
    ...(loss?.lostWrites ? [`${describeLoss(loss)}.`] : []),
  ];
}
