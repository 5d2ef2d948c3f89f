/** Tests that the pagination cursors of earlier releases continue their listings. */
import test from 'ava';
import type { Page } from '../../../lib/index.ts';
import { ReadFixture, readPaths } from '../../helpers/cluster/read-fixture.ts';

/** The cursors that release f83eb8b5 returned after two items, in ascending and descending order. */
const listings = [
  ['bucket', {}, 'ASyHl44K8on2d316iiE', 'AiyHl44K8on2ecq5sWs'],
  ['map', {}, 'AYLGFB6jxzEqZwABd9gvFJs', 'AoLGFB6jxzEqZwABecMU3ak'],
  ['map', { group: 'g' }, 'AYLGFB43drf7dyjkFV0', 'AoLGFB43drf7eRwswHk'],
  [
    'map',
    { index: 'rank' },
    'AYLGFB7ckhl0BL_wAP8A_wD_AP8A_wD_AAFnAAF3lkxgtg',
    'AoLGFB7ckhl0BMAIAP8A_wD_AP8A_wD_AAFnAAF58etHGQ',
  ],
] as const;

for (const [path, options] of readPaths) {
  test(`${path} pages continue from the cursors of an earlier release`, async (t) => {
    const fixture = await ReadFixture.open(options);
    const keys = [...'vwxyz'];
    const map = fixture.cluster.map('m', { indexes: { rank: 'rank' } });
    await fixture.fill(keys);
    await fixture.replicate(keys.map((key, rank) => map.set(['g', key], { rank })));
    for (const [kind, query, ascending, descending] of listings) {
      const keysAfter = async (cursor: string, reverse: boolean) => {
        const page = (kind === 'map' ? map : fixture.bucket).page({ ...query, cursor, reverse });
        const { items } = await fixture.settle<Page<{ key: unknown }>>(page);
        return items.map(({ key }) => String(key).at(-1)).join('');
      };
      t.is(await keysAfter(ascending, false), 'xyz');
      t.is(await keysAfter(descending, true), 'xwv');
    }
  });
}
