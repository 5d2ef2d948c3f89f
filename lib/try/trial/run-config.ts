/** What `ringlet try` tells the processes that it starts: a file, which an environment variable names. */
import fs from 'node:fs';
import path from 'node:path';
import type { FaultOptions } from '../../serve/fault-options.ts';
import type { TrialOptions } from './trial.ts';

/** Names the folder of the run. What the file has would be too long for a variable. */
const VARIABLE = 'RINGLET_TRY';
const FILE = 'tried';

export interface RunConfig {
  /** What requests may meet in all tests that set no faults themselves. */
  readonly faults: FaultOptions;
  readonly seed: number;
  readonly trial: TrialOptions;
  /** The files whose tests shall run, for runners that can choose; `null` for all. */
  readonly files: readonly string[] | null;
}

export interface LoadedRunConfig extends RunConfig {
  /** Gets files of JSON from the server of each process that has one: see `server-reports.ts`. */
  readonly directory: string;
}

/** @returns the variables that lead to it */
export function writeRunConfig(
  directory: string,
  runConfig: RunConfig,
): Readonly<Record<string, string>> {
  fs.writeFileSync(path.join(directory, FILE), JSON.stringify(runConfig));
  return { [VARIABLE]: directory };
}

/** `null` for tests that run by themselves, also if a process has outlived the run that started it. */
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
