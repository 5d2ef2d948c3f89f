/** Tests unique indexes while the writes that claim or free their values are staged. */
import { INTENT_PREFIX, mapPrefix } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { type Fixture, pipelineTest } from './fixture.ts';

async function openUsers({ cluster, increment }: Fixture) {
  const users = cluster.map<{ email: string }>('users', {
    indexes: { email: { fields: 'email', unique: true } },
  });
  await users.count({ index: 'email' });
  await users.set('ann', { email: 'taken' });
  return {
    set: (key: string, email: string) => () => users.set(key, { email }).then(() => 'ok'),
    /** Writes a user in a transaction that increments the hot key. */
    register: (key: string, email: string) => () =>
      increment('a', (tx) => tx.map(users).set(key, { email })),
    ownersOf: (email: string) => listOf(users.keys({ index: 'email', equals: email })),
  };
}

pipelineTest('a value stays locked while its batch waits', async (t, fixture) => {
  const { inOrder, increment } = fixture;
  const { set, register, ownersOf } = await openUsers(fixture);
  t.deepEqual(
    await inOrder(increment, register('bob', 'new'), set('cy', 'new'), register('dan', 'new')),
    [1, 2, 'duplicate', 'duplicate'],
  );
  t.deepEqual(await ownersOf('new'), ['bob']);
});

pipelineTest('the value of a failed batch becomes free', async (t, fixture) => {
  const { inOrder, increment, script } = fixture;
  const { set, register, ownersOf } = await openUsers(fixture);
  script('intent', 'failed');
  t.deepEqual(await inOrder(increment, register('bob', 'new'), set('cy', 'new')), [
    1,
    'failed',
    'ok',
  ]);
  t.deepEqual(await ownersOf('new'), ['cy']);
});

pipelineTest('a batch in doubt keeps the values of all of its members', async (t, fixture) => {
  const {
    inOrder,
    increment,
    environment: { client },
  } = fixture;
  const { set, register } = await openUsers(fixture);
  const { startPut } = client;
  const error = new RingletError('RINGLET_ABORTED', 'injected', { definite: false });
  // The intent carries the index entries, but they are not stored, so a listing cannot find them.
  Object.assign(client, {
    mayRecall: () => true,
    startPut: (...put: Parameters<typeof startPut>) =>
      put[1].startsWith(INTENT_PREFIX) ? put[5](error) : startPut(...put),
  });
  t.deepEqual(await inOrder(increment, register('bob', 'x'), register('cy', 'y')), [
    1,
    'in doubt',
    'in doubt',
  ]);
  Object.assign(client, { startPut });
  t.deepEqual(await inOrder(set('dan', 'x'), set('eve', 'y')), ['duplicate', 'duplicate']);
});

pipelineTest('a staged write that fails does not free its old value', async (t, fixture) => {
  const { set, ownersOf } = await openUsers(fixture);
  await fixture.cluster.sleep(1000);
  // Whether the write uses an intent depends on the cache.
  for (const key of ['intent', `${mapPrefix('users')}ann`]) fixture.script(key, 'failed');
  t.deepEqual(await fixture.inOrder(set('ann', 'new'), set('bob', 'taken')), [
    'failed',
    'duplicate',
  ]);
  t.deepEqual(await ownersOf('taken'), ['ann']);
});

pipelineTest(
  'a duplicate that was derived from a failed write is not reported',
  async (t, fixture) => {
    const { cluster, inOrder, increment, numbers, script } = fixture;
    await openUsers(fixture);
    const users = cluster.map<{ email: string }>('users');
    const derive = () =>
      increment('a', (tx, value) =>
        tx.map(users).set('bob', { email: value > 10 ? 'taken' : 'new' }),
      );
    script('a', 'failed');
    t.deepEqual(await inOrder(() => numbers.set('a', 10), derive), ['failed', 1]);
  },
);
