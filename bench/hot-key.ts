/**
 * `npm run bench -- hot-key`: compares a burst of concurrent updates of one key with the same number
 * of updates of distinct keys.
 */
import assert from 'node:assert/strict';
import { Command } from 'commander';
import { Cluster } from '../lib/index.ts';
import { integer, JSON_DESCRIPTION } from '../lib/terminal/options.ts';
import { createOutput, plural } from '../lib/terminal/output.ts';
import { readArguments } from './harness/command.ts';
import { untilIdle } from './scale/measure.ts';

/**
 * All updates of a burst start together, so the timeout limits the whole burst. With the default
 * of 5 seconds, a busy machine would produce errors instead of a longer time.
 */
const REQUEST_TIMEOUT_MS = 600_000;

interface Burst {
  readonly seconds: number;
  readonly errors: number;
}

async function increment(
  cluster: Cluster,
  length: number,
  keyAt: (index: number) => string,
): Promise<Burst> {
  const counters = cluster.map<number>('counters');
  await untilIdle(200);
  const startMs = performance.now();
  const results = await Promise.allSettled(
    Array.from({ length }, (_, index) => counters.update(keyAt(index), (value = 0) => value + 1)),
  );
  const seconds = (performance.now() - startMs) / 1000;
  return { seconds, errors: results.filter(({ status }) => status === 'rejected').length };
}

async function measure(count: number): Promise<Record<'spread' | 'hot', Burst>> {
  await using cluster = await Cluster.open({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
  await increment(cluster, count / 4, (index) => `warm-up ${index % 2000}`);
  const spread = await increment(cluster, count, (index) => `key ${index}`);
  const hot = await increment(cluster, count, () => 'hot');
  if (hot.errors === 0) assert.equal(await cluster.map('counters').get('hot'), count);
  return { spread, hot };
}

const { updates, json = false } = readArguments<{ updates: number; json?: boolean }>(
  new Command('npm run bench -- hot-key')
    .description('Compare concurrent updates of one key with updates of distinct keys.')
    .option('--updates <count>', 'number of concurrent updates', integer(1, 1_000_000), 20_000)
    .option('--json', JSON_DESCRIPTION),
);
const output = createOutput(json);
const { spread, hot } = await measure(updates);
const describe = ({ seconds, errors }: Burst) =>
  `${seconds.toFixed(2)} s, ${plural(errors, 'error')}`;
output.say(`Distinct keys: ${describe(spread)}`);
output.say(`One key: ${describe(hot)} (goal: no slower, and no errors)`);
output.result({ updates, spread, hot });
