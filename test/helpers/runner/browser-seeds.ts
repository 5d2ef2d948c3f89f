/**
 * Simulator runs whose fingerprints must be identical in a browser and in Node.js. This file
 * imports only the simulator's entry point.
 */
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import { SimulatedCluster, simulate, string } from '../../../lib/simulator.ts';
import { runSeed } from '../../simulator/swarm/run-seed.ts';

/** Returns the fingerprints of a few seeds, a manually driven cluster and a custom workload. */
export async function seedFingerprints(): Promise<Record<string, string>> {
  const fingerprints: Record<string, string> = {};
  for (let seed = 0; seed < 3; seed++) {
    const { fingerprint, violation } = runSeed(drawPlan(seed, { durationMs: 500 }));
    fingerprints[`seed ${seed}`] = violation?.message ?? fingerprint;
  }
  fingerprints['by hand'] = await playByHand();
  await simulate({
    seeds: 2,
    workload: async (cluster, { seed, sessions }) => {
      const puts = sessions.map(async ({ index, random, bucket, sleep }) => {
        await sleep(random.int(200));
        await bucket('b', { codec: string })
          .put('k', `value ${index}`)
          .catch(() => {});
      });
      await Promise.all(puts);
      fingerprints[`workload ${seed}`] = cluster.fingerprint;
    },
  });
  return fingerprints;
}

async function playByHand(): Promise<string> {
  const links = {
    latencyMs: 2,
    jitterMs: 5,
    jitterDistribution: 'exponential',
    loss: 0.1,
  } as const;
  const cluster = SimulatedCluster.open({ seed: 7, nodes: 5, threads: 3, syncMs: 2, links });
  const bucket = cluster.bucket('b', { codec: string });
  for (let count = 0; count < 20; count++) {
    await cluster.settle(bucket.put(`k${count % 3}`, `v${count}`)).catch(() => {});
    const node = cluster.node(cluster.nodeIds[count % 5]!);
    if (count % 4 === 0) node.crash();
    else if (!node.isUp) node.restart();
  }
  return cluster.fork().fingerprint;
}
