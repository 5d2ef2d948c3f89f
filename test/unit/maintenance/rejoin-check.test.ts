/** In a large cluster, a node that has lost data learns the GC epochs from a few members. */
import test from 'ava';
import { ASKED_COUNT_MAX } from '../../../actors/maintenance/rejoin-check.ts';
import { MessageKind } from '../../../lib/core/protocol/message-kind.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const NODE_COUNT = 100;

/** Restarts the first nodes without their data, and lets the given time pass. */
async function rejoin(fixture: VirtualFixture, count: number, durationMs: number): Promise<void> {
  const { cluster } = fixture;
  const nodes = cluster.nodeIds.slice(0, count).map((id) => cluster.node(id));
  await fixture.settle(Promise.all(nodes.map((node) => node.wipe())));
  fixture.forget();
  await fixture.settle(Promise.all(nodes.map((node) => node.restart())));
  await cluster.run(durationMs);
}

function countInformedNodes(fixture: VirtualFixture): number {
  const replies = fixture.sent.filter(
    ({ message }) => message.kind === MessageKind.RecallEpochsReply && message.isSure,
  );
  return new Set(replies.map(({ target }) => target)).size;
}

test('a rejoining node asks only a few members for their GC epochs', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: NODE_COUNT });
  await rejoin(fixture, 1, 500);
  t.is(countInformedNodes(fixture), 1);
  t.true(fixture.sentOf('RecallEpochs').length <= 2 * ASKED_COUNT_MAX);
});

test('a rejoining node soon finds the only member that it can reach [slow]', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: NODE_COUNT });
  const { network, nodeIds } = fixture.cluster;
  const pairs = [0, 1, 2, 3].map((index) => [nodeIds[index]!, nodeIds[50 + index]!]);
  await fixture.settle(network.partition(pairs));
  await rejoin(fixture, pairs.length, 500);
  t.is(countInformedNodes(fixture), pairs.length);
});

test('if all members have lost data, they finish rejoining while requests still wait [slow]', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 60 });
  await rejoin(fixture, 60, 400);
  t.not(fixture.sentOf('RecallEpochs').length, 0);
  fixture.forget();
  await fixture.cluster.run(500);
  t.is(fixture.sentOf('RecallEpochs').length, 0);
});

test('a restarted node repeats its probes until every member has replied', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 24 });
  const { cluster } = fixture;
  cluster.node('a').kill();
  await fixture.settle(cluster.network.partition([['a'], cluster.nodeIds.slice(1)]));
  cluster.node('a').restart();
  await cluster.run(100);
  await fixture.settle(cluster.network.heal());
  await cluster.run(700);
  const replies = fixture.sent.filter(
    ({ message, target }) => message.kind === MessageKind.PingReply && target === 0,
  );
  t.is(new Set(replies.map(({ source }) => source)).size, 23);
});

test('unreachable members do not keep a restarted node from probing the others', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 32 });
  const { cluster } = fixture;
  const others = cluster.nodeIds.slice(1);
  cluster.node('a').kill();
  await fixture.settle(cluster.network.partition([['a'], others]));
  cluster.node('a').restart();
  await cluster.run(100);
  await fixture.settle(cluster.network.heal());
  await fixture.settle(
    cluster.network.partition([['a', ...others.slice(10)], others.slice(0, 10)]),
  );
  await cluster.run(5000);
  const replies = fixture.sent.filter(
    ({ message, target }) => message.kind === MessageKind.PingReply && target === 0,
  );
  t.is(new Set(replies.map(({ source }) => source)).size, 21);
});
