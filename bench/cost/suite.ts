/**
 * Runs the trials of the selected cases. Every case runs once before any is repeated, so that a
 * temporary slowdown of the machine affects all cases equally.
 */
import type { Measurement } from '../harness/measurement.ts';
import { runTrial, TrialError } from '../harness/trial.ts';
import type { TrialOptions } from './sides.ts';

interface SuiteOptions {
  readonly trials: number;
  /** Prints human-readable progress. The text can be a partial line. */
  readonly say: (text: string) => void;
  readonly signal: AbortSignal;
}

interface SuiteRun {
  readonly results: readonly Measurement[];
  /** The case, number and error message of each failed trial. A failure does not stop the suite. */
  readonly failures: readonly string[];
}

export async function runSuite(
  selected: readonly TrialOptions[],
  { trials, say, signal }: SuiteOptions,
): Promise<SuiteRun> {
  const file = import.meta.resolve('./trial.ts');
  const results: Measurement[] = [];
  const failures: string[] = [];
  for (let trial = 1; trial <= trials; trial++) {
    for (const options of selected) {
      say(`Trial ${trial} of ${trials}: ${options.name} ...`);
      const startMs = performance.now();
      try {
        results.push(...(await runTrial({ file, options }, signal)));
        say(` ${((performance.now() - startMs) / 1000).toFixed(0)} s\n`);
      } catch (error) {
        if (!(error instanceof TrialError)) throw error;
        say(` failed: ${error.message}\n`);
        failures.push(`${options.name}, trial ${trial}: ${error.message}`);
      }
    }
  }
  return { results, failures };
}
