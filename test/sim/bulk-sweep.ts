/** Runs only the bulk run of many seeds, in one thread. It exits with status 1 if a seed fails. */

import { Command } from 'commander';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import { integer } from '../../lib/terminal/options.ts';
import { runHostSeed } from '../helpers/real-host/run-host-seed.ts';
import { startWatchdog } from '../helpers/runner/watchdog.ts';
import { runBulkSeed } from '../simulator/bulk/run-bulk-seed.ts';

const { from, seeds, only, story, realHost, trace } = new Command('npm run verify -- bulk-sweep')
  .description(
    'Check bulk calls, range reads, isolation, unique indexes, and the order and latency of calls with many seeds.',
  )
  .option('--from <seed>', 'the first seed', integer(0, 2 ** 52), 1)
  .option('--seeds <count>', 'the number of seeds', integer(1, 1e9), 100)
  .option('--only <invariants...>', 'run only the workloads of these invariants, such as I34')
  .option('--story', 'print the events that led to each violation')
  .option('--trace', 'print all faults and calls')
  .option('--real-host', 'run the workloads on the real host, with several processes that fail')
  .parse()
  .opts<{
    from: number;
    seeds: number;
    only?: string[];
    story?: true;
    trace?: true;
    realHost?: true;
  }>();

const reportProgress = startWatchdog();
const hooks = trace ? { trace: console.log } : {};
const reached = new Map<string, number>();
let failedCount = 0;
for (let seed = from; seed < from + seeds; seed++) {
  const { violation, sometimes, fingerprint } = await (realHost
    ? runHostSeed(seed, hooks, only)
    : runBulkSeed(drawPlan(seed), hooks, only));
  reportProgress();
  if (fingerprint === '') throw new Error(`No workload checks ${only?.join(' or ')}.`);
  for (const [id, count] of Object.entries(sometimes))
    reached.set(id, (reached.get(id) ?? 0) + Number(count > 0));
  if (violation === null) continue;
  failedCount++;
  console.log(`Seed ${seed}, ${violation.checker}: ${violation.message}`);
  if (story) console.log(violation.story.join('\n'));
}
for (const [id, count] of reached) console.log(`${count} seeds reached "${id}".`);
console.log(`${failedCount} of ${seeds} seeds failed.`);
process.exitCode = failedCount === 0 ? 0 : 1;
