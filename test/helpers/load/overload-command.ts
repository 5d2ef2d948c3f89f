/**
 * `npm run verify -- overload`: offers a cluster ten times its peak throughput for ten seconds, and
 * prints the results.
 */
import fs from 'node:fs';
import { Command } from 'commander';
import { openQuickFolder } from '../store/quick-folder.ts';
import { describeOverload, runOverload } from './overload.ts';

const { seconds, factor, json } = new Command('npm run verify -- overload')
  .description('Overload a cluster, and report its throughput, memory use and recovery.')
  .option('--seconds <count>', 'duration of the overload', Number, 10)
  .option('--factor <number>', 'offered load, as a multiple of the peak throughput', Number, 10)
  .option('--json', 'print one JSON object and nothing else')
  .parse()
  .opts<{ seconds: number; factor: number; json?: true }>();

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
