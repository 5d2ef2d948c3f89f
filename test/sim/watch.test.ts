/** The changes that `map.watch` reports, in virtual time. `test/simulator/bulk/watch-check.ts` checks them under faults. */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import type { ClusterMap, ItemChange, ItemChanges, ItemKey } from '../../lib/index.ts';
import { ClusterMap as OwnMap } from '../../lib/maps/api/public/cluster-map.ts';
import type { WorldObserver } from '../../lib/simulator/model-host/world/observers.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { isScanRequest } from '../helpers/cluster/read-traffic.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { seed as firstSeed } from '../helpers/runner/seed.ts';

type Change = ItemChange<number>;

function open(seed = 3, limits = {}, jitterMs = 0) {
  return SimulatedCluster.open({
    seed,
    nodes: 5,
    partitions: 8,
    links: { latencyMs: 1, jitterMs },
    limits,
  });
}

/** Collects changes until the stream ends. */
async function collect(changes: ItemChanges<number>, told: Change[]): Promise<string> {
  try {
    for await (const change of changes) told.push(change);
    return 'ended';
  } catch (error) {
    return (error as { code: string }).code;
  }
}

const texts = (told: readonly Change[]) =>
  told.map(({ key, before, value }) => `${key}: ${before} ${value}`);

test('a watch reports the changes of an item in order, with the previous value', async (t) => {
  const cluster = open();
  const map = cluster.map<number>('m');
  const other = cluster.map<number>('other');
  await cluster.settle(map.set('a', 1));
  const told: Change[] = [];
  const changes = map.watch();
  const end = collect(changes, told);
  const work = async () => {
    await Promise.all([map.set('a', 2), map.set('a', 3), other.set('a', 9)]);
    await map.update('a', (value = 0) => value + 1);
    const items = [
      [map, 'a'],
      [other, 'a'],
      [map, 'b'],
    ] as const;
    await cluster.transaction(items, ([a = 0]) => [a + 1, undefined, 7]);
    t.true(await map.delete('a'));
    t.false(await map.delete('a'));
    await map.entry('b').then(({ version }) => t.is(told.at(-2)!.version, version));
  };
  await cluster.settle(work());
  const expected = ['a: 1 2', 'a: 2 3', 'a: 3 4', 'a: 4 5', 'b: undefined 7', 'a: 5 undefined'];
  t.deepEqual(texts(told), expected);
  await changes.return();
  t.is(await end, 'ended');
  await cluster.settle(map.set('a', 1));
  t.is(told.length, expected.length);
});

test('a watch reports a delete that happens in its first millisecond', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('a', 1));
  const [changes, startMs] = [map.watch(), cluster.wallMs];
  await cluster.settle(map.delete('a'));
  t.is(cluster.wallMs, startMs);
  const { value } = await changes.next();
  t.like(value, { key: 'a', before: 1, value: undefined });
});

test('a watch that starts during `clear` reports the delete of each item that a later read finds', async (t) => {
  const missed = [];
  for (const latestOnly of [false, true]) {
    for (let delayMs = 0; delayMs < 6; delayMs++) {
      // Without a cache, `clear` asks the nodes whether an item exists, but does not read its value.
      const cluster = SimulatedCluster.open({ seed: 3, links: { latencyMs: 1 }, readCache: false });
      // A read can then overtake a delete that was sent before the watch started.
      const { delays, environment, items } = replaceSequencer(cluster);
      delays.request = () => 10;
      // The client that reads would wait for its own delete.
      const other = new OwnMap<number>('m', {}, { ...environment, items });
      const map = cluster.map<number>('m');
      const work = async () => {
        await map.set('a', 1);
        const cleared = other.clear();
        await cluster.sleep(delayMs + 0.5);
        const changes = map.watch({ latestOnly });
        const isFound = await map.has('a');
        await cleared;
        await map.set('end', 1);
        return isFound && (await changes.next()).value?.key !== 'a';
      };
      if (await cluster.settle(work())) missed.push({ latestOnly, delayMs });
    }
  }
  t.deepEqual(missed, []);
});

test('a watch reports each expiry once, at the expiry time', async (t) => {
  const cluster = open();
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('early', 1, { ttlMs: 1000 }));
  const told: Change[] = [];
  const times: number[] = [];
  void (async () => {
    for await (const change of map.watch()) {
      told.push(change);
      times.push(Math.round(cluster.nowMs / 1000));
    }
  })();
  await cluster.settle(map.set('late', 2, { ttlMs: 5000 }));
  await cluster.settle(map.set('longer', 3, { ttlMs: 1000 }));
  await cluster.settle(map.set('longer', 4, { ttlMs: 3000 }));
  await cluster.settle(map.set('kept', 5, { ttlMs: 1000 }));
  await cluster.settle(map.set('kept', 6));
  told.length = 0;
  times.length = 0;
  await cluster.run(20_000);
  t.deepEqual(texts(told), ['early: 1 undefined', 'longer: 4 undefined', 'late: 2 undefined']);
  t.deepEqual(times, [1, 3, 5]);
});

test('if an update races with expiry, a watch reports the same previous value that the update saw', async (t) => {
  const cluster = open();
  const map = cluster.map<number>('m');
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  await cluster.settle(Promise.all(keys.map((key) => map.set(key, 1, { ttlMs: 1000 }))));
  const told: Change[] = [];
  void collect(map.watch(), told);
  await cluster.run(980);
  const found = new Map<string, number | undefined>();
  const changes: Promise<number>[] = [];
  for (const key of keys) {
    await cluster.run(1);
    changes.push(
      map.update(
        key,
        (value) => {
          found.set(key, value);
          return 2;
        },
        { keepExpiry: false },
      ),
    );
  }
  await cluster.settle(Promise.all(changes));
  t.deepEqual(new Set(found.values()), new Set([1, undefined]));
  for (const [key, value] of found) {
    const own = texts(told.filter((change) => change.key === key));
    const expected = value === 1 ? [`${key}: 1 2`] : [`${key}: 1 undefined`, `${key}: undefined 2`];
    t.deepEqual(own, expected);
  }
});

test('a watch reports the expiry of an item before the write that replaces it', async (t) => {
  const cluster = open();
  const map = cluster.map<number>('m');
  const told: Change[] = [];
  void collect(map.watch(), told);
  await cluster.settle(map.set('a', 1, { ttlMs: 100 }));
  // The item expires before its expiry has been processed.
  await cluster.run(99);
  await cluster.settle(map.set('a', 2));
  await cluster.run(1000);
  t.deepEqual(texts(told), ['a: undefined 1', 'a: 1 undefined', 'a: undefined 2']);
});

/** Applies random changes to a map. */
async function changeSome(map: ClusterMap<number>, cluster: SimulatedCluster, random: Prng) {
  for (let count = 0; count < 60; count++) {
    const key = `k${random.int(40)}`;
    const value = random.int(1000);
    const kind = random.pick(['set', 'set', 'end', 'update', 'delete', 'both'] as const);
    if (kind === 'set') await map.set(key, value);
    else if (kind === 'end') await map.set(key, value, { ttlMs: 1 + random.int(50) });
    else if (kind === 'update') await map.update(key, () => value);
    else if (kind === 'delete') await map.delete(key);
    else
      await cluster.transaction(
        [
          [map, key],
          [map, 'both'],
        ],
        () => [value, value],
      );
  }
}

test("a watch with an initial listing converges to the map's contents under concurrent writes [slow]", async (t) => {
  for (let seed = firstSeed; seed < firstSeed + 12; seed++) {
    // With jitter, a listing can see a write before its writer receives the acknowledgment.
    const cluster = open(seed, {}, 4);
    const random = new Prng(seed);
    const map = cluster.map<number>('m');
    const writers = Array.from({ length: 6 }, () => changeSome(map, cluster, random));
    await cluster.run(random.int(60));
    const known = new Map<string, number>();
    const problems: string[] = [];
    const latestOnly = seed % 3 === 0;
    void (async () => {
      for await (const change of map.watch({ initial: true, latestOnly })) {
        const { key, value, before, isInitial } = change;
        if (isInitial ? known.has(key as string) : known.get(key as string) !== before) {
          problems.push(`${key} was ${known.get(key as string)}, and not ${before}`);
        }
        if (value === undefined) known.delete(key as string);
        else known.set(key as string, value);
      }
    })();
    await cluster.settle(Promise.all(writers), 60_000);
    await cluster.run(1000);
    const entries: [ItemKey, number][] = [];
    const list = async () => {
      for await (const entry of map.entries()) entries.push(entry);
    };
    await cluster.settle(list());
    t.deepEqual(problems, [], `seed ${seed}`);
    t.deepEqual([...known].sort(), entries.sort() as [string, number][], `seed ${seed}`);
  }
});

test('a slow watch consumer gets RINGLET_WATCH_BEHIND, or only the latest changes with latestOnly', async (t) => {
  const cluster = open(3, { watchBytesMax: 5000 });
  const map = cluster.map<number>('m');
  const [all, latest] = [map.watch(), map.watch({ latestOnly: true })];
  for (let value = 0; value < 40; value++) await cluster.settle(map.set(`k${value % 2}`, value));
  await t.throwsAsync(all.next(), { code: 'RINGLET_WATCH_BEHIND' });
  t.like((await latest.next()).value, { key: 'k0', before: undefined, value: 38 });
  t.like((await latest.next()).value, { key: 'k1', before: undefined, value: 39 });
  for (let value = 0; value < 40; value++) await cluster.settle(map.set(`k${value}`, value));
  await t.throwsAsync(latest.next(), { code: 'RINGLET_WATCH_BEHIND' });
});

test('aborting the signal of a watch ends it with RINGLET_ABORTED', async (t) => {
  const cluster = open();
  const aborter = new AbortController();
  const end = collect(cluster.map<number>('m').watch({ signal: aborter.signal }), []);
  aborter.abort();
  t.is(await end, 'RINGLET_ABORTED');
  const late = cluster.map('m').watch({ signal: aborter.signal });
  await t.throwsAsync(late.next(), { code: 'RINGLET_ABORTED' });
});

test('watches share one scan for expiry times, and skip it if no item can expire', async (t) => {
  let readCount = 0;
  const observer: WorldObserver = {
    onMessage: ({ message }) => {
      if (isScanRequest(message)) readCount++;
    },
  };
  const cluster = SimulatedCluster.open({ nodes: 3, partitions: 8, observer });
  const items = Array.from({ length: 100 }, (_, index) => [`k${index}`, index] as const);
  const map = cluster.map<number>('m');
  const other = cluster.map<number>('other');
  await cluster.settle(Promise.all([map.setMany(items), other.setMany(items)]));
  const told: Change[] = [];
  const watchAll = async (watches: readonly ItemChanges<number>[], durationMs: number) => {
    readCount = 0;
    const ends = watches.map((watch) => collect(watch, told));
    for (let nowMs = 0; nowMs < durationMs; nowMs += 100) await cluster.run(100);
    for (const watch of watches) await watch.return();
    t.deepEqual(new Set(await Promise.all(ends)), new Set(['ended']));
    return readCount;
  };
  t.is(await watchAll([map.watch(), map.watch({ key: 'k1' })], 1000), 0);

  await cluster.settle(map.set('short', 1, { ttlMs: 10_000 }));
  const once = await watchAll([map.watch()], 1000);
  t.true(once > 0);
  t.is(await watchAll([map.watch(), map.watch(), map.watch({ prefix: 's' })], 12_000), once);
  t.deepEqual(texts(told), Array(3).fill('short: 1 undefined'));
  t.is(await watchAll([other.watch()], 1000), 0, 'in the other map nothing expires');
});

test('a watch reports the expiry of an item that was garbage-collected before its delete', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const { items } = replaceSequencer(cluster);
  const map = cluster.map<number>('leases');
  const work = async () => {
    const changes = map.watch()[Symbol.asyncIterator]();
    const first = changes.next();
    await cluster.sleep(100);
    await map.set('lease', 1, { ttlMs: 1000 });
    t.like((await first).value, { key: 'lease', value: 1 });
    // The sequencer finds no record, as it does once the nodes have collected the item.
    Reflect.get(items.isolation!, 'options').sequencer.expire = function* () {
      yield* [];
      return { itemVersion: 0, value: null, expiresMs: 0 };
    };
    t.like((await changes.next()).value, { key: 'lease', value: undefined });
    await changes.return?.();
  };
  await cluster.settle(work());
});
