/** The job queue under all faults of the simulator. `npm run verify -- job-sweep` tries other seeds. */

import test from 'ava';
import { describeFailure } from '../../../lib/simulator.ts';
import { sweepJobLiveness } from '../../helpers/jobs/job-liveness.ts';
import { sweepJobs } from '../../helpers/jobs/job-sweep.ts';

test('under any faults, every job completes and runs on one healthy worker at a time [slow]', async (t) => {
  const { failures, faults } = await sweepJobs(0, 4);
  t.deepEqual(failures.map(describeFailure), []);
  t.true(Object.keys(faults).length >= 5);
});

test('once faults have healed, every stored job runs without a new event or worker [slow]', async (t) => {
  const { failures } = await sweepJobLiveness(0, 6);
  t.deepEqual(failures.map(describeFailure), []);
});
