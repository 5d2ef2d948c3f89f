/** Tests session guarantees across coordinators, failures and tombstone GC, and session tokens. */
import test from 'ava';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import { Session } from '../../../lib/client/session.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { type FixtureOptions, VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

/** Background repair never runs in these tests. */
const requestsAlone = {
  antiEntropyMs: 1e9,
  handoffMs: 1e9,
  scrubPeriodMs: 1e9,
  collectMs: 1e9,
};

/** With these quorums alone, a read may miss a write. */
const weak = { n: 3, r: 1, w: 1 };

function openFixture(options: Partial<FixtureOptions> = {}): VirtualFixture {
  const defaults = { seed: 1, nodes: 5, replication: weak, background: requestsAlone };
  return new VirtualFixture({ ...defaults, ...options });
}

function openSession({ cluster, world }: VirtualFixture): Session {
  return new Session({ ring: world.ring, limits: cluster.config.limits });
}

/** Writes to a single replica node by dropping its messages to the others. */
async function putAtOne(
  fixture: VirtualFixture,
  value: string,
  options: Parameters<Bucket<string>['put']>[2] = {},
): Promise<ActorAddress> {
  const { cluster, world, bucket } = fixture;
  const rule = { kinds: ['ReplicaPut'], verdict: { type: 'drop' } } as const;
  world.applyNetwork({ type: 'rule', id: 'alone', rule });
  await fixture.settle(bucket.put('k', value, options));
  await cluster.run(5_000);
  world.applyNetwork({ type: 'remove-rule', id: 'alone' });
  return fixture.lastCoordinator('ClientPut');
}

test('read-your-writes: a session sees its own write through any coordinator', async (t) => {
  for (const seed of [1, 2, 3, 4]) {
    const fixture = openFixture({ seed });
    const session = openSession(fixture);
    await putAtOne(fixture, 'v', { session });
    const plain = new Set<string | undefined>();
    for (let count = 0; count < 20; count++) {
      plain.add((await fixture.settle(fixture.bucket.get('other', { session }))).value);
      t.is((await fixture.settle(fixture.bucket.get('k', { session }))).value, 'v');
    }
  }
});

test('without a session, an R=1 read can miss a W=1 write', async (t) => {
  const fixture = openFixture();
  await putAtOne(fixture, 'v');
  const values = new Set<string | undefined>();
  for (let count = 0; count < 30; count++) {
    values.add((await fixture.settle(fixture.bucket.get('k'))).value);
  }
  t.true(values.has(undefined));
});

test('monotonic reads: a session gets RINGLET_SESSION_BEHIND instead of an older value', async (t) => {
  const fixture = openFixture();
  const { cluster, world, bucket } = fixture;
  const session = openSession(fixture);
  const holder = await putAtOne(fixture, 'v');
  while ((await fixture.settle(bucket.get('k', { session }))).value !== 'v') {
    await cluster.run(10);
  }
  world.crash(holder);
  await cluster.run(10);
  // Read repair may have copied the value to another replica, where the session would still find
  // it.
  for (const node of fixture.replicasOf('k')) {
    if (node === holder || fixture.valuesAt(node, 'k') === undefined) continue;
    world.crash(node);
    await cluster.run(10);
  }
  const error = await fixture.errorOf(bucket.get('k', { session }));
  t.true(isRingletError(error, 'RINGLET_SESSION_BEHIND') && error.definite);
  t.is(
    (await fixture.settle(bucket.get('k'))).value,
    undefined,
    'a read outside the session may be stale',
  );
  world.restart(holder);
  await cluster.run(10);
  t.is((await fixture.settle(bucket.get('k', { session }))).value, 'v');
});

test('a session finds its write on a fallback node before hinted handoff completes', async (t) => {
  const fixture = openFixture();
  const { cluster, world, bucket } = fixture;
  const session = openSession(fixture);
  const owners = fixture.replicasOf('k');
  for (const node of owners) world.crash(node);
  await cluster.run(10);
  await fixture.settle(bucket.put('k', 'v', { session }));
  // The replica nodes restart, but hinted handoff is blocked.
  const rule = { kinds: ['ReplicaPut'], verdict: { type: 'drop' } } as const;
  world.applyNetwork({ type: 'rule', id: 'no handoff', rule });
  for (const node of owners) world.restart(node);
  await cluster.run(10);
  t.is((await fixture.settle(bucket.get('k'))).value, undefined);
  t.is((await fixture.settle(bucket.get('k', { session }))).value, 'v');
  t.is((await fixture.settle(bucket.get('k', { session, strict: true, r: 3 }))).value, 'v');
  const searches = fixture.nodes.reduce(
    (sum, node) => sum + world.node(node).counters.sessionSearchCount,
    0,
  );
  t.true(searches > 0);
});

test('a write in a session replaces only what the session has seen and written', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 } });
  const { bucket } = fixture;
  const session = openSession(fixture);
  await fixture.settle(bucket.put('k', '1', { session }));
  await fixture.settle(bucket.put('k', '2', { session }));
  t.deepEqual((await fixture.settle(bucket.get('k'))).siblings, ['2'], 'monotonic writes');
  await fixture.settle(bucket.put('k', 'other'));
  await fixture.settle(bucket.put('k', '3', { session }));
  const { siblings } = await fixture.settle(bucket.get('k', { session }));
  t.deepEqual(
    siblings.toSorted(),
    ['3', 'other'],
    'a value that the session has not seen survives as a sibling',
  );
  await fixture.settle(bucket.put('k', '4', { session }));
  t.deepEqual((await fixture.settle(bucket.get('k'))).siblings, ['4'], 'writes follow reads');
});

test('a session need not read a deleted key before it writes', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 } });
  const { bucket } = fixture;
  const session = openSession(fixture);
  await fixture.settle(bucket.put('k', 'before'));
  const { context } = await fixture.settle(bucket.get('k'));
  await fixture.settle(bucket.delete('k', { context }));
  const first = await fixture.settle(bucket.put('k', '1', { session }));
  t.not(first.context, undefined);
  await fixture.settle(bucket.put('k', '2', { session }));
  t.deepEqual((await fixture.settle(bucket.get('k', { session }))).siblings, ['2']);
});

test('a session whose write created a sibling must read the key before writing it again', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 } });
  const { bucket } = fixture;
  const session = openSession(fixture);
  await fixture.settle(bucket.put('k', 'unseen'));
  const { context } = await fixture.settle(bucket.get('k'));
  await fixture.settle(bucket.put('k', 'mine', { session }));
  for (const options of [{ session }, { session, context }]) {
    const error = await fixture.errorOf(bucket.put('k', 'again', options));
    t.true(isRingletError(error, 'RINGLET_CONFLICT') && error.definite);
  }
  const entry = await fixture.settle(bucket.get('k', { session }));
  t.deepEqual(entry.siblings.toSorted(), ['mine', 'unseen']);
  await fixture.settle(bucket.put('k', 'both', { session }));
  t.deepEqual((await fixture.settle(bucket.get('k'))).siblings, ['both']);
});

test('read-your-writes also holds for update and delete in a session', async (t) => {
  const fixture = openFixture();
  const { bucket } = fixture;
  const session = openSession(fixture);
  await putAtOne(fixture, '1', { session });
  t.is(await fixture.settle(bucket.update('k', (value) => `${value}+`, { session })), '1+');
  t.is((await fixture.settle(bucket.get('k', { session }))).value, '1+');
  await fixture.settle(bucket.delete('k', { session }));
  for (let count = 0; count < 10; count++) {
    t.deepEqual((await fixture.settle(bucket.get('k', { session }))).siblings, []);
  }
});

test('after tombstone GC, a session reads the key as missing and sees later writes', async (t) => {
  const background = { ...requestsAlone, collectMs: 100, antiEntropyMs: 100, handoffMs: 10 };
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 }, background });
  const { cluster, world, bucket } = fixture;
  await cluster.run(20_000);
  const sessions = [openSession(fixture), openSession(fixture)];
  for (const session of sessions) {
    const { context } = await fixture.settle(bucket.get('k', { session }));
    await fixture.settle(bucket.put('k', 'v', { context, session }));
  }
  for (const session of sessions) await fixture.settle(bucket.get('k', { session }));
  await fixture.settle(bucket.delete('k'));
  for (
    let count = 0;
    count < 100 && fixture.nodes.some((n) => fixture.recordAt(n, 'k') !== null);
  ) {
    await cluster.run(1_000);
    count++;
  }
  t.deepEqual(
    fixture.valuesEverywhere('k'),
    Array(3).fill(undefined),
    'the tombstone was garbage-collected',
  );

  const [early, late] = sessions;
  t.is((await fixture.settle(bucket.get('k', { session: early! }))).value, undefined);
  t.is(early!.keyCount, 0);
  await fixture.settle(bucket.put('k', 'new'));
  t.is((await fixture.settle(bucket.get('k', { session: late! }))).value, 'new');
  const searches = () =>
    fixture.nodes.reduce((sum, n) => sum + world.node(n).counters.sessionSearchCount, 0);
  const before = searches();
  t.is((await fixture.settle(bucket.get('k', { session: late! }))).value, 'new');
  t.is(searches(), before, 'the session does not search again for the collected version');
});

test('a session cannot confirm that a key was garbage-collected while any node is down', async (t) => {
  const background = { ...requestsAlone, collectMs: 100 };
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 }, background });
  const { cluster, world, bucket } = fixture;
  const session = openSession(fixture);
  await fixture.settle(bucket.put('k', 'v', { session }));
  await fixture.settle(bucket.delete('k'));
  const { partition, key } = fixture.locate('k');
  const isCollected = () =>
    fixture.nodes.every((node) => world.cell(node).store.get(partition, key) === null);
  for (let count = 0; count < 100 && !isCollected(); count++) await cluster.run(1000);
  t.true(isCollected());
  const other = fixture.nodes.find((node) => !fixture.replicasOf('k').includes(node))!;
  world.crash(other);
  await cluster.run(10);
  const error = await fixture.errorOf(bucket.get('k', { session }));
  t.true(isRingletError(error, 'RINGLET_SESSION_BEHIND'));
  world.restart(other);
  await cluster.run(100);
  t.is((await fixture.settle(bucket.get('k', { session }))).value, undefined);
});

test('a session read fails by its deadline if the node with its write is unresponsive', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 1, w: 1 } });
  const { cluster, world, bucket } = fixture;
  const session = openSession(fixture);
  const holder = await putAtOne(fixture, 'v', { session });
  world.pause(holder);
  const startMs = cluster.nowMs;
  const [error] = await Promise.all([
    fixture.errorOf(bucket.get('k', { session, timeoutMs: 300 })),
  ]);
  t.true(cluster.nowMs - startMs <= 300);
  t.true(
    isRingletError(error, 'RINGLET_SESSION_BEHIND') || isRingletError(error, 'RINGLET_TIMEOUT'),
  );
});

test('a session restored from its token keeps the contexts of its keys', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 2 } });
  const { cluster, world, bucket } = fixture;
  const options = { ring: world.ring, limits: cluster.config.limits };
  const session = openSession(fixture);
  t.is(Session.from(session.token, options).keyCount, 0);
  await fixture.settle(bucket.put('unseen', 'v'));
  for (const key of ['a', 'é', 'unseen']) {
    await fixture.settle(bucket.put(key, 'v', { session }));
  }
  await fixture.settle(bucket.get('none', { session }));
  t.is(session.keyCount, 3, 'the session does not track missing keys');
  const { token } = session;
  t.regex(token, /^[\w-]+$/);
  const copy = Session.from(token, options);
  t.is(copy.token, token);
  await fixture.settle(bucket.put('a', 'w', { session: copy }));
  t.deepEqual((await fixture.settle(bucket.get('a'))).siblings, ['w']);
  const error = await fixture.errorOf(bucket.put('unseen', 'w', { session: copy }));
  t.is(error.code, 'RINGLET_CONFLICT', 'the token also records that a key has unseen siblings');
  t.not(copy.token, token);
});

test('a session rejects new keys beyond sessionKeyCountMax until it is cleared', async (t) => {
  const fixture = openFixture({ limits: { sessionKeyCountMax: 2 } });
  const { bucket } = fixture;
  const session = openSession(fixture);
  await fixture.settle(bucket.put('a', 'v', { session }));
  await fixture.settle(bucket.put('b', 'v', { session }));
  await fixture.settle(bucket.put('a', 'w', { session }));
  const error = await fixture.errorOf(bucket.put('c', 'v', { session }));
  t.true(isRingletError(error, 'RINGLET_SESSION_FULL') && error.definite);
  t.is((await fixture.settle(bucket.get('c'))).value, undefined, 'nothing was sent');
  session.clear();
  t.is(session.keyCount, 0);
  await fixture.settle(bucket.put('c', 'v', { session }));
  t.is(session.keyCount, 1);
});

test('concurrent requests in one session lose no writes', async (t) => {
  const fixture = openFixture({ limits: { sessionKeyCountMax: 3 } });
  const { bucket } = fixture;
  const session = openSession(fixture);
  const puts = ['x', 'y', 'z'].map((value) => bucket.put('k', value, { session }));
  const gets = ['a', 'b', 'k', 'k'].map((key) => bucket.get(key, { session }));
  await fixture.settle(Promise.all([...puts, ...gets]));
  t.is(session.keyCount, 1);
  const { siblings } = await fixture.settle(bucket.get('k', { session }));
  t.deepEqual(siblings.toSorted(), ['x', 'y', 'z']);
  await fixture.settle(bucket.put('k', 'xyz', { session }));
  t.deepEqual((await fixture.settle(bucket.get('k', { session }))).siblings, ['xyz']);
});
