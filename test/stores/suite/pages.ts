/** Tests the pagination of maps, groups, indexes and job queues with cursors. */
import fc from 'fast-check';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { allPages, checkPages, pageCase } from '../../helpers/cluster/page-cases.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import '../../helpers/runner/same-cases.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { invalid, keyAt, type Suite, upTo } from './fixture.ts';

const code = 'RINGLET_CURSOR_INVALID';

export function testPages(test: Suite): void {
  test('random listings have the same items with and without pagination [slow]', async (t, stores) => {
    const { one, other, name } = stores;
    t.log(`seed ${seed}`);
    for (const [at, given] of fc.sample(pageCase, { seed, numRuns: 2 }).entries()) {
      await checkPages(t, [one, other], `${name}${at}`, given);
    }
  });

  test('an index with ties can be paginated by cursor or by an array bound', async (t, {
    both,
  }) => {
    const indexes = { list: ['status', 'createdAt', 'id'] };
    const [mine, theirs] = both<{ status: string; createdAt: number; id: string }>({ indexes });
    const ids = upTo(10).map(keyAt);
    await mine.setMany(ids.map((id, at) => [id, { status: 'open', createdAt: at >> 2, id }]));
    const query = { index: 'list', equals: 'open' };
    const pages = await allPages((cursor) => theirs.page({ ...query, limit: 5, cursor }));
    t.deepEqual(
      pages.map((page) => page.map(({ key }) => key)),
      [ids.slice(0, 5), ids.slice(5)],
    );
    t.deepEqual(await listOf(theirs.keys({ ...query, gt: [1, keyAt(5)] })), ids.slice(6));
    await t.throwsAsync(listOf(theirs.keys({ ...query, gt: [] })), invalid);
    await t.throwsAsync(listOf(theirs.keys({ ...query, gt: [1, 'a', 'b'] })), invalid);
  });

  test('a cursor of another listing, or a corrupt one, is rejected', async (t, stores) => {
    const [map] = stores.both<{ a: number; b: number }>({ indexes: { a: 'a', b: 'b' } });
    await map.setMany(['x', 'y'].map((key) => [['g', key], { a: 1, b: 1 }]));
    const listings = [
      {},
      { group: 'g' },
      { index: 'a' },
      { index: 'b' },
      { index: 'a', equals: 1 },
    ];
    for (const own of listings) {
      const cursor = (await map.page({ ...own, limit: 1 })).cursor!;
      t.like(await map.page({ ...own, cursor }), { items: [{ key: ['g', 'y'] }], cursor: null });
      for (const foreign of listings.filter((one) => one !== own)) {
        await t.throwsAsync(map.page({ ...foreign, cursor }), {
          code,
          message: /a different `index`/,
        });
      }
      await t.throwsAsync(map.page({ ...own, cursor, reverse: true }), {
        code,
        message: /direction/,
      });
      const otherMap = stores.one.map(`${stores.name}other`);
      await t.throwsAsync(otherMap.page({ cursor }), {
        code,
        message: /does not belong to the map/,
      });
      const truncated = cursor.slice(0, -4);
      await t.throwsAsync(map.page({ ...own, cursor: truncated }), { code, message: /truncated/ });
    }
    const huge = await t.throwsAsync(map.page({ cursor: 'A'.repeat(2 ** 20) }), { code });
    t.regex(huge.message, /^Invalid cursor: it has 1048576 characters.{0,200}$/);
    for (const cursor of ['', 7, ['a']])
      await t.throwsAsync(map.page({ cursor } as never), { code });
    for (const limit of [0, 1.5, 1e6]) await t.throwsAsync(map.page({ limit }), invalid);
    await t.throwsAsync(map.page({ startAfter: 'x' } as never), {
      message: /Did you mean `cursor`/,
    });
  });

  test.needing('transactions')(
    'a job whose state changes between the pages is listed once',
    async (t, { one, other, name }) => {
      const [mine, theirs] = [new JobQueue(one, name), new JobQueue(other, name)];
      const ids = upTo(9).map(keyAt);
      await Promise.all(ids.map((id) => mine.add(id, { id })));
      await mine.cancel(ids.filter((_, at) => at % 2 === 0));
      const idsIn = async (state?: 'dead' | 'waiting', between?: () => Promise<unknown>) => {
        const pages = await allPages((cursor) => theirs.page({ state, limit: 2, cursor }), between);
        return pages.flat().map(({ id }) => id);
      };
      t.deepEqual(await idsIn('dead'), [0, 2, 4, 6, 8].map(keyAt));
      t.deepEqual(await idsIn('waiting'), [1, 3, 5, 7].map(keyAt));
      let isDead = false;
      const flip = () => {
        isDead = !isDead;
        return isDead ? mine.cancel(ids) : mine.retry({ state: 'dead' });
      };
      t.deepEqual(await idsIn(undefined, flip), ids);
      const { cursor } = await mine.page({ limit: 1 });
      await t.throwsAsync(mine.page({ state: 'dead', cursor }), { code });
      await t.throwsAsync(mine.jobs.page({ cursor }), { code });
    },
  );
}
