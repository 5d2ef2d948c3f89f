/**
 * Earlier releases could swap the owners of two partitions. A store may still contain a pending
 * swap, and a ring's history may list some.
 */
import test from 'ava';
import { describeRing } from '../../../lib/cluster/ring/ring-status.ts';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

/**
 * The ring of the cluster below, and one change: partitions 0 and 2 exchange their owners. Made by
 * the code that asked for exchanges.
 */
const storedRing =
  '0108019b958eaf06e28e9db70702000161000000000000f03f00010162000000000000f03f00010001000000000001000100000000000107000000000000408f4005000200020001000000010100000000';

test('a pending partition swap stored by an earlier release is applied and appears in the ring history', async (t) => {
  const replication = { n: 1, r: 1, w: 1 };
  const { cluster, world, nodes } = new VirtualFixture({
    seed: 1,
    nodes: 2,
    partitions: 8,
    replication,
  });
  t.deepEqual([...world.ring.owners], [1, 1, 0, 0, 1, 1, 0, 0]);
  for (const node of nodes) {
    const store = world.store(node);
    store.notes.put(0 as PartitionId, 'ring' as RecordKey, Buffer.from(storedRing, 'hex'));
    store.commit();
    world.crash(node);
  }
  for (const node of nodes) world.restart(node);
  await cluster.run(10_000);
  t.deepEqual([...world.ring.owners], [0, 1, 1, 0, 1, 1, 0, 0]);
  const { state: membership } = world.node(nodes[0]!).gossip.record;
  const { epoch, pending, history } = describeRing({ founders: [], nodes: [], membership });
  t.deepEqual(
    { epoch, pending, history },
    { epoch: 2, pending: [], history: [{ type: 'exchange', node: null, issuedMs: 1000 }] },
  );
});
