/** Tests consistent reads, snapshots and transactions on real threads and processes, and across failovers. */
import path from 'node:path';
import { Cluster, type ClusterMap, type Transaction } from '../../../lib/index.ts';
import { inThisThread, startThread } from '../../helpers/isolation/callers.ts';
import { askUntil, atOnce, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const inMemory = { nodes: 3, threads: 1, requestTimeoutMs: 30_000 };

/** Moves one of eight coins to a free key, again and again. Any state has eight coins with a total of 36. */
async function moveCoins(cluster: Cluster, coin: number, isDone: () => boolean): Promise<void> {
  const coins = cluster.map<{ worth: number }>('coins', { indexes: { worth: 'worth' } });
  const ends = [
    [coins, `a${coin}`],
    [coins, `z${coin}`],
  ] as const;
  await coins.set(`a${coin}`, { worth: coin });
  while (!isDone()) await cluster.transaction(ends, ([one, other]) => [other, one]);
}

/** Returns the distinct counts and totals of the coins that reads of all kinds have seen. */
async function readCoins(cluster: Cluster): Promise<string[]> {
  const coins = cluster.map<{ worth: number }>('coins', { indexes: { worth: 'worth' } });
  const keys = [...'az'].flatMap((end) => [...'12345678'].map((coin) => end + coin));
  const seen = new Set<string>();
  const add = (found: readonly ({ worth: number } | undefined)[]) => {
    const total = found.reduce((sum, coin) => sum + (coin?.worth ?? 0), 0);
    seen.add(`${found.filter(Boolean).length} coins`).add(`worth ${total}`);
  };
  for (let round = 0; round < 10; round++) {
    add(await coins.getMany(keys));
    for (const query of [{}, { index: 'worth' as const }]) {
      add((await coins.page({ ...query, limit: 20 })).items.map(({ value }) => value));
      seen.add(`${await coins.count(query)} coins`);
    }
    await cluster.snapshot(async (view) => {
      const [low, high] = [keys.slice(0, 8), keys.slice(8)];
      add([...(await view.map(coins).getMany(low)), ...(await view.map(coins).getMany(high))]);
    });
  }
  return [...seen];
}

test('one call sees one state on the host, in a worker thread and in another process [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const callers = [
    inThisThread(cluster),
    await startThread(t, cluster),
    await SharedProcess.start(t, { dataDir }),
  ];
  let isDone = false;
  const writers = [1, 2, 3, 4, 5, 6, 7, 8].map((coin) => moveCoins(cluster, coin, () => isDone));
  await askUntil(async () => (await cluster.map('coins').count()) === 8);
  const seen = await Promise.all(callers.map((caller) => caller.call(readCoins))).finally(() => {
    isDone = true;
  });
  await Promise.all(writers);
  t.deepEqual(seen, new Array(3).fill(['8 coins', 'worth 36']));
});

test("a worker thread's reads do not wait for the host's thread unless a write overlaps them", async (t) => {
  await using cluster = await Cluster.open(inMemory);
  await cluster.map('m').setMany(Object.entries({ a: 1, b: 2, c: 3 }));
  const thread = await startThread(t, cluster);
  // The first response tells the thread that recovery is complete.
  await thread.call((client) => client.map('m').set('d', 4));
  const gate = new Int32Array(new SharedArrayBuffer(4));
  const reading = thread.call(async (client, gate) => {
    const map = client.map('m');
    const found = [
      await map.getMany(['a', 'b']),
      (await map.page({ limit: 2 })).items.map(({ key }) => key),
      await map.count(),
    ];
    Atomics.store(gate, 0, 1);
    Atomics.notify(gate, 0);
    return found;
  }, gate);
  t.not(Atomics.wait(gate, 0, 0, WAIT_MS_MAX / 3), 'timed-out');
  t.deepEqual(await reading, [[1, 2], ['a', 'b'], 4]);
});

/** Increments a counter. The first attempt conflicts, and the second hangs while it reserves the key. */
function hangWithReservation(cluster: Cluster): Promise<void> {
  const map = cluster.map<number>('m');
  return new Promise((onHanging) => {
    const { promise: isRead, resolve: onRead } = Promise.withResolvers<void>();
    const written = isRead.then(() => map.set('hot', 1));
    let runCount = 0;
    const callback = async (tx: Transaction) => {
      await tx.map(map).update('hot', (count = 0) => count + 100);
      onRead();
      await written;
      if (++runCount > 1) await new Promise(() => onHanging());
    };
    cluster.transaction(callback, { timeoutMs: 3_600_000 }).catch(() => {});
  });
}

const increment = (map: ClusterMap<number>) => (tx: Transaction) =>
  tx.map(map).update('hot', (count = 0) => count + 1);

test('contending transactions of two processes all succeed, and a killed client blocks nobody [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  // With this timeout, the client's idle reservation would outlast the writes that wait for it.
  const client = await SharedProcess.start(t, { dataDir, requestTimeoutMs: 3_600_000 });
  const incrementOften = async (cluster: Cluster) => {
    const map = cluster.map<number>('m');
    const add = (tx: Transaction) => tx.map(map).update('sum', (count = 0) => count + 1);
    await Promise.all(Array.from({ length: 25 }, () => cluster.transaction(add)));
  };
  await Promise.all([incrementOften(cluster), client.call(incrementOften)]);
  const map = cluster.map<number>('m');
  t.is(await map.get('sum'), 50);

  await client.call(hangWithReservation);
  const waiting = [
    cluster.transaction(increment(map)),
    map.update('hot', (count = 0) => count + 1),
  ];
  // A read without `copy` would wait for the two writes.
  t.is(await map.get('hot', { copy: 'any' }), 1);
  await client.kill();
  await Promise.all(waiting);
  t.is(await map.get('hot'), 3);
});

test('a stopped client loses its reservation [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const client = await SharedProcess.start(t, { dataDir });
  const map = cluster.map<number>('m');
  await client.call(hangWithReservation);
  await client.suspend();
  await Promise.all([
    cluster.transaction(increment(map)),
    map.update('hot', (count = 0) => count + 1),
  ]);
  t.is(await map.get('hot'), 3);
  await client.kill();
});

test('close() fails the calls that wait for a reservation, and those of a running callback', async (t) => {
  const cluster = await Cluster.open({ ...inMemory, requestTimeoutMs: 3_600_000 });
  const map = cluster.map<number>('m');
  await hangWithReservation(cluster);
  const closed = Promise.withResolvers<void>();
  let runCount = 0;
  const calls = Promise.allSettled([
    map.set('hot', 5),
    cluster.transaction(async (tx) => {
      await tx.map(map).set('hot', 6);
      runCount++;
    }),
    cluster.snapshot((view) => closed.promise.then(() => view.map(map).get('cold'))),
    cluster.transaction((tx) => closed.promise.then(() => tx.map(map).set('cold', 1))),
  ]);
  await askUntil(() => runCount === 1);
  await map.set('other', 1);
  await cluster.close();
  closed.resolve();
  for (const result of await atOnce(calls))
    t.like(result, { reason: { code: 'RINGLET_CLOSED', definite: true } });
});

test('after the host is killed, a snapshot fails, and a callback runs again on the next host', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const map = cluster.map<number>('m');
  await map.set('hot', 0);
  const killed = Promise.withResolvers<void>();
  let waitingCount = 0;
  const pause = () => {
    waitingCount++;
    return killed.promise;
  };
  const snapshot = cluster.snapshot(async (view) => {
    await pause();
    const expired = { code: 'RINGLET_SNAPSHOT_EXPIRED', message: /hosted the cluster has exited/ };
    await t.throwsAsync(view.map(map).get('hot'), expired);
    await t.throwsAsync(view.map(map).count(), expired);
  });
  const transactions = [
    cluster.transaction((tx) => pause().then(() => increment(map)(tx))),
    cluster.transaction((tx) => increment(map)(tx).then(pause)),
  ];
  await askUntil(() => waitingCount === 3);
  await host.kill();
  await map.update('hot', (count = 0) => count + 10);
  killed.resolve();
  await Promise.all([snapshot, ...transactions]);
  t.is(await map.get('hot'), 12);
});

test('transactions are atomic and never applied twice if the host is killed during their commits [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  // The host kills itself when it has committed a transaction, while others are in all earlier stages.
  await host.call((cluster) => {
    void cluster
      .map('left')
      .watch({ prefix: '20' })
      .next()
      .then(() => process.kill(process.pid, 'SIGKILL'));
  });
  const sides = [cluster.map<number>('left'), cluster.map<number>('right')];
  const keys = Array.from({ length: 60 }, (_, index) => String(index));
  const outcomes = await Promise.allSettled(
    keys.map((key) =>
      cluster.transaction(async (tx) => {
        for (const side of sides) await tx.map(side).update(key, (count = 0) => count + 1);
      }),
    ),
  );
  await askUntil(() => host.process.signalCode === 'SIGKILL');
  const [left, right] = await Promise.all(sides.map((side) => side.getMany(keys)));
  t.deepEqual(left, right);
  t.is(left![20], 1);
  for (const [index, outcome] of outcomes.entries()) {
    if (outcome.status === 'rejected')
      t.like(outcome.reason, { code: 'RINGLET_NODE_STOPPED', definite: false });
    t.is(left![index] ?? Number(outcome.status === 'rejected'), 1);
  }
});
