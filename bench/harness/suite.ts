/**
 * The runner for a benchmark suite. It interleaves trials in rounds, each of which runs every part
 * once, so that a temporary slowdown of the machine affects all parts equally.
 */
import type { Measurement } from './measurement.ts';
import { appendResults, describeEnvironment, type Environment, type Result } from './results.ts';
import { runTrial, type Trial, TrialError } from './trial.ts';

/** One part of a suite: a trial and its label in the progress output. */
export interface Part {
  readonly label: string;
  readonly trial: Trial;
  /**
   * True if the part runs only in the first round, because its result is stable or already a
   * median.
   */
  readonly isOnce?: boolean;
}

/** The part that must precede the parts that measure the built package. */
export const buildPart: Part = {
  label: 'building the package',
  trial: { file: '../macro/build.ts', options: {} },
  isOnce: true,
};

interface SuiteOptions {
  readonly suite: string;
  readonly rounds: number;
  /** The file to which results are appended after each trial, or `null` to write no file. */
  readonly file: string | null;
  /** Prints human-readable progress. The text can be a partial line. */
  readonly say: (text: string) => void;
  readonly signal: AbortSignal;
}

export interface SuiteRun {
  readonly results: readonly Result[];
  /** The label, round and error message of each failed trial. */
  readonly failures: readonly string[];
  /** The total duration of each part across all rounds, by label. */
  readonly partSeconds: Readonly<Record<string, number>>;
  readonly environment: Environment;
}

export async function runSuite(parts: readonly Part[], options: SuiteOptions): Promise<SuiteRun> {
  const { suite, rounds, file, say, signal } = options;
  const environment = describeEnvironment();
  const run = new Date().toISOString();
  const results: Result[] = [];
  const failures: string[] = [];
  const partSeconds: Record<string, number> = {};
  for (let round = 1; round <= rounds; round++) {
    for (const { label, trial } of parts.filter(({ isOnce }) => round === 1 || !isOnce)) {
      say(`round ${round} of ${rounds}: ${label} ...`);
      const startMs = performance.now();
      const { measured, failure } = await attempt(trial, signal);
      const seconds = (performance.now() - startMs) / 1000;
      say(` ${seconds.toFixed(0)} s${failure === null ? '' : `, failed: ${failure}`}\n`);
      if (failure !== null) failures.push(`${label}, round ${round}: ${failure}`);
      partSeconds[label] = Math.round((partSeconds[label] ?? 0) + seconds);
      const lines = measured.map((one) => ({ run, suite, trial: round, ...one, ...environment }));
      if (file !== null) appendResults(file, lines);
      results.push(...lines);
    }
  }
  return { results, failures, partSeconds, environment };
}

/**
 * Runs a trial and returns its failure instead of throwing, so that the remaining trials still run.
 */
async function attempt(
  trial: Trial,
  signal: AbortSignal,
): Promise<{ readonly measured: readonly Measurement[]; readonly failure: string | null }> {
  try {
    return { measured: await runTrial(trial, signal), failure: null };
  } catch (error) {
    if (error instanceof TrialError) return { measured: [], failure: error.message };
    throw error;
  }
}
