/**
 * Runs a trial: one measurement in a process of its own, which prints its results as JSON in its last line. The parent
 * process takes medians over several trials, so that neither a warm heap nor another program decides the result.
 */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { isRingletError, messageOf } from '../../lib/core/errors.ts';
import type { Measurement } from './measurement.ts';

/** A file that calls {@link runAsTrial} or prints its results by itself, as a URL or relative to this folder, and its options. */
export interface Trial {
  readonly file: string;
  readonly options: object;
}

/** The main function of a trial's process. @param run Called with the options of the trial. */
export async function runAsTrial<Options>(
  run: (options: Options) => Promise<Measurement[]>,
): Promise<void> {
  const [text] = process.argv.slice(2);
  if (text === undefined)
    throw new Error(
      'This file is a benchmark trial and cannot be run directly. Use `npm run bench`.',
    );
  try {
    console.log(JSON.stringify(await run(JSON.parse(text) as Options)));
  } catch (error) {
    // An error of the cluster is reported as one line. Any other error is a bug and needs its stack.
    if (!isRingletError(error)) throw error;
    process.stderr.write(`${error.message} [${error.code}]`);
    process.exit(1);
  }
}

/** A trial failed. The message is what its process printed on stderr. */
export class TrialError extends Error {
  override readonly name = 'TrialError';
}

/**
 * Runs a trial in its own process and temporary folder. The folder is deleted however the trial ends.
 *
 * @throws {TrialError}
 */
export async function runTrial(
  { file, options }: Trial,
  signal: AbortSignal,
): Promise<Measurement[]> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-'));
  try {
    const script = new URL(file, import.meta.url).pathname;
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [script, JSON.stringify(options)],
      { signal, env: { ...process.env, TMPDIR: folder } },
    );
    return JSON.parse(stdout.trimEnd().split('\n').at(-1)!) as Measurement[];
  } catch (error) {
    signal.throwIfAborted();
    const { stderr = '' } = error as { stderr?: string };
    throw new TrialError(stderr.trim() || messageOf(error), { cause: error });
  } finally {
    // Retries help while a killed process is still at its last write.
    fs.rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  }
}
