/**
 * Tests calls that must fail: invalid network faults, too few nodes, a full disk and a closed
 * cluster. See `test/helpers/cluster/bad-input.ts`.
 */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { Cluster, RingletError, string } from '../../../lib/index.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import {
  checkRows,
  createWorld,
  openSmallCluster,
  type Row,
  refused,
  SECRET,
  wrong,
} from '../../helpers/cluster/bad-input.ts';

let cluster: Cluster;

test.before(async () => {
  cluster = await openSmallCluster();
});

test.after.always(() => cluster.close());

function badLink(title: string, message: RegExp, act: Row['act']): Row {
  return { title: `fault injection rejects ${title}`, code: 'RINGLET_FAULT_SPEC', message, act };
}

checkRows(
  () => cluster,
  [
    badLink('a loss of 1.5', /loss: got 1\.5, expected a number from 0 to 1/, ({ cluster }) =>
      cluster.network.link('a', 'b').set({ loss: 1.5 }),
    ),
    badLink('a negative latency', /latencyMs: got -1/, ({ cluster }) =>
      cluster.network.link('a', 'b').set({ latencyMs: -1 }),
    ),
    badLink('a latency of NaN', /latencyMs: got NaN/, ({ cluster }) =>
      cluster.network.setDefault({ latencyMs: Number.NaN }),
    ),
    badLink('a latency given as a string', /latencyMs: got "5"/, ({ cluster }) =>
      cluster.network.setDefault({ latencyMs: wrong('5') }),
    ),
    badLink('a misspelled setting', /Did you mean `latencyMs`/, ({ cluster }) =>
      cluster.network.link('a', 'b').set(wrong({ latency: 5 })),
    ),
    badLink('missing link settings', /got undefined, expected an object/, ({ cluster }) =>
      cluster.network.link('a', 'b').set(wrong(undefined)),
    ),
    badLink('a link to an unknown node', /has no node "z"/, ({ cluster }) =>
      cluster.network.link('a', 'z'),
    ),
    badLink('a link from a node to itself', /from a node to itself/, ({ cluster }) =>
      cluster.network.link('a', 'a').hold(),
    ),
    badLink('a partition with an unknown node', /has no node "bb"/, ({ cluster }) =>
      cluster.network.partition([['a'], ['bb']]),
    ),
    badLink('a partition with a node twice', /each node in only one group/, ({ cluster }) =>
      cluster.network.partition([['a', 'b'], ['b']]),
    ),
    badLink(
      'a partition given as a flat array of node IDs',
      /got "a", expected an array of node ids/,
      ({ cluster }) => cluster.network.partition(wrong(['a', 'b'])),
    ),
    badLink('a block without source nodes', /expected a non-empty array/, ({ cluster }) =>
      cluster.network.block([], ['a']),
    ),
    badLink('a rule with a misspelled action', /Did you mean `drop`/, ({ cluster }) =>
      cluster.network.rule('r', {}, wrong({ type: 'dorp' })),
    ),
    badLink('a rule with a misspelled message kind', /Did you mean `ReplicaPut`/, ({ cluster }) =>
      cluster.network.rule('r', { kinds: [wrong('ReplicaPot')] }, { type: 'drop' }),
    ),
    badLink('a rule with a probability of 2', /probability: got 2/, ({ cluster }) =>
      cluster.network.rule('r', {}, { type: 'drop' }, { probability: 2 }),
    ),
    badLink('a rule without a name', /id: got ""/, ({ cluster }) =>
      cluster.network.rule('', {}, { type: 'drop' }),
    ),
  ],
);

// --- Unavailable nodes ---------------------------------------------------------------------------

test.serial(
  'RINGLET_UNAVAILABLE: a request fails if too few nodes are up for its quorum',
  async (t) => {
    const { text } = createWorld(cluster, '');
    const greedy = cluster.bucket('greedy', { codec: string, replication: { n: 4, w: 4 } });
    await refused(t, {
      code: 'RINGLET_UNAVAILABLE',
      message: /\(3 of 3\), and the request needs 4 nodes/,
      act: () => greedy.put('k', SECRET),
    });

    await text.put('lonely', 'before', { w: 3 });
    await cluster.node('b').kill();
    const three = { code: 'RINGLET_UNAVAILABLE', message: /\(2 of 3\).* needs 3 / } as const;
    await refused(t, { ...three, act: () => text.put('lonely', SECRET, { w: 3 }) });
    await refused(t, { ...three, act: () => text.get('lonely', { r: 3 }) });
    await cluster.node('c').kill();
    const two = { code: 'RINGLET_UNAVAILABLE', message: /\(1 of 3\).* needs 2 / } as const;
    await refused(t, { ...two, act: () => text.put('lonely', SECRET) });
    await refused(t, { ...two, act: () => text.delete('lonely') });
    t.is((await text.get('lonely', { r: 1 })).value, 'before', 'one replica still satisfies R=1');
    await cluster.node('b').restart();
    await cluster.node('c').restart();
    t.deepEqual((await text.get('lonely', { fanout: 'all' })).siblings, ['before']);
  },
);

test('RINGLET_DISK_FULL: writes fail while all disks are full, and reads still succeed', async (t) => {
  const full = SimulatedCluster.open({ seed: 34, nodes: 3 });
  const bucket = full.bucket('b', { codec: string });
  const { context } = await full.settle(bucket.put('k', 'before', { w: 3 }));
  // An on-disk store behaves like this while its disk is full.
  const stores = [0, 1, 2].map((index) => full.world.cell(nodeAddress(index)).store);
  const puts = stores.map((store) => store.put);
  for (const store of stores) store.put = () => false;
  for (const act of [
    () => full.settle(bucket.put('k', SECRET)),
    () => full.settle(bucket.put('k', SECRET, { context: context! })),
    () => full.settle(bucket.update('k', () => SECRET)),
    () => full.settle(bucket.delete('k')),
  ]) {
    await refused(t, {
      code: 'RINGLET_DISK_FULL',
      message: /coordinator node's disk is full/,
      act,
    });
  }
  const entry = await full.settle(bucket.get('k', { fanout: 'all' }));
  t.deepEqual(entry.siblings, ['before']);
  for (const [index, store] of stores.entries()) store.put = puts[index]!;
  await full.settle(bucket.put('k', 'after', { context: entry.context }));
  t.deepEqual((await full.settle(bucket.get('k'))).siblings, ['after']);
  t.deepEqual(full.failures, []);
});

// --- Closing -------------------------------------------------------------------------------------

test.serial(
  'RINGLET_CLOSED: calls fail while the cluster is closing and after it has closed',
  async (t) => {
    const ending = await Cluster.open({ nodes: 2, threads: 1, durability: 'memory' });
    const bucket = ending.bucket('b', { codec: string });
    await bucket.put('k', 'v');
    const underWay = bucket.put('k', SECRET).then(
      () => null,
      (error: unknown) => error,
    );
    const closing = ending.close();
    const code = 'RINGLET_CLOSED';
    const requests = [
      () => bucket.get('k'),
      () => bucket.put('k', SECRET),
      () => bucket.update('k', () => SECRET),
      () => bucket.delete('k'),
      () => ending.bucket('other').get('k'),
    ];
    for (const act of requests)
      await refused(t, { code, message: /[Tt]he cluster is closed/, act });
    const error = await underWay;
    t.true(error === null || (error instanceof RingletError && !error.definite), String(error));
    await closing;
    const others = [
      () => ending.node('a').kill(),
      () => ending.node('a').restart(),
      () => ending.node('a').stats(),
      () => ending.stats(),
      () => ending.network.heal(),
      () => ending.network.counters(),
      () => ending.client(),
      () => ending.verify(),
    ];
    for (const act of [...requests, ...others]) {
      await refused(t, { code, message: /[Tt]he cluster is closed/, act });
    }
    await ending.close();
  },
);
