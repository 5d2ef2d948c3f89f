/**
 * `npm run verify -- follow-kills`: repeatedly destroys an application and its data directory under
 * load, and checks the continuous backup. Exits with status 1 if the backup does not open, is not a
 * consistent snapshot, or is too old.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { destroyOnce } from '../../faults/follow/suite.ts';

const options = new Command('npm run verify -- follow-kills')
  .description('Destroy a process and its folder while it writes, and check the copy that follows.')
  .option('--rounds <count>', 'how often', Number, 50)
  .option('--seed <number>', 'decides the cluster, and what happens when', Number, Date.now() % 1e9)
  .parse()
  .opts<{ rounds: number; seed: number }>();

const random = new Prng(options.seed);
console.log(`seed ${options.seed}`);
let [problemCount, missedCount] = [0, 0];
const agesMs: number[] = [];
for (let round = 0; round < options.rounds; round++) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-follow-kills-'));
  const { story, problems, ageMs, linkCount, ...found } = await destroyOnce(folder, random);
  problemCount += problems.length;
  missedCount += found.missedCount;
  agesMs.push(ageMs);
  if (problems.length === 0) fs.rmSync(folder, { recursive: true });
  const outcome =
    problems.length === 0 ? 'of one moment' : `${problems.slice(0, 5)}; see ${folder}`;
  console.log(`round ${round} (${story}): ${linkCount} links, ${ageMs} ms old, ${outcome}`);
}
agesMs.sort((one, other) => one - other);
const medianMs = agesMs[Math.floor(agesMs.length / 2)];
console.log(`age of the copy: ${agesMs[0]} to ${agesMs.at(-1)} ms, median ${medianMs} ms`);
console.log(`${missedCount} stores were copied anew`);
console.log(`${options.rounds} rounds, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
