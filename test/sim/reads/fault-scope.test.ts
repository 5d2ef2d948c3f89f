/** Tests that a fault sends only the reads of the partitions that it affects to coordinators. */
import test from 'ava';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { a, b } from '../../helpers/cluster/on-disks.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { requestedKeys } from '../../helpers/cluster/read-traffic.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { rotRecord } from '../../helpers/store/rot-record.ts';

const keys = keysUpTo(60);
const [first] = keys as [string];

type IsAffected = (partition: PartitionId) => boolean;

/** A scan reads all partitions with the same replica nodes together. */
function sharesReplicasWithFirst(fixture: ReadFixture): IsAffected {
  const replicas = fixture.replicasOf(first);
  return (id) => fixture.world.preferenceLists.of(id, 3).every((node) => replicas.includes(node));
}

const faults: Record<string, (fixture: ReadFixture) => Promise<IsAffected>> = {
  'a slow link': async ({ cluster, world }) => {
    await cluster.network.link('a', 'b').set({ latencyMs: 5 });
    return (id) => [a, b].every((node) => world.preferenceLists.of(id, 3).includes(node));
  },
  'a hint': async (fixture) => {
    fixture.world.crash(fixture.replicasOf(first)[0]!);
    await fixture.cluster.run(200);
    // The client caches a plan that predates the hint.
    await fixture.settle(fixture.bucket.getMany(keys));
    await fixture.replicate([fixture.bucket.set(first, first)]);
    return sharesReplicasWithFirst(fixture);
  },
  'a corrupt record': async (fixture) => {
    const { partition, key } = fixture.locate(first);
    // The node must be one that the previous read has asked for this partition.
    const { target } = fixture.sent.find(
      ({ message }) =>
        message.kind === MessageKind.NodeRead &&
        (message.range?.partitions.includes(partition) ?? requestedKeys(message).includes(key)),
    )!;
    rotRecord(fixture.world.disk(target), partition, key);
    // A store notices a corrupt value only when it reads that value.
    fixture.world.store(target).get(partition, key);
    return sharesReplicasWithFirst(fixture);
  },
};

const reads: Record<string, (fixture: ReadFixture) => Promise<unknown[]>> = {
  getMany: async ({ bucket }) => (await bucket.getMany(keys)).map(({ value }) => value),
  page: async ({ bucket }) =>
    (await listOf(bucket.entries({ limit: 128 }))).map(([, { value }]) => value),
};

for (const [fault, inject] of Object.entries(faults)) {
  for (const [name, read] of Object.entries(reads)) {
    test(`${name}: ${fault} affects only its own partitions, until it is healed`, async (t) => {
      const fixture = await ReadFixture.open({ nodes: 5, partitions: 32 });
      await fixture.fill(keys);
      const coordinatedPartitions = async () => {
        const { result, requests, peerRequests } = await fixture.measure(() => read(fixture));
        t.deepEqual(result, keys);
        return [...requests, ...peerRequests].flatMap(({ message }) => {
          if (message.kind === MessageKind.ReplicaScan) return message.wanted.partitions;
          return message.kind === MessageKind.ClientGet ? [message.partition] : [];
        });
      };
      t.deepEqual(await coordinatedPartitions(), []);
      const isAffected = await inject(fixture);
      const partitions = await coordinatedPartitions();
      // A scan never reads fallback nodes, so it may ignore their hints.
      if (name !== 'page' || fault !== 'a hint') t.not(partitions.length, 0);
      t.deepEqual(partitions.filter(isAffected), partitions);
      const { cluster, world, nodes } = fixture;
      world.heal();
      for (const node of nodes) if (!world.isUp(node)) world.restart(node);
      await cluster.run(2000);
      await fixture.settle(cluster.repair());
      t.deepEqual(await coordinatedPartitions(), []);
    });
  }
}
