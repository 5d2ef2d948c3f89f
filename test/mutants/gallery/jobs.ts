/** Mutants that strand jobs or leases. Unless a mutant names a test, the liveness check detects it. */
import type { Mutant } from '../mutant.ts';

const liveness = {
  checkers: ['test'],
  test: { file: 'test/sim/jobs/faults.test.ts', title: 'every stored job runs' },
} as const;

export const jobMutants: readonly Mutant[] = [
  {
    ...liveness,
    id: 'dispatcher-trusts-feed',
    test: { file: 'test/sim/jobs/in-doubt.test.ts', title: 'an in-doubt job runs' },
    bug: 'A dispatcher does not look for jobs that appear when in-doubt writes are resolved.',
    changes: [
      {
        file: 'lib/jobs/dispatch/backlog.ts',
        replace: 'scan: () => this.findInDoubtJobs(),',
        by: 'scan: async () => {},',
      },
    ],
  },
  {
    ...liveness,
    id: 'watch-trusts-feed',
    test: { file: 'test/sim/watch-interruptions.test.ts', title: 'an in-doubt item that appears' },
    bug: 'A watch never reports the in-doubt items that its initial scan missed.',
    changes: [
      {
        file: 'lib/maps/sequencer/watch/item-watches.ts',
        replace: 'if (!watch.mayHaveMissed(recordKey)) continue;',
        by: 'continue;',
      },
    ],
  },
  {
    ...liveness,
    id: 'handler-shares-task',
    bug: 'A handler can modify the task that is stored with its result.',
    changes: [{ file: 'lib/jobs/attempt.ts', replace: 'copyOf(job.task)', by: 'job.task' }],
  },
];
