/**
 * `npm run verify -- job-kills`: repeatedly kills worker processes that share a job queue's data
 * directory. Exits with status 1 if an invariant of `job-judge.ts` is violated, a process exits on
 * its own, or jobs stall for a minute.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { integer } from '../../../lib/terminal/options.ts';
import { blows, JobKills } from '../../faults/jobs/suite.ts';

const SHOWN_COUNT_MAX = 5;

const { rounds, seed, built, keep } = new Command('npm run verify -- job-kills')
  .description('Kill the worker processes of a job queue, and check what becomes of the jobs.')
  .option('--rounds <count>', 'how often', integer(1, 100_000), 50)
  .option(
    '--seed <number>',
    'decides when, and which jobs',
    integer(0, 2 ** 32 - 1),
    Date.now() % 1e9,
  )
  .option('--built', 'with the package that `npm run build` has made, as applications load it')
  .option('--keep', 'keep the data and the notes, as after a problem')
  .parse()
  .opts<{ rounds: number; seed: number; built?: boolean; keep?: boolean }>();

const folder = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-job-kills-')));
console.log(`seed ${seed}`);
const kills = new JobKills(folder, new Prng(seed), built ?? false);
const { judge } = kills;
let problemCount = 0;
let round = 0;

function sayProblems(): void {
  const problems = judge.problems.splice(0);
  problemCount += problems.length;
  for (const problem of problems.slice(0, SHOWN_COUNT_MAX)) console.log(`  problem: ${problem}`);
}

function describeWaits(waits: typeof judge.waits): string {
  if (waits.length === 0) return 'no job begun again';
  const times = waits.map(({ waitMs }) => waitMs).sort((a, b) => a - b);
  const medianMs = times[times.length >> 1];
  return `${times.length} begun again, after ${medianMs} ms (median), ${times.at(-1)} ms at most`;
}

try {
  await kills.fill();
  for (; round < rounds; round++) {
    const waitCount = judge.waits.length;
    const blow = await kills.killOnce(round);
    console.log(`round ${round}, ${blow} killed: ${describeWaits(judge.waits.slice(waitCount))}`);
    sayProblems();
  }
  await kills.finish();
} catch (error) {
  judge.problems.unshift(messageOf(error));
} finally {
  await kills.close();
}
sayProblems();
const [stored, refused, unknown] = (['stored', 'refused', 'unknown'] as const).map((outcome) =>
  judge.countOf(outcome),
);
console.log(`${stored} jobs acknowledged, ${refused} refused, ${unknown} with an unknown end`);
for (const blow of blows) {
  console.log(`${blow} killed: ${describeWaits(judge.waits.filter((wait) => wait.blow === blow))}`);
}
console.log(`${round} rounds, ${problemCount} problems`);
if (problemCount === 0 && !keep) fs.rmSync(folder, { recursive: true });
else console.log(`the data and the notes of all processes are in ${folder}`);
process.exitCode = problemCount === 0 ? 0 : 1;
