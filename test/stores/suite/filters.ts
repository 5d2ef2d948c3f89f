/** Tests the limits and the errors of `filter`. `sqlite-model.ts` compares its results with SQLite. */
import type { Cluster, ListedItem, Page } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, numbered, openOwn, type Suite, suspicious, upTo } from './fixture.ts';

export function testFilters(test: Suite): void {
  test('a page examines 1,000 items, and its cursor keeps the rest of the offset [slow]', async (t, {
    other,
    name,
  }) => {
    const map = other.map<number, readonly [string, number]>(name, {
      keyType: ['string', 'number'],
    });
    await map.setMany(upTo(2300).map((at) => [['g', at], at] as const));
    let callCount = 0;
    const filter = (value: number) => ++callCount > 0 && value % 450 === 0;
    const pages: [number[], number][] = [];
    let cursor: string | null = null;
    do {
      callCount = 0;
      const page: Page<ListedItem<number, readonly [string, number]>> = await map.page({
        group: 'g',
        filter,
        offset: 4,
        limit: 5,
        cursor,
      });
      pages.push([page.items.map(({ value }) => value), callCount]);
      cursor = page.cursor;
    } while (cursor !== null);
    t.deepEqual(pages, [
      [[], 1000],
      [[1800], 1000],
      [[2250], 300],
    ]);
    t.like(await map.page({ group: 'g', filter, limit: 230 }), {
      items: { length: 6 },
      cursor: null,
    });
    const { cursor: valid } = await map.page({ group: 'g', filter, limit: 1 });
    callCount = 0;
    await map.page({ group: 'g', filter, limit: 1, cursor: `${valid}.99999999` });
    t.is(callCount, 1000);
    t.is(await map.count({ group: 'g', filter }), 6);
    t.is((await map.first({ group: 'g', filter, offset: 5 }))?.value, 2250);
  });

  test('a filter receives the item, and is not called after the limit', async (t, {
    one,
    name,
  }) => {
    const map = one.map<number>(name);
    await map.setMany(numbered(5));
    const seen: unknown[] = [];
    const filter = (value: number, item: ListedItem<number>) => seen.push(item) && value % 2;
    t.deepEqual(await listOf(map.keys({ filter, limit: 1 })), ['k001']);
    t.deepEqual(seen, await listOf(map.items({ limit: 2 })));
    t.deepEqual(await listOf(map.values({ filter, limit: 0 })), []);
    t.is(await map.count({ filter: undefined }), 5);
  });

  test('a filter that throws, is asynchronous or is not a function fails the call', async (t, {
    one,
    name,
  }) => {
    const map = one.map<number>(name);
    await map.set('a', 1);
    const mine = new Error('mine');
    const fail = () => {
      throw mine;
    };
    const cases = [
      [fail, { is: mine }],
      [async () => fail(), invalid],
      [{ a: 1 }, invalid],
      [null, invalid],
    ] as const;
    for (const [given, expected] of cases) {
      const options = { filter: given as () => boolean };
      const calls = [
        () => listOf(map.entries(options)),
        () => map.first(options),
        () => map.page(options),
        () => map.count(options),
      ];
      for (const call of calls) await t.throwsAsync<ErrorConstructor>(call, expected);
    }
    await t.throwsAsync(map.clear({ filter: () => false } as never), { message: /updateMany/ });
    t.is(await map.count(), 1);
  });

  test('a filter may be a method of a class, and other inherited conditions are suspicious', async (t, stores) => {
    class Above {
      readonly #min = 1;
      filter(value: number): boolean {
        return value > this.#min;
      }
    }
    const map = (await openOwn(t, stores)).map<number>(stores.name, { indexes: { v: 'v' } });
    await stores.one.map<number>(`${stores.name}n`).setMany(numbered(4));
    const numbers = stores.one.map<number>(`${stores.name}n`);
    t.deepEqual(await listOf(numbers.values(new Above())), [2, 3]);
    t.deepEqual(await listOf(numbers.keys(new Above())), ['k002', 'k003']);
    t.like(await numbers.page(new Above()), { items: { length: 2 } });
    t.like([await numbers.first(new Above()), await numbers.count(new Above())], [{ value: 2 }, 2]);
    await t.throwsAsync(numbers.clear(new Above() as never), invalid);
    await t.throwsAsync(
      numbers.updateMany(() => 0, new Above() as never),
      invalid,
    );
    t.throws(() => map.watch(new Above() as never), suspicious);
    const query = Object.assign(Object.create({ equals: 1 }), { index: 'v' });
    for (const options of [query, Object.create({ lt: 'k' })]) {
      await t.throwsAsync(map.page(options), suspicious);
      await t.throwsAsync(listOf(map.keys(options)), suspicious);
      await t.throwsAsync(map.count(options), suspicious);
    }
  });

  test('first() with a filter also reports `null` in a unique index', async (t, stores) => {
    if (!stores.traits.hasNodes) return void t.pass('Not every table has unique indexes.');
    const indexes = { email: { fields: 'email', unique: true } };
    const map = (await openOwn(t, stores)).map(stores.name, { indexes });
    await t.throwsAsync(
      map.first({ index: 'email', equals: null, filter: () => true }),
      suspicious,
    );
  });

  test('a transaction conflicts with a write that makes an item match', async (t, stores) => {
    const [map, theirs] = stores.both<number>();
    await map.setMany(numbered(3));
    const [hasRead, hasWritten] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    void hasRead.promise.then(() => theirs.set('k000', 9)).then(() => hasWritten.resolve());
    const counting = (stores.one as Cluster).transaction(async (tx) => {
      const found = await tx.map(map).first({ filter: (value) => value >= 2 });
      hasRead.resolve();
      await hasWritten.promise;
      await tx.map(map).set('z', 0);
      return found?.key;
    });
    if (stores.traits.hasNodes) t.is(await counting, 'k000');
    else await t.throwsAsync(counting, invalid);
  });

  test('a count with a filter sees one state of more than 1,000 items [slow]', async (t, stores) => {
    if (!stores.traits.hasNodes) return void t.pass('A table has no snapshots of ranges.');
    const [map, theirs] = stores.both<number>();
    await map.setMany(upTo(3000).map((at) => [`k${1000 + at}`, at === 0 ? 1 : 0]));
    const ends = [
      [map, 'k1000'],
      [map, 'k3999'],
    ] as const;
    let isCounting = true;
    const swapping = (async () => {
      while (isCounting) await stores.one.transaction(ends, ([first, last]) => [last, first]);
    })();
    const counts = [];
    for (const _ of upTo(6)) counts.push(await theirs.count({ filter: (value) => value }));
    isCounting = false;
    await swapping;
    t.deepEqual(counts, [1, 1, 1, 1, 1, 1]);
  });
}
