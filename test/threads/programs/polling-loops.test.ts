/** A loop that polls or retries an administrative call lets timers run. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { starving } from '../../stores/suite/event-loop.ts';

test('no loop of administrative calls starves a timer', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  const empty = temporaryFolder(t);
  const calls = {
    open: () => Cluster.open({ nodes: -1 }),
    listBackups: () => Cluster.listBackups(empty),
    restore: () => Cluster.restore(empty, empty),
    backup: () => cluster.backup(''),
    import: () => cluster.import([]),
    slowDisk: () => cluster.node('a').slowDisk(-1),
    block: () => cluster.network.block(['a'], ['unknown']),
  };
  t.deepEqual(await starving(calls), []);
});
