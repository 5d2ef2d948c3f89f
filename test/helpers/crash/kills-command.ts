/**
 * `npm run verify -- kills`: repeatedly kills a process while it writes, and checks the recovered
 * data. Exits with status 1 if an item changes without a write, or an index differs from its table.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { killOnce } from '../../faults/kills/suite.ts';

const options = new Command('npm run verify -- kills')
  .description('Kill a process while it writes, and check what the next one finds.')
  .option('--rounds <count>', 'how often', Number, 100)
  .option('--seed <number>', 'decides when', Number, Date.now() % 1e9)
  .parse()
  .opts<{ rounds: number; seed: number }>();

const random = new Prng(options.seed);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-kills-'));
console.log(`seed ${options.seed}`);
let problemCount = 0;
for (let round = 0; round < options.rounds; round++) {
  const problems = await killOnce(path.join(folder, 'data'), round, random);
  problemCount += problems.length;
  console.log(`round ${round}: ${problems.length === 0 ? 'as it was' : problems.slice(0, 5)}`);
}
fs.rmSync(folder, { recursive: true });
console.log(`${options.rounds} rounds, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
