/**
 * `npm run verify -- shared-kills`: tests failover in a shared data directory. The host process is
 * repeatedly killed or suspended, copies the directory, or loses its socket or lock file. Exits
 * with status 1 if an acknowledged write is lost, a write is applied twice, a read is stale, two
 * processes run the nodes, or a new process cannot open the directory.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { SharedKills } from '../../faults/shared/suite.ts';
import { hasContainers } from './containers.ts';

const options = new Command('npm run verify -- shared-kills')
  .description(
    'Kill and disturb the process with the nodes of a shared folder, and check what the others find.',
  )
  .option('--rounds <count>', 'how often', Number, 100)
  .option('--seed <number>', 'decides when, and what is written', Number, Date.now() % 1e9)
  .option('--processes <count>', 'that share the folder', Number, 4)
  .option('--containers <count>', 'with one more process each', Number, hasContainers() ? 2 : 0)
  .option('--items <count>', 'that are in the folder from the beginning', Number, 100_000)
  .option('--built', 'with the package that `npm run build` has made, as applications load it')
  .parse()
  .opts<{
    rounds: number;
    seed: number;
    processes: number;
    containers: number;
    items: number;
    built?: boolean;
  }>();

const folder = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-shared-kills-')));
console.log(
  `seed ${options.seed}, ${options.processes} processes, ${options.containers} containers`,
);
const kills = await SharedKills.open(path.join(folder, 'data'), new Prng(options.seed), {
  ...options,
  isBuilt: options.built ?? false,
});
let problemCount = 0;
const times: number[] = [];
for (let round = 0; round < options.rounds; round++) {
  // The first round always kills the host, so that even a short run includes a failover.
  const faults = kills.drawFaults(round === 0);
  const { problems, wasContained, firstMs, lastMs } = await kills
    .runRound(round, faults)
    .catch(async (error: unknown) => {
      console.log(`round ${round} (${faults.join(', ')}) has failed; the data are in ${folder}`);
      await kills.end();
      throw error;
    });
  problemCount += problems.length;
  if (faults.includes('killed')) times.push(firstMs);
  const outcome = problems.length === 0 ? 'all is there' : problems.slice(0, 5);
  const story = `${wasContained ? 'in a container: ' : ''}${faults.join(', ')}`;
  console.log(
    `round ${round} (${story}): answers after ${firstMs.toFixed()} to ${lastMs.toFixed()} ms,`,
    outcome,
  );
}
const problems = await kills.close(options.rounds);
problemCount += problems.length;
if (problems.length > 0) console.log('in the end:', problems.slice(0, 5));
fs.rmSync(folder, { recursive: true });
const { storedCount, unknownCount } = kills.log;
const medianMs = times.sort((a, b) => a - b)[Math.floor(times.length / 2)] ?? 0;
console.log(`${storedCount} changes acknowledged, ${unknownCount} with an unknown end`);
console.log(
  `first answer after a kill: median ${medianMs.toFixed()} ms, of ${options.items} items`,
);
console.log(`${options.rounds} rounds, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
