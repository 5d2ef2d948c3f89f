/** Tests that a caller that gives up only detaches, and never fails, delays or reruns another. */
import test from 'ava';
import type { ItemOptions } from '../../../lib/maps/api/options/options.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { outcomesOf } from './fixture.ts';

const TIMEOUT_MS = 4000;
const SYNC_MS = 100;

/** Opens a cluster with slow disks, in whose map `numbers` the item `a` is 0. */
async function open() {
  const cluster = SimulatedCluster.open({
    nodes: 3,
    readsDirectly: true,
    requestTimeoutMs: TIMEOUT_MS,
  });
  const numbers = cluster.map<number>('numbers');
  const setSyncMs = (ms: number): void => {
    for (const id of cluster.nodeIds) void cluster.node(id).slowDisk(ms);
  };
  await cluster.settle(numbers.set('a', 0));
  await cluster.run(1000);
  setSyncMs(SYNC_MS);
  /** The value that each run of `increment` has read. */
  const seen: number[] = [];
  return {
    cluster,
    numbers,
    seen,
    setSyncMs,
    increment: (options: ItemOptions = {}) =>
      numbers.update(
        'a',
        (value = 0) => {
          seen.push(value);
          return value + 1;
        },
        options,
      ),
    /** Returns the options of a call that gives up after some time. */
    givingUp(way: 'abort' | 'timeout', afterMs: number): ItemOptions {
      if (way === 'timeout') return { timeoutMs: afterMs };
      const controller = new AbortController();
      void cluster.sleep(afterMs).then(() => controller.abort());
      return { signal: controller.signal };
    },
    settle: (calls: readonly Promise<unknown>[]) => cluster.settle(outcomesOf(calls)),
  };
}

for (const way of ['abort', 'timeout'] as const) {
  test(`${way}: a write in flight commits for the calls behind it`, async (t) => {
    const { cluster, numbers, increment, givingUp, seen, settle } = await open();
    const startMs = cluster.nowMs;
    const calls = [increment(givingUp(way, 20)), numbers.add('a', 9), increment(), increment()];
    t.deepEqual(await settle(calls), ['in doubt', false, 2, 3]);
    t.deepEqual(seen, [0, 1, 2]);
    t.true(cluster.nowMs - startMs < 3 * SYNC_MS);
  });

  test(`${way}: the caller of a write in flight does not wait for the commit`, async (t) => {
    const { cluster, numbers, givingUp, settle } = await open();
    const startMs = cluster.nowMs;
    t.deepEqual(await settle([numbers.set('a', 1, givingUp(way, 20))]), ['in doubt']);
    t.true(cluster.nowMs - startMs < SYNC_MS / 2);
  });

  test(`${way}: a commit outlasts all of its members`, async (t) => {
    const { cluster, increment, givingUp, seen, settle } = await open();
    const members = () => upTo(3).map(() => increment(givingUp(way, 1.5 * SYNC_MS)));
    const calls = [increment(), ...members(), cluster.sleep(1.3 * SYNC_MS).then(() => increment())];
    t.deepEqual(await settle(calls), [1, 'in doubt', 'in doubt', 'in doubt', 5]);
    t.deepEqual(seen, upTo(5));
  });

  test(`${way}: each callback of a long queue runs once`, async (t) => {
    const { increment, givingUp, seen, settle } = await open();
    await settle([increment(), ...upTo(50).map((at) => increment(givingUp(way, 10 + at)))]);
    t.deepEqual(seen, upTo(51));
  });

  test(`${way}: an unsent write on which nothing depends is withdrawn`, async (t) => {
    const { cluster, increment, givingUp, settle } = await open();
    const startMs = cluster.nowMs;
    const later = cluster.sleep(40).then(() => increment());
    t.deepEqual(await settle([increment(), increment(givingUp(way, 20)), later]), [1, 'failed', 2]);
    t.true(cluster.nowMs - startMs < 3 * SYNC_MS);
  });

  test(`${way}: an unsent write stays if a call without writes has read it`, async (t) => {
    const { cluster, numbers, increment, givingUp, settle } = await open();
    const calls = [
      increment(),
      increment(givingUp(way, 20)),
      cluster.transaction([[numbers, 'a']]),
    ];
    t.deepEqual(await settle(calls), [1, 'in doubt', [2]]);
  });

  test(`${way}: an unsent write stays if a running transaction has read it`, async (t) => {
    const { cluster, numbers, increment, givingUp, settle } = await open();
    let runCount = 0;
    const transaction = () =>
      cluster.transaction(async (tx) => {
        runCount++;
        const value = (await tx.map(numbers).get('a'))!;
        await cluster.sleep(20);
        await tx.map(numbers).set('a', value + 1);
        return value + 1;
      });
    // The conflicts make the key hot, so the next transaction reads staged writes.
    await settle([transaction(), transaction(), transaction()]);
    runCount = 0;
    const calls = [increment(), increment(givingUp(way, 15)), transaction()];
    t.deepEqual(await settle(calls), [4, 'in doubt', 6]);
    t.is(runCount, 1);
  });

  test(`${way}: a write keeps its unique value until its commit ends`, async (t) => {
    const { cluster, givingUp, settle } = await open();
    const users = cluster.map<{ email: string }>('users', {
      indexes: { email: { fields: 'email', unique: true } },
    });
    await settle([users.count({ index: 'email' })]);
    const first = users.set('ann', { email: 'x' }, givingUp(way, 20));
    const second = cluster.sleep(10).then(() => users.set('bob', { email: 'x' }));
    t.deepEqual(await settle([first, second]), ['in doubt', 'duplicate']);
  });

  test(`${way}: a read under a lock continues for the next holder`, async (t) => {
    const { cluster, numbers, givingUp, settle } = await open();
    cluster.network.setDefault({ latencyMs: 100 });
    const read = (options: ItemOptions) =>
      cluster.transaction([[numbers, 'b']], (values) => values, options);
    const startMs = cluster.nowMs;
    t.deepEqual(await settle([read(givingUp(way, 150)), read({})]), ['failed', [undefined]]);
    t.true(cluster.nowMs - startMs < 250);
  });
}

test('a read in flight serves the next holder, although the key was unlocked in between', async (t) => {
  const { cluster, numbers, settle } = await open();
  cluster.network.setDefault({ latencyMs: 100 });
  const read = () => cluster.transaction([[numbers, 'b']], (values) => values, { timeoutMs: 150 });
  t.deepEqual(await settle([read()]), ['failed']);
  t.deepEqual(await settle([read()]), [[undefined]]);
});

for (const [latencyMs, stallMs] of [
  [0, 1.25 * TIMEOUT_MS],
  [0, 3 * TIMEOUT_MS],
  [25, 3 * TIMEOUT_MS],
] as const) {
  test(`a hot key recovers from a stall of ${stallMs} ms, with ${latencyMs} ms of latency`, async (t) => {
    const { cluster, increment, setSyncMs } = await open();
    cluster.network.setDefault({ latencyMs });
    /** Starts 50 updates per second, and returns their outcomes without waiting for them. */
    const send = async (durationMs: number): Promise<Promise<unknown[]>[]> => {
      const calls: Promise<unknown[]>[] = [];
      for (const _ of upTo(durationMs / 20)) {
        calls.push(outcomesOf([increment()]));
        await cluster.sleep(20);
      }
      return calls;
    };
    const load = async (): Promise<unknown[]> => {
      setSyncMs(stallMs);
      await send(stallMs);
      setSyncMs(SYNC_MS);
      await send(TIMEOUT_MS);
      return (await Promise.all(await send(TIMEOUT_MS))).flat();
    };
    const outcomes = await cluster.settle(load(), 600_000);
    t.is(outcomes.filter((outcome) => typeof outcome !== 'number').length, 0);
  });
}
