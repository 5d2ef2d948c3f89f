/** The results of a timeline, and the texts that the terminal and the HTML report share. */

import { delayOf, type EventReport } from '../../../scenarios/player.ts';
import { formatCount, formatMs, plural } from '../../../terminal/output.ts';
import type { LossReport } from '../consistency/write-tracker.ts';
import type { Rebalancing, TimelinePhase } from './phases.ts';
import type { Convergence } from './recovery.ts';
import type { SeriesPoint } from './series.ts';

/** The `timeline` member of the JSON output. */
export interface TimelineResults {
  /** The planned end of the load. Later points cover only the operations that were still in flight. */
  readonly durationSeconds: number;
  /** True if `rate` events or recorded requests have changed the offered rate during the run. */
  readonly isLoadVarying: boolean;
  /** False for a store of `--against`, whose replicas the benchmark cannot compare. */
  readonly hasCluster: boolean;
  readonly series: readonly SeriesPoint[];
  readonly events: readonly EventReport[];
  readonly phases: readonly TimelinePhase[];
  readonly rebalancing: readonly Rebalancing[];
  /** The commands that removed the remaining faults after the run. */
  readonly recovery: readonly string[];
  /** The convergence of the replicas, or `null` if it was not measured. */
  readonly convergence: Convergence | null;
  /** The result of the loss check, or `null` if the records were not read back. */
  readonly loss: LossReport | null;
  /** The error that prevented the recovery or the loss check, or `null`. */
  readonly error: string | null;
}

export function seriesHead(isLoadVarying: boolean): string[] {
  return [
    'time',
    ...(isLoadVarying ? ['offered'] : []),
    'ops/s',
    'p50 ms',
    'p99 ms',
    'p99.9 ms',
    'errors',
    'events',
  ];
}

/** Returns the cells of a point, including the events that started during it. */
export function seriesRow(
  point: SeriesPoint,
  {
    events,
    durationSeconds,
    isLoadVarying,
  }: Pick<TimelineResults, 'events' | 'durationSeconds' | 'isLoadVarying'>,
): string[] {
  const { atSeconds, seconds, opsPerSecond, p50, p99, p999, errors } = point;
  const started = events.filter(
    ({ startedSeconds: time }) => time !== null && time >= atSeconds && time < atSeconds + seconds,
  );
  return [
    `${atSeconds}s`,
    ...(isLoadVarying ? [formatCount(point.offeredPerSecond!)] : []),
    formatCount(opsPerSecond),
    ...[p50, p99, p999].map((ms) => (ms === null ? '-' : formatMs(ms))),
    formatCount(errors),
    [...started.map(labelOf), ...(atSeconds >= durationSeconds ? ['(draining)'] : [])].join('; '),
  ];
}

function labelOf(event: EventReport): string {
  const delay = delayOf(event);
  if (event.error !== null) return `${event.command} (failed)`;
  return delay === null ? event.command : `${event.command} (${delay} s late)`;
}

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
