/** The interface between `ringlet paper` and the experiments. */
import { setImmediate } from 'node:timers/promises';
import type { Chart } from '../charts/line-chart.ts';

export interface ExperimentOptions {
  /** The seed of all random choices. */
  readonly seed: number;
  /** Aborts the experiment, which then rejects with the signal's reason. */
  readonly signal: AbortSignal;
  /** Called now and then with the finished share of the work, from 0 to 1. */
  readonly onProgress: (share: number) => void;
}

/**
 * Reports the finished share of the work, and lets the process see Ctrl-C. Long synchronous work calls it now and then.
 *
 * @throws the signal's reason if it has aborted
 */
export async function pause(
  { signal, onProgress }: ExperimentOptions,
  share: number,
): Promise<void> {
  onProgress(share);
  await setImmediate();
  signal.throwIfAborted();
}

export interface ExperimentReport {
  /** The names of the columns, then the rows. Numbers have no thousands separators, because programs read them too. */
  readonly table: readonly (readonly string[])[];
  /** Another table for the CSV file. @default the table */
  readonly csv?: readonly (readonly string[])[];
  /** Results that are printed below the table, one line each. */
  readonly notes?: readonly string[];
  readonly chart: Chart;
  /** The result for `--json`. */
  readonly result: object;
  /** Differences from what is expected, one line each. If there are any, the exit status is 1. */
  readonly deviations: readonly string[];
}

export interface Experiment {
  /** The name of the command and of the files. For a figure or table of the paper it says which one. */
  readonly name: string;
  /** One sentence about what it measures. */
  readonly description: string;
  /** The measurement and its expected result, in lines of at most 80 columns. Begins with a line end. */
  readonly help: string;
  /** Completes the verdict "The result is ..." or, if there are deviations, "The result is not ...". */
  readonly expected: string;
  readonly run: (options: ExperimentOptions) => Promise<ExperimentReport>;
}
