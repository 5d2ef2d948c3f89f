/**
 * The input and the result of a stage. The benchmarks of whole applications consist of stages, each of
 * which runs some rows on one side in a new process.
 */
import type { Metric } from './report.ts';
import type { Checkout } from './sides.ts';

export interface StageSetup<RowName extends string = string> {
  readonly rows: readonly RowName[];
  /** The checkout to measure, or `null` for plain SQLite. */
  readonly checkout: Checkout | null;
  /** The directory of the input files that all sides share. */
  readonly workloadDir: string;
  /** The directory that holds the stores of one side. */
  readonly sideDir: string;
  /** Options for `Cluster.open`. */
  readonly options: object;
  /** The memory limit that the process reports, or 0 for none. */
  readonly containerMiB: number;
  /** The factor for the number of operations in a round. */
  readonly scale: number;
  /** The URL of better-sqlite3, which the bundled program cannot resolve. */
  readonly sqliteUrl: string;
}

/** A period of the system's monotonic clock, which CPU profiles also use. */
export type Period = readonly [startMicros: number, endMicros: number];

export interface RowResult {
  /** The CPU time per operation in each measured round. A row that only checks data has none. */
  readonly cpuMs: readonly number[];
  readonly periods: readonly Period[];
  /** The row's figures other than its CPU time. */
  readonly figures?: Partial<Record<Metric, number>>;
  /** The results or their checksums, which must be the same on all sides. */
  readonly answer: unknown;
}

export interface StageResult {
  readonly rows: Record<string, RowResult>;
  readonly peakMiB: number;
}
