/** Tests `cluster.verify` on stores in which garbage collection has reached only some replicas. */
import test from 'ava';
import { type VerifyScope, verifyReplicas } from '../../../lib/cluster/verification.ts';
import { bucketPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { encodeVersionSet, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import { createMemoryImage, openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { listReplicas } from '../../../workers/thread/replica-listing.ts';
import { scopeOf } from '../../helpers/cluster/fake-stores.ts';

const NOW_MS = 1_000_000;

function recordOf(value: Uint8Array | null, expiresMs = NO_EXPIRY, actors = [1]): Uint8Array {
  const vector = actors.map((actor) => ({ actor: actor as ActorId, counter: 1 }));
  const siblings = [{ ...vector[0]!, value, expiresMs }];
  return encodeVersionSet({ lastWriterWins: false, replicationFactor: 3, vector, siblings });
}

const value = new Uint8Array(1);
const tombstone = recordOf(null);
const live = recordOf(value);
const unpruned = recordOf(value, NO_EXPIRY, [1, 2]);

const cases = [
  [
    'verify does not count a partly garbage-collected tombstone as divergence',
    [tombstone, null, tombstone],
    0,
    0,
  ],
  [
    'verify does not count a partly garbage-collected expired value as divergence',
    [recordOf(value, NOW_MS), null, null],
    0,
    0,
  ],
  [
    'verify does not count a partly pruned version vector as divergence',
    [live, unpruned, live],
    0,
    0,
  ],
  ['verify reports a replica that missed a delete as diverged', [tombstone, null, live], 1, 1],
  [
    'verify reports a missing value with an unexpired TTL as diverged',
    [recordOf(value, NOW_MS + 1), null, null],
    1,
    2,
  ],
  [
    'verify reports a missing value with an unpruned version vector as diverged',
    [unpruned, unpruned, null],
    1,
    1,
  ],
] as const;

for (const [title, records, divergedCount, missingCount] of cases) {
  test(title, async (t) => {
    const host: VerifyScope['host'] = {
      ringReports: async () => [],
      checkFiles: async () => {},
      isUp: () => true,
      async listRecords(node, space, _partitions, after) {
        const store = openMemoryStore({ incarnation: 1, image: createMemoryImage() });
        const record = records[node];
        if (record) store.put(0 as PartitionId, recordKey(bucketPrefix('b'), 'k'), record);
        return listReplicas(store, space, [0 as PartitionId], after, NOW_MS);
      },
    };
    const report = await verifyReplicas({ ...scopeOf({ records: [] }), host });
    t.like(report, { keyCount: 1, divergedCount, missingCount });
  });
}
