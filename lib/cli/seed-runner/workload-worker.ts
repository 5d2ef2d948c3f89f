/** The worker file that Piscina loads in each thread of `ringlet sim --workload`. Each call runs one trial. */
import { runTrial, type Trial, type TrialOutcome } from '../../benchmarking/engine/trial/trial.ts';
import { messageOf } from '../../core/errors.ts';
import { ExitStatus, exitStatusOf } from '../../terminal/exit.ts';

export interface TrialTask extends Trial {
  /** False to discard what the module prints, which would otherwise repeat for every run. */
  readonly isHeard: boolean;
}

const { write } = process.stderr;

/** Resolves to a message if the input is invalid, because an error would lose its class between threads. */
export default async function run(task: TrialTask): Promise<TrialOutcome | string> {
  process.stderr.write = task.isHeard ? write : () => true;
  try {
    return await runTrial(task);
  } catch (error) {
    if (exitStatusOf(error) !== ExitStatus.BadInput) throw error;
    return messageOf(error);
  }
}
