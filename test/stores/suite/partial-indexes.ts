/** Tests folded and partial indexes. `sqlite-model.ts` compares their queries with SQLite. */
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite } from './fixture.ts';

interface User {
  handle: string | string[] | number;
  deletedAt?: Date | null;
}

const violation = { code: 'RINGLET_UNIQUE_VIOLATION' };
const handle = { path: 'handle', fold: 'case' } as const;

export function testPartialIndexes(test: Suite): void {
  test.needing('transactions')(
    'a folded, partial and unique index binds a writer that does not declare it',
    async (t, { one, other, name }) => {
      const byHandle = { fields: handle, unique: true, where: { deletedAt: null } } as const;
      await one.map<User>(name).withIndexes({ byHandle }).set('ann', { handle: 'Zo\u00eb' });
      const users = other.map<User>(name);
      await t.throwsAsync(users.set('bob', { handle: 'ZOE\u0308', deletedAt: null }), violation);
      await users.set('bob', { handle: 'ZOE\u0308', deletedAt: new Date() });
      await users.set('eve', { handle: 'zoe' });
      await t.throwsAsync(
        users.update('bob', (user) => ({ handle: user!.handle })),
        violation,
      );
      await users.update('ann', (user) => ({ ...user!, deletedAt: new Date() }));
      await users.update('bob', (user) => ({ handle: user!.handle }));
      t.deepEqual(await listOf(users.keys({ index: 'byHandle', equals: 'zo\u00eb' })), ['bob']);
      t.deepEqual(await listOf(users.keys({ index: 'byHandle', prefix: 'ZOE' })), ['eve']);
    },
  );

  test('folding applies to the elements of an array, and only to strings', async (t, {
    one,
    name,
  }) => {
    const users = one.map<User>(name).withIndexes({ byHandle: [handle] });
    await users.setMany([
      ['ann', { handle: ['Straße', 'STRASSE'] }],
      ['bob', { handle: 7 }],
    ]);
    t.is(await users.count({ index: 'byHandle', anyOf: ['strasse', 'STRAẞE'] }), 1);
    t.is(await users.count({ index: 'byHandle', equals: 7 }), 1);
  });

  test('a partial index accepts any value in an item that it excludes', async (t, {
    one,
    name,
  }) => {
    const map = one.map(name, { indexes: { id: { fields: 'id', where: { 'kind.name': 'a' } } } });
    await map.set('in', { id: 1, kind: { name: 'a' } });
    await map.set('out', { id: {}, kind: { name: ['a'] } });
    t.deepEqual(await listOf(map.keys({ index: 'id' })), ['in']);
  });

  test('a failed index is rebuilt with its options', async (t, { one, name }) => {
    const map = one.map(name);
    await map.setMany([
      ['bad', { handle: {} }],
      ['in', { handle: 'A' }],
      ['out', { handle: 'a', off: 1 }],
    ]);
    const indexes = { h: { fields: handle, where: { off: null } } };
    await t.throwsAsync(one.map(name, { indexes }).count({ index: 'h' }), { message: /"bad"/ });
    await map.delete('bad');
    t.deepEqual(await listOf(map.keys({ index: 'h', equals: 'a' })), ['in']);
  });

  test('`fold` and `where` are part of the definition', async (t, { one, name }) => {
    const count = (h: object) =>
      one.map(name, { indexes: { h: h as never } }).count({ index: 'h' });
    await count({ fields: handle, where: { a: 1, b: null } });
    t.is(await count({ fields: [handle], where: { b: null, a: 1 } }), 0);
    for (const changed of [
      { fields: 'handle', where: { a: 1, b: null } },
      { fields: handle, where: { a: '1', b: null } },
      { fields: handle },
    ])
      await t.throwsAsync(count(changed), { ...invalid, message: /already exists/ });
  });

  test('invalid options of an index are rejected', async (t, { one, name }) => {
    const declare = (h: unknown) => () => one.map(name, { indexes: { h: h as never } });
    const wheres = [
      null,
      [],
      () => true,
      { a: undefined },
      { a: Number.NaN },
      { a: new Date() },
      { a: [1] },
      { 'a.': 1 },
    ];
    for (const where of wheres) t.throws(declare({ fields: 'a', where }), invalid);
    for (const fields of [{ path: 'a', fold: true }, { fold: 'case' }, [[handle]]])
      t.throws(declare({ fields }), invalid);
    for (const h of [handle, { fields: 'a', fold: 'case' }])
      t.throws(declare(h), { message: /\{ fields: \{ path: 'name', fold: 'case' \} \}/ });
  });
}
