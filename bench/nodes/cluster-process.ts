/** Measures one cluster of the node count benchmark, and sends each step's figures to the parent. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster, ClusterMap, RingPlan } from '../../lib/index.ts';
import { peakMiB } from '../footprint/usage.ts';
import { importPackage } from '../harness/package.ts';
import { generateLoad, IN_FLIGHT, type Perform } from '../stages/load.ts';
import { measure } from '../stages/process-cost.ts';
import type { ClusterSetup, NodeFigures, Step } from './catalog.ts';

const SETTLE_MS = 2000;
const IDLE_MS = 5000;
const PAGE_LENGTH = 20;
const QUERY_COUNT = 20;

const { checkout, steps, options, requests, scale } = JSON.parse(process.argv[2]!) as ClusterSetup;
const ringlet = await importPackage(checkout.isBuilt, checkout.directory);
const requestCount = Math.ceil(requests * scale);
const warmUpCount = Math.ceil(requestCount / 2);
const value = new Uint8Array(100);
let cluster: Cluster;
let items: ClusterMap<Uint8Array>;

async function cpuSecondsOf(work: () => unknown): Promise<number> {
  return (await measure(work)).cpuSeconds;
}

/** Returns the CPU time of a request in microseconds, after a warm-up of half as many requests. */
async function measureRequests(perform: Perform): Promise<number> {
  const load = { first: 0, count: requestCount, inFlight: IN_FLIGHT };
  await generateLoad({ ...load, first: requestCount, count: warmUpCount }, perform);
  return (1e6 * (await cpuSecondsOf(() => generateLoad(load, perform)))) / requestCount;
}

/** Returns the CPU time of a query in milliseconds, after a warm-up of as many queries. */
async function measureQueries(perform: Perform): Promise<number> {
  const count = Math.ceil(QUERY_COUNT * scale);
  const load = { first: 0, count, inFlight: 1 };
  await generateLoad({ ...load, first: count }, perform);
  return (1000 * (await cpuSecondsOf(() => generateLoad(load, perform)))) / count;
}

async function listPage(index: number): Promise<void> {
  const gte = `key${index % requestCount}`;
  assert.equal((await items.page({ gte, limit: PAGE_LENGTH })).items[0]?.key, gte);
}

async function countItems(): Promise<void> {
  // The step `open` has written one more item.
  assert.equal(await items.count(), requestCount + warmUpCount + 1);
}

function measureChange(change: (plan: RingPlan) => RingPlan): Promise<number> {
  return cpuSecondsOf(async () => (await change(cluster.plan()).commit()).done);
}

const measurements: Record<Step, () => Promise<NodeFigures>> = {
  async open() {
    const openSeconds = await cpuSecondsOf(async () => {
      cluster = await ringlet.Cluster.open(options);
      items = cluster.map('items', { codec: ringlet.bytes });
      await items.set('first', value);
    });
    return {
      openSeconds,
      openMiB: peakMiB(),
      partitions: cluster.config.partitions,
      nodesWithData: new Set(cluster.ring().owners.flat()).size,
    };
  },
  async idle() {
    await sleep(SETTLE_MS * scale);
    const { cpuSeconds, seconds } = await measure(() => sleep(IDLE_MS * scale));
    return { idlePercent: (100 * cpuSeconds) / seconds };
  },
  requests: async () => ({
    setMicros: await measureRequests((index) => items.set(`key${index}`, value)),
    getMicros: await measureRequests(async (index) =>
      assert.equal((await items.get(`key${index}`))?.length, value.length),
    ),
  }),
  queries: async () => ({
    pageMs: await measureQueries(listPage),
    firstCountMs: 1000 * (await cpuSecondsOf(countItems)),
    countMs: await measureQueries(countItems),
  }),
  repair: async () => ({
    repairSeconds: await cpuSecondsOf(async () => assert.ok((await cluster.repair()).isComplete)),
  }),
  ring: async () => ({
    ringSeconds: await measureChange((plan) => plan.setWeight(cluster.nodeIds[0]!, 1.0001)),
  }),
  join: async () => ({ joinSeconds: await measureChange((plan) => plan.join('joined')) }),
};

process.on('disconnect', () => process.exit());
for (const step of steps) process.send!(await measurements[step]());
const closeSeconds = await cpuSecondsOf(() => cluster.close());
process.send!({ closeSeconds, peakMiB: peakMiB() }, () => process.disconnect());
