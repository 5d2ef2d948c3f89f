/**
 * The configuration of a run, which `ringlet try` passes to its child processes as a JSON file. An
 * environment variable names the file's directory.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { FaultOptions } from '../../../emulators/fault-options.ts';
import type { TrialOptions } from './trial.ts';

/**
 * The variable that names the run's directory. The configuration itself would be too long for a
 * variable.
 */
const VARIABLE = 'RINGLET_TRY';
const FILE = 'tried';

export interface RunConfig {
  /** The faults to inject in every test that does not set its own. */
  readonly faults: FaultOptions;
  readonly seed: number;
  readonly trial: TrialOptions;
  /** The test files to run if the runner supports selecting files, or `null` for all. */
  readonly files: readonly string[] | null;
  /** The name of the only test to run if the runner supports that, or `null` for all. */
  readonly test: string | null;
}

export interface LoadedRunConfig extends RunConfig {
  /** The run's directory, in which each test server writes its reports. See `server-reports.ts`. */
  readonly directory: string;
}

/**
 * Writes the configuration file, and returns the environment variables through which child
 * processes find it.
 */
export function writeRunConfig(
  directory: string,
  runConfig: RunConfig,
): Readonly<Record<string, string>> {
  fs.writeFileSync(path.join(directory, FILE), JSON.stringify(runConfig));
  return { [VARIABLE]: directory };
}

/**
 * Reads the run's configuration. It returns `null` outside of `ringlet try`, and in a process that
 * has outlived its run.
 */
export function readRunConfig(
  env: Readonly<Record<string, string | undefined>>,
): LoadedRunConfig | null {
  const { [VARIABLE]: directory } = env;
  if (!directory) return null;
  try {
    const text = fs.readFileSync(path.join(directory, FILE), 'utf8');
    return { ...(JSON.parse(text) as RunConfig), directory };
  } catch {
    return null;
  }
}
