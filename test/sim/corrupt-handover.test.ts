/** Tests that a handover neither deletes the last intact replica nor silently drops a corrupt one. */
import test from 'ava';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';
import { hasSeparateValue } from '../../lib/simulator/shared/disk/separate-values.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { bytesOf, keyOf } from '../helpers/store/store-fixture.ts';

const key = keyOf('k');
const ignore = (): void => {};

/** Opens two nodes that store one key with `n` replicas. */
function open(n: number) {
  const world = new World({
    seed: 1,
    nodes: 2,
    partitions: 8,
    replication: { n: 2, r: 1, w: 1 },
    background: { gossipMs: 40, scrubPeriodMs: 1e9 },
  });
  const client = world.clients[0]!;
  const partition = partitionOf(world.ring, key);
  const settings = settingsOf({ n, r: 1, w: 1 });
  const [first, second] = world.preferenceLists.of(partition, 2) as [ActorAddress, ActorAddress];
  const run = () => world.runUntil(world.nowMs + 10_000);
  const read = (node: ActorAddress) => world.store(node).get(partition, key);
  const corrupt = (node: ActorAddress) => world.disk(node).rotRecord(new Prng(1));
  const put = (value: Uint8Array | null) => {
    const write = { value, context: [], preferred: null, lastWriterWins: false };
    client.startPut(partition, key, write, settings, ignore, ignore);
    run();
  };
  const leave = (address: ActorAddress) => {
    client.startChangeRing(
      [{ id: 7, request: { type: 'leave', address } }],
      settings,
      ignore,
      ignore,
    );
    run();
  };
  put(bytesOf('value'));
  return { world, client, partition, first, second, run, read, corrupt, put, leave };
}

test('a handover repairs a receiver whose value is corrupt behind an intact digest', (t) => {
  const { first, second, read, corrupt, put, leave } = open(2);
  while (!hasSeparateValue(key, read(first) as Uint8Array)) put(bytesOf('another value'));
  const record = read(second);
  corrupt(first);
  leave(second);
  t.deepEqual([read(first), read(second)], [record, null]);
});

test('a corrupt sole replica blocks its handover until the key is deleted', (t) => {
  const { world, partition, first, second, read, corrupt, put, leave } = open(2);
  corrupt(second);
  world.crash(first);
  world.disk(first).wipe();
  world.restart(first);
  leave(second);
  const node = world.node(second);
  t.is(read(second), CORRUPT);
  t.like(node.ringReport, { blocked: [partition], corrupt: [{ partition, key }] });
  put(null);
  t.true(node.gossip.hasDeparted);
});

test('a repair clears a corrupt leftover from a node that does not replicate its key', (t) => {
  const { world, client, partition, first, second, run, read, corrupt } = open(1);
  world.store(second).put(partition, key, read(first) as Uint8Array);
  run();
  corrupt(second);
  t.is(read(second), CORRUPT);
  world.node(second).trees.markCorrupt(partition, key);
  run();
  const repair = { partitions: [partition], prefix: key, replicationFactor: 2, isThorough: true };
  client.startRepair({ ...repair, timeoutMs: 5000, signal: null }, ignore, ignore);
  run();
  t.is(read(second), null);
  t.deepEqual(world.node(second).ringReport.corrupt, []);
});
