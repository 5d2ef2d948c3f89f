/** The REPL commands for job queues. */
import type { JobChange } from '../jobs/job-text.ts';
import { InputError } from '../terminal/exit.ts';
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

/** Creates the commands `jobs` and `job`, and those that start with `job-`. */
export function jobCommands(target: ReplTarget, session: Selection): ReplCommands {
  const queues = () => target.queuesAt(session.settings.location);
  const changing = (change: JobChange, about: string): ReplCommand => ({
    usage: 'QUEUE IDS|state=STATE',
    about,
    async run(...given) {
      const [name, ...words] = splitNames(given);
      const [, state] = /^state=(.*)$/.exec(words[0] ?? '') ?? [];
      const hasState = words.some((word) => word.startsWith('state='));
      if (words.length === 0 || (hasState && words.length > 1)) {
        throw usageError(`job-${change}`, 'QUEUE IDS|state=STATE');
      }
      const selection = state === undefined ? words.map(unquote) : { state };
      return changeJobs(queues(), unquote(name!), change, selection);
    },
  });
  const pausing = (change: 'pause' | 'resume', about: string): ReplCommand => ({
    usage: 'QUEUE',
    about,
    async run(...given) {
      const [name, ...others] = splitNames(given).map(unquote);
      if (name === undefined || others.length > 0) throw usageError(`job-${change}`, 'QUEUE');
      return changeQueue(queues(), name, change);
    },
  });
  return {
    jobs: {
      usage: '[QUEUE] [STATE]',
      about:
        'list the queues, or the jobs of one queue; STATE is waiting, delayed, running, failed, dead or done',
      async run(...given) {
        const [name, state, ...others] = splitNames(given).map(unquote);
        if (others.length > 0) throw usageError('jobs', '[QUEUE] [STATE]');
        if (name === undefined) return showQueues(queues());
        return state === undefined ? showQueue(queues(), name) : showState(queues(), name, state);
      },
    },
    job: {
      usage: 'QUEUE ID',
      about: 'show all details of a job, including its task and last error',
      async run(...given) {
        const [name, ...words] = splitNames(given).map(unquote);
        if (words.length === 0) throw usageError('job', 'QUEUE ID');
        return showJob(queues(), name!, words.join(' '));
      },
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

/**
 * Splits a command's arguments again, because any of them may be a quoted string with spaces. The
 * quotes are kept.
 */
function splitNames(words: readonly string[]): string[] {
  return words.join(' ').match(/(?:"(?:[^"\\]|\\.)*"|'[^']*')(?!\S)|\S+/gs) ?? [];
}

/**
 * Removes the quotes from an argument. As for keys, double quotes enclose a JSON string and single
 * quotes enclose literal text.
 * @throws {InputError} if a double-quoted argument is not valid JSON
 */
function unquote(word: string): string {
  if (/^'.*'$/s.test(word)) return word.slice(1, -1);
  if (!word.startsWith('"')) return word;
  try {
    return JSON.parse(word) as string;
  } catch {
    throw new InputError(
      `${word} is not a valid JSON string. Fix its escapes, or use single quotes to pass it literally.`,
    );
  }
}
