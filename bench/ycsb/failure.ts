/** Runs a timeline of `ringlet bench` in which one node is killed and restarted under load. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { PhaseReport } from '../../lib/bench/run/measurement.ts';
import type { TimelineResults } from '../../lib/bench/timeline/results.ts';
import { messageOf } from '../../lib/core/errors.ts';
import type { Size } from './catalog.ts';

const ringletSource = fileURLToPath(new URL('../../lib/cli/main.ts', import.meta.url));

/** The fields of the command's `--json` output that the page uses. */
interface FailureRun extends PhaseReport {
  readonly timeline: TimelineResults;
}

export interface Failure {
  /** The arguments of `ringlet`. */
  readonly words: readonly string[];
  /** All runs, in ascending order of p99 latency. */
  readonly runs: readonly FailureRun[];
  /** The run with the median p99 latency, or the slower of the two middle runs. */
  readonly median: FailureRun;
}

/**
 * Runs the timeline `size.runs` times, each in a fresh process.
 * @throws if an event fails, the replicas do not converge, or an acknowledged write is lost
 */
export async function measureFailure(
  size: Size,
  signal: AbortSignal,
  remark: (line: string) => void,
): Promise<Failure> {
  const { warmup, duration, target } = size.failure;
  const words = [
    ...['bench', '-P', 'workloada', '--records', String(size.records), '--target', String(target)],
    ...['--warmup', `${warmup}s`, '--duration', `${duration}s`],
    ...['--at', `${duration / 3}s kill b`, '--at', `${(2 * duration) / 3}s restart b`],
  ];
  const runs: FailureRun[] = [];
  for (let run = 1; run <= size.runs; run++) {
    remark(`Run ${run} of ${size.runs}: node failure`);
    runs.push(await runOnce(words, signal));
  }
  runs.sort((a, b) => a.p99 - b.p99);
  return { words, runs, median: runs[runs.length >> 1]! };
}

async function runOnce(words: readonly string[], signal: AbortSignal): Promise<FailureRun> {
  const parameters = [ringletSource, ...words, '--json'];
  try {
    const { stdout } = await promisify(execFile)(process.execPath, parameters, { signal });
    return JSON.parse(stdout) as FailureRun;
  } catch (error) {
    signal.throwIfAborted();
    // After a failed check, the command's results say what went wrong.
    const { stdout = '' } = error as { stdout?: string };
    throw new Error(`The node failure run failed. ${messageOf(error)}\n${stdout}`.trim());
  }
}
