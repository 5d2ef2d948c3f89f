/**
 * Combines the shards of the full simulator sweep. It exits with status 1 if a shard has no complete
 * result, or if no shard has reached a condition that `test/simulator/swarm/sometimes.ts` requires.
 */
import { FULL_SWEEP_SEED_COUNT } from '../simulator/swarm/sometimes.ts';
import { sweepShards } from './commands.ts';
import { logFileOf, readLines } from './results.ts';

interface Shard {
  readonly seeds: number;
  readonly neverSeen: readonly string[];
}

const directory = process.env.RINGLET_LOGS ?? '.ci/results/release';
const shards = sweepShards.flatMap((name) =>
  readLines(logFileOf(directory, name))
    .filter((line) => line.startsWith('{"seeds":'))
    .map((line) => JSON.parse(line) as Shard),
);
const seedCount = shards.reduce((sum, { seeds }) => sum + seeds, 0);
if (seedCount < FULL_SWEEP_SEED_COUNT) {
  console.log(
    `Only ${seedCount} of ${FULL_SWEEP_SEED_COUNT} seeds have run. Run .ci/release --only rare-conditions.`,
  );
  process.exitCode = 1;
} else {
  const missed = shards[0]!.neverSeen.filter((id) =>
    shards.every(({ neverSeen }) => neverSeen.includes(id)),
  );
  for (const id of missed) console.log(`No seed reached this condition: ${id}`);
  if (missed.length === 0) console.log(`${seedCount} seeds reached every required condition.`);
  else process.exitCode = 1;
}
