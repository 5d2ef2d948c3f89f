/** Tests the rules of unique indexes, in virtual time. */

import test from 'ava';
import { structured } from '../../lib/adapters/structured.ts';
import { bytes, type IndexOptions } from '../../lib/index.ts';
import { openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../helpers/runner/list-of.ts';

type User = { email?: unknown; team?: string | null; visits?: number };

const BY_EMAIL = { byEmail: { fields: 'email', unique: true } };
const VIOLATION = { code: 'RINGLET_UNIQUE_VIOLATION' };

async function open(existing: Record<string, User> = {}, indexes: IndexOptions | null = BY_EMAIL) {
  const cluster = openSmallCluster({ requestTimeoutMs: 5000 });
  const clock = { skewMs: 0 };
  replaceSequencer(cluster, {}, clock);
  const plain = cluster.map<User>('users');
  await cluster.settle(plain.setMany(Object.entries(existing)));
  const users = cluster.map<User>('users', { indexes: indexes ?? {} });
  await cluster.settle(users.indexNames());
  const settle = <T>(work: Promise<T>) => cluster.settle(work);
  const keys = () => settle(listOf(plain.keys({ index: 'byEmail' })));
  return { cluster, clock, plain, users, settle, keys };
}

test('a duplicate changes nothing, and its error names the index and the other item', async (t) => {
  const { users, settle } = await open();
  await settle(users.set('ann', { email: 'secret@example.com' }));
  await settle(users.set('bob', { email: 'bob' }));
  const error = await t.throwsAsync(settle(users.set('bob', { email: 'secret@example.com' })));
  t.like(error, { ...VIOLATION, index: 'byEmail', conflictingKey: 'ann', definite: true });
  t.notRegex(error.message, /secret/);
  t.deepEqual(await settle(users.get('bob')), { email: 'bob' });
  t.is(await settle(users.count({ index: 'byEmail' })), 2);
});

test('every kind of write is bound, also through a map object that declares nothing', async (t) => {
  const { cluster, plain, settle } = await open({ ann: { email: 'a' }, bob: { email: 'b' } });
  const taken = { email: 'a' };
  const raw = cluster.map('users', { codec: bytes });
  const writes = {
    set: () => plain.set('new', taken),
    add: () => plain.add('new', taken),
    update: () => plain.update('bob', () => taken),
    setMany: () => plain.setMany([['new', taken]]),
    updateMany: () => plain.updateMany(() => taken, { gte: 'bob' }),
    keys: () => cluster.transaction([[plain, 'new']], () => [taken]),
    callback: () => cluster.transaction((tx) => tx.map(plain).set('new', taken)),
    bytes: () => raw.set('new', new TextEncoder().encode('{"email":"a"}')),
  };
  for (const [name, write] of Object.entries(writes)) {
    const error = await t.throwsAsync(settle<unknown>(write()), undefined, name);
    t.like(error, { ...VIOLATION, index: 'byEmail', conflictingKey: 'ann' }, name);
  }
  t.deepEqual(await settle(listOf(plain.values())), [{ email: 'a' }, { email: 'b' }]);
});

test('an item keeps its own value, and a delete or a change frees it', async (t) => {
  const { users, settle, keys } = await open({ ann: { email: 'a' } });
  await settle(users.set('ann', { email: 'a', visits: 1 }));
  await settle(users.set('ann', { email: 'b' }));
  await settle(users.set('bob', { email: 'a' }));
  await settle(users.delete('ann'));
  await settle(users.set('cy', { email: 'b' }));
  t.deepEqual(await keys(), ['bob', 'cy']);
});

test('missing fields and null never conflict, even as part of a compound index', async (t) => {
  const byEmail = { fields: ['team', 'email'], unique: true };
  const twice = { a: { team: null, email: 'x' }, b: { team: null, email: 'x' } };
  const { users, settle, keys } = await open(twice, { byEmail });
  const values = [{}, { email: 'x' }, { team: 'red', email: null }, { team: null, email: 'x' }];
  await settle(users.setMany([...values, ...values].map((value, at) => [`k${at}`, value])));
  await settle(users.set('red', { team: 'red', email: 'x' }));
  await settle(users.set('blue', { team: 'blue', email: 'x' }));
  await t.throwsAsync(settle(users.set('other', { team: 'red', email: 'x' })), VIOLATION);
  t.is((await keys()).length, 8);
});

test('each element of an array is unique, but one item may repeat it', async (t) => {
  const { users, settle } = await open();
  await settle(users.set(['team', 'ann'], { email: ['a', 'b', 'a', null] }));
  await settle(users.set('bob', { email: ['ab', '', null] }));
  const error = await t.throwsAsync(settle(users.set('cy', { email: ['c', 'b'] })));
  t.like(error, { ...VIOLATION, conflictingKey: ['team', 'ann'] });
  await settle(users.set('dan', { email: 'c' }));
});

test('a transaction can swap two values, but not give one to two items', async (t) => {
  const { cluster, users, settle, keys } = await open({ ann: { email: 'a' }, bob: { email: 'b' } });
  const pair = [[users, 'ann'] as const, [users, 'bob'] as const] as const;
  await settle(cluster.transaction(pair, ([ann, bob]) => [bob, ann]));
  t.deepEqual(await keys(), ['bob', 'ann']);
  for (const email of ['a', 'new']) {
    const both = cluster.transaction(pair, () => [{ email }, { email }]);
    await t.throwsAsync(settle(both), VIOLATION);
  }
  t.deepEqual(await keys(), ['bob', 'ann']);
});

test('a bulk write can reuse a value that one of its earlier entries frees', async (t) => {
  const { users, settle, keys } = await open({ a: { email: 1 }, b: { email: 2 }, c: { email: 3 } });
  await settle(users.updateMany(({ email }) => ({ email: (email as number) - 1 })));
  await settle(users.setMany(Object.entries({ a: { email: 9 }, new: { email: 0 } })));
  t.deepEqual(await keys(), ['new', 'b', 'c', 'a']);
});

test('an expiry frees a value, and setting the clock back does not revive the item', async (t) => {
  const { cluster, clock, users, settle, keys } = await open();
  await settle(users.set('ann', { email: 'a' }, { ttlMs: 1000 }));
  await settle(users.set('cy', { email: 'c' }, { ttlMs: 1000 }));
  await t.throwsAsync(settle(users.set('bob', { email: 'a' })), VIOLATION);
  await cluster.run(1000);
  await settle(users.set('bob', { email: 'a' }));
  clock.skewMs = -5000;
  t.deepEqual(await keys(), ['bob', 'cy']);
  t.false(await settle(users.has('ann')));
});

test('a backfill deletes an expired duplicate, which could otherwise return', async (t) => {
  const { cluster, clock, plain, settle, keys } = await open({ bob: { email: 'a' } }, null);
  await settle(plain.set('ann', { email: 'a' }, { ttlMs: 100 }));
  await cluster.run(200);
  await settle(cluster.map('users', { indexes: BY_EMAIL }).count({ index: 'byEmail' }));
  clock.skewMs = -5000;
  t.deepEqual(await keys(), ['bob']);
});

test('duplicates fail the index, which still binds writes until they are corrected', async (t) => {
  const existing = { a: { email: 1 }, b: { email: 1 }, c: { email: 2 }, d: { email: 2 } };
  const { cluster, settle, keys } = await open({ ...existing, e: { email: 3 } });
  await t.throwsAsync(keys(), { ...VIOLATION, message: /"byEmail".*"a" and "b"/ });
  replaceSequencer(cluster);
  const users = cluster.map<User>('users');
  for (const email of [1, 3]) await t.throwsAsync(settle(users.set('new', { email })), VIOLATION);
  await settle(users.set('b', { email: 1, visits: 1 }));
  await settle(users.set('b', { email: 4 }));
  const count = () => settle(users.count({ index: 'byEmail' }));
  await t.throwsAsync(count(), { ...VIOLATION, message: /"c" and "d"/ });
  await settle(users.delete('d'));
  t.is(await count(), 4);
});

test('an item that cannot be indexed fails the index, which still binds writes', async (t) => {
  const { users, settle, keys } = await open({ a: { email: {} }, b: { email: 1 } });
  await t.throwsAsync(keys(), { code: 'RINGLET_VALUE_TYPE', message: /Item "a"/ });
  await t.throwsAsync(settle(users.set('new', { email: 1 })), VIOLATION);
  await t.throwsAsync(settle(users.set('new', { email: {} })), { code: 'RINGLET_VALUE_TYPE' });
  await settle(users.set('a', { email: {}, visits: 1 }));
  await settle(users.set('a', { email: 2 }));
  t.deepEqual(await keys(), ['b', 'a']);
});

test('an existing index becomes unique, and stays so until it is removed', async (t) => {
  const existing = { a: { email: 1 }, b: { email: 1 } };
  const { cluster, users, settle, keys } = await open(existing, { byEmail: 'email' });
  t.deepEqual(await keys(), ['a', 'b']);
  await settle(cluster.map('users', { indexes: BY_EMAIL }).indexNames());
  await t.throwsAsync(keys(), VIOLATION);
  const older = cluster.map<User>('users', { indexes: { byEmail: 'email' } });
  await t.throwsAsync(settle(older.set('c', { email: 1 })), VIOLATION);
  t.deepEqual(await settle(listOf(older.keys({ index: 'byEmail', equals: 1 }))), ['a', 'b']);
  t.is(await settle(older.count({ index: 'byEmail' })), 2);
  t.true(await settle(users.removeIndex('byEmail')));
  await settle(users.set('c', { email: 1 }));
});

test('a corrected declaration replaces a failed unique index', async (t) => {
  const existing = { a: { email: 1, team: 'red' }, b: { email: 1, team: 'blue' } };
  const { cluster, settle, keys } = await open(existing);
  await t.throwsAsync(keys(), VIOLATION);
  const byEmail = { fields: ['team', 'email'], unique: true };
  const users = cluster.map<User>('users', { indexes: { byEmail } });
  await settle(users.set('c', { email: 1, team: 'green' }));
  await t.throwsAsync(settle(users.set('d', existing.a)), VIOLATION);
  t.deepEqual(await settle(listOf(users.keys({ index: 'byEmail' }))), ['b', 'c', 'a']);
});

test('a map object enforces its unique index again after the map was dropped', async (t) => {
  const { plain, users, settle } = await open({ ann: { email: 'a' } });
  for (const dropper of [users, plain]) {
    await settle(dropper.drop());
    t.deepEqual(await settle(plain.indexNames()), []);
    await settle(users.set('bob', { email: 'a' }));
    await t.throwsAsync(settle(users.set('cy', { email: 'a' })), VIOLATION);
  }
});

test('a writer without the codec of a unique index can only delete', async (t) => {
  const { cluster, plain, settle } = await open({}, null);
  const users = cluster.map<User>('users', { codec: structured(), indexes: BY_EMAIL });
  await settle(users.set('ann', { email: 'a' }));
  await t.throwsAsync(settle(plain.set('bob', { email: 'a' })), {
    code: 'RINGLET_VALUE_UNREADABLE',
  });
  await settle(plain.delete('ann'));
  await settle(users.set('bob', { email: 'a' }));
});

test('an invalid definition is rejected', (t) => {
  const cluster = openSmallCluster();
  const declare = (byEmail: object) => () => cluster.map('m', { indexes: { byEmail } as never });
  t.throws(declare({ unique: true }), { message: /indexes\.byEmail\.fields/ });
  t.throws(declare({ fields: 'email', unique: 'yes' }), { message: /indexes\.byEmail\.unique/ });
  t.throws(declare({ fields: 'email', uniqe: true }), { message: /Did you mean.*unique/ });
});
