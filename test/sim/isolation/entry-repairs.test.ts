/** Tests that the repair of a stale index entry, which changes no item, conflicts with no transaction. */
import test from 'ava';
import { mapPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { restoreIndexEntry } from '../../../lib/maps/api/index/map-indexes.ts';
import { partsOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { encoded, locateEntries } from '../../../lib/maps/contract/format/entry-keys.ts';
import { keyAt, openTuned, rowsUpTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

for (const isFinished of [true, false]) {
  const repair = isFinished ? 'a finished repair' : 'a repair that gives up';
  test(`a query of a transaction does not conflict with ${repair} in its range`, async (t) => {
    const { numbers, rows, outside, attemptsOf, run } = openTuned();
    const { environment, format, reads } = partsOf(rows);
    const { items, ring } = environment;
    const settings = reads.settingsOf({});
    await run(async () => {
      await rows.setMany(rowsUpTo(3));
      const index = (await items.indexes.define('rows', [], settings))[0]!;
      const key = recordKey(mapPrefix('rows'), keyAt(0));
      const [entry] = locateEntries(ring, key, [index], [[encoded(1, String, 9)]], null);
      // A repair gives up if it cannot compute the entries of the item.
      const indexer = () => (isFinished ? [[encoded(0, String, 9)]] : null);
      await restoreIndexEntry(items, entry!, settings);
      const count = await attemptsOf(async (tx, attempt) => {
        if (attempt > 3) return;
        await tx.map(numbers).get('a');
        if (attempt === 1)
          await outside(() =>
            items.indexes.check(format.locate(keyAt(0)), entry!, indexer, settings),
          );
        t.deepEqual(await listOf(tx.map(rows).keys({ index: 'value', equals: 1 })), [keyAt(1)]);
        await tx.map(numbers).set('a', 1);
      });
      t.is(count, 1);
    });
  });
}
