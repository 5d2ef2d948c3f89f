/**
 * A fake host with four nodes whose records a test supplies, for tests of `cluster.verify` and
 * `cluster.repair`.
 */

import type { VerifyScope } from '../../../lib/cluster/verification.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
} from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { PreferenceLists } from '../../../lib/core/ring/preference-lists.ts';
import type { ListedSpace, StoredReplica } from '../../../lib/core/runtime/host.ts';
import { recordDigest } from '../../../lib/core/store/digest.ts';
import { equalMembers } from '../protocol/ring-members.ts';
import { bytesOf, keyOf } from '../store/store-fixture.ts';

export const PARTITION_COUNT = 8;
const NODES = [0, 1, 2, 3].map(nodeAddress);
/** The replica nodes of partition p are p, p + 1 and p + 2, modulo 4. */
const preferenceLists = new PreferenceLists({
  epoch: 1,
  partitionCount: PARTITION_COUNT,
  replicationFactor: 3,
  members: equalMembers(NODES.length),
  owners: Uint16Array.from({ length: PARTITION_COUNT }, (_, index) => index % NODES.length),
  hashSeed: { high: 1, low: 2 },
});

/**
 * A stored record: its partition, key and content, which is `null` if the record is corrupt. The
 * replication factor is 3 unless the content has a prefix such as `2:`.
 */
export type Row = readonly [partition: number, key: string, record: string | null];

function copyOf([id, text, record]: Row): StoredReplica {
  const partition = id as PartitionId;
  const key = keyOf(text);
  if (record === null) return { partition, key, content: null };
  const n = /^(\d):/.exec(record)?.[1] ?? '3';
  return {
    partition,
    key,
    content: { digest: recordDigest(key, bytesOf(record)), replicationFactor: Number(n) },
  };
}

export interface FakeHost {
  readonly records: readonly (readonly Row[])[];
  readonly hints?: readonly (readonly Row[])[];
  /** The nodes that are down. Listing their records throws `RINGLET_NODE_STOPPED`. */
  readonly down?: Set<ActorAddress>;
  readonly onList?: (node: ActorAddress, space: ListedSpace, after: string | null) => void;
}

/** Creates a scope whose host lists the given records in pages of two. */
export function scopeOf({ records, hints = [], down = new Set(), onList }: FakeHost): VerifyScope {
  const host: VerifyScope['host'] = {
    ringReports: async () => [],
    checkFiles: async () => {},
    isUp: (node) => !down.has(node),
    async listRecords(node, space, partitions, after) {
      onList?.(node, space, after);
      if (down.has(node)) throw new RingletError('RINGLET_NODE_STOPPED', 'the node is down');
      const rows = (space === 'hints' ? hints : records)[node] ?? [];
      const rest = rows
        .map(copyOf)
        .filter(({ partition }) => partitions?.includes(partition) ?? true)
        .filter(({ key }) => after === null || key > after)
        .sort((a, b) => (a.key < b.key ? -1 : 1));
      const through = rest[1]?.key ?? null;
      const later = rows
        .map(([at]) => at)
        .filter((at) => space === 'hints' && at > partitions![0]!);
      return {
        copies: rest.filter(({ key }) => through === null || key <= through),
        through,
        nextPartition: later.length === 0 ? null : (Math.min(...later) as PartitionId),
        recordCount: after === null ? rows.length : 0,
      };
    },
  };
  return { host, nodes: NODES, partitionCount: PARTITION_COUNT, preferenceLists };
}
