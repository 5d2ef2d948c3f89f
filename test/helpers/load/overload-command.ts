/**
 * `npm run verify -- overload`: offers a cluster ten times its peak throughput for ten seconds, and
 * prints the results.
 */
import fs from 'node:fs';
import { Command } from 'commander';
import { number } from '../../../lib/terminal/options.ts';
import { STALL_MS_MAX, startWatchdog } from '../runner/watchdog.ts';
import { openQuickFolder } from '../store/quick-folder.ts';
import { describeOverload, runOverload } from './overload.ts';

const { seconds, factor, json } = new Command('npm run verify -- overload')
  .description('Overload a cluster, and report its throughput, memory use and recovery.')
  .option('--seconds <count>', 'duration of the overload', number(0.1, 86_400), 10)
  .option(
    '--factor <number>',
    'offered load, as a multiple of the peak throughput',
    number(0.01, 1000),
    10,
  )
  .option('--json', 'print one JSON object and nothing else')
  .parse()
  .opts<{ seconds: number; factor: number; json?: true }>();

// The measurement has five phases of the given duration.
startWatchdog(STALL_MS_MAX + 5 * seconds * 1000);
const dataDir = openQuickFolder();
const ends: (() => Promise<void>)[] = [];
try {
  const report = await runOverload(
    { teardown: (end) => ends.unshift(end) },
    { dataDir, durationMs: seconds * 1000, factor },
  );
  console.log(json === true ? JSON.stringify(report) : describeOverload(report).join('\n'));
} finally {
  for (const end of ends) await end();
  fs.rmSync(dataDir, { recursive: true, force: true });
}
