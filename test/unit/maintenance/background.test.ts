/** Each background setting takes effect. The same faults are run with a short and a long period. */
import test from 'ava';
import type { NodeCounters } from '../../../actors/node.ts';
import { FRACTION_MIN } from '../../../actors/replica/admission.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import type { Background } from '../../../lib/core/config/background.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const keys = Array.from({ length: 10 }, (_, index) => `k${index}`);

function openFixture(background: Partial<Background>): VirtualFixture {
  return new VirtualFixture({ seed: 1, nodes: 4, partitions: 8, steward: 'off', background });
}

/** Writes keys while one node is partitioned, heals the network, and deletes the keys. */
async function liveThroughTrouble(background: Partial<Background>): Promise<VirtualFixture> {
  const fixture = openFixture(background);
  const { cluster, world, bucket } = fixture;
  const [silent, ...targets] = [3, 0, 1, 2].map(nodeAddress);
  world.applyNetwork({ type: 'block', sources: [silent!], targets });
  for (const key of keys) await fixture.settle(bucket.put(key, 'v').catch(() => {}));
  await cluster.run(5_000);
  world.applyNetwork({ type: 'heal' });
  for (const key of keys) await fixture.settle(bucket.delete(key).catch(() => {}));
  await cluster.run(5_000);
  return fixture;
}

type Count = (fixture: VirtualFixture) => number;

const total =
  (name: keyof NodeCounters): Count =>
  ({ nodes, world }) =>
    nodes.reduce((sum, node) => sum + world.node(node).counters[name], 0);

const downCount: Count = ({ nodes, world }) =>
  nodes.flatMap((node) => world.node(node).peers).reduce((sum, peer) => sum + peer.downCount, 0);

type Period = Exclude<keyof Background, 'idleMs' | 'latencyMsMax' | 'latencyWindowMs'>;

/** Counters that are higher the shorter a period is. */
const counts: Readonly<Record<Period, { count: Count; others?: Partial<Background> }>> = {
  probeMs: { count: (fixture) => fixture.sentOf('Ping').length, others: { idleProbeMs: 100_000 } },
  idleProbeMs: { count: (fixture) => fixture.sentOf('Ping').length },
  downMs: { count: downCount },
  // Sent to a node that is not known to be down.
  handoffMs: { count: total('handoffSentCount'), others: { downMs: 100_000 } },
  antiEntropyMs: { count: total('syncCount') },
  scrubPeriodMs: { count: total('scrubReadCount') },
  collectMs: { count: total('collectionCount') },
  gossipMs: { count: (fixture) => fixture.sentOf('GossipDigest').length },
};

for (const [name, { count, others }] of Object.entries(counts)) {
  test(`a shorter background.${name} makes its background activity more frequent`, async (t) => {
    const [often, seldom] = await Promise.all(
      [100, 100_000].map(async (ms) => count(await liveThroughTrouble({ ...others, [name]: ms }))),
    );
    t.true(often! > seldom!, `${often} at 100 ms, ${seldom} at 100 s`);
  });
}

/**
 * Returns the lowest fraction of its full rate that background work gets while links have 100 ms of
 * latency.
 */
async function leastShare(background: Partial<Background>): Promise<number> {
  const { cluster, nodes, world, bucket } = openFixture(background);
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 100 } });
  let least = 1;
  for (let count = 0; count < 60; count++) {
    await cluster.settle(bucket.put('k', 'v'));
    least = Math.min(least, ...nodes.map((node) => world.node(node).background.share));
  }
  return least;
}

test('background work is throttled according to latencyMsMax and latencyWindowMs [slow]', async (t) => {
  t.is(await leastShare({ latencyMsMax: 20 }), FRACTION_MIN);
  t.is(await leastShare({ latencyMsMax: 1000 }), 1);
  t.is(
    await leastShare({ latencyMsMax: 20, latencyWindowMs: 50 }),
    1,
    'a short window discards the high latency',
  );
});

for (const gossipMs of [1000, 1010, 1500]) {
  test(`idle nodes gossip every ${gossipMs} ms on average, although they poll once a second`, async (t) => {
    const fixture = openFixture({ gossipMs });
    await fixture.cluster.run(60 * gossipMs);
    const roundCount = fixture.sentOf('GossipDigest').length / fixture.nodes.length;
    t.true(Math.abs(roundCount - 60) <= 1, `${roundCount} rounds`);
  });
}
