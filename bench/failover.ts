/**
 * `npm run bench -- failover`: counts the requests that fail when one node is killed or frozen while
 * they are in flight. It is not a timeline, because each fault lasts until those requests have
 * finished, and the next one waits until the cluster has recovered.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { uncachedOptions } from '../lib/benchmarking/engine/probes/read-cache.ts';
import { bytes, Cluster, isRingletError } from '../lib/index.ts';
import { integer, JSON_DESCRIPTION } from '../lib/terminal/options.ts';
import { createOutput, formatTable } from '../lib/terminal/output.ts';
import { generateLoad } from './cost/load.ts';
import { readArguments } from './harness/command.ts';

const IN_FLIGHT = 64;
const REQUESTS_PER_FAULT = 3 * IN_FLIGHT;
const RECOVERY_MS_MAX = 60_000;
const VALUE = new Uint8Array(1000);

type Failures = Record<`${'kill' | 'pause'}${'Reads' | 'Writes'}`, number>;

async function countFailures(api: 'map' | 'bucket', faultCount: number): Promise<Failures> {
  await using cluster = await Cluster.open(uncachedOptions);
  const options = { codec: bytes };
  const items = api === 'map' ? cluster.map('items', options) : cluster.bucket('items', options);
  const set = async (index: number) => void (await items.set(`key ${index}`, VALUE));
  const get = async (index: number) => {
    const found = await items.get(`key ${index}`);
    assert.equal((found instanceof Uint8Array ? found : found?.siblings[0])?.length, VALUE.length);
  };
  await generateLoad(
    { first: 0, count: 2 * faultCount * REQUESTS_PER_FAULT, inFlight: IN_FLIGHT },
    set,
  );
  const failed = { killReads: 0, killWrites: 0, pauseReads: 0, pauseWrites: 0 };
  for (let round = 0; round < 2 * faultCount; round++) {
    const node = cluster.node(cluster.nodeIds[round % cluster.nodeIds.length]!);
    const fault = round < faultCount ? 'kill' : 'pause';
    const first = round * REQUESTS_PER_FAULT;
    const request = async (index: number) => {
      if (index === first + REQUESTS_PER_FAULT / 2) await node[fault]();
      const isRead = index % 2 === 0;
      try {
        await (isRead ? get : set)(index);
      } catch (error) {
        if (!isRingletError(error)) throw error;
        failed[`${fault}${isRead ? 'Reads' : 'Writes'}`]++;
      }
    };
    await untilRecovered(cluster);
    await generateLoad({ first, count: REQUESTS_PER_FAULT, inFlight: IN_FLIGHT }, request);
    await (fault === 'kill' ? node.restart() : node.resume());
  }
  return failed;
}

/** Waits until no node considers another one down, so that two faults never overlap. */
async function untilRecovered(cluster: Cluster): Promise<void> {
  const deadlineMs = performance.now() + RECOVERY_MS_MAX;
  while (performance.now() < deadlineMs) {
    const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
    if (nodes.every(({ peers }) => peers.every(({ verdict }) => verdict !== 'down'))) return;
    await sleep(10);
  }
  throw new Error(`A node was still considered down ${RECOVERY_MS_MAX} ms after its fault ended.`);
}

const { faults, json = false } = readArguments<{ faults: number; json?: boolean }>(
  new Command('npm run bench -- failover')
    .description('Count the requests in flight that fail when a node is killed or frozen.')
    .option('--faults <count>', 'number of kills, and also of freezes', integer(1, 10_000), 100)
    .option('--json', JSON_DESCRIPTION),
);
const output = createOutput(json);
const failures = {
  map: await countFailures('map', faults),
  bucket: await countFailures('bucket', faults),
};
const table = formatTable([
  ['failures', 'reads in kills', 'writes in kills', 'reads in freezes', 'writes in freezes'],
  ...Object.entries(failures).map(([api, counts]) => [api, ...Object.values(counts).map(String)]),
]);
for (const line of table) output.say(line);
output.say('Goal: no failures, except for bucket writes that the faulty node had already started.');
output.result({ faults, ...failures });
