/** The interface between `ringlet paper` and the experiments. */
import { setImmediate } from 'node:timers/promises';
import type { Chart, Panel } from '../charts/line-chart.ts';

export interface ExperimentOptions {
  /** The seed of all random choices. */
  readonly seed: number;
  /** Aborts the experiment, which then rejects with the signal's reason. */
  readonly signal: AbortSignal;
  /** Called periodically with the completed fraction of the work, from 0 to 1. */
  readonly onProgress: (fraction: number) => void;
}

/**
 * Reports the completed fraction of the work and yields to the event loop, so that Ctrl-C is
 * handled. Long synchronous work must call this periodically.
 * @throws the signal's reason if the signal has aborted
 */
export async function reportProgress(
  { signal, onProgress }: ExperimentOptions,
  fraction: number,
): Promise<void> {
  onProgress(fraction);
  await setImmediate();
  signal.throwIfAborted();
}

/** Returns the message of each check that has failed. */
export function failedChecks(...checks: [hasFailed: boolean, message: string][]): string[] {
  return checks.filter(([hasFailed]) => hasFailed).map(([, message]) => message);
}

export interface ExperimentReport {
  /**
   * The header row, followed by the data rows. Numbers have no thousands separators, so that they
   * are machine-readable.
   */
  readonly table: readonly (readonly string[])[];
  /** The rows of the CSV file, if they differ from `table`. */
  readonly csv?: readonly (readonly string[])[];
  /** Results that are printed below the table, one line each. */
  readonly notes?: readonly string[];
  readonly chart: Omit<Chart, 'panels'> & Panel;
  /** The result that `--json` prints. */
  readonly result: object;
  /**
   * The deviations from the expected result, one line each. If there are any, the exit status is 1.
   */
  readonly deviations: readonly string[];
}

export interface Experiment {
  /**
   * The name of the subcommand and of its output files, such as `fig5` for Figure 5 of the paper.
   */
  readonly name: string;
  /** One sentence that says what the experiment measures. */
  readonly description: string;
  /**
   * The help text on the method and the expected result. It begins with a newline and has at most
   * 80 columns.
   */
  readonly help: string;
  /** The phrase that completes the verdict "The result is ..." or "The result is not ...". */
  readonly expected: string;
  readonly run: (options: ExperimentOptions) => Promise<ExperimentReport>;
}
