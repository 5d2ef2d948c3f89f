/** The REPL commands for job queues. */
import type { JobChange } from '../../jobs/job-text.ts';
import { parseSettings } from '../../terminal/settings.ts';
import { JOB_SELECTION } from './arguments.ts';
import { type ReplCommand, type ReplCommands, type ReplTarget, usageError } from './command.ts';
import {
  changeJobs,
  changeQueue,
  showJob,
  showQueue,
  showQueues,
  showState,
} from './job-handlers.ts';
import type { Selection } from './selection.ts';

const CHANGE_USAGE = `QUEUE ${JOB_SELECTION}`;

/** Creates the commands `jobs` and `job`, and those that start with `job-`. */
export function jobCommands(target: ReplTarget, session: Selection): ReplCommands {
  const queues = () => target.queuesAt(session.settings.location);
  const changing = (change: JobChange, about: string): ReplCommand => ({
    usage: CHANGE_USAGE,
    about,
    async run(name, ...words) {
      if (words.every((word) => word.startsWith('id='))) {
        const ids = words.map((word) => word.slice('id='.length));
        return changeJobs(queues(), name!, change, ids);
      }
      const { state, ...others } = words.length === 1 ? parseSettings(words[0]!, String) : {};
      if (typeof state !== 'string' || Object.keys(others).length > 0)
        throw usageError(`job-${change}`, CHANGE_USAGE);
      return changeJobs(queues(), name!, change, { state });
    },
  });
  const pausing = (change: 'pause' | 'resume', about: string): ReplCommand => ({
    usage: 'QUEUE',
    about,
    run: (name) => changeQueue(queues(), name!, change),
  });
  return {
    jobs: {
      usage: '[QUEUE] [STATE]',
      about:
        'list the queues, or the jobs of one queue; STATE is waiting, delayed, running, failed, dead or done',
      async run(name, state) {
        if (state?.includes(' ')) throw usageError('jobs', '[QUEUE] [STATE]');
        if (name === undefined) return showQueues(queues());
        return state === undefined ? showQueue(queues(), name) : showState(queues(), name, state);
      },
    },
    job: {
      usage: 'QUEUE ID',
      about: 'show all details of a job, including its task and last error',
      run: (name, id) => showJob(queues(), name!, id!),
    },
    'job-retry': changing(
      'retry',
      'run delayed, failed or dead jobs now; select them by state, or by IDs separated by spaces',
    ),
    'job-cancel': changing('cancel', 'move unfinished jobs to the dead-letter queue'),
    'job-remove': changing('remove', 'delete jobs'),
    'job-pause': pausing('pause', 'stop all workers of a queue from starting jobs'),
    'job-resume': pausing('resume', 'let the workers of a paused queue start jobs again'),
  };
}
