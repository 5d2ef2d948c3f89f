/** The results of a timeline, and the table of its seconds. */

import { delayOf, type EventReport } from '../../../faults/player.ts';
import { formatCount, formatMs } from '../../../terminal/output.ts';
import type { LossReport } from '../../workloads/consistency/write-tracker.ts';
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
