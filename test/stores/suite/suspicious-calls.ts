/** Tests the suspicious calls whose checks depend on the store. */
import type { IndexQuery } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, keyAt, type Suite, suspicious, upTo } from './fixture.ts';

export function testSuspiciousCalls(test: Suite): void {
  test('an undefined restriction is rejected', async (t, stores) => {
    const map = stores.one.map(stores.name);
    await map.set('k', 1);
    await t.throwsAsync(map.page({ group: undefined }), { ...suspicious, message: /omit `group`/ });
    await t.throwsAsync(map.set('k', 2, { ifVersion: undefined }), suspicious);
    await t.throwsAsync(map.delete('k', { ifVersion: undefined }), suspicious);
    t.like((await map.page({ cursor: undefined, gt: undefined })).items, [{ value: 1 }]);
  });

  test('an empty prefix or lower bound cannot change a whole map', async (t, { one, name }) => {
    const map = one.map<{ tag: string }>(name, { indexes: { tag: 'tag' } });
    await map.setMany([
      ['a', { tag: '' }],
      [['g', 'b'], { tag: 'x' }],
    ]);
    const selections = [
      { prefix: '' },
      { prefix: new Uint8Array() },
      { group: 'g', prefix: '' },
      { index: 'tag', prefix: '' },
      { index: 'tag', gte: '' },
      { index: 'tag', gte: null },
      { gte: '' },
      { gt: '' },
    ];
    const empty = { ...invalid, message: /is (empty|null), which matches every item/ };
    for (const selection of selections) {
      await t.throwsAsync(map.clear(selection as never), empty);
      await t.throwsAsync(
        map.updateMany(() => ({ tag: 'new' }), selection as never),
        empty,
      );
    }
    t.deepEqual(await listOf(map.values({ prefix: '' })), [{ tag: '' }, { tag: 'x' }]);
    t.is(await map.clear({ index: 'tag', gt: '' }), 1);
    t.is(await map.clear({ gte: '', lt: 'b' }), 1);
  });

  test('a write inside a callback fails together with its change', async (t, stores) => {
    const store = stores.one;
    const map = store.map<number>(stores.name);
    await map.set('k', 1);
    const change = (): number => {
      void map.set('nested', 1);
      return 2;
    };
    await t.throwsAsync(
      store.transaction([[map, 'k']], () => [change()]),
      suspicious,
    );
    await t.throwsAsync(map.update('k', change), suspicious);
    await t.throwsAsync(map.updateMany(change), suspicious);
    t.deepEqual(await listOf(map.entries()), [['k', 1]]);
  });

  test('a condition of the wrong type is rejected', async (t, { one, name }) => {
    const map = one.map(name, { indexes: { due: 'due' } });
    await map.setMany(upTo(10).map((at) => [keyAt(at), { due: new Date(at) }] as const));
    const query: IndexQuery = { index: 'due', lt: 5 };
    await t.throwsAsync(map.page(query), { ...suspicious, message: /a number.* a Date/ });
    await t.throwsAsync(map.count(query), suspicious);
    t.is(await map.count({ ...query, mixedTypes: true }), 0);
  });
}
