/**
 * The calls of the Jobs panel. Job queues need Node.js, so only the server implements these calls.
 *
 * Invariant: `changeJobs` makes the same calls that `codeOfChange` shows.
 */
import { checkInteger, checkOneOf, invalidOption } from '../../../core/base/check.ts';
import { findQueues, isQueue, type QueueSource } from '../../../jobs/find-queues.ts';
import type { JobState } from '../../../jobs/job.ts';
import { JobQueue } from '../../../jobs/job-queue.ts';
import { changesOf } from '../../../jobs/job-text.ts';
import { summarizeQueue } from '../../../jobs/queue-summary.ts';
import {
  type ChangeRequest,
  type JobCalls,
  LISTED_COUNT_MAX,
  type QueueRequest,
} from './job-view.ts';

const states = Object.keys(changesOf) as JobState[];

export function createJobCalls(source: QueueSource): JobCalls {
  return {
    async listQueues() {
      return findQueues(source);
    },
    async readQueue(request) {
      const { queue, state, listedMax, prefix, opened } = Object(request) as QueueRequest;
      return summarizeQueue(source, checkText('queue', queue), {
        states: [checkOneOf('state', state, states)],
        listedMax: checkInteger('listedMax', listedMax, 1, LISTED_COUNT_MAX),
        prefix: checkText('prefix', prefix),
        opened,
      });
    },
    async changeJobs(request) {
      const { queue: name, change, state, id } = Object(request) as ChangeRequest;
      checkOneOf('change', change, changesOf[checkOneOf('state', state, states)]);
      if (id !== null) checkText('id', id);
      if (!(await isQueue(source, checkText('queue', name)))) {
        throw invalidOption('queue', name, 'the name of an existing job queue');
      }
      const queue = new JobQueue(source, name);
      if (id === null) return queue[change]({ state });
      if (change === 'remove') return queue.remove({ state, id });
      if (change === 'retry' && state === 'dead') return Number(await queue.revive(id));
      return queue[change](id);
    },
  };
}

function checkText(name: string, text: unknown): string {
  if (typeof text === 'string') return text;
  throw invalidOption(name, text, 'a string');
}
