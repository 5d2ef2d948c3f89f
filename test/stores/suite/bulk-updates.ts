/** Tests `updateMany`, and the `keepExpiry` option of `update`. */
import {
  type BackfillProgress,
  type RingletError,
  type UpdateProgress,
  withExpiry,
} from '../../../lib/index.ts';
import { HOUR_MS, invalid, keyAt, numbered, type Suite, upTo } from './fixture.ts';

export function testBulkUpdates(test: Suite): void {
  test('`updateMany` updates, skips and deletes items, and keeps their expiry', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<{ n: number }>({ ttlMs: HOUR_MS, indexes: { n: 'n' } });
    const expiresMs = Date.now() + 2 * HOUR_MS;
    const keys = ['deleted', 'extended', 'skipped', 'temporary'];
    await theirs.setMany(
      keys.map((key) => [key, { n: 1 }] as const),
      { expiresMs },
    );
    await theirs.set('permanent', { n: 1 }, { expiresMs: null });
    const skipped = await theirs.entry('skipped');
    const result = await mine.updateMany(({ n }, item) => {
      if (item.key === 'deleted') return item.delete();
      if (item.key === 'extended') return withExpiry({ n: 2 }, { expiresMs: item.expiresMs! + 1 });
      if (item.key === 'skipped' && item.version === skipped.version) return undefined;
      return { n: n + 1 };
    });
    t.deepEqual(result, { updated: 3, deleted: 1, skipped: 1, cursor: null });
    t.like((await theirs.page({ index: 'n' })).items, [
      { key: 'skipped', ...skipped },
      { key: 'extended', value: { n: 2 }, expiresMs: expiresMs + 1 },
      { key: 'permanent', value: { n: 2 }, expiresMs: null },
      { key: 'temporary', value: { n: 2 }, expiresMs },
    ]);
    t.false(await theirs.has('deleted'));
  });

  test('`setMany` and a backfill report their progress', async (t, { one, both }) => {
    const [map] = both<{ n: number }>();
    const counts: number[][] = [];
    await map.setMany(
      upTo(3).map((n) => [keyAt(n), { n }] as const),
      {
        onProgress: async ({ completedCount }) => counts.push([completedCount, await map.count()]),
      },
    );
    t.deepEqual(counts, [[3, 3]]);
    const reports: BackfillProgress[] = [];
    const onBackfillProgress = (progress: BackfillProgress) => reports.push(progress);
    await one.map(map.name, { indexes: { n: 'n' }, onBackfillProgress }).count({ index: 'n' });
    t.deepEqual(reports.at(-1), { completedCount: 3, isDone: true });
  });

  test('`updateMany` keeps the writes and deletes that happen after its scan', async (t, {
    both,
  }) => {
    const [map] = both<number>();
    await map.setMany(numbered(3));
    let concurrent: Promise<unknown> | undefined;
    const result = await map.updateMany((value) => {
      concurrent ??= Promise.resolve().then(() =>
        Promise.all([map.delete(keyAt(1)), map.set(keyAt(2), 50)]),
      );
      return value + 100;
    });
    await concurrent;
    t.deepEqual(await map.getMany(upTo(3).map(keyAt)), [100, undefined, 150]);
    t.like(result, { updated: 2, skipped: 1 });
  });

  test('`updateMany` resumes after each kind of failure, and changes no item twice', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<{ n: number; tag?: object }>({ indexes: { tag: 'tag' } });
    const keys = upTo(12).map((index) => ['g', keyAt(index)] as const);
    await mine.setMany([...keys, 'outside'].map((key, n) => [key, { n }] as const));
    const range = { group: 'g', lt: keyAt(11) };
    let cursor: string | null = null;
    const fail = async (onItem: (n: number) => object | undefined, signal?: AbortSignal) => {
      const call = mine.updateMany(({ n }) => ({ n: n + 100, ...onItem(n) }), {
        ...range,
        cursor,
        signal,
      });
      const error = (await t.throwsAsync(call)) as RingletError;
      ({ cursor } = error.progress!);
      return error;
    };

    const cause = new Error('no such plan');
    const throwAtTwo = (n: number): undefined => {
      if (n === 2) throw cause;
    };
    const thrown = await fail(throwAtTwo);
    t.like(thrown, { code: 'RINGLET_CALLBACK_FAILED', cause, key: keys[2], definite: false });
    t.regex(
      thrown.message,
      /no such plan\. The call stopped at key \["g", "k002"\] with 2 updated/,
    );
    t.like(await fail(throwAtTwo), {
      definite: true,
      progress: { ...thrown.progress, updated: 0 },
    });

    const controller = new AbortController();
    const aborted = await fail((n) => void (n === 4 && controller.abort()), controller.signal);
    t.like(aborted, { code: 'RINGLET_ABORTED', key: undefined, progress: { updated: 3 } });

    // The store rejects these items while the writes of later ones are in flight.
    const rejected = await fail((n) => (n === 6 || n === 8 ? { tag: {} } : undefined));
    t.is(rejected.code, 'RINGLET_VALUE_TYPE');
    const earlier = mine.updateMany(() => ({ n: -1 }), { ...range, lt: keyAt(3), cursor });
    await t.throwsAsync(earlier, { code: 'RINGLET_SUSPICIOUS_CALL' });
    const later = { group: 'g', gt: keyAt(11), cursor };
    t.like(await mine.updateMany(() => ({ n: -1 }), later), { updated: 0 });
    await theirs.delete(keys[8]!);
    await theirs.updateMany(({ n }) => ({ n: n + 100 }), { ...range, cursor });
    const values = (await theirs.getMany([...keys, 'outside'])).map((value) => value?.n);
    t.deepEqual(values, [100, 101, 102, 103, 104, 105, 106, 107, undefined, 109, 110, 11, 12]);
  });

  test('`updateMany` awaits `onProgress`, whose cursor resumes after its batch', async (t, {
    both,
  }) => {
    const [map] = both<number>();
    await map.set('a', 1);
    let saved!: UpdateProgress;
    const onProgress = async (progress: UpdateProgress) => {
      saved = progress;
      throw new Error(`saw ${await map.get('a')}`);
    };
    const message = /`onProgress` threw an error: saw 2/;
    const error = await t.throwsAsync(
      map.updateMany((n) => n + 1, { onProgress }),
      { message },
    );
    t.like(error, { progress: { ...saved, updated: 1 } });
    t.like(await map.updateMany((n) => n + 1, { cursor: saved.cursor }), { updated: 0 });
  });

  test('a completed `updateMany` resets the checkpoint that `onProgress` saves', async (t, {
    both,
  }) => {
    const [map] = both<number>();
    await map.setMany(numbered(2));
    let checkpoint: string | null = null;
    const increment = (isCrashing = false) =>
      map.updateMany((n) => n + 10, {
        cursor: checkpoint,
        onProgress: async ({ cursor }) => {
          await map.count();
          if (isCrashing && cursor === null) throw new Error('crash');
          checkpoint = cursor;
        },
      });
    t.like([await increment(), await increment()], [{ updated: 2 }, { updated: 2 }]);
    // This run fails after its last batch, so the next one has only the checkpoint left to reset.
    const error = (await t.throwsAsync(increment(true))) as RingletError;
    t.is(error.progress!.cursor, checkpoint);
    t.like([await increment(), await increment()], [{ updated: 0 }, { updated: 2 }]);
    t.deepEqual(await map.getMany(upTo(2).map(keyAt)), [40, 41]);
  });

  test('`updateMany` rejects invalid arguments and writes nothing', async (t, { both }) => {
    const [map] = both<unknown>();
    await map.set('a', 1);
    const cases: [string, object][] = [
      [invalid.code, { group: undefined }],
      [invalid.code, { onProgress: 1 }],
      ['RINGLET_OPTION_UNKNOWN', { limit: 1 }],
      ['RINGLET_ABORTED', { signal: AbortSignal.abort() }],
      ...['', '.', 'a.b', 7].map((cursor): [string, object] => [
        'RINGLET_CURSOR_INVALID',
        { cursor },
      ]),
    ];
    for (const [code, options] of cases) {
      t.like(await t.throwsAsync(map.updateMany(() => 2, options)), { code, definite: true });
    }
    await t.throwsAsync(map.updateMany(null as never), invalid);
    await t.throwsAsync(
      map.updateMany(async () => 2),
      { message: /must be synchronous/ },
    );
    t.is(await map.get('a'), 1);
  });

  test('with `keepExpiry`, `update` sets the expiry only of a new item', async (t, { both }) => {
    const [map] = both<number>({ ttlMs: HOUR_MS });
    const expiresMs = Date.now() + 2 * HOUR_MS;
    const keepExpiry = true;
    const increment = (later: number) =>
      map.update('a', (n = 0) => n + 1, { keepExpiry, expiresMs: expiresMs + later });
    await Promise.all(upTo(4).map(increment));
    t.like(await map.entry('a'), { value: 4, expiresMs });
    await map.update('a', () => withExpiry(0, { expiresMs: null }), { keepExpiry });
    await map.update('a', () => 1, { keepExpiry, withEntry: true });
    t.like(await map.entry('a'), { value: 1, expiresMs: null });
    await t.throwsAsync(
      map.update('a', () => 2, { keepExpiry: 1 as never }),
      invalid,
    );
  });
}
