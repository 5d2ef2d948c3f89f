/** A unique index stays in force, or says that it does not, when another client changes the map. */
import type { Cluster } from '../../../lib/index.ts';
import type { Suite } from './fixture.ts';

const indexes = { byEmail: { fields: 'email', unique: true } };
const violation = { code: 'RINGLET_UNIQUE_VIOLATION' };
const ann = { email: 'ann' };

function nextWarning(code: string): Promise<Error> {
  return new Promise((resolve) => {
    process.on('warning', function listen(warning) {
      if ((warning as { code?: string }).code !== code) return;
      process.off('warning', listen);
      resolve(warning);
    });
  });
}

export function testConstraints(suite: Suite): void {
  const test = suite.needing('transactions');

  test('each kind of call declares a unique index again after another client has dropped the map [slow]', async (t, {
    one,
    other,
    name,
  }) => {
    const users = one.map<typeof ann>(name, { indexes });
    const plain = other.map<typeof ann>(name);
    const calls = [
      () => users.set('a', ann),
      () => users.add('a', ann),
      () => users.setMany([['a', ann]]),
      () => Promise.all([users.delete('a'), users.update('a', () => ann), users.set('a', ann)]),
      () =>
        one.transaction(
          [
            [one.map(`${name}log`), 'a'],
            [users, 'a'],
          ],
          () => [1, ann],
        ),
      () => (one as Cluster).transaction((tx) => tx.map(users).set('a', ann)),
      () => users.first({ index: 'byEmail', equals: 'ann' }),
    ];
    await users.set('a', ann);
    for (const call of calls) {
      await plain.drop();
      t.deepEqual(await plain.indexNames(), []);
      await call();
      t.deepEqual(await plain.indexNames(), ['byEmail'], String(call));
      await users.set('a', ann);
      await t.throwsAsync(users.set('b', ann), violation);
      t.is(await users.count({ index: 'byEmail' }), 1);
    }
  });

  test('a declaration without `unique` warns, and removeIndex() ends the constraint for all clients', async (t, {
    one,
    other,
  }) => {
    // A process emits each warning once, and can run this test for several stores.
    const name = crypto.randomUUID();
    const users = one.map<typeof ann>(name, { indexes });
    await users.set('a', ann);
    const warning = nextWarning('RINGLET_INDEX_STILL_UNIQUE');
    const relaxed = other.map(name, { indexes: { byEmail: { fields: 'email', unique: false } } });
    await t.throwsAsync(relaxed.set('b', ann), violation);
    t.regex((await warning).message, /removeIndex\("byEmail"\)/);
    await relaxed.removeIndex('byEmail');
    await users.set('b', ann);
    t.deepEqual(await users.indexNames(), []);
  });
}
