/** Tests which nodes a single-replica read queries. */
import test from 'ava';
import type { RequestSettings } from '../../../lib/api/client/client.ts';
import { SingleReplicaReads } from '../../../lib/api/map/single-replica-reads.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import { createRing, reviseRing } from '../../../lib/core/ring/ring.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

test('single-replica reads go to the replica nodes of the current ring', async (t) => {
  const members = equalMembers(4);
  const partitionCount = 16;
  const hashSeed = createHashSeed(1);
  const first = createRing({ members, partitionCount, replicationFactor: 3, hashSeed });
  const asked = new Set<ActorAddress>();
  const note = ({ reader }: RequestSettings) => asked.add(reader!);
  const client = {
    ring: first,
    get: async (_partition: unknown, _key: unknown, _mode: unknown, settings: RequestSettings) => {
      note(settings);
      return { record: null, preferred: members[0]!.address, isAgreed: true };
    },
    scan: async (_wanted: unknown, settings: RequestSettings) => {
      note(settings);
      return {
        page: { keys: [], partitions: [], records: [], through: null },
        direct: null,
        mustSplit: false,
        count: 0,
        coordinator: members[0]!.address,
      };
    },
  };
  const replication = defaultReplication(members.length);
  const copies = new SingleReplicaReads(client, replication, new Prng(1));
  const { get, scan } = copies.choose('oldest');
  const settings = { replication, timeoutMs: 1000, signal: null, required: [] };
  const askAll = async () => {
    asked.clear();
    for (let id = 0; id < partitionCount; id++) {
      const partition = id as PartitionId;
      const key = 'k' as RecordKey;
      await get(partition, key, 'quorum', settings);
      const range = {
        from: key,
        to: key,
        order: 'ascending',
        content: 'values',
        wallMs: 0,
      } as const;
      await scan({ partitions: [partition], ...range, countMax: 1, bytesMax: 1 }, settings);
    }
    return [...asked].sort();
  };
  const addresses = members.map(({ address }) => address);
  t.deepEqual(await askAll(), addresses);
  client.ring = reviseRing(first, members.slice(1));
  t.deepEqual(await askAll(), addresses.slice(1));
});
