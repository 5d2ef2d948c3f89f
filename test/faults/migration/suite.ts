/**
 * `npm run verify -- migration-kills`: kills processes while they migrate a data directory from
 * store format 5. Exits with status 1 if any replica of an item is lost or a file is left over.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster } from '../../../lib/index.ts';
import { findProblems, unpackCluster } from '../../helpers/migration/archived-cluster.ts';

/** The approximate number of progress reports for the whole archive, and the time between two. */
const STEP_COUNT = 18;
const STEP_MS = 15;

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

/** Kills a process at a random point of the migration, and returns its last progress report. */
async function killOnce(dataDir: string, random: Prng): Promise<string> {
  const threads = `${random.pick([0, 1, 3])}`;
  let [stepsLeft, delayMs] = [random.int(STEP_COUNT), random.int(STEP_MS)];
  const child = spawn(process.execPath, [childFile, dataDir, threads], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  for await (const line of createInterface(child.stdout)) {
    if (stepsLeft-- > 0 && line !== 'open') continue;
    await setTimeout(delayMs);
    child.kill('SIGKILL');
    await exited;
    return line;
  }
  throw new Error(`the process failed to open ${dataDir}`);
}

async function check(dataDir: string): Promise<string[]> {
  await using cluster = await Cluster.open({ dataDir, threads: 0, requestTimeoutMs: 60_000 });
  const leftovers = fs.readdirSync(dataDir).filter((name) => /\.db(\.|-blocks)/.test(name));
  return [...(await findProblems(cluster)), ...leftovers.map((name) => `${name} is left over`)];
}

const options = new Command('npm run verify -- migration-kills')
  .description('Kill processes while they migrate a data directory, and verify all of its data.')
  .option('--rounds <count>', 'the number of migrations', Number, 30)
  .option('--seed <number>', 'determines when processes are killed', Number, Date.now() % 1e9)
  .parse()
  .opts<{ rounds: number; seed: number }>();

const random = new Prng(options.seed);
console.log(`seed ${options.seed}`);
let problemCount = 0;
for (let round = 0; round < options.rounds; round++) {
  const dataDir = unpackCluster(fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-migration-kills-')));
  const kills = [await killOnce(dataDir, random)];
  if (random.chance(0.3)) kills.push(await killOnce(dataDir, random));
  const problems = await check(dataDir);
  problemCount += problems.length;
  if (problems.length === 0) fs.rmSync(dataDir, { recursive: true });
  const outcome = problems.length === 0 ? 'intact' : `${problems.slice(0, 5)}; see ${dataDir}`;
  console.log(`round ${round} (killed after ${kills.join(' and ')}): ${outcome}`);
}
console.log(`${options.rounds} rounds, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
