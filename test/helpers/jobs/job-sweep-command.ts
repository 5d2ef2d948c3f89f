/**
 * `npm run verify -- job-sweep`: runs the job queue in the simulator with all faults. Exits with
 * status 1 if an invariant is violated.
 */

import { Command } from 'commander';
import { describeFailure } from '../../../lib/simulator.ts';
import { startWatchdog } from '../runner/watchdog.ts';
import { sweepJobLiveness } from './job-liveness.ts';
import { sweepJobs } from './job-sweep.ts';

const options = new Command('npm run verify -- job-sweep')
  .description(
    'Run a job queue under all faults of the simulator, while its workers are killed and suspended.',
  )
  .option('--seeds <count>', 'how many', Number, 100)
  .option('--from <seed>', 'the first one', Number, Date.now() % 1e9)
  .parse()
  .opts<{ seeds: number; from: number }>();

const reportProgress = startWatchdog();
console.log(`seeds from ${options.from}`);
for (const [name, sweep] of Object.entries({ safety: sweepJobs, liveness: sweepJobLiveness })) {
  const { seeds, failures, faults } = await sweep(options.from, options.seeds, reportProgress);
  for (const failure of failures) console.log(describeFailure(failure));
  console.log(`${name}: ${seeds} seeds, ${failures.length} failed; faults:`, faults);
  if (failures.length > 0) process.exitCode = 1;
}
