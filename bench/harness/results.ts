/**
 * Reads and writes benchmark result files in JSON Lines format. Each line is one measurement with
 * its commit, machine and run, so one file can hold several runs.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import { messageOf } from '../../lib/core/errors.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import type { Measurement } from './measurement.ts';

const RESULTS_ADVICE = 'Pass a file that `npm run bench -- --out FILE` wrote.';

/** The commit, Node.js version and hardware on which a measurement was taken. */
export interface Environment {
  /** The abbreviated commit hash, followed by `+` if the working tree had uncommitted changes. */
  readonly commit: string;
  readonly node: string;
  readonly cpu: string;
  readonly cores: number;
}

/** One line of a result file. */
export interface Result extends Measurement, Environment {
  /** The run's start time in ISO 8601 format, which identifies the run in all of its lines. */
  readonly run: string;
  readonly suite: string;
  /** The number of the trial, starting at 1. */
  readonly trial: number;
}

export function describeEnvironment(): Environment {
  const cores = os.cpus();
  return {
    commit: commitOf(import.meta.dirname),
    node: process.version,
    cpu: cores[0]?.model.trim() ?? 'unknown',
    cores: cores.length,
  };
}

function commitOf(cwd: string): string {
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  try {
    const isChanged = git('status', '--porcelain', '--untracked-files=no') !== '';
    return git('rev-parse', '--short=10', 'HEAD').trim() + (isChanged ? '+' : '');
  } catch {
    return 'unknown';
  }
}

/**
 * Checks that the result file is writable, so that a bad path fails before the benchmarks run.
 * @throws {InputError} if the file cannot be written
 */
export function checkWritable(file: string): void {
  try {
    fs.appendFileSync(file, '');
  } catch (error) {
    throw new InputError(
      `Cannot write ${file}: ${messageOf(error)}. Pass a writable file to --out.`,
    );
  }
}

export function appendResults(file: string, results: readonly Result[]): void {
  fs.appendFileSync(file, results.map((result) => `${JSON.stringify(result)}\n`).join(''));
}

/**
 * Reads and validates a result file.
 * @throws {InputError} if the file is unreadable or empty, or with the number of the first invalid
 * line
 */
export function readResults(file: string): Result[] {
  let text: string;
  try {
    text = fs.readFileSync(file, 'utf8');
  } catch (error) {
    throw new InputError(`Cannot read ${file}: ${messageOf(error)}. ${RESULTS_ADVICE}`);
  }
  const lines = text.split('\n');
  const results = lines.flatMap((line, index) =>
    line.trim() === '' ? [] : [parseResult(line, `${file}:${index + 1}`)],
  );
  if (results.length === 0) throw new InputError(`The file ${file} is empty. ${RESULTS_ADVICE}`);
  return results;
}

function parseResult(line: string, where: string): Result {
  try {
    const value = JSON.parse(line) as Result | null;
    if (isResult(value)) return value;
  } catch {
    // Invalid JSON gets the same error as any other invalid line, below.
  }
  throw new InputError(`${where} is not a benchmark result. ${RESULTS_ADVICE}`);
}

function isResult(value: Result | null): value is Result {
  return (
    typeof value?.name === 'string' &&
    typeof value.run === 'string' &&
    typeof value.commit === 'string' &&
    isRecord(value.settings, ['string', 'number']) &&
    isRecord(value.figures, ['number'])
  );
}

function isRecord(value: unknown, types: readonly string[]): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return Object.values(value).every((member) => types.includes(typeof member));
}
