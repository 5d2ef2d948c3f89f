/** Tests which replies wait for an fsync while their node keeps running turns on a slow disk. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

/** The mean duration of an fsync that does not complete during a test. */
const STUCK_MS = 1e12;

async function open(nodes: number, n: number) {
  const replication = { n, r: 1, w: 1 };
  const fixture = new VirtualFixture({
    seed: 1,
    nodes,
    replication,
    threads: 1,
    partitions: 8,
    syncMs: 0.1,
    lastWriterWins: true,
  });
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'old');
  const acknowledged: string[] = [];
  /** Starts a write without waiting for its result. */
  const write = (key: string, coordinator?: string): void => {
    bucket.put(key, 'new', { coordinator }).then(
      () => acknowledged.push(key),
      () => {},
    );
  };
  /** Returns the value of `k`, or `'waiting'` if the read does not return within 50 ms. */
  const read = async (r = 1, coordinator?: string): Promise<string | undefined> => {
    await cluster.run(5);
    const value = bucket.get('k', { r, coordinator }).then((result) => result.value);
    await cluster.run(50);
    return Promise.race([value, 'waiting']);
  };
  const stall = (...stalled: ActorAddress[]): void => {
    for (const node of stalled) world.slowDisk(node, STUCK_MS);
  };
  return { fixture, cluster, world, bucket, acknowledged, write, read, stall };
}

const [a, b] = [nodeAddress(0), nodeAddress(1)];

test("a read waits for its key's pending write on the coordinator", async (t) => {
  const { write, read, stall } = await open(1, 1);
  stall(a);
  t.is(await read(), 'old');
  write('k');
  t.is(await read(), 'waiting');
});

test("a read waits for its key's pending write on another replica", async (t) => {
  const { world, write, read, stall } = await open(2, 2);
  const filter = { sources: null, targets: null, kinds: [MessageKind.ReplicaPut] };
  world.applyNetwork({ type: 'rule', id: 'loss', rule: { ...filter, verdict: { type: 'drop' } } });
  stall(b);
  write('k', 'b');
  t.is(await read(2, 'a'), 'waiting');
});

test("a read waits for its key's pending hint", async (t) => {
  const { fixture, cluster, world, write, read, stall } = await open(2, 1);
  world.crash(fixture.replicasOf('k')[0]!);
  await cluster.run(100);
  stall(a, b);
  write('k');
  t.is(await read(), 'waiting');
});

test("a read still waits for its key's pending fsync after many other keys are written", async (t) => {
  const { fixture, cluster, world, write, read, stall } = await open(1, 1);
  stall(a);
  write('k');
  await cluster.run(5);
  // The client's send window would hold back this many writes, so they arrive as repairs.
  const record = fixture.recordAt(a, 'k')!;
  for (let index = 0; index < 1000; index++) {
    const { partition, key } = fixture.locate(`other${index}`);
    world.node(a).replica.merge(world.cell(a), partition, key, record, 0);
  }
  t.is(await read(), 'waiting');
});

test('an fsync releases only the acknowledgments of the commits that it covers', async (t) => {
  const { fixture, cluster, world, acknowledged, write, stall } = await open(1, 1);
  world.slowDisk(a, 300);
  write('first');
  await cluster.run(3);
  stall(a);
  write('second');
  await cluster.run(3);
  t.deepEqual([fixture.valuesAt(a, 'second'), acknowledged], [['new'], []]);
  await cluster.run(3000);
  t.deepEqual(acknowledged, ['first']);
});

test('a read is not delayed by slow fsyncs of writes to other keys', async (t) => {
  const { fixture, cluster, world, bucket, acknowledged, write } = await open(5, 3);
  for (const node of world.nodes) world.slowDisk(node, 200);
  for (let index = 0; index < 200; index++) {
    write(`other${index}`);
    await cluster.run(index % 20);
    const beganMs = world.nowMs;
    const { value } = await fixture.settle(bucket.get('k', { r: 1 + (index % 3) }));
    t.deepEqual([value, world.nowMs - beganMs], ['old', 0], `read ${index}`);
  }
  t.true(acknowledged.length > 0 && acknowledged.length < 200);
});
