/** Compares long listings that overlap each other and many writes with the state in which each of them began. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { keyAt, openTuned, readPaths, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';

const KEY_COUNT = 40;

for (const [path, tuning] of readPaths) {
  for (const isIndexed of [false, true]) {
    test(`${path}: random loops over a map ${isIndexed ? 'with' : 'without'} indexes see their first state [slow]`, async (t) => {
      const random = new Prng(seed).split(t.title);
      const { cluster, run } = openTuned({ ...tuning, pageCountMax: 3, historyBytesMax: 24_000 });
      const indexes = isIndexed ? { rank: 'rank', tags: 'tags' } : undefined;
      const map = cluster.map<object>('random', { indexes });
      const drawKey = () => keyAt(random.int(KEY_COUNT));
      const drawValue = () => ({ rank: random.int(20), tags: upTo(2).map(() => random.int(6)) });
      const drawQuery = () => ({
        ...random.pick([
          {},
          { gte: drawKey() },
          ...(isIndexed
            ? [{ index: 'rank', lt: 15 }, { index: 'tags' }, { index: 'tags', anyOf: [1, 4] }]
            : []),
        ]),
        reverse: random.chance(0.5),
        offset: random.pick([0, 0, 4]),
      });
      const open: { listing: AsyncIterator<unknown>; expected: unknown[] }[] = [];
      let completeCount = 0;
      async function step(loop: (typeof open)[number]): Promise<void> {
        const next = await loop.listing.next().catch((error) => {
          if (!isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED')) throw error;
          return null;
        });
        if (next !== null) t.deepEqual(next.value, loop.expected.shift());
        if (next?.done) completeCount++;
        if (next === null || next.done) open.splice(open.indexOf(loop), 1);
      }
      await run(async () => {
        await map.setMany(upTo(KEY_COUNT).map((at) => [keyAt(at), drawValue()]));
        while (completeCount < 12) {
          if (open.length < 4 && random.chance(0.2)) {
            const query = drawQuery();
            const expected = await listOf(map.entries({ ...query, limit: 1000 }));
            open.push({ listing: map.entries(query), expected });
            await step(open.at(-1)!);
          }
          await (random.chance(0.2) ? map.delete(drawKey()) : map.set(drawKey(), drawValue()));
          for (const loop of [...open]) if (random.chance(0.7)) await step(loop);
          if (random.chance(0.1)) await cluster.sleep(200);
        }
      });
    });
  }
}
