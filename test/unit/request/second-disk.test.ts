/** In a cluster on several disks, a write is acknowledged only once it is on two of them. */
import { CONFIRMED_DOWN_MS } from '../../../actors/replica/failure-detector.ts';
import type { GetResult } from '../../../lib/client/client.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { a, aloneOf, b, c, nodesOn, openOnDisks } from '../../helpers/cluster/on-disks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';

const atA = { coordinator: 'a' };

test('a second disk has fsynced a write before it is acknowledged, regardless of W and DW', async (t) => {
  for (const quorums of [{ w: 1 }, { w: 2 }, { w: 2, dw: 1 }, { w: 3, dw: 2 }]) {
    const fixture = openOnDisks('xyx', { threads: 3, syncMs: 1 });
    fixture.world.slowDisk(b, 100);
    for (let count = 0; count < 5; count++) {
      await fixture.settle(fixture.bucket.put(`k${count}`, 'v', { ...atA, ...quorums }));
      const { durableNumber, commitNumber } = fixture.world.store(b);
      t.deepEqual(fixture.valuesAt(b, `k${count}`), ['v']);
      t.is(durableNumber, commitNumber, JSON.stringify(quorums));
    }
  }
});

test('a write does not wait for a second rack if the racks do not represent disks', async (t) => {
  const nodes = nodesOn('xyx').map(({ id, rack }) => ({ id, rack: rack.at(-1)! }));
  const fixture = new VirtualFixture({ seed: 1, nodes });
  fixture.world.pause(b);
  await fixture.settle(fixture.bucket.put('k', 'v', atA));
  t.true(fixture.cluster.nowMs < 100);
});

test("a write waits for the replica on the other disk and defers the one on the coordinator's disk", async (t) => {
  for (const disks of ['xyx', 'xxy']) {
    const fixture = openOnDisks(disks, { syncMs: 1 });
    await fixture.settle(fixture.bucket.put('first', 'v', atA));
    for (let count = 0; count < 8; count++) {
      fixture.forget();
      await fixture.settle(fixture.bucket.put(`k${count}`, 'v', atA));
      const answers = fixture.sent.flatMap(({ target, message }) =>
        message.kind === MessageKind.ReplicaPut ? [`${disks[target]} ${message.answer}`] : [],
      );
      t.deepEqual(answers.sort(), ['x late', 'y synced']);
    }
  }
});

test('a write skips the second disk only once the host knows that it is down', async (t) => {
  const faults: Record<string, (fixture: VirtualFixture) => void> = {
    stopped: ({ world }) => world.crash(b),
    hanging: ({ world }) => world.pause(b),
    refusing: ({ world }) => {
      // A store that detects a full disk in the background continues read-only.
      world.disk(b).isFull = true;
      world.store(b).maintain(1);
    },
  };
  for (const [name, fault] of Object.entries(faults)) {
    const fixture = openOnDisks('xyx', { threads: 3 });
    await fixture.cluster.run(100);
    fault(fixture);
    await fixture.settle(fixture.bucket.put('k', 'v', atA));
    t.is(aloneOf(fixture), 'x', name);
    const { nowMs } = fixture.cluster;
    await fixture.settle(fixture.bucket.put('l', 'v', atA));
    t.true(fixture.cluster.nowMs - nowMs < 100, `${name}: the next write does not wait`);
  }
});

test('a write skips a node whose disk stays full, even if the host cannot exclude it', async (t) => {
  const fixture = openOnDisks('xyx');
  fixture.world.store(b).put = () => false;
  await fixture.settle(fixture.bucket.put('k', 'v', atA));
  t.true(fixture.cluster.nowMs >= CONFIRMED_DOWN_MS);
  const { nowMs } = fixture.cluster;
  await fixture.settle(fixture.bucket.put('l', 'v', atA));
  t.true(fixture.cluster.nowMs - nowMs < 100);
});

test('a disk that is briefly full between two checks by the host misses no write', async (t) => {
  const fixture = openOnDisks('xyx');
  const { world } = fixture;
  await fixture.cluster.run(100);
  world.disk(b).isFull = true;
  world.store(b).maintain(1);
  world.at(300, () => {
    world.disk(b).isFull = false;
  });
  await fixture.settle(fixture.bucket.put('k', 'v', atA));
  t.deepEqual(fixture.valuesAt(b, 'k'), ['v']);
  t.is(aloneOf(fixture), '');
});

test('the fallback for a replica node is on a disk that has no replica yet', async (t) => {
  const disks = 'xyxxxy';
  const fixture = openOnDisks(disks, { replication: { n: 2, r: 1, w: 1 } });
  fixture.world.crash(b);
  const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
  const owned = keys.filter((key) => fixture.replicasOf(key).includes(b));
  t.true(owned.length > 5);
  await fixture.cluster.run(10);
  for (const key of owned) {
    fixture.forget();
    await fixture.settle(fixture.bucket.put(key, 'v'));
    const targets = fixture.sentOf('ReplicaPut').map(({ target }) => disks[target]);
    t.deepEqual(targets, ['y']);
  }
});

test('a hint does not satisfy two-disk durability if its target is on the first disk', async (t) => {
  const fixture = openOnDisks('xyxy', { threads: 4 });
  const { world, bucket } = fixture;
  const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
  const key = keys.find((key) =>
    [a, b, c].every((node) => fixture.replicasOf(key).includes(node)),
  )!;
  // Node d stands in for c, and b is slow.
  world.crash(c);
  await fixture.cluster.run(10);
  world.pause(b);
  world.at(500, () => world.resume(b));
  await fixture.settle(bucket.put(key, 'v', atA));
  t.deepEqual(fixture.valuesAt(b, key), ['v']);
});

test('a strict read does not report a write as on a quorum if one of two disks lacks it', async (t) => {
  for (const readsDirectly of [false, true]) {
    const fixture = openOnDisks('xyx', { readsDirectly });
    const { cluster, world } = fixture;
    const strict = { r: 2, w: 2, strict: true, n: 3, pr: 0, pw: 0 };
    const settings = { replication: strict, timeoutMs: 1000, signal: null, required: [] };
    const { partition, key } = fixture.locate('k');
    const isAgreed = (coordinatorId?: string): boolean => {
      const results: GetResult[] = [];
      const own = { ...settings, coordinatorId };
      const onDone = (result: GetResult) => results.push(result);
      world.clients[0]!.startGet(partition, key, 'quorum', own, onDone, () => t.fail());
      world.runUntil(world.nowMs + 1000, () => results.length > 0);
      return results[0]!.isAgreed;
    };
    await fixture.putEverywhere('k', 'old');
    t.true(['a', 'c', 'a', 'c', 'a'].every(isAgreed), 'the other disk is asked first');
    // This takes the copy of b out of the shared memory.
    await fixture.putEverywhere('k', 'unread');
    world.pause(b);
    void fixture.bucket.put('k', 'new', atA).catch(() => {});
    await cluster.run(10);
    t.deepEqual(fixture.valuesAt(c, 'k'), fixture.valuesAt(a, 'k'));
    for (const coordinator of ['a', 'c', 'a', 'c']) t.false(isAgreed(coordinator));
    t.false(isAgreed());
  }
});

const readers = {
  'a strict get': async ({ bucket }: VirtualFixture, timeoutMs: number) =>
    (await bucket.get('k', { ...atA, strict: true, timeoutMs })).value,
  'a scan': async ({ bucket }: VirtualFixture, timeoutMs: number) =>
    (await listOf(bucket.entries({ timeoutMs })))[0]?.[1].value,
};

for (const [reader, read] of Object.entries(readers)) {
  test(`${reader} waits for a slow second disk, which may have the only replica`, async (t) => {
    const fixture = openOnDisks('xyx', { threads: 3, partitions: 8 });
    const { world } = fixture;
    await fixture.putEverywhere('k', 'v');
    const { partition, key } = fixture.locate('k');
    for (const node of [a, c]) {
      world.store(node).remove(partition, key);
      world.store(node).commit();
    }
    world.pause(b);
    world.at(world.nowMs + 1000, () => world.resume(b));
    t.is(await fixture.settle(read(fixture, 5000)), 'v');
  });

  test(`${reader} succeeds on one disk if the second does not reply in time`, async (t) => {
    const fixture = openOnDisks('xyx', { threads: 3, partitions: 8 });
    await fixture.putEverywhere('k', 'v');
    fixture.world.pause(b);
    t.is(await fixture.settle(read(fixture, 1000)), 'v');
  });
}
