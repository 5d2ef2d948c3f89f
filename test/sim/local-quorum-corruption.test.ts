/** Local quorums for a key whose replicas in the client's zone are all corrupt. */
import test from 'ava';
import { string } from '../../lib/core/base/codecs.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';

async function openWithCorruptZone(n: number) {
  const replication = { n, local: true };
  const cluster = SimulatedCluster.open({ nodes: n, zones: 3, zoneLatencyMs: 40, replication });
  const notesAt = (location: string) => cluster.bucket('notes', { codec: string, location });
  await cluster.settle(notesAt('zone-2').put('key', 'old'));
  await cluster.runUntilQuiet();
  for (const { address, rack } of cluster.world.ring.members) {
    if (rack === 'zone-1') cluster.world.disk(address).rotRecord(new Prng(1));
  }
  const finalValues = async () => {
    await cluster.runUntilQuiet();
    return (await cluster.settle(notesAt('zone-2').get('key'))).siblings;
  };
  return { cluster, notes: notesAt('zone-1'), finalValues };
}

for (const n of [3, 6]) {
  test(`local quorum with N=${n}: a delete removes the value in other zones if all local replicas are corrupt`, async (t) => {
    const { cluster, notes, finalValues } = await openWithCorruptZone(n);
    await cluster.settle(notes.delete('key'));
    t.deepEqual(await finalValues(), []);
  });

  test(`local quorum with N=${n}: a set replaces the value in other zones if all local replicas are corrupt`, async (t) => {
    const { cluster, notes, finalValues } = await openWithCorruptZone(n);
    await cluster.settle(notes.set('key', 'new'));
    t.deepEqual(await finalValues(), ['new']);
  });
}
