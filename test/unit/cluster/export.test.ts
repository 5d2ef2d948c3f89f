/** Exports and lists of maps: after a crash, and while nodes are down. */
import test from 'ava';
import type { ClusterEnvironment } from '../../../lib/cluster/cluster.ts';
import { type ExportOptions, exportLines } from '../../../lib/cluster/export.ts';
import { splitRecordKey } from '../../../lib/core/base/address.ts';
import { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { wrapClient } from '../../helpers/cluster/wrap-client.ts';

/** Exports as a process does that has just opened the cluster. */
async function linesOf(
  own: ClusterEnvironment,
  options: ExportOptions = {},
  hintCounts = () => [0, 0, 0],
): Promise<string[]> {
  const lines: string[] = [];
  const countHints = async () => new Map(hintCounts().map((count, at) => [`${at}`, count]));
  const environment = { ...own, items: openItems(own), countHints };
  for await (const line of exportLines(environment, options)) lines.push(line);
  return lines;
}

test('an export with r=1 reads a map while only one node is up', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const users = new ClusterMap<number>('users', {}, { ...own, items: openItems(own) });
  await cluster.settle(users.set('ann', 1));
  await cluster.runUntilQuiet();
  for (const id of ['a', 'b']) cluster.node(id).crash();
  await cluster.run(10_000);
  const lines = await cluster.settle(linesOf(own, { r: 1 }));
  t.deepEqual(lines, ['{"map":"users","key":"ann","json":1}']);
});

test('an export of all replicas fails if hinted handoff is stuck, but not if it is slow', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const stuck = () => [0, 2, 0];
  await t.throwsAsync(cluster.settle(linesOf(own, {}, stuck)), {
    code: 'RINGLET_UNAVAILABLE',
    message: /may be incomplete, because 2 hints were not delivered/,
  });
  t.deepEqual(await cluster.settle(linesOf(own, { r: 2 }, stuck)), []);
  t.deepEqual(
    await cluster.settle(linesOf(own, { maps: ['users'], onWarning: () => {} }, stuck)),
    [],
  );
  const endMs = own.time.nowMs + 15_000;
  const slow = () => [0, Math.max(0, Math.ceil((endMs - own.time.nowMs) / 5000)), 0];
  t.deepEqual(await cluster.settle(linesOf(own, {}, slow)), []);
});

/** The ways in which the next process can read the items. */
const ways: Record<string, (own: ClusterEnvironment) => Promise<unknown[]>> = {
  exported: async (own) => (await linesOf(own)).map((line) => JSON.parse(line).json),
  listed: async (own) => {
    const items = openItems(own);
    const accounts = new ClusterMap<number>('accounts', {}, { ...own, items });
    const values: number[] = [];
    for await (const value of accounts.values()) values.push(value);
    return values;
  },
};

for (const [name, look] of Object.entries(ways)) {
  test(`a transaction left half-applied by a crashed process is ${name} with all its writes`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
    const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;

    // This process writes only the intent record and the first item.
    const written: string[] = [];
    const startPut: ClusterEnvironment['client']['startPut'] = (partition, key, ...rest) => {
      if (splitRecordKey(key).kind === 'map' && written.push(key) > 1) return 0 as never;
      return own.client.startPut(partition, key, ...rest);
    };
    const client = wrapClient(own.client, { startPut });
    const items = openItems({ ...own, client });
    const accounts = new ClusterMap<number>('accounts', {}, { ...own, items });
    const pay = transact(
      items,
      [
        [accounts, 'ann'],
        [accounts, 'bob'],
      ],
      () => [1, 2],
    );
    await cluster.settle(pay);
    await cluster.run(1000);
    t.is(written.length, 2);

    t.deepEqual(await cluster.settle(look(own)), [1, 2]);
  });
}
