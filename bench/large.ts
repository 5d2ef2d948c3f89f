/**
 * The benchmark `npm run bench -- large`, which compares the time for 1,000 small puts in a cluster
 * that stores large values and in an empty cluster. Each round measures both clusters, so that load
 * from other processes affects them equally.
 */
import { Command } from 'commander';
import { Cluster } from '../lib/index.ts';
import { integer } from '../lib/terminal/options.ts';
import { readArguments } from './harness/command.ts';
import { median } from './harness/measurement.ts';
import { numbers, performAll } from './harness/phase.ts';

const PUT_COUNT = 1000;
const IN_FLIGHT = 16;
const SMALL_BYTES = 100;

/** The goal for the maximum slowdown of small puts in a cluster that stores large values. */
const RATIO_MAX = 1.5;

interface LargeOptions {
  readonly count: number;
  readonly megabytes: number;
  readonly rounds: number;
  readonly json?: true;
}

interface LargeResult {
  readonly largeCount: number;
  readonly largeBytes: number;
  /** The median time for 1,000 small puts in the empty cluster. */
  readonly emptySeconds: number;
  readonly largeSeconds: number;
  readonly ratio: number;
  readonly ratioMax: number;
}

/** Writes 1,000 small values under new keys and returns the elapsed time in seconds. */
async function putSmall(cluster: Cluster, round: number): Promise<number> {
  const bucket = cluster.bucket('bench');
  const firstKey = round * PUT_COUNT;
  const startMs = performance.now();
  await performAll(
    numbers(firstKey, firstKey + PUT_COUNT),
    async (key) => {
      await bucket.put(`small ${key}`, new Uint8Array(SMALL_BYTES));
    },
    IN_FLIGHT,
  );
  return (performance.now() - startMs) / 1000;
}

async function measure({ count, megabytes, rounds }: LargeOptions): Promise<LargeResult> {
  const options = { nodes: 3, requestTimeoutMs: 60_000 };
  await using empty = await Cluster.open(options);
  await using large = await Cluster.open(options);
  const largeBytes = megabytes * 2 ** 20;
  for (let index = 0; index < count; index++) {
    await large.bucket('bench').put(`large ${index}`, new Uint8Array(largeBytes).fill(index));
  }
  const [inEmpty, besideLarge]: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    inEmpty.push(await putSmall(empty, round));
    besideLarge.push(await putSmall(large, round));
  }
  const [emptySeconds, largeSeconds] = [median(inEmpty), median(besideLarge)];
  const ratio = largeSeconds / emptySeconds;
  return { largeCount: count, largeBytes, emptySeconds, largeSeconds, ratio, ratioMax: RATIO_MAX };
}

const command = new Command('npm run bench -- large')
  .description('Measure how much large stored values slow down small puts.')
  .option('--count <count>', 'number of large values', integer(1, 10_000), 30)
  .option('--megabytes <count>', 'size of each large value, in MiB', integer(1, 8), 8)
  .option(
    '--rounds <count>',
    'number of rounds, each with 1,000 small puts per cluster',
    integer(1, 1000),
    5,
  )
  .option('--json', 'print the result as one JSON object');

const options = readArguments<LargeOptions>(command);
const result = await measure(options);
if (options.json === true) console.log(JSON.stringify(result));
else {
  const { emptySeconds, largeSeconds, ratio } = result;
  console.log(`1,000 small puts in an empty store: ${emptySeconds.toFixed(2)} s`);
  console.log(
    `1,000 small puts in a store with ${options.count} values of ${options.megabytes} MiB: ${largeSeconds.toFixed(2)} s`,
  );
  console.log(`Slowdown: ${ratio.toFixed(2)}× (goal: at most ${RATIO_MAX}×)`);
}
