/**
 * Reads and writes files of results. Each measurement is a line of JSON that also has the commit, the machine and the run,
 * so that one file can hold the lines of several runs.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import { messageOf } from '../../lib/core/errors.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import type { Measurement } from './measurement.ts';

const RESULTS_ADVICE = 'Pass a file that `npm run bench -- --out FILE` wrote.';

/** The code and the machine of a measurement. */
export interface Environment {
  /** Ends with `+` if the sources had uncommitted changes. */
  readonly commit: string;
  readonly node: string;
  readonly cpu: string;
  readonly cores: number;
}

/** One line of a file. */
export interface Result extends Measurement, Environment {
  /** The start of the run, in ISO 8601. It is the same in all lines of a run. */
  readonly run: string;
  readonly suite: string;
  /** From 1. */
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

/** Checks before the measurement that the file can be written. @throws {InputError} */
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

/** Reads a file. @throws {InputError} with the number of the first line that is not a result */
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
    // The line is not JSON.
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
