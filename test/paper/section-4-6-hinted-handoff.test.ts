/** Dynamo §4.6, Handling Failures: Hinted Handoff. Each test names the claim that it checks. */
import test from 'ava';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { copiesIn } from '../helpers/protocol/copies.ts';

/** Returns the fallback nodes of a key, in order. */
function fallbacksOf(fixture: VirtualFixture, key: string): readonly ActorAddress[] {
  const { n } = fixture.cluster.config.replication;
  return fixture.world.preferenceLists.fallbacks(fixture.locate(key).partition, n);
}

/** The nodes for which a node holds a hint of this key. */
function targetsAt(fixture: VirtualFixture, node: ActorAddress, key: string) {
  const located = fixture.locate(key);
  const hint = fixture.world.node(node).hints.get(located.partition, located.key);
  return hint !== null && typeof hint === 'object' ? hint.targets : [];
}

test('hinted handoff: "if node A is temporarily down [...] then a replica that would normally have lived on A will now be sent to node D"', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 5 });
  const { cluster, world, bucket } = fixture;
  const [a, b, c] = fixture.replicasOf('k');
  const [d] = fallbacksOf(fixture, 'k');
  world.crash(a!);
  await fixture.settle(bucket.put('k', 'v'));
  await cluster.run(100);

  const hinted = fixture.sentOf('ReplicaPut').filter(({ target }) => target === d);
  t.is(hinted.length, 1);
  t.is(copiesIn(hinted[0]!.message)[0]?.hintFor, a);
  t.deepEqual(targetsAt(fixture, d!, 'k'), [a], 'the hint identifies the intended replica node');
  t.is(fixture.recordAt(d!, 'k'), null, "hints are stored separately from the node's own replicas");
  t.deepEqual(
    [b, c].map((node) => fixture.valuesAt(node!, 'k')),
    [['v'], ['v']],
  );
});

test('hinted handoff: "Upon detecting that A has recovered, D will attempt to deliver the replica to A. Once the transfer succeeds, D may delete the object"', async (t) => {
  const fixture = new VirtualFixture({ seed: 2, nodes: 5 });
  const { cluster, world, bucket } = fixture;
  const [a] = fixture.replicasOf('k');
  const [d] = fallbacksOf(fixture, 'k');
  world.crash(a!);
  await fixture.settle(bucket.put('k', 'v'));
  world.restart(a!);
  await cluster.runUntilQuiet();
  t.deepEqual(fixture.valuesEverywhere('k'), [['v'], ['v'], ['v']]);
  t.deepEqual(targetsAt(fixture, d!, 'k'), []);
  t.is(world.node(d!).hints.count, 0);
});

test('hinted handoff: hints survive a restart of the node that holds them', async (t) => {
  const fixture = new VirtualFixture({ seed: 3, nodes: 5 });
  const { cluster, world, bucket } = fixture;
  const [a] = fixture.replicasOf('k');
  const [d] = fallbacksOf(fixture, 'k');
  world.crash(a!);
  await fixture.settle(bucket.put('k', 'v'));
  await cluster.run(100);
  world.crash(d!);
  await cluster.run(100);
  world.restart(d!);
  t.deepEqual(targetsAt(fixture, d!, 'k'), [a]);
  world.restart(a!);
  await cluster.runUntilQuiet();
  t.deepEqual(fixture.valuesAt(a!, 'k'), ['v']);
});

test('sloppy quorum: "all read and write operations are performed on the first N healthy nodes from the preference list"', async (t) => {
  for (const downCount of [1, 2, 3]) {
    const fixture = new VirtualFixture({ seed: 4, nodes: 7 });
    const { cluster, world, bucket } = fixture;
    const owners = fixture.replicasOf('k');
    const down = owners.slice(0, downCount);
    for (const node of down) world.crash(node);
    const healthy = [...owners, ...fallbacksOf(fixture, 'k')].filter(
      (node) => !down.includes(node),
    );
    fixture.forget();
    await fixture.settle(bucket.put('k', 'v'));
    await cluster.run(100);
    const coordinator = fixture.lastCoordinator('ClientPut');
    const sent = fixture.sentOf('ReplicaPut').map(({ target }) => target);
    const written = [coordinator, ...sent];
    t.deepEqual(written.toSorted(), healthy.slice(0, 3).toSorted(), `${downCount} are down`);

    fixture.forget();
    t.is((await fixture.settle(bucket.get('k', { fanout: 'all', r: 3 }))).value, 'v');
    const asked = fixture.sentOf('ReplicaGet').map(({ target }) => target);
    const read = [fixture.lastCoordinator('ClientGet'), ...asked];
    t.deepEqual(read.toSorted(), healthy.slice(0, 3).toSorted());
  }
});

test('"Applications that need the highest level of availability can set W to 1, which ensures that a write is accepted as long as a single node in the system has durably written the key"', async (t) => {
  const replication = { n: 3, r: 1, w: 1 };
  const fixture = new VirtualFixture({ seed: 5, nodes: 5, replication });
  const { cluster, world, bucket } = fixture;
  const order = [...fixture.replicasOf('k'), ...fallbacksOf(fixture, 'k')];
  let context: string | undefined;
  for (const [index, node] of order.entries()) {
    await t.notThrowsAsync(async () => {
      const options = context === undefined ? {} : { context };
      await fixture.settle(bucket.put('k', `${index}`, options));
    });
    await cluster.run(100);
    ({ context } = await fixture.settle(bucket.get('k')));
    world.crash(node);
    await cluster.run(100);
  }
  const error = await fixture.errorOf(bucket.put('k', 'none'));
  t.true(
    isRingletError(error, 'RINGLET_UNAVAILABLE') && error.definite,
    'rejected only if all are unavailable',
  );

  for (const node of order) world.restart(node);
  await cluster.runUntilQuiet();
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill([`${order.length - 1}`]));
});

test('sloppy quorum: a write is stored on W distinct nodes even if all of its primaries are down', async (t) => {
  const fixture = new VirtualFixture({ seed: 6, nodes: 6, replication: { n: 3, r: 1, w: 3 } });
  const { cluster, world, bucket } = fixture;
  const owners = fixture.replicasOf('k');
  for (const node of owners) world.crash(node);
  await fixture.settle(bucket.put('k', 'v'));
  const holders = fallbacksOf(fixture, 'k').filter(
    (node) => targetsAt(fixture, node, 'k').length > 0,
  );
  t.is(holders.length, 3);
  t.deepEqual(
    holders.flatMap((node) => targetsAt(fixture, node, 'k')).toSorted(),
    owners.toSorted(),
  );
  t.is((await fixture.settle(bucket.get('k'))).value, 'v');
  for (const node of owners) world.restart(node);
  await cluster.runUntilQuiet();
  t.deepEqual(fixture.valuesEverywhere('k'), [['v'], ['v'], ['v']]);
});
