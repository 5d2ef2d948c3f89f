/** Tests the suspicious calls whose checks depend on the store, with and without `strictMode`. */
import { type IndexQuery, type MapStore, withExpiry } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { HOUR_MS, keyAt, openStrict, type Suite, suspicious, upTo } from './fixture.ts';

const increment = (count = 0): number => count + 1;

export function testStrictMode(test: Suite): void {
  test('strict mode rejects an undefined restriction only for its own client', async (t, stores) => {
    const map = (await openStrict(t, stores)).map(stores.name);
    await map.set('k', 1);
    await t.throwsAsync(map.page({ group: undefined }), { ...suspicious, message: /omit `group`/ });
    await t.throwsAsync(map.set('k', 2, { ifVersion: undefined }), suspicious);
    await t.throwsAsync(map.delete('k', { ifVersion: undefined }), suspicious);
    t.like((await map.page({ cursor: undefined, gt: undefined })).items, [{ value: 1 }]);
    await t.notThrowsAsync(stores.one.map(stores.name).count({ group: undefined }));
  });

  test.needing('transactions')(
    'in strict mode, a change must say whether an item keeps its expiry',
    async (t, stores) => {
      const store = await openStrict(t, stores);
      const map = store.map<number>(stores.name);
      const items = [
        [map, 'new'],
        [map, 'k'],
      ] as const;
      await map.set('k', 1, { ttlMs: HOUR_MS });
      const before = await map.entry('k');
      await t.throwsAsync(map.update('k', increment), {
        ...suspicious,
        message: /keepExpiry: true/,
      });
      await t.throwsAsync(
        store.transaction(items, () => [1, 2]),
        suspicious,
      );
      t.deepEqual([await map.entry('k'), await map.has('new')], [before, false]);
      await store.transaction(items, () => [1, 2], { keepExpiry: true });
      t.like(await map.entry('k'), { value: 2, expiresMs: before.expiresMs });
      const explicit = [
        () => map.update('k', increment, { keepExpiry: false }),
        () => map.update('k', increment, { ttlMs: Number.POSITIVE_INFINITY }),
        () => store.transaction(items, () => [1, 2], { keepExpiry: false }),
        () =>
          store.transaction(items, () => [1, withExpiry(2, { expiresMs: null })], {
            keepExpiry: true,
          }),
      ];
      for (const change of explicit) {
        await map.set('k', 1, { ttlMs: HOUR_MS });
        await change();
        t.like(await map.entry('k'), { value: 2, expiresMs: null });
      }
      await map.set('k', 1, { ttlMs: HOUR_MS });
      t.is(await store.map<number>(stores.name, { ttlMs: HOUR_MS }).update('k', increment), 2);
      await t.notThrowsAsync(store.transaction(items, () => [1, undefined]));
    },
  );

  test('strict mode sees the expiry that a concurrent update has just set', async (t, stores) => {
    const map = (await openStrict(t, stores)).map<number>(stores.name);
    const options = upTo(30).map(
      (at) => [{ ttlMs: HOUR_MS }, {}, { keepExpiry: false }, {}, {}][at % 5],
    );
    const results = await Promise.allSettled(options.map((own) => map.update('k', increment, own)));
    t.deepEqual(
      results.map(({ status }) => status === 'rejected'),
      upTo(30).map((at) => at % 5 === 1),
    );
    t.is(await map.get('k'), 24);
  });

  test('in strict mode, a write inside a callback fails together with its change', async (t, stores) => {
    const store = await openStrict(t, stores);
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

  test('a condition of the wrong type fails only in strict mode', async (t, stores) => {
    const open = async (store: MapStore) => {
      const map = store.map(stores.name, { indexes: { due: 'due' } });
      await map.setMany(upTo(10).map((at) => [keyAt(at), { due: new Date(at) }] as const));
      return map;
    };
    const query: IndexQuery = { index: 'due', lt: 5 };
    const map = await open(await openStrict(t, stores));
    await t.throwsAsync(map.page(query), { ...suspicious, message: /a number.* a Date/ });
    await t.throwsAsync(map.count(query), suspicious);
    t.is(await map.count({ ...query, mixedTypes: true }), 0);
    t.is(await (await open(stores.one)).count(query), 0);
  });
}
