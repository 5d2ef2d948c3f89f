/** The cluster under test, and the requests that the benchmark sends to its map or bucket. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../lib/index.ts';
import { generateLoad } from '../cost/load.ts';
import { cacheFiles } from '../harness/page-cache.ts';
import { importPackage } from '../macro/package.ts';
import { type Figures, measureDuring, type OnLatency, untilIdle } from '../scale/measure.ts';
import { IN_FLIGHT, Workload } from '../scale/workload.ts';
import type { SessionSetup } from './phases.ts';

export interface Subject {
  readonly setup: SessionSetup;
  readonly cluster: Cluster;
  readonly workload: Workload;
  /** Reads a loaded key, and verifies that it has a value. */
  get(key: string): Promise<void>;
  set(key: string): Promise<unknown>;
  /** Writes the first `count` keys, and closes the cluster. */
  load(count: number): Promise<void>;
  /** Runs the open loop until `event` has finished. */
  during(event: () => Promise<unknown>, onLatency?: OnLatency): Promise<Figures>;
  /** Waits for a duration that `--scale` shortens. */
  wait(ms: number): Promise<void>;
  /** Waits until background work has ended, and loads the stores into the page cache. */
  settle(): Promise<void>;
}

export async function openSubject(setup: SessionSetup): Promise<Subject> {
  const { checkout, dataDir, options, api, valueBytes } = setup;
  const ringlet = await importPackage(checkout.isBuilt, checkout.directory);
  const workload = new Workload(setup);
  const cluster = await ringlet.Cluster.open({ ...options, dataDir });
  const codec = ringlet.bytes;
  const items =
    api === 'map' ? cluster.map('items', { codec }) : cluster.bucket('items', { codec });
  const set = (key: string) => items.set(key, workload.drawValue());
  const get = async (key: string) => {
    const found = await items.get(key);
    const value = found instanceof Uint8Array ? found : found?.siblings[0];
    assert.equal(value?.length, valueBytes, `A read of ${key} did not return its value.`);
  };
  const settle = () => untilIdle(workload.scaled(500)).then(() => cacheFiles(dataDir));
  return {
    setup,
    cluster,
    workload,
    get,
    set,
    async load(count) {
      const load = { first: 0, count, inFlight: IN_FLIGHT };
      await generateLoad(load, (index) => set(workload.keyAt(index)));
      await settle();
      await cluster.close();
    },
    during: (event, onLatency) =>
      measureDuring(event, (index) => (index % 2 === 0 ? get : set)(workload.drawKey()), onLatency),
    wait: (ms) => sleep(workload.scaled(ms)),
    settle,
  };
}
