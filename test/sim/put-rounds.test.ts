/** Tests that a put waits for one round of fsyncs, also while a node on its thread has a fault. */
import test from 'ava';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const SYNC_MS = 3;

/** Opens nodes on one thread, and counts their fsyncs, which all take equally long. */
async function open(nodes: number) {
  const fsyncs = { count: 0 };
  const drawSyncMs = (meanMs: number) => {
    fsyncs.count++;
    return meanMs;
  };
  const options = { seed: 1, nodes, threads: 1, syncMs: SYNC_MS, drawSyncMs };
  const fixture = new VirtualFixture(options);
  const { cluster, world, bucket } = fixture;
  /** Runs concurrent puts, and returns how many fsyncs in a row the slowest one has waited for. */
  const roundsOf = async (count: number, options = {}) => {
    const startMs = world.nowMs;
    const keys = Array.from({ length: count }, (_, index) => `${startMs} ${index}`);
    await fixture.settle(Promise.all(keys.map((key) => bucket.put(key, 'value', options))));
    return Math.round((world.nowMs - startMs) / SYNC_MS);
  };
  await roundsOf(100);
  await cluster.run(1_000);
  fsyncs.count = 0;
  return { fixture, cluster, world, bucket, fsyncs, roundsOf };
}

test('concurrent puts through all coordinators share one fsync on each node', async (t) => {
  const { cluster, fsyncs, roundsOf } = await open(5);
  t.is(await roundsOf(50), 1);
  await cluster.run(20);
  t.is(fsyncs.count, 5);
});

test("a put's response does not wait for the fsync of a later put on its coordinator", async (t) => {
  const { fixture, cluster, world, bucket } = await open(3);
  const [coordinator, ...others] = fixture.nodes;
  for (const node of others) world.slowDisk(node, 10);
  const first = bucket.put('first', 'value', { coordinator: 'a' }).then(() => 'acknowledged');
  await cluster.run(5);
  world.slowDisk(coordinator!, 1e12);
  bucket.put('second', 'value', { coordinator: 'a' }).catch(() => {});
  await cluster.run(30);
  t.deepEqual(fixture.valuesAt(coordinator!, 'second'), ['value']);
  t.is(await Promise.race([first, 'waiting']), 'acknowledged');
});

for (const fault of ['paused', 'slow', 'full'] as const) {
  test(`puts wait for one round of fsyncs while a replica node on their thread is ${fault}`, async (t) => {
    const { fixture, world, roundsOf } = await open(3);
    // Under load, the node with the highest address defers its fsync, so the quorum does not need it.
    const node = fixture.nodes[2]!;
    if (fault === 'paused') world.pause(node);
    else if (fault === 'slow') world.slowDisk(node, 500);
    else world.disk(node).isFull = true;
    const { commitNumber } = world.cell(node).store;
    const rounds = await Promise.all(
      ['a', 'b'].map((coordinator) => roundsOf(20, { coordinator })),
    );
    t.deepEqual(rounds, [1, 1]);
    if (fault === 'paused') t.is(world.cell(node).store.commitNumber, commitNumber);
    t.is(world.isUp(node), fault !== 'full', 'a failed commit stops only its own node');
  });
}
