/**
 * Runs trials. A trial is one run of a benchmark in a fresh child process, which prints its
 * measurements as JSON on its last line of output. The parent takes the median of several trials,
 * so that neither a warm heap nor load from another process skews the result.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { isRingletError, messageOf } from '../../lib/core/errors.ts';
import type { Measurement } from './measurement.ts';
import { runProgram } from './run-program.ts';

/** The URL of a benchmark script that calls {@link runAsTrial}, and the script's options. */
interface Trial {
  readonly file: string;
  readonly options: object;
}

/**
 * Runs a benchmark inside the trial's child process and prints its measurements as JSON.
 * @param run The benchmark, which is called with the trial's options.
 */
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
    // A Ringlet error is reported in one line. Any other error is a bug, so it is rethrown with its
    // stack trace.
    if (!isRingletError(error)) throw error;
    process.stderr.write(`${error.message} [${error.code}]`);
    process.exit(1);
  }
}

/** The error for a failed trial. Its message is the stderr output of the trial's process. */
export class TrialError extends Error {
  override readonly name = 'TrialError';
}

/**
 * Runs a trial in a child process with its own temporary directory, which is always deleted
 * afterward.
 * @throws {TrialError} if the trial fails
 */
export async function runTrial(
  { file, options }: Trial,
  signal: AbortSignal,
): Promise<Measurement[]> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-'));
  try {
    const args = [JSON.stringify(options)];
    const env = { TMPDIR: folder };
    const { status, stdout, stderr } = await runProgram(fileURLToPath(file), args, { env, signal });
    if (status !== 0) throw new Error(stderr.trim() || `The trial exited with ${status}.`);
    return JSON.parse(stdout.trimEnd().split('\n').at(-1)!) as Measurement[];
  } catch (error) {
    signal.throwIfAborted();
    throw new TrialError(messageOf(error), { cause: error });
  } finally {
    // The removal is retried because a killed process may still be finishing its last write.
    fs.rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  }
}
