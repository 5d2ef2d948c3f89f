/** Runs the model test of queries with tiny pages, a tiny history and expiring items. */
import test from 'ava';
import { keyAt, openTuned, readPaths, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { change, checkReads, indexes, load, type Post } from '../../stores/suite/query-model.ts';

for (const [path, tuning] of readPaths) {
  for (const pageCountMax of [1, 3, undefined]) {
    const name = `${path}, ${pageCountMax ? `pages of ${pageCountMax}` : 'normal pages'}`;

    test(`${name}: queries in snapshots and transactions agree with a model [slow]`, async (t) => {
      const { cluster, texts, outside, attemptsOf, run } = openTuned({
        ...tuning,
        pageCountMax,
        historyBytesMax: 400_000,
      });
      const posts = cluster.map<Post>('posts', { indexes });
      /** Overflows the history, which then compacts the writes of the posts. */
      const flood = async () => {
        for (const length of [120_000, 0])
          await texts.setMany(upTo(4).map((at) => [keyAt(at), 'x'.repeat(length)]));
      };
      await run(async () => {
        const { random, model } = await load(t, posts, name);
        /** Gives some items a TTL, and returns the model from before their expiry. */
        const expireSome = async () => {
          const before = new Map(model);
          for (const [key, post] of random.shuffle([...model]).slice(0, 5)) {
            await posts.set(key, post, { ttlMs: 1000 });
            model.delete(key);
          }
          return before;
        };
        const inSnapshot = await expireSome();
        await cluster.snapshot(async (view) => {
          await cluster.sleep(1100);
          for (const _ of upTo(2)) {
            await change(t, random, posts, model);
            await flood();
            await checkReads(t, random, posts, model);
            for (const _ of upTo(2)) await checkReads(t, random, view.map(posts), inSnapshot);
          }
        });
        const inFirstAttempt = await expireSome();
        const count = await attemptsOf(async (tx, attempt) => {
          const own = attempt === 1 ? inFirstAttempt : model;
          await cluster.sleep(1100);
          t.is(await tx.map(posts).count(), own.size);
          if (attempt === 1) await outside(() => change(t, random, posts, model).then(flood));
          for (const _ of upTo(2)) {
            await change(t, random, tx.map(posts), own);
            for (const _ of upTo(2)) await checkReads(t, random, tx.map(posts), own);
          }
        });
        t.is(count, 2);
        t.deepEqual(Object.fromEntries(await listOf(posts.entries())), Object.fromEntries(model));
      });
    });
  }
}
