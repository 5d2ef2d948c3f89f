/**
 * The worker file that Piscina loads in each thread of `ringlet sim`. Piscina uses `require`, for which a
 * loader such as tsx would compile second copies of this file's static imports.
 */
import type { TrialReply, TrialTask } from './thread-trial.ts';

export default async function run(task: TrialTask): Promise<TrialReply> {
  return (await import('./thread-trial.ts')).runInThread(task);
}
