/** The phases of the scale benchmark on one map of a cluster. Every read verifies its result. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { importPackage } from '../harness/package.ts';
import { cacheFiles } from '../harness/page-cache.ts';
import { type Figures, measureLoop, untilIdle } from './measure.ts';
import { measure } from './process-cost.ts';
import {
  GET_COUNT,
  IN_FLIGHT,
  RANGE_COUNT,
  RANGE_LENGTH,
  type Side,
  type SideSetup,
  Workload,
} from './workload.ts';

export async function openRingletSide(setup: SideSetup): Promise<Side> {
  const { checkout, dataDir, records, valueBytes, options } = setup;
  const { Cluster, bytes } = await importPackage(checkout!.isBuilt, checkout!.directory);
  const workload = new Workload(setup);
  const open = async () => {
    const cluster = await Cluster.open({ ...options, dataDir });
    return { cluster, map: cluster.map('items', { codec: bytes }) };
  };
  let { cluster, map } = await open();
  const reopen = async () => {
    ({ cluster, map } = await open());
  };

  const set = (key: string) => map.set(key, workload.drawValue());
  const get = async () => assert.equal((await map.get(workload.drawKey()))?.length, valueBytes);
  const range = async () => {
    const gte = workload.drawKey();
    const keys: unknown[] = [];
    for await (const [key] of map.entries({ gte, limit: RANGE_LENGTH })) keys.push(key);
    assert.equal(keys[0], gte);
  };
  const settle = () => untilIdle(workload.scaled(1000));
  // Background work must end before another side is measured.
  const settled = (phase: Promise<Figures>) => phase.finally(settle);

  return {
    load: () => settled(measureLoop(records, IN_FLIGHT, (index) => set(workload.keyAt(index)))),
    open: async () => {
      const closing = await measure(() => cluster.close());
      const opening = await measure(reopen);
      const rest = await measure(settle);
      return {
        closeSeconds: closing.seconds,
        openSeconds: opening.seconds,
        cpuSeconds: opening.cpuSeconds + rest.cpuSeconds,
        readMB: opening.readMB + rest.readMB,
      };
    },
    get: async () => {
      await cacheFiles(dataDir);
      await measureLoop(workload.scaled(GET_COUNT), IN_FLIGHT, get);
      return measureLoop(workload.scaled(GET_COUNT), IN_FLIGHT, get);
    },
    range: async () => {
      await cacheFiles(dataDir);
      await measureLoop(workload.scaled(RANGE_COUNT / 2), 4, range);
      return measureLoop(workload.scaled(RANGE_COUNT), 4, range);
    },
    count: () => measure(async () => assert.equal(await map.count(), records)),
    update: () => settled(measureLoop(records, IN_FLIGHT, () => set(workload.drawKey()))),
    size: async () => {
      const sizes = fs
        .readdirSync(dataDir)
        .map((name) => fs.statSync(path.join(dataDir, name)).size);
      const diskBytes = sizes.reduce((sum, size) => sum + size, 0);
      return {
        diskMB: diskBytes / 1e6,
        diskPerReplicaByte: diskBytes / (cluster.config.replication.n * records * valueBytes),
        peakRssMB: (process.resourceUsage().maxRSS * 1024) / 1e6,
      };
    },
    close: () => cluster.close(),
  };
}
