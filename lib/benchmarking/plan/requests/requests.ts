/** Describes recorded requests as the workload and the load of a plan. */
import { InputError } from '../../../terminal/exit.ts';
import { formatCount } from '../../../terminal/output.ts';
import { LoadCurve, type RatePoint } from '../load-curve.ts';
import { FIELD_BYTES_MAX, type WorkloadSettings } from '../ycsb/settings.ts';
import type { RequestFile } from './request-file.ts';

/** The size of a value that the file does not state, which is about that of a YCSB record. */
export const DEFAULT_BYTES = 1000;

export interface Requests {
  readonly file: RequestFile;
  /** The factor by which the replay is faster than the recording. */
  readonly speed: number;
  /** The options that name the file and say how to read it, for the command that repeats the benchmark. */
  readonly options: readonly string[];
}

/**
 * Returns the settings of a YCSB workload that describe the recorded requests. Every value is assumed to be
 * as large as the largest.
 * @throws {InputError} if that value cannot be stored
 */
export function workloadOf({ file }: Requests, defaults: WorkloadSettings): WorkloadSettings {
  const { name, largest, countByKind, requestCount } = file;
  if (largest.size > FIELD_BYTES_MAX) {
    throw new InputError(
      `Line ${largest.line} of ${name} has a size of ${formatCount(largest.size)} bytes, but a value can have at most ${formatCount(FIELD_BYTES_MAX)}. Check the column of sizes.`,
    );
  }
  const shares = Object.entries(countByKind).map(([kind, count]) => [kind, count / requestCount]);
  return {
    ...defaults,
    proportions: { ...defaults.proportions, ...Object.fromEntries(shares) },
    recordCount: file.keyCount,
    insertCount: file.loaded.size,
    fieldCount: 1,
    fieldLengthMax: largest.size || DEFAULT_BYTES,
  };
}

/** Returns the rate of the replay from `startSeconds` on. */
export function curveOf({ file, speed }: Requests, startSeconds: number): LoadCurve {
  const { intervalMs, counts } = file.histogram;
  const seconds = intervalMs / speed / 1000;
  const timeOf = (index: number): number => Math.max(0, index * seconds - startSeconds);
  const points = counts.flatMap((count, index): RatePoint[] => [
    [timeOf(index), count / seconds],
    [timeOf(index + 1), count / seconds],
  ]);
  return new LoadCurve([...points, [timeOf(counts.length), 0]]);
}
