/**
 * Combines the workload and checker of `job-kills` with the faults of `disk-faults`. Three processes
 * add, run and scan the jobs of a shared cluster while its disks fail and its host is replaced.
 */
import { DiskFaults } from '../disks/disk-faults.ts';
import { type DiskOptions, diskSchedule } from '../disks/schedule.ts';
import type { Suite } from '../supervisor/suite.ts';
import { JobChecker } from './checker.ts';

export const suite: Suite<DiskOptions> = {
  ...diskSchedule,
  workload: new URL('./workload.ts', import.meta.url),
  setUp(run, options, index) {
    const checker = new JobChecker(run.report);
    const disks = new DiskFaults(run, options, index, {
      processCount: 3,
      beforeFault: [],
      duringFault: () => ['scan'],
      afterFault: ['scan'],
    });
    return {
      faults: disks.faults,
      checker: {
        onEntry: checker.onEntry,
        afterRound: () => disks.ask('pause', 'drain', 'scan'),
        async afterLastRound() {
          checker.finish(new Set(await run.children[0]!.ask<string[]>('items')));
          await disks.stop('close');
        },
      },
    };
  },
};
