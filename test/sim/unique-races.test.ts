/** Tests unique indexes under races, outages and crashes, in virtual time. */

import test from 'ava';
import { isIndexKey, mapPrefix, recordKey, splitRecordKey } from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/index.ts';
import { restoreIndexEntry } from '../../lib/maps/api/index/map-indexes.ts';
import { handleOf } from '../../lib/maps/api/public/cluster-map.ts';
import { encoded, locateEntries } from '../../lib/maps/contract/format/entry-keys.ts';
import { checkIndexes } from '../../lib/maps/contract/format/index-options.ts';
import { atEachMoment, endOf, openSmallCluster, outage } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';

type User = { email: string | number; visits?: number };

const indexes = { byEmail: { fields: 'email', unique: true } };
const VIOLATION = 'RINGLET_UNIQUE_VIOLATION';

async function open(existing: Record<string, User> = {}, requestTimeoutMs = 500) {
  const cluster = openSmallCluster({ requestTimeoutMs });
  const sequencer = replaceSequencer(cluster);
  const users = cluster.map<User>('users', { indexes });
  await cluster.settle(users.count({ index: 'byEmail' }));
  await cluster.settle(users.setMany(Object.entries(existing)));
  const ends = (...calls: Promise<unknown>[]) => cluster.settle(Promise.all(calls.map(endOf)));
  const emails = async () =>
    (await cluster.settle(listOf(cluster.map<User>('users').values()))).map(({ email }) => email);
  return { cluster, users, ends, emails, ...sequencer };
}

test('of many concurrent writes of one value, exactly one succeeds', async (t) => {
  const { users, ends, emails } = await open();
  const writes = Array.from({ length: 20 }, (_, at) => users.set(`k${at}`, { email: 'a' }));
  t.deepEqual((await ends(...writes)).sort(), [...Array(19).fill(VIOLATION), 'ok']);
  t.deepEqual(await emails(), ['a']);
});

test('two writes that swap values are both rejected, without waiting for each other', async (t) => {
  const { users, ends } = await open({ ann: { email: 'a' }, bob: { email: 'b' } });
  const swap = [users.set('ann', { email: 'b' }), users.set('bob', { email: 'a' })];
  t.deepEqual(await ends(...swap), [VIOLATION, VIOLATION]);
});

test('an expired item that is renewed competes for its value like any other', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, users, emails } = await open();
    await cluster.settle(users.set('ann', { email: 'a' }, { ttlMs: 50 }));
    await cluster.run(100);
    let renewal = '';
    const end = await interrupt(cluster, users.set('bob', { email: 'a' }), async () => {
      renewal = await cluster.settle(endOf(users.set('ann', { email: 'a' })));
    });
    t.deepEqual([end, renewal].sort(), [VIOLATION, 'ok'], moment);
    t.deepEqual(await emails(), ['a'], moment);
  }, 1);
});

async function openExpired() {
  const opened = await open();
  const { cluster, users } = opened;
  await cluster.settle(users.set('ann', { email: 'a' }, { ttlMs: 200 }));
  await cluster.settle(users.set('bob', { email: 'b' }, { ttlMs: 200 }));
  await cluster.run(400);
  return opened;
}

for (const call of ['set', 'update', 'setMany', 'transaction'] as const) {
  test(`concurrent calls of ${call} can swap the values of expired items`, async (t) => {
    const { cluster, users, ends, emails } = await openExpired();
    const write = (key: string, email: string): Promise<unknown> =>
      ({
        set: () => users.set(key, { email }),
        update: () => users.update(key, () => ({ email })),
        setMany: () => users.setMany([[key, { email }]]),
        transaction: () => cluster.transaction((tx) => tx.map(users).set(key, { email })),
      })[call]();
    t.deepEqual(await ends(write('ann', 'b'), write('bob', 'a')), ['ok', 'ok']);
    t.deepEqual(await emails(), ['b', 'a']);
  });
}

test('a queued write of an expired item survives the reuse of its value', async (t) => {
  const { cluster, users, ends, emails } = await openExpired();
  const items = [[users, 'hot'] as const, [users, 'ann'] as const, [users, 'cy'] as const] as const;
  const calls = [
    cluster.transaction(items, () => [{ email: 'h' }, undefined, undefined]),
    cluster.transaction(items, () => [{ email: 'h', visits: 1 }, undefined, { email: 'a' }]),
    cluster.transaction(items, () => [{ email: 'h', visits: 2 }, { email: 'z' }, { email: 'a' }]),
  ];
  t.deepEqual(await ends(...calls), ['ok', 'ok', 'ok']);
  t.deepEqual(await emails(), ['z', 'a', 'h']);
});

test('a write reuses the value of an expired item that a transaction behind it has locked', async (t) => {
  const { cluster, users, ends, emails } = await openExpired();
  const first = users.set('hot', { email: 'a' });
  const queued = cluster.transaction(
    [
      [users, 'hot'],
      [users, 'ann'],
    ],
    ([hot]) => [hot, { email: 'z' }],
  );
  t.deepEqual(await ends(first, queued), ['ok', 'ok']);
  t.deepEqual(await emails(), ['z', 'a']);
});

test('queued writes of one key are each checked, although a later one replaces the value', async (t) => {
  const { users, ends } = await open({ ann: { email: 'a' } });
  const writes = ['b', 'c', 'a', 'd'].map((email) => users.set('bob', { email }));
  t.deepEqual(await ends(...writes), ['ok', 'ok', VIOLATION, 'ok']);
});

test('a hot item does not starve a write that wants its value', async (t) => {
  const { cluster, users, ends } = await open({ ann: { email: 'a' } });
  let isHot = true;
  const visit = async () => {
    while (isHot) await users.update('ann', (ann) => ({ ...ann!, visits: (ann!.visits ?? 0) + 1 }));
  };
  const visitors = Promise.all([visit(), visit(), visit()]);
  t.deepEqual(await ends(users.set('bob', { email: 'a' })), [VIOLATION]);
  isHot = false;
  await cluster.settle(visitors);
});

test('a stale entry of an item that has another value rejects no write', async (t) => {
  const { cluster, users, ends, environment, items } = await open({ ann: { email: 'b' } });
  const settings = settingsOf({ n: 3, r: 2, w: 2 });
  const indexes = await cluster.settle(items.indexes.define('users', [], settings));
  const key = recordKey(mapPrefix('users'), 'ann');
  const [entry] = locateEntries(environment.ring, key, indexes, [[encoded('a', String, 9)]], null);
  await cluster.settle(restoreIndexEntry(items, entry!, settings));
  t.deepEqual(await ends(users.set('bob', { email: 'a' })), ['ok']);
});

test('an entry whose removal is slow does not keep its value from being reused', async (t) => {
  const { cluster, users, delays, ends } = await open({ ann: { email: 'a' } });
  let isRemovalHeld = true;
  delays.request = (key) => (isRemovalHeld && isIndexKey(key) && key.endsWith('ann') ? 400 : 0);
  await cluster.settle(users.delete('ann'));
  isRemovalHeld = false;
  t.deepEqual(await ends(users.set('bob', { email: 'a' })), ['ok']);
});

test('the commit order frees a value before another item gets it', async (t) => {
  const { cluster, users, delays, ends } = await open({ ann: { email: 'a' } });
  const watch = users.watch();
  delays.answer = (key) => (!isIndexKey(key) && key.endsWith('ann') ? 100 : 0);
  const change = users.set('ann', { email: 'b' });
  await cluster.run(30);
  t.deepEqual(await ends(change, users.set('bob', { email: 'a' })), ['ok', 'ok']);
  const [first, second] = await cluster.settle(Promise.all([watch.next(), watch.next()]));
  t.deepEqual([first.value?.key, second.value?.key], ['ann', 'bob']);
});

test('the commit order also holds if a locked item frees its value while it is examined', async (t) => {
  const { cluster, users, delays, ends, environment, items } = await open({ ann: { email: 'a' } });
  const { client } = environment;
  const { startGet } = client;
  const ann = handleOf(users, 'ann');
  const watch = users.watch();
  const decision = Promise.withResolvers<[null]>();
  const lock = items.change('update', [ann.location], () => decision.promise, ann.settingsOf({}));
  const change = users.set('ann', { email: 'b' });
  await cluster.run(30);
  delays.answer = (key) => (key === ann.location.recordKey ? 100 : 0);
  // The next read unlocks the item, and finds its new value before that write is acknowledged.
  Object.assign(client, {
    startGet: (...get: Parameters<typeof startGet>) => {
      if (get[1] !== ann.location.recordKey) return startGet.apply(client, get);
      Object.assign(client, { startGet });
      decision.resolve([null]);
      return void cluster.sleep(50).then(() => startGet.apply(client, get));
    },
  });
  t.deepEqual(await ends(lock, change, users.set('bob', { email: 'a' })), ['ok', 'ok', 'ok']);
  const [first, second] = await cluster.settle(Promise.all([watch.next(), watch.next()]));
  t.deepEqual([first.value?.key, second.value?.key], ['ann', 'bob']);
});

test('a transaction in doubt keeps its claim, even if its entry is not stored yet', async (t) => {
  const { cluster, users, environment, ends, emails } = await open();
  const { client } = environment;
  const { startPut } = client;
  let isFailing = true;
  Object.assign(client, {
    mayRecall: () => true,
    startPut: (...put: Parameters<typeof startPut>) =>
      isFailing && splitRecordKey(put[1]).kind === 'transaction'
        ? put[5](new RingletError('RINGLET_TIMEOUT', 'The test drops the intent'))
        : startPut(...put),
  });
  const items = [[users, 'ann'] as const, [users, 'cy'] as const] as const;
  const both = cluster.transaction(items, () => [{ email: 'a' }, { email: 'c' }]);
  t.like(await t.throwsAsync(cluster.settle(both)), { definite: false });
  isFailing = false;
  t.deepEqual(await ends(users.set('bob', { email: 'a' })), [VIOLATION]);
  t.deepEqual(await emails(), ['a', 'c']);
});

test('a transaction that saw a value as free runs again instead of failing', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, users } = await open();
    const findOrAdd = (key: string) =>
      cluster.transaction(async (tx) => {
        const [found] = await listOf(tx.map(users).keys({ index: 'byEmail', equals: 'a' }));
        if (found === undefined) await tx.map(users).set(key, { email: 'a' });
        return found ?? key;
      });
    let other: unknown;
    const first = findOrAdd('ann');
    await interrupt(cluster, first, async () => {
      other = await cluster.settle(findOrAdd('bob'));
    });
    t.is<unknown, unknown>(await first, other, moment);
  }, 1);
});

for (const fault of ['an outage', 'a crash'] as const) {
  test(`a value has one item after ${fault} interrupts its transfer`, async (t) => {
    const outcomes = new Set<string>();
    await atEachMoment(async (interrupt, moment) => {
      const { cluster, users, crash, emails } = await open({ ann: { email: 'a' } });
      const change = Promise.race([users.set('ann', { email: 'b' }), cluster.sleep(50)]);
      const restart = async () => {
        crash();
        replaceSequencer(cluster);
      };
      await interrupt(cluster, change, fault === 'a crash' ? restart : undefined);
      const later = cluster.map<User>('users');
      for (const email of ['a', 'b'])
        outcomes.add(await cluster.settle(endOf(later.set(`new ${email}`, { email }))));
      await cluster.run(3000);
      t.deepEqual((await emails()).sort(), ['a', 'b'], moment);
    });
    t.deepEqual([...outcomes].sort(), [VIOLATION, 'ok']);
  });
}

test('writes are checked, and continue, while a backfill has been abandoned', async (t) => {
  const cluster = openSmallCluster();
  const { items } = replaceSequencer(cluster);
  const users = cluster.map<User>('users');
  const existing = Array.from({ length: 300 }, (_, email) => [`k${email}`, { email }] as const);
  await cluster.settle(users.setMany(existing));
  const settings = settingsOf({ n: 3, r: 2, w: 2 });
  await cluster.settle(items.indexes.define('users', checkIndexes(indexes, 'json'), settings));
  const writes = [0, 299, 300, 300].map((email, at) => endOf(users.set(`new${at}`, { email })));
  t.deepEqual(await cluster.settle(Promise.all(writes)), [VIOLATION, VIOLATION, 'ok', VIOLATION]);
  t.is(await cluster.settle(users.count({ index: 'byEmail' })), 301);
});

test('a backfill that an outage interrupts resumes with a later write', async (t) => {
  const cluster = openSmallCluster();
  const { items } = replaceSequencer(cluster);
  const existing = Array.from({ length: 50 }, (_, email) => [`k${email}`, { email }] as const);
  await cluster.settle(cluster.map<User>('users').setMany(existing));
  const users = cluster.map<User>('users', { indexes });
  await cluster.settle(users.indexNames());
  await outage(cluster);
  await cluster.run(10_000);
  await cluster.settle(users.set('new', { email: 'a' }));
  await cluster.run(1000);
  const stored = items.indexes.define('users', [], settingsOf({ n: 3, r: 2, w: 2 }));
  t.like((await cluster.settle(stored))[0], { isWhole: true });
});
