/**
 * `npm run verify -- flips`: corrupts the files of stores and clusters, and counts the outcomes.
 * Exits with status 1 if a wrong value was returned, or if repairable corruption was not repaired.
 */
import fs from 'node:fs';
import { Command } from 'commander';
import { integer } from '../../../lib/terminal/options.ts';
import { STALL_MS_MAX, startWatchdog } from '../runner/watchdog.ts';
import { openQuickFolder } from '../store/quick-folder.ts';
import { runFlips } from './byte-flips.ts';
import type { FlipCounts } from './store-flips.ts';

/** The time limit of the run grows by this much for each corrupted byte. */
const FLIP_MS_MAX = 2000;

const { count, seed } = new Command('npm run verify -- flips')
  .description(
    'Corrupt bytes in the files of stores and clusters, and check that this is detected.',
  )
  .option('--count <count>', 'number of bytes to corrupt', integer(1, 1e6), 500)
  .option('--seed <number>', 'random seed', Number, Date.now() % 1e9)
  .parse()
  .opts<{ count: number; seed: number }>();
const clusterCount = Math.ceil(count * 0.08);
console.log(
  `seed ${seed}: corrupting ${count} bytes, ${clusterCount} of them in the files of a cluster`,
);

startWatchdog(STALL_MS_MAX + count * FLIP_MS_MAX);
const folder = openQuickFolder();
try {
  const { flips, losses } = await runFlips(folder, {
    seed,
    storeCount: count - clusterCount,
    clusterCount,
    storeLossCount: Math.ceil(count * 0.1),
    clusterLossCount: Math.ceil(count * 0.02),
  });
  console.log(`corrupted bytes:            ${describe(flips)}`);
  console.log(`truncated or deleted files: ${describe(losses)}`);
  const problems = [...flips.wrong, ...losses.wrong];
  for (const problem of problems) console.log(`WRONG ${problem}`);
  process.exitCode = problems.length > 0 ? 1 : 0;
} finally {
  fs.rmSync(folder, { recursive: true, force: true });
}

function describe({ detected, harmless, wrong, repaired }: FlipCounts): string {
  return `${detected} detected, ${harmless} harmless, ${wrong.length} wrong, ${repaired} of the detected repaired`;
}
