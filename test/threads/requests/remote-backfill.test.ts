/** Tests a backfill whose codec runs in a remote client that stops responding. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { indexesOf } from '../../../lib/maps/api/internal.ts';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import type { IndexAccess } from '../../../lib/maps/contract/store/index-access.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { connectToItems, locationOf } from '../../helpers/shared/item-connection.ts';

for (const fault of ['times out', 'disconnects']) {
  test(`a backfill neither skips an item nor fails its index if a remote codec ${fault}`, async (t) => {
    await using cluster = await Cluster.open({
      nodes: 1,
      threads: 0,
      durability: 'memory',
      requestTimeoutMs: 120_000,
    });
    const map = cluster.map('m');
    await map.set('a', { v: 1 });
    const {
      items: { indexes },
      location,
      settingsOf,
    } = handleOf(map, 'a');
    const settings = settingsOf({});
    await indexes.define('m', [{ name: 'v', fields: ['v'], codec: 'json' }], settings);

    const hosted = Promise.withResolvers<readonly number[]>();
    // The host gets a long timeout, so that only its call of the codec can time out.
    const fill: IndexAccess['fill'] = (_item, indexer) => {
      hosted.resolve(indexes.fill(location, indexer, settings));
      return hosted.promise;
    };
    const { items, port } = connectToItems({ indexes: { ...indexes, fill } });
    t.teardown(() => port.close());
    const stall = () => {
      if (fault === 'disconnects') port.close();
      return new Promise<never>(() => {});
    };
    const own = fault === 'times out' ? { ...settings, timeoutMs: 200 } : settings;
    await t.throwsAsync(items.indexes.fill(locationOf('a'), stall, own));
    await t.throwsAsync(hosted.promise);

    t.like(await indexesOf(map), [{ isWhole: false, failure: undefined }]);
    t.deepEqual(await listOf(map.keys({ index: 'v' })), ['a']);
  });
}
