/**
 * Decides how long a benchmark warms up and runs.
 *
 * Invariant: every run has an operation count, a time limit or both. A flag takes precedence over a
 * workload property.
 */
import { InputError } from '../../terminal/exit.ts';
import { round } from '../../terminal/output.ts';
import type { BenchArguments } from '../options/arguments.ts';
import { benchDefaults } from '../options/defaults.ts';
import type { WorkloadSettings } from './ycsb/settings.ts';

type LengthArguments = Pick<BenchArguments, 'duration' | 'warmup' | 'loadOnly' | 'simulated'>;

export interface RunLength {
  /** The number of measured operations, which is infinite in a timed run. */
  readonly operationCount: number;
  readonly secondsMax: number | null;
  readonly warmupSeconds: number;
}

/**
 * Returns the length of the run.
 * @param hasOwnCount True if the user has set `operationcount`, with `-p` or in a property file.
 * @param timedSeconds The default duration of a run with a timeline or an SLO. Such a run is always
 * timed, because an operation count could end it before its events.
 * @throws {InputError} if `operationcount` is 0 and there is no time limit
 */
export function runLengthOf(
  given: LengthArguments,
  { operationCount, secondsMax }: Pick<WorkloadSettings, 'operationCount' | 'secondsMax'>,
  hasOwnCount: boolean,
  timedSeconds: number | null = null,
): RunLength {
  if (hasOwnCount && given.duration === undefined && timedSeconds === null) {
    if (operationCount > 0 || given.loadOnly === true) {
      return { operationCount, secondsMax, warmupSeconds: given.warmup ?? 0 };
    }
    if (secondsMax === null) {
      throw new InputError(
        'operationcount=0 means that there is no limit on operations, so the run needs a time limit. Add --duration or -p maxexecutiontime=SECONDS. To load the records without a run, use --load-only.',
      );
    }
  }
  return {
    operationCount: Number.POSITIVE_INFINITY,
    secondsMax: given.duration ?? secondsMax ?? timedSeconds ?? benchDefaults.durationSeconds,
    warmupSeconds:
      given.warmup ?? benchDefaults[given.simulated ? 'simulatedWarmupSeconds' : 'warmupSeconds'],
  };
}

/**
 * Returns the length of a replay, which ends with its recording. A warm-up uses up the beginning.
 * @throws {InputError} if nothing would be left to measure
 */
export function replayLengthOf(
  { duration, warmup = 0 }: LengthArguments,
  seconds: number,
): RunLength {
  if (warmup >= seconds) {
    throw new InputError(
      `The replay takes only ${round(seconds, 3)} s, so the warm-up would use all of its requests. Shorten or remove --warmup.`,
    );
  }
  const secondsMax = Math.min(
    duration ?? Number.POSITIVE_INFINITY,
    Math.ceil(1000 * (seconds - warmup)) / 1000,
  );
  return { operationCount: Number.POSITIVE_INFINITY, secondsMax, warmupSeconds: warmup };
}
