/** A unique index that is declared after a crash holds, although a missing node has in-doubt writes without entries. */
import test from 'ava';
import { RingletError } from '../../../lib/index.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { endOf } from '../../helpers/cluster/interruptions.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

type User = { email: string };

const indexes = { byEmail: { fields: 'email', unique: true } } as const;

/** Node c is down, and has the only replica of some writes. No backfill makes progress, so writes search the map. */
async function open(stored: Record<string, string>, inDoubt: Record<string, string | null>) {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  for (const [key, email] of Object.entries(stored))
    await cluster.settle(cluster.map<User>('m').set(key, { email }));
  await fixture.crashDuring('c', () => {
    const map = cluster.map<User>('m', { location: 'c' });
    return Object.entries(inDoubt).map(([key, email]) =>
      email === null ? map.delete(key) : map.set(key, { email }),
    );
  });
  fixture.process.items.indexes.beginFill = () =>
    Promise.reject(new RingletError('RINGLET_UNAVAILABLE', 'The test holds the backfill'));
  const emails = async () =>
    (await cluster.settle(listOf(cluster.map<User>('m').values()))).map(({ email }) => email);
  return { fixture, cluster, emails, users: cluster.map<User>('m', { indexes }) };
}

for (const [kind, key] of [
  ['new item', 'bob'],
  ['update', 'ann'],
] as const) {
  test(`an in-doubt ${kind} does not duplicate a value that a later write has claimed`, async (t) => {
    const { fixture, cluster, users, emails } = await open({ ann: 'a' }, { [key]: 'b' });
    await cluster.settle(users.set('cat', { email: 'b' }));
    await fixture.heal();
    t.deepEqual(await emails(), ['a', 'b']);
  });
}

test('writes that hold the locks of existing items do not block their own search', async (t) => {
  const keys = [...'abcdefgh'];
  const { cluster, users } = await open(Object.fromEntries(keys.map((key) => [key, key])), {});
  const writes = keys.map((key) => endOf(users.set(key, { email: `new ${key}` })));
  t.deepEqual(await cluster.settle(Promise.all(writes)), Array(8).fill('ok'));
});

test('a write that has read its item from all replicas does not block its own search', async (t) => {
  const { fixture, cluster, users } = await open({ ann: 'a' }, {});
  fixture.holdsComparison = true;
  cluster.node('c').restart();
  await cluster.run(2000);
  t.is(await cluster.settle(endOf(users.set('ann', { email: 'b' }))), 'ok');
});

test('a value is not reported as taken by a locked item whose in-doubt delete then appears', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  const users = () => cluster.map<User>('m', { indexes });
  await cluster.settle(users().count({ index: 'byEmail' }));
  await cluster.settle(users().set('ann', { email: 'a' }));
  await fixture.crashDuring('c', (map) => [map.delete('ann')]);
  await cluster.settle(users().count({ index: 'byEmail', equals: 'z' }));
  // The holder of the lock gives up before it has resolved the item.
  const { client } = fixture;
  const startGet = client.startGet.bind(client);
  client.startGet = (...request) => {
    if (!request[1].endsWith('ann')) return startGet(...request);
    client.startGet = startGet;
    void cluster.sleep(500).then(() => request[5](new RingletError('RINGLET_TIMEOUT', 'Late')));
  };
  const holder = endOf(users().update('ann', (user) => user!));
  await cluster.run(100);
  t.is(await cluster.settle(endOf(users().set('bob', { email: 'a' }))), 'RINGLET_UNIQUE_VIOLATION');
  await cluster.settle(holder);
  await fixture.heal();
  t.truthy(await fixture.get('ann'));
});
