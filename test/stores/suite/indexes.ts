/** Tests queries on indexes that were declared before the map's first item was written. */
import { structured } from '../../../lib/adapters/structured.ts';
import { bytes, type ClusterMap, type IndexQuery, string } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { HOUR_MS, invalid, itemsOf, keyAt, type Suite, upTo } from './fixture.ts';

interface Job {
  readonly state: string;
  readonly owner?: { readonly id: number };
  readonly tags?: readonly (string | number)[];
}

const indexes = { state: 'state', owner: ['owner.id', 'state'], tag: 'tags' };

/** The keys that a query finds, with spaces between them. */
export async function found<T>(map: ClusterMap<T>, query: IndexQuery): Promise<string> {
  return (await listOf(map.keys(query))).join(' ');
}

export function testIndexes(test: Suite): void {
  test('index queries that run concurrently with writes do not remove valid index entries', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<Job>({ indexes: { state: 'state' } });
    const keys = upTo(12).map(keyAt);
    let isWriting = true;
    const write = async () => {
      for (const key of keys) await mine.set(key, { state: 'open' });
    };
    const query = async () => {
      await found(theirs, { index: 'state', equals: 'open' });
      return !isWriting;
    };
    const writing = write().finally(() => {
      isWriting = false;
    });
    await Promise.all([writing, askUntil(query)]);
    t.is(await found(mine, { index: 'state', equals: 'open' }), keys.join(' '));
  });

  test('a query returns items in the order of their indexed fields', async (t, {
    one,
    other,
    name,
  }) => {
    const map = one.map<Job>(name, { indexes });
    await map.setMany([
      ['a', { state: 'open', owner: { id: 2 }, tags: ['x', 'y'] }],
      ['b', { state: 'open', owner: { id: -1 }, tags: ['x', 'x'] }],
      [['g', 'c'], { state: 'done', owner: { id: 10 } }],
      ['d', { state: '', owner: { id: 2 }, tags: [] }],
      ['e', { state: 'opened' }],
    ]);
    const plain = other.map<Job>(name);
    const cases: [IndexQuery, string][] = [
      [{ index: 'state', equals: 'open' }, 'a b'],
      [{ index: 'state' }, 'd g,c a b e'],
      [{ index: 'state', reverse: true, limit: 2 }, 'e b'],
      [{ index: 'state', limit: 0 }, ''],
      [{ index: 'state', gt: 'done', lte: 'open' }, 'a b'],
      [{ index: 'state', gte: 'done', lt: 'open' }, 'g,c'],
      [{ index: 'state', gt: 'open', lt: 'done' }, ''],
      [{ index: 'state', prefix: 'op' }, 'a b e'],
      [{ index: 'state', prefix: 'op', gt: 'open' }, 'e'],
      [{ index: 'state', equals: 'x'.repeat(1024) }, ''],
      [{ index: 'owner' }, 'b d a g,c'],
      [{ index: 'owner', equals: 2 }, 'd a'],
      [{ index: 'owner', equals: 2, gt: '' }, 'a'],
      [{ index: 'owner', equals: [2, 'open'] }, 'a'],
      [{ index: 'owner', gte: 2 }, 'd a g,c'],
      [{ index: 'tag' }, 'a b a'],
    ];
    for (const [query, keys] of cases) t.is(await found(plain, query), keys, JSON.stringify(query));
    t.is(await plain.count({ index: 'tag', equals: 'x' }), 2);
    t.deepEqual(await listOf(plain.values({ index: 'state', gt: 'open' })), [{ state: 'opened' }]);
    const [item] = await listOf(plain.items({ index: 'tag', equals: 'y' }));
    t.deepEqual<unknown, unknown>(item, { key: 'a', ...(await map.entry('a')) });
    t.deepEqual(await plain.indexNames(), Object.keys(indexes));
    const ofCopies = () => found(plain, { index: 'state', prefix: '', copy: 'any' });
    await askUntil(ofCopies, (keys) => keys === 'd g,c a b e');
  });

  test('writes update the indexes, even through a store that did not declare them', async (t, {
    one,
    other,
    name,
  }) => {
    const plain = other.map<Job>(name);
    const [open, done] = [{ state: 'open' }, { state: 'done' }];
    // This store reads the index definitions before any index exists.
    t.deepEqual(await plain.indexNames(), []);
    const map = one.map<Job>(name, { indexes });
    await map.set('a', open);
    await plain.add('b', open);
    await plain.setMany(['c', 'd', 'e'].map((key) => [key, open] as const));
    await plain.update('a', () => done);
    await plain.delete('c');
    await other.transaction([[plain, 'f']], () => [open]);
    await other.map(name, { codec: string }).set('d', JSON.stringify(done));
    await plain.set('e', {} as Job);
    t.is(await found(map, { index: 'state' }), 'a d b f');
    await map.set('a', open);
    await map.set('c', open);
    t.is(await found(plain, { index: 'state', equals: 'open' }), 'a b c f');
    await plain.clear();
    t.is(await found(map, { index: 'state' }), '');
  });

  test('an index contains each item once after two stores have changed it concurrently', async (t, stores) => {
    const maps = stores.both<{ v: number }>({ indexes: { v: 'v' } });
    const turn = (index: number) =>
      maps[index % 2]!.update(keyAt(index % 3), (old) => ({ v: ((old?.v ?? 0) + 1) % 2 }));
    await Promise.all(upTo(19).map(turn));
    t.is(await found(maps[0], { index: 'v' }), [1, 2, 0].map(keyAt).join(' '));
  });

  test('an index sorts values of all supported types in a defined order', async (t, { both }) => {
    const values = [
      ...[null, false, true, Number.NEGATIVE_INFINITY, -1e300, -2, -1.5, 0, 1e-300, 1, 256, 1e300],
      ...[-(2n ** 70n), -256n, -1n, 0n, 1n, 255n, 256n, 2n ** 70n],
      ...[-1, 0, 1e12].map((timeMs) => new Date(timeMs)),
      ...['', '\0', '\0\x01', '\x01', 'a', 'a\0', 'ab', 'é'],
      ...[[], [0], [0, 0], [1], [255]].map((list) => Uint8Array.from(list)),
    ];
    const [mine, theirs] = both<{ v: unknown }>({ codec: structured(), indexes: { v: 'v' } });
    // The order of the keys is the opposite one.
    const order = upTo(values.length).map(keyAt).reverse();
    await mine.setMany(values.map((v, index) => [order[index]!, { v }] as const));
    t.is(await found(theirs, { index: 'v' }), order.join(' '));
    for (const [index, v] of values.entries()) {
      t.is(await found(theirs, { index: 'v', equals: v }), order[index]!);
      if (index % 8 !== 0) continue;
      const [above, below] = [order.slice(index + 1), order.slice(0, index)];
      const mixed = { index: 'v', mixedTypes: true };
      t.is(await found(theirs, { ...mixed, gt: v, lte: Uint8Array.of(255) }), above.join(' '));
      t.is(await found(theirs, { index: 'v', gte: null, lt: v }), below.join(' '));
    }
  });

  test('a range bound matches only values of its own type', async (t, { both }) => {
    const [mine, theirs] = both({ indexes: { end: 'end', ofPlan: ['plan', 'end'] } });
    const [early, late] = [new Date(1000), new Date(2000)];
    const ends = { never: null, number: 1500, early, late, text: '1970' };
    await mine.setMany(Object.entries(ends).map(([key, end]) => [key, { plan: 'pro', end }]));
    await mine.set('free', { plan: 'free', end: null });
    const cases: [IndexQuery, string][] = [
      [{ index: 'end', lt: late }, 'early'],
      [{ index: 'end', gte: early, reverse: true }, 'late early'],
      [{ index: 'end', lt: '2010' }, 'text'],
      [{ index: 'end', gt: 0 }, 'number'],
      [{ index: 'end', gt: null }, 'number early late text'],
      [{ index: 'end', gt: 0, lt: late, mixedTypes: true }, 'number early'],
      [{ index: 'ofPlan', equals: 'pro', lte: late }, 'early late'],
      [{ index: 'ofPlan', lt: ['pro', late] }, 'free early'],
      [{ index: 'ofPlan', lte: ['pro', late], reverse: true, limit: 2 }, 'late early'],
    ];
    for (const [query, keys] of cases)
      t.is(await found(theirs, query), keys, JSON.stringify(query));
  });

  test('an empty array for `equals` is rejected, and so are bounds of two types without `mixedTypes`', async (t, stores) => {
    const [map] = stores.both({ indexes: { at: 'at' } });
    await map.set('k', { at: new Date('2020') });
    const mixed = { index: 'at', gte: new Date('2009'), lt: '2010' };
    for (const query of [{ index: 'at', equals: [] }, mixed])
      await t.throwsAsync(found(map, query), { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.is(await found(map, { ...mixed, mixedTypes: true }), 'k');
  });

  test('a bound without a sort order is rejected', async (t, stores) => {
    const [map] = stores.both({ indexes: { a: ['a', 'b'] } });
    for (const value of [Number.NaN, new Date(Number.NaN), {}, [undefined], new Array(1), [[1]]]) {
      for (const option of ['equals', 'gt', 'gte', 'lt', 'lte'])
        await t.throwsAsync(map.count({ index: 'a', [option]: value }), {
          code: 'RINGLET_VALUE_TYPE',
        });
    }
    for (const options of [{ lt: [] }, { index: undefined }, { limit: -1 }, { reverse: 'false' }])
      await t.throwsAsync(map.count({ index: 'a', ...options } as IndexQuery), invalid);
  });

  test('a query keeps the bounds that it was called with', async (t, { both }) => {
    const [map] = both({ indexes: { at: 'at' } });
    await map.setMany([1, 2].map((day) => [keyAt(day), { at: new Date(day) }]));
    const end = new Date(0);
    const counts = [1, 2].map((day) => {
      end.setTime(day);
      return map.count({ index: 'at', lte: end });
    });
    t.deepEqual(await Promise.all(counts), [1, 2]);
  });

  test('an indexed value that is unsortable or too large is rejected, and nothing is written', async (t, stores) => {
    const { one, name, traits } = stores;
    const map = one.map<unknown>(name, { indexes: { a: 'a.b', all: ['x', 'y'] } });
    const cases: [unknown, string, RegExp][] = [
      [{ a: { b: {} } }, 'RINGLET_VALUE_TYPE', /field "a\.b" for index "a" .*this Object value/],
      [{ a: { b: [1, [2]] } }, 'RINGLET_VALUE_TYPE', /field "a\.b" .*this Array value/],
      [
        { a: { b: 'x'.repeat(2000) } },
        'RINGLET_KEY_TOO_LARGE',
        /field "a\.b" for index "a" .*2000 characters/,
      ],
      [
        { x: upTo(71), y: upTo(71) },
        'RINGLET_VALUE_TYPE',
        new RegExp(`5041 entries in index .*, but the limit is ${traits.entryCountMax}`),
      ],
    ];
    for (const [value, code, message] of cases) {
      await t.throwsAsync(
        one.transaction([[map, 'k']], () => [value]),
        { code, message },
      );
      await t.throwsAsync(map.set('k', value), { code, message });
      await t.throwsAsync(
        map.update('k', () => value),
        { code, message },
      );
    }
    t.false(await map.has('k'));
    const long = map.set('k'.repeat(600), { a: { b: 'x'.repeat(600) } });
    if (traits.wholeKeyBytesMax > 1203) await long;
    else await t.throwsAsync(long, { code: 'RINGLET_KEY_TOO_LARGE', message: /1203 bytes/ });
    t.is(await map.count({ index: 'a' }), await map.count());
  });

  test('an invalid index or query causes an error that explains the problem', async (t, {
    one,
    other,
    name,
  }) => {
    const map = one.map<unknown>(name, { indexes: { a: 'a.b', all: ['x', 'y'] } });
    t.throws(() => one.map(name, { codec: string, indexes: { a: 'a' } }), invalid);
    for (const paths of ['', 'a..b', [], [1], null, Array(9).fill('a')]) {
      t.throws(() => one.map(name, { indexes: { a: paths as string } }), invalid);
    }
    const cases: [object, RegExp][] = [
      [{ index: 'alll' }, /Did you mean `all`/],
      [{ index: 'a', equals: [1, 2] }, /more fields than index "a" has \(a\.b\)/],
      [{ index: 'a', equals: 1, gt: 2 }, /more fields than index "a" has \(a\.b\)/],
      // A variable that is not set must not list all items.
      [{ index: 'a', equals: undefined }, /`equals` is undefined\. Pass a value/],
      [{ index: 'a', prefix: 7 }, /prefix: got 7, expected a string or a Uint8Array/],
    ];
    for (const [query, message] of cases) {
      await t.throwsAsync(map.count(query as IndexQuery), { ...invalid, message });
    }
    const ofGroup = map.count({ index: 'a', group: 'g' } as IndexQuery);
    await t.throwsAsync(ofGroup, { code: 'RINGLET_OPTION_UNKNOWN' });
    const rival = other.map<unknown>(name, { indexes: { a: 'b' } });
    const refused = { ...invalid, message: /already exists on \["a\.b"\]/ };
    await t.throwsAsync(rival.count({ index: 'a' }), refused);
    await t.throwsAsync(rival.set('k', 1), refused);
  });

  test('a raw write that cannot be decoded for indexing is either rejected or indexed later', async (t, stores) => {
    const { one, other, name, traits } = stores;
    const codec = structured<Job>();
    const map = one.map(name, { codec, indexes });
    await map.setMany(['a', 'c'].map((key) => [key, { state: 'open' }] as const));
    const raw = other.map(name, { codec: bytes });
    const unreadable = { code: 'RINGLET_VALUE_UNREADABLE' };
    const write = raw.set('b', codec.encode({ state: 'open' }));
    await (traits.takesUnreadableValues ? write : t.throwsAsync(write, unreadable));
    t.true(await raw.delete('c'));
    await t.throwsAsync(raw.count({ index: 'state' }), unreadable);
    t.is(await found(map, { index: 'state' }), traits.takesUnreadableValues ? 'a b' : 'a');
  });

  test('an item stays in an index until it expires', async (t, { both }) => {
    const [mine, theirs] = both<Job>({ indexes });
    const job = { state: 'open' };
    await mine.set('a', job, { ttlMs: HOUR_MS });
    await mine.set('b', job, { ttlMs: 20 });
    await mine.set('b', job);
    await mine.set('c', job, { ttlMs: 20 });
    await mine.set('d', job);
    await theirs.set('a', job, { ttlMs: 20 });
    await askUntil(async () => !(await theirs.getMany(['a', 'c'])).some(Boolean));
    t.is(await found(theirs, { index: 'state', limit: 2 }), 'b d');
    await mine.setMany(['a', 'c'].map((key) => [key, job] as const));
    t.is(await found(theirs, { index: 'state' }), 'a b c d');
  });

  test('an item can have more index entries than fit into one transaction', async (t, { both }) => {
    const [mine, theirs] = both<Job>({ indexes });
    await mine.set('a', { state: 'open', tags: upTo(100) });
    t.is(await theirs.count({ index: 'tag' }), 100);
    await theirs.set('a', { state: 'done', tags: [99, 100] });
    t.is(await found(mine, { index: 'tag' }), 'a a');
    t.is(await found(mine, { index: 'state', equals: 'done' }), 'a');
  });

  const writing = test.needing('transactions');
  writing('a transaction updates the indexes, even with 100 index entries', async (t, stores) => {
    const [mine, theirs] = stores.both<Job>({ indexes });
    const write = (keys: string[], jobs: (Job | undefined)[]) =>
      stores.one.transaction(itemsOf(mine, keys), () => jobs);
    await write(['a', 'b'], [{ state: 'open' }, { state: 'done' }]);
    await write(['a', 'b', 'c'], [{ state: 'done' }, undefined, { state: 'open' }]);
    t.is(await found(theirs, { index: 'state' }), 'a c');
    const unordered = write(['a', 'b'], [undefined, { state: {} as string }]);
    await t.throwsAsync(unordered, { code: 'RINGLET_VALUE_TYPE' });
    t.true(await theirs.has('a'));
    const tagged = { state: 'new', tags: upTo(50) };
    await write(['a', 'c'], [tagged, tagged]);
    t.is(await theirs.count({ index: 'tag' }), 100);
    t.is(await found(theirs, { index: 'state', equals: 'new' }), 'a c');
  });
}
