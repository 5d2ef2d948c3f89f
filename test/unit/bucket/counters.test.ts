/** Counters for monitoring that no other test checks. */
import test from 'ava';
import type { NodeCounters } from '../../../actors/node.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);

test('node metrics count scans, timeouts, hinted handoff, anti-entropy and rebalancing [slow]', async (t) => {
  const fixture = new VirtualFixture({
    seed: 1,
    nodes: 4,
    partitions: 8,
    steward: 'off',
    background: { antiEntropyMs: 500, handoffMs: 50, gossipMs: 100 },
  });
  const { cluster, bucket, world } = fixture;
  const checkCounted = (...names: (keyof NodeCounters)[]) => {
    const running = fixture.nodes
      .filter((node) => world.isUp(node))
      .map((node) => world.node(node));
    for (const name of names)
      t.true(
        running.some(({ counters }) => counters[name] > 0),
        name,
      );
  };
  for (const key of keys) await fixture.settle(bucket.put(key, 'v'));
  checkCounted('vectorCountMax');
  await fixture.settle(bucket.entries().next());
  checkCounted('scanCount');

  const away = cluster.node('d');
  away.pause();
  const reads = keys.map((key) => bucket.get(key, { r: 3, strict: true }));
  await fixture.settle(Promise.allSettled(reads));
  checkCounted('timeoutCount');
  away.wipe();
  for (const key of keys.slice(0, 10)) await fixture.settle(bucket.put(key, 'w'));
  checkCounted('hintBytes');
  away.restart();
  await cluster.run(10_000);
  checkCounted('syncSentBytes');

  const member = { address: world.addNode('e'), id: 'e', weight: 1, rack: null };
  const changes = [{ id: 1, request: { type: 'join', member } as const }];
  const fail = (error: Error) => t.fail(error.message);
  const settings = settingsOf(cluster.config.replication);
  world.clients[0]!.startChangeRing(changes, settings, () => {}, fail);
  await cluster.run(20_000);
  checkCounted('transferSentCount', 'transferBytes', 'releasedCount');
});
