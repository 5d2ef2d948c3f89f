/**
 * Tests that the maps of a simulated cluster behave like those on real threads, in virtual time.
 */
import test from 'ava';
import { splitRecordKey } from '../../lib/core/base/address.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import type { PartitionEntry } from '../../lib/core/store/partition-store.ts';
import type { MapStore } from '../../lib/index.ts';
import { bytes, SimulatedCluster, simulate, withExpiry } from '../../lib/simulator.ts';

test('a simulated cluster has maps and transactions, and forks keep their items', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 5, links: { latencyMs: 2 } });
  const accounts = cluster.map<number>('accounts');
  await cluster.settle(accounts.set('ann', 10));
  const pay = cluster.transaction(
    [
      [accounts, 'ann'],
      [accounts, 'bob'],
    ],
    ([ann = 0, bob = 0]) => [ann - 1, bob + 1],
  );
  t.deepEqual(await cluster.settle(pay), [9, 1]);
  const fork = cluster.fork();
  t.true(await cluster.settle(accounts.delete('ann')));
  t.is(await fork.settle(fork.map('accounts').get('ann')), 9);
});

test('a simulated cluster lists the maps that have items, like any MapStore', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3 });
  const store: MapStore = cluster;
  await cluster.settle(store.map('users', { indexes: { byAge: 'age' } }).set('ann', { age: 30 }));
  await cluster.settle(store.map('tokens').set('ann', 1, { ttlMs: 1000 }));
  await cluster.settle(cluster.bucket('carts').put('ann', new Uint8Array(1)));
  t.deepEqual(await cluster.settle(store.maps()), ['tokens', 'users']);
  await cluster.run(1001);
  t.deepEqual(await cluster.settle(store.maps()), ['users']);
});

test('closing a simulated cluster ends its watches and requests without virtual time', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3, links: { latencyMs: 2 } });
  const users = cluster.map<number>('users');
  await cluster.settle(users.set('ann', 1));
  const earlierFork = cluster.fork();
  const change = users.watch().next();
  await cluster.run(100);
  const closed = { code: 'RINGLET_CLOSED' };
  const pending = [users.set('ann', 2), users.set('ann', 3), users.get('bob'), cluster.maps()];
  const rejections = pending.map((request) => t.throwsAsync(request, { message: /closed/ }));
  await cluster.close();
  await cluster.close();
  await Promise.all(rejections);
  t.true((await change).done);
  await t.throwsAsync(users.get('ann'), closed);
  await t.throwsAsync(users.set('ann', 4), closed);
  await t.throwsAsync(cluster.bucket('carts').get('ann'), closed);
  await t.throwsAsync(cluster.fork().maps(), closed);
  await cluster.runUntilQuiet();
  t.is(await earlierFork.settle(earlierFork.map('users').get('ann')), 1);
});

test('while one of three nodes is paused, no read fails, and no write fails once that is detected', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, links: { latencyMs: 1 } });
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('first', 1));
  await cluster.run(1500);
  cluster.node('c').pause();
  for (let count = 0; count < 150; count++) {
    const request = count > 20 && count % 2 === 1 ? map.set(`k${count}`, 1) : map.get(`k${count}`);
    await t.notThrowsAsync(cluster.settle<unknown>(request), `request ${count}`);
    await cluster.run(20);
  }
});

test('a transaction accepts array literals as values', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
  const carts = cluster.map<{ lines: string[]; state: 'open' | 'sold' }>('carts');
  const place = [
    [carts, 'ann'],
    [carts, 'bob'],
  ] as const;
  // This has to pass the compiler, without `as`.
  const sale = cluster.transaction(place, ([ann]) =>
    ann === undefined
      ? [{ lines: [], state: 'sold' }, withExpiry({ lines: ['tea'], state: 'open' }, { ttlMs: 5 })]
      : [ann, undefined],
  );
  const sold = { lines: [], state: 'sold' } as const;
  t.deepEqual(await cluster.settle(sale), [sold, { lines: ['tea'], state: 'open' }]);
});

test("the timeout of a process's first write includes the recovery scan for transaction intents", async (t) => {
  const begin = async (requestTimeoutMs: number) => {
    const links = { latencyMs: 50 };
    const cluster = SimulatedCluster.open({ seed: 3, nodes: 5, links, requestTimeoutMs });
    const startMs = cluster.nowMs;
    const code = await cluster.settle(
      cluster
        .map('m')
        .set('a', 1)
        .then(
          () => 'stored',
          (error: { code: string }) => error.code,
        ),
    );
    return { code, tookMs: cluster.nowMs - startMs };
  };
  const { code, tookMs } = await begin(30_000);
  t.is(code, 'stored');
  t.like(await begin(1.5 * tookMs), { code, tookMs });
  const late = await begin(0.9 * tookMs);
  t.is(late.code, 'RINGLET_TIMEOUT');
  t.true(late.tookMs < 1.5 * tookMs, `failed after ${late.tookMs} ms, not ${tookMs}`);
});

test('backpressure: writes that queue for one key are rejected above a byte limit', async (t) => {
  const limits = { clientHeldBytesMax: 2000 };
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 3, links: { latencyMs: 5 }, limits });
  const map = cluster.map<string>('m');
  await cluster.settle(map.set('a', ''));
  const codeOf = (error: { code: string }) => error.code;
  const sets = Array.from({ length: 5 }, () =>
    map.set('a', 'x'.repeat(900)).then(() => '', codeOf),
  );
  const outcomes = await cluster.settle(Promise.all(sets));
  t.deepEqual(outcomes, ['', '', '', 'RINGLET_OVERLOADED', 'RINGLET_OVERLOADED']);
});

test('a timeout of the first request on a map does not fail a concurrent request', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 5, links: { latencyMs: 50 } });
  const map = cluster.map<number>('m');
  const hasty = map.get('a', { timeoutMs: 60 }).catch((error: { code: string }) => error.code);
  const results = await cluster.settle(Promise.all([hasty, map.add('b', 1)]));
  t.deepEqual(results, ['RINGLET_TIMEOUT', true]);
});

test('a transaction that recovery did not find is never partly applied [slow]', async (t) => {
  const ids = ['a', 'b', 'c', 'd', 'e'];
  const links = { latencyMs: 10 };
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 5, links });
  const map = cluster.map<number>('m');
  const place = [
    [map, 'a'],
    [map, 'b'],
  ] as const;
  await cluster.settle(cluster.transaction(place, () => [1, 1]));
  await cluster.run(1_000);
  void cluster.transaction(place, () => [2, 2]).catch(() => {});
  const isIntent = ({ key, record }: PartitionEntry) =>
    splitRecordKey(key).kind === 'transaction' && !hasNoValue(key, record as Uint8Array, 0);
  const { world } = cluster;
  while (!world.nodes.some((node) => [...world.store(node).all()].some(isIntent)))
    await cluster.run(1);
  // The intent is at its coordinator, and on its way to the others.
  await cluster.run(4);
  const found = new Set<number | undefined>();
  for (const absent of ids) {
    const next = cluster.fork();
    for (const id of ids) next.node(id).kill();
    await next.run(100);
    for (const id of ids) if (id !== absent) next.node(id).restart();
    await next.run(1_000);
    const counts = next.map<number>('m');
    const first = await next.settle(counts.get('b'));
    found.add(first);
    await next.settle(counts.update('a', (count = 0) => count + 10));
    next.node(absent).restart();
    await next.settle(next.repair());
    const last = next.fork();
    const values = [last.map('m').get('a'), last.map('m').get('b')];
    t.deepEqual(await last.settle(Promise.all(values)), [first! + 10, first]);
  }
  t.deepEqual([...found].sort(), [1, 2]);
});

test('a change does not resurrect a value that all nodes have lost', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 3 });
  const counts = cluster.map<number>('counts');
  const visit = () => cluster.settle(counts.update('visits', (count = 0) => count + 1));
  t.is(await visit(), 1);
  t.is(await visit(), 2);
  for (const id of cluster.nodeIds) {
    cluster.node(id).wipe();
    cluster.node(id).restart();
  }
  t.is(await visit(), 1);
});

test('a cluster can be forked after several changes timed out at once', async (t) => {
  const links = { latencyMs: 1 };
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 5, links, requestTimeoutMs: 300 });
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('k', 0));
  await cluster.settle(cluster.network.rule('cut', { kinds: ['ReplicaPut'] }, { type: 'drop' }));
  const codeOf = (index: number) =>
    map.set(`k${index}`, index).catch((error: { code: string }) => error.code);
  const outcomes = Array.from({ length: 20 }, (_, index) => codeOf(index));
  t.deepEqual(new Set(await cluster.settle(Promise.all(outcomes))), new Set(['RINGLET_TIMEOUT']));
  t.notThrows(() => cluster.fork());
});

test('no increment is lost or counted twice under any fault [slow]', async (t) => {
  const { failures } = await simulate({
    seeds: 20,
    workload: async (cluster, { sessions }) => {
      const counts = cluster.map<number>('counts');
      const outcomes = { counted: 0, perhaps: 0 };
      const visit = async ({ sleep, random }: (typeof sessions)[number]) => {
        for (let index = 0; index < 10; index++) {
          await sleep(random.int(50));
          const update = counts.update('visits', (count = 0) => count + 1);
          await update.then(
            () => outcomes.counted++,
            (error) => {
              if (!error.definite) outcomes.perhaps++;
            },
          );
        }
      };
      await Promise.all(sessions.map(visit));
      return outcomes;
    },
    check: async (cluster, { counted, perhaps }) => {
      const count = (await cluster.map<number>('counts').get('visits')) ?? 0;
      if (count < counted || count > counted + perhaps) throw new Error(`${count} visits`);
    },
  });
  t.deepEqual(failures, []);
});

test('a map stores bytes as they were at the time of the call, even if the write is queued', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1 });
  const raw = cluster.map('raw', { codec: bytes });
  const value = Uint8Array.of(1);
  const sets = [raw.set('k', value), raw.set('k', value)];
  value.fill(9);
  await cluster.settle(Promise.all(sets));
  t.deepEqual([...(await cluster.settle(raw.get('k')))!], [1]);
});

test('a simulated cluster becomes idle after a transaction with a long timeout', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3 });
  const users = cluster.map<number>('users');
  const timeoutMs = 3_600_000;
  await cluster.settle(cluster.transaction((tx) => tx.map(users).set('ann', 1), { timeoutMs }));
  await t.notThrowsAsync(cluster.runUntilQuiet());
});

test('a timeout of several minutes expires on time', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3 });
  const timeoutMs = 150_000;
  const endless = cluster.transaction(() => new Promise(() => {}), { timeoutMs });
  await t.throwsAsync(cluster.settle(endless), {
    code: 'RINGLET_TIMEOUT',
    message: /its callback/,
  });
  t.true(Math.abs(cluster.nowMs - timeoutMs) < 1000, `${cluster.nowMs} ms`);
});
