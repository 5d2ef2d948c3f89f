/** A fault disables caches and direct requests only for the partitions that it affects. */
import test from 'ava';
import type { RequestSettings } from '../../../lib/client/client.ts';
import type { ReadShortcuts } from '../../../lib/client/read-shortcuts.ts';
import type { ClusterEnvironment } from '../../../lib/cluster/cluster.ts';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { EMPTY_VECTOR } from '../../../lib/core/clock/version-vector.ts';
import type { NetworkCommandOptions } from '../../../lib/core/network/rules.ts';
import type { ChangeRequest } from '../../../lib/core/ring/ring-change.ts';
import { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { majorityOf } from '../../../lib/maps/contract/format/quorum.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { readTrafficOf } from '../../helpers/cluster/read-traffic.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
const [a, b] = [nodeAddress(0), nodeAddress(1)];

async function open(nodes = 5, n = 3) {
  const fixture = new VirtualFixture({ readsDirectly: true, seed: 1, nodes, replication: { n } });
  const { cluster, world } = fixture;
  const client = world.clients[0]!;
  await cluster.run(1000);
  const shortcuts: ReadShortcuts = Reflect.get(client, 'shortcuts');
  const readersOf = (key: string, strict = true) => {
    const settings = { replication: { ...majorityOf({ n }), strict }, required: EMPTY_VECTOR };
    return shortcuts.replicasOf(fixture.locate(key).partition, settings as RequestSettings);
  };
  /** Returns the keys whose reads need a coordinator. */
  const blocked = (strict = true) => keys.filter((key) => readersOf(key, strict) === null);
  /** Returns the keys that have a replica on each of these nodes. */
  const keysOn = (...owners: ActorAddress[]) =>
    keys.filter((key) => owners.every((node) => fixture.replicasOf(key).includes(node)));
  // The maps of a simulated cluster never read from the row cache, so this one gets a plain client.
  const environment = {
    ...(Reflect.get(fixture.bucket, 'environment') as ClusterEnvironment),
    client,
  };
  const map = new ClusterMap<string>('m', {}, { ...environment, items: openItems(environment) });
  const write = () => fixture.settle(Promise.all(keys.map((key) => map.set(key, key))));
  const read = async () => {
    fixture.forget();
    const values = await fixture.settle(Promise.all(keys.map((key) => map.get(key))));
    return { values, requestCount: readTrafficOf(fixture.sent).requests.length };
  };
  const control = async (id: string, action: 'kill' | 'pause' | 'wipe' | 'restart') => {
    cluster.node(id)[action]();
    await cluster.run(200);
  };
  const changeRing = async (request: ChangeRequest) => {
    await fixture.settle(
      client.changeRing([{ id: 1, request }], { timeoutMs: 1000, signal: null }),
    );
    await cluster.run(20_000);
  };
  const join = () =>
    changeRing({
      type: 'join',
      member: { address: world.addNode('f'), id: 'f', weight: 1, rack: null },
    });
  return {
    client,
    changeRing,
    join,
    fixture,
    cluster,
    world,
    map,
    readersOf,
    blocked,
    keysOn,
    write,
    read,
    control,
  };
}

for (const action of ['kill', 'pause'] as const) {
  test(`after ${action}(), direct reads use the other replica nodes while they form a quorum`, async (t) => {
    const { readersOf, blocked, keysOn, control } = await open();
    await control('a', action);
    t.deepEqual(blocked(), []);
    t.false(keys.some((key) => readersOf(key)!.includes(a)));
    await control('b', action);
    t.notDeepEqual(blocked(), []);
    t.deepEqual(blocked(), keysOn(a, b));
  });

  test(`after ${action}(), the row cache serves reads only while a majority responds`, async (t) => {
    const { fixture, map, write, read, control } = await open(3);
    await write();
    await control('a', action);
    t.deepEqual(await read(), { values: keys, requestCount: 0 });
    await control('b', action);
    await t.throwsAsync(fixture.settle(map.get('k0', { timeoutMs: 200 })));
  });
}

test('a starting node is skipped until it has finished its rejoin check', async (t) => {
  const { readersOf, blocked, control, keysOn } = await open();
  await control('a', 'wipe');
  // The rejoin check waits for the paused node.
  await control('b', 'pause');
  await control('a', 'restart');
  t.deepEqual(blocked(), keysOn(a, b));
  t.false(keys.some((key) => readersOf(key)?.includes(a)));
});

test('a hint affects only the sloppy reads of its partition, also after its holder restarts', async (t) => {
  const { fixture, cluster, blocked, keysOn, control } = await open();
  const key = keysOn(a)[0]!;
  const { partition } = fixture.locate(key);
  const neighbors = keys.filter((other) => fixture.locate(other).partition === partition);
  await control('a', 'kill');
  await fixture.settle(fixture.bucket.put(key, 'v', { w: 3 }));
  t.deepEqual(blocked(false), neighbors);
  t.deepEqual(blocked(true), []);
  for (const id of ['b', 'c', 'd', 'e']) {
    await control(id, 'kill');
    await control(id, 'restart');
  }
  t.deepEqual(blocked(false), neighbors);
  await control('a', 'restart');
  await cluster.run(10_000);
  t.deepEqual(blocked(false), []);
});

test('a link fault affects only the partitions with replicas at both ends', async (t) => {
  const { world, blocked, keysOn } = await open();
  const rule = { sources: [a], verdict: { type: 'drop' } } as const;
  const cases: [NetworkCommandOptions, string[]][] = [
    [{ type: 'set-link', source: b, target: a, settings: { latencyMs: 1 } }, keysOn(a, b)],
    [{ type: 'block', sources: [a], targets: [b] }, keysOn(a, b)],
    [{ type: 'hold', source: a, target: b }, keysOn(a, b)],
    [{ type: 'partition', groups: [[a]] }, keysOn(a)],
    [{ type: 'rule', id: 'drop', rule }, keysOn(a)],
    [{ type: 'set-default', settings: { loss: 0.1 } }, keys],
  ];
  for (const [command, affected] of cases) {
    world.applyNetwork(command);
    t.deepEqual(blocked(), affected, command.type);
    world.applyNetwork({ type: 'heal' });
    t.deepEqual(blocked(), []);
  }
});

test('a pending ring change affects only the sloppy reads that lack a replica node', async (t) => {
  const { join, blocked, keysOn, control } = await open();
  // The change cannot complete while a member is down.
  await control('a', 'kill');
  await join();
  t.deepEqual(blocked(true), []);
  t.deepEqual(blocked(false), keysOn(a));
});

test('a client with an outdated ring takes no shortcut', async (t) => {
  const { client, join, blocked } = await open();
  client.updateRing = () => {};
  await join();
  t.deepEqual(blocked(), keys);
});

test('the row cache evicts exactly the items of a restarted node that has their only replica', async (t) => {
  const { fixture, map, write, read, control } = await open(3, 1);
  await write();
  await control('a', 'kill');
  await control('a', 'restart');
  const { values, requestCount } = await read();
  t.deepEqual(values, keys);
  // A wipe shows how many of the items the node has.
  await control('a', 'wipe');
  await control('a', 'restart');
  const heldCount = keys.length - (await fixture.settle(map.count()));
  t.true(heldCount > 0 && heldCount < keys.length);
  t.is(requestCount, heldCount);
});

test('the row cache evicts the items of a wiped node that had their only replica', async (t) => {
  const { fixture, map, write, read, control } = await open(3, 1);
  await write();
  await control('a', 'wipe');
  await control('a', 'restart');
  const { values } = await read();
  const lostCount = keys.length - (await fixture.settle(map.count()));
  t.true(lostCount > 0 && lostCount < keys.length);
  t.is(values.filter((value) => value === undefined).length, lostCount);
});

test('the row cache evicts an item once a majority of its nodes has restarted one by one', async (t) => {
  const { write, read, control } = await open(3);
  await write();
  for (const [id, requestCount] of [
    ['a', 0],
    ['a', 0],
    ['b', keys.length],
  ] as const) {
    await control(id, 'kill');
    await control(id, 'restart');
    t.deepEqual(await read(), { values: keys, requestCount });
  }
});

test('the row cache does not return the items that were lost with a removed node', async (t) => {
  const { fixture, world, client, changeRing, map, write, read } = await open(3, 1);
  await write();
  world.retireNode(a);
  await changeRing({ type: 'remove', address: a });
  client.updateRing(world.node(b).ring.ring);
  const found = (await read()).values.filter((value) => value !== undefined);
  t.true(found.length < keys.length);
  t.is(found.length, await fixture.settle(map.count()));
});

test('a node that discovers a rollback withdraws its cached records', async (t) => {
  const { fixture, cluster, world, readersOf } = await open(3);
  const isCached = async () => {
    fixture.forget();
    await fixture.settle(fixture.bucket.get('k0', { r: 3 }));
    return readTrafficOf(fixture.sent).requests.length === 0;
  };
  await fixture.putEverywhere('k0', 'v');
  t.deepEqual([await isCached(), await isCached()], [false, true]);
  const node = readersOf('k0')![0]!;
  world.node(node).replica.onAmnesia(world.cell(node));
  t.false(readersOf('k0')!.includes(node));
  await cluster.run(5000);
  t.true(readersOf('k0')!.includes(node));
  t.false(await isCached());
});
