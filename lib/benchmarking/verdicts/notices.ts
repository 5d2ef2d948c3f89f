/** Warnings about a benchmark run whose figures could be misread. */
import type { ClusterConfig } from '../../index.ts';
import { formatCount, plural, round } from '../../terminal/output.ts';
import { hasSeveralZones, NO_LOCATION } from '../options/locations.ts';
import { type BenchPlan, hasCapacity } from '../plan/plan.ts';
import { unmodeledDifferenceOf } from '../plan/side-checks.ts';
import type { PhaseReport } from '../run/measurement.ts';
import type { Side, Target } from '../targets/target.ts';
import { fileSystemOf } from './baseline/environment.ts';
import type { Baseline, Fields } from './baseline/file.ts';
import { modelChangesOf } from './baseline/settings.ts';

export interface Notice {
  readonly code:
    | 'interrupted'
    | 'too-short'
    | 'behind-schedule'
    | 'late'
    | 'held-back'
    | 'clients-bound'
    | 'generator-bound'
    | 'window-bound'
    | 'machine-bound'
    | 'no-capacity'
    | 'no-work'
    | 'not-found'
    | 'no-location'
    | 'ram-disk'
    | 'update-reads'
    | 'map-quorums'
    | 'not-modeled'
    | 'other-model';
  readonly message: string;
}

/** The shortest meaningful run after a warm-up. */
export const WARM_SECONDS_MIN = 5;

/** The shortest meaningful run without a warm-up, whose first seconds are slower than the rest. */
const COLD_SECONDS_MIN = 20;

/** With fewer operations than this, p99.9 is only the maximum. */
const OPERATIONS_MIN = 1000;

/**
 * Returns the notices for a run.
 * @param run The results of the run phase, or `null` if it did not start.
 */
export function noticesOf(
  plan: Pick<BenchPlan, 'warmupSeconds' | 'isSimulated' | 'requests'>,
  run: Pick<PhaseReport, 'seconds' | 'operations'> | null,
  isInterrupted: boolean,
): Notice[] {
  const notices: Notice[] = [];
  if (isInterrupted) {
    const message =
      run === null
        ? 'The benchmark was interrupted before the measured run started.'
        : 'The run was interrupted, so these results are partial.';
    notices.push({ code: 'interrupted', message });
  }
  // A recording has the length that it has.
  if (run === null || plan.requests !== null) return notices;
  const { seconds, operations } = run;
  const isWarm = plan.warmupSeconds > 0 || plan.isSimulated;
  if (seconds < (isWarm ? WARM_SECONDS_MIN : COLD_SECONDS_MIN) || operations < OPERATIONS_MIN) {
    const measured = `${plural(operations, 'operation')} in ${round(seconds, 2)} s${isWarm ? '' : ' without a warm-up'}`;
    notices.push({
      code: 'too-short',
      message: `This run is too short to be meaningful: it measured ${measured}. Measure at least ${WARM_SECONDS_MIN} s and ${formatCount(OPERATIONS_MIN)} operations after a warm-up, for example with --warmup 5s --duration 30s.`,
    });
  }
  return notices;
}

export function workloadNoticesOf({ sides, module, compared }: BenchPlan): Notice[] {
  if (module !== null && compared.some(({ replication }) => replication)) {
    const message =
      "R and W affect only the module's buckets. Maps, transactions and jobs always use a majority of N.";
    return [{ code: 'map-quorums', message }];
  }
  if (!sides.some(({ workload }) => workload.writesOneField && workload.proportions.UPDATE > 0))
    return [];
  const message =
    'A record is stored as one value. With writeallfields=false, each update therefore reads it first, and its latency includes that read.';
  return [{ code: 'update-reads', message }];
}

/** Returns notices if a simulation cannot see how its sides differ, or if its baseline used another model. */
export function modelNoticesOf(
  { sides }: BenchPlan,
  settings: Fields,
  baseline: Baseline | null,
): Notice[] {
  const notices: Notice[] = [];
  const unmodeled = unmodeledDifferenceOf(sides);
  if (unmodeled !== null) {
    const message = `The sides differ in ${unmodeled}. The model charges for messages, fsyncs and replica operations, but not for CPU time or bytes. To measure those too, run the comparison without --simulated.`;
    notices.push({ code: 'not-modeled', message });
  }
  const changes = baseline === null ? [] : modelChangesOf(baseline, settings);
  if (changes.length > 0) {
    const message = `The baseline is from another version of the simulation model: ${changes.join('; ')}. The figures can differ for that reason alone, so save a new baseline.`;
    notices.push({ code: 'other-model', message });
  }
  return notices;
}

/** Returns a notice if a cluster has zones, but its clients are in none of them. */
export function locationNoticesOf({ module }: BenchPlan, sides: readonly Target[]): Notice[] {
  const isUnplaced = ({ plan, ringlet }: Target) =>
    plan?.location === NO_LOCATION && hasSeveralZones(ringlet!.config);
  if (!sides.some(isUnplaced)) return [];
  const advice =
    module === null
      ? 'Use --location all for clients in every zone.'
      : "Pass a zone to --location, or give the module's maps and buckets a `location`.";
  const message = `Clients without a location send each request directly to a zone that has its key, so they see lower latencies and fewer stale reads than clients in the zones would. ${advice}`;
  return [{ code: 'no-location', message }];
}

/** The type that `statfs` reports for tmpfs on Linux. */
const TMPFS = '0x1021994';

/** Returns a notice if a cluster waits for fsync on a file system where that costs nothing. */
export function storageNoticesOf(configs: readonly ClusterConfig[]): Notice[] {
  if (!configs.some((one) => one.durability === 'full' && fileSystemOf(one) === TMPFS)) return [];
  const message =
    'The files of the cluster are on a RAM disk, where fsync costs nothing. To measure writes to a real disk, pass a new directory on that disk to --data.';
  return [{ code: 'ram-disk', message }];
}

/** Returns the notices for results that reflect this machine's limits instead of the nodes' capacity. */
export function capacityNoticesOf(
  plan: BenchPlan,
  sides: readonly Target[],
  runs: readonly (Pick<PhaseReport, 'nodeLoad' | 'fellBehind'> & Pick<Side, 'label'>)[],
): Notice[] {
  if (hasCapacity(plan) || plan.isSimulated) {
    return runs
      .filter(
        (run) => run.nodeLoad?.isMachineBound && (plan.targetPerSecond === null || run.fellBehind),
      )
      .map(({ label }) => ({
        code: 'machine-bound',
        message: `${label}: this machine was the bottleneck instead of the modeled capacity, so separate machines would do better. Lower --node-capacity.`,
      }));
  }
  if (new Set(sides.flatMap(({ cluster }) => cluster?.nodes ?? [])).size < 2) return [];
  const message =
    'This comparison cannot show scaling: all nodes share the cores and the disk of this machine, so more nodes only add overhead. To model a separate machine for each node, add an option such as --node-capacity 500.';
  return [{ code: 'no-capacity', message }];
}
