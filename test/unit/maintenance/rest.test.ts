/** Idle nodes rarely wake up, and become active with the first message. */
import test from 'ava';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

/** Returns a cluster that has handled a write and has then been idle for a while. */
async function restingFixture(): Promise<VirtualFixture> {
  const fixture = new VirtualFixture({ seed: 1, nodes: 5 });
  await fixture.settle(fixture.bucket.put('k', 'v'));
  await fixture.cluster.runUntilQuiet();
  await fixture.cluster.run(2_000);
  return fixture;
}

/** The turns that each node takes in this time. */
async function turnsIn({ cluster, world, nodes }: VirtualFixture, durationMs: number) {
  const before = nodes.map((node) => world.cell(node).turn);
  await cluster.run(durationMs);
  return nodes.map((node, index) => world.cell(node).turn - before[index]!);
}

test('an idle node wakes up at most five times per second', async (t) => {
  const fixture = await restingFixture();
  fixture.forget();
  const counts = await turnsIn(fixture, 60_000);
  t.true(Math.max(...counts) <= 5 * 60, `${counts}`);
  t.true(Math.min(...counts) >= 30, `each node still wakes up periodically: ${counts}`);
  for (const kind of ['GossipDigest', 'Ping', 'SyncRoots'] as const) {
    t.true(fixture.sentOf(kind).length > 0, kind);
  }
});

test('a request wakes its replica nodes from idle polling', async (t) => {
  const fixture = await restingFixture();
  await fixture.settle(fixture.bucket.put('k', 'w'));
  const counts = await turnsIn(fixture, 400);
  for (const node of fixture.replicasOf('k')) t.true(counts[node]! >= 7, `${node}: ${counts}`);
});

test('the failure detector finds a hung node in an idle cluster', async (t) => {
  const { cluster, world, nodes } = await restingFixture();
  const [silent, ...others] = nodes;
  world.pause(silent!);
  await cluster.run(6_000);
  for (const node of others) {
    t.is(world.node(node).peers.find(({ peer }) => peer === silent)!.verdict, 'down');
  }
  world.resume(silent!);
  await cluster.run(1_000);
  for (const node of others) {
    t.is(world.node(node).peers.find(({ peer }) => peer === silent)!.verdict, 'up');
  }
});
