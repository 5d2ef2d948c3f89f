/** Tests which keys must stay available while a node is isolated (I21). */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import type { LocatedKey } from '../../lib/simulator/model-host/plan/buckets.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { isServableWithout } from '../simulator/swarm/isolated-node.ts';

/** Opens four nodes, of which the one without a replica of the key counts as isolated. */
function open() {
  const fixture = new VirtualFixture({ seed: 1, nodes: 4, replication: { n: 3, r: 2, w: 2 } });
  const { world, cluster } = fixture;
  const { replication } = cluster.config;
  const located = { ...fixture.locate('k'), bucket: { replication } } as LocatedKey;
  const replicas = fixture.replicasOf('k');
  const isolated = fixture.nodes.find((node) => !replicas.includes(node))!;
  return {
    fixture,
    corruptFirstReplica: () => world.disk(replicas[0]!).rotRecord(new Prng(1)),
    isChecked: () => isServableWithout(world, located, isolated),
  };
}

test('I21 skips a key whose only record is corrupt, until the key is overwritten', async (t) => {
  const { fixture, corruptFirstReplica, isChecked } = open();
  await fixture.putEverywhere('k', 'old');
  const { partition, key } = fixture.locate('k');
  for (const node of fixture.replicasOf('k').slice(1)) {
    const { store } = fixture.world.cell(node);
    store.remove(partition, key);
    store.commit();
  }
  corruptFirstReplica();
  t.false(isChecked());
  await fixture.putEverywhere('k', 'new');
  t.true(isChecked());
});

test('I21 checks a key with one corrupt and two intact replicas', async (t) => {
  const { fixture, corruptFirstReplica, isChecked } = open();
  await fixture.putEverywhere('k', 'value');
  corruptFirstReplica();
  t.true(isChecked());
});

test('I21 checks a key that was never written', (t) => {
  t.true(open().isChecked());
});
