/** `cluster.verify`: what it counts, for nodes that hold what a test gives them. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../../lib/base/address.ts';
import {
  type VerifyReport,
  type VerifyScope,
  verifyCopies,
} from '../../../lib/cluster/verification.ts';
import { RingletError } from '../../../lib/errors.ts';
import { PreferenceLists } from '../../../lib/ring/ring.ts';
import type { StoredCopy } from '../../../lib/runtime/host.ts';
import { recordDigest } from '../../../lib/store/digest.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';
import { bytesOf, keyOf } from '../../helpers/store/store-fixture.ts';

const PARTITION_COUNT = 8;
const NODES = [0, 1, 2, 3].map(nodeAddress);
/** The owners of partition p are the nodes p, p + 1 and p + 2, modulo 4. */
const preferenceLists = new PreferenceLists({
  epoch: 1,
  partitionCount: PARTITION_COUNT,
  replicationFactor: 3,
  members: equalMembers(NODES.length),
  owners: Uint16Array.from({ length: PARTITION_COUNT }, (_, index) => index % NODES.length),
  hashSeed: { high: 1, low: 2 },
});

const clean: VerifyReport = {
  keyCount: 0,
  divergedCount: 0,
  missingCount: 0,
  damagedCount: 0,
  strayCount: 0,
  hintCount: 0,
  downCount: 0,
};

/**
 * What a node holds: partition, key and content. `null` is a damaged record. N is 3, unless it stands
 * in front of the content with a colon.
 */
type Row = readonly [partition: number, key: string, record: string | null];

function copyOf([, text, record]: Row): StoredCopy {
  const key = keyOf(text);
  if (record === null) return { key, content: null };
  const n = /^(\d):/.exec(record)?.[1] ?? '3';
  return {
    key,
    content: { digest: recordDigest(key, bytesOf(record)), replicationFactor: Number(n) },
  };
}

interface FakeHost {
  readonly records: readonly (readonly Row[])[];
  readonly hints?: readonly (readonly Row[])[];
  /** Nodes that are down; those that are asked say so. */
  readonly down?: Set<ActorAddress>;
  readonly onList?: (node: ActorAddress, partition: number) => void;
}

/** Gives out two rows at a time. */
function scopeOf({ records, hints = [], down = new Set(), onList }: FakeHost): VerifyScope {
  const host: VerifyScope['host'] = {
    isUp: (node) => !down.has(node),
    async listRecords(node, space, partition, after) {
      onList?.(node, partition);
      if (down.has(node)) throw new RingletError('RINGLET_NODE_STOPPED', 'the node is down');
      const rows = (space === 'hints' ? hints : records)[node] ?? [];
      const found = rows
        .filter(([at, key]) => at === partition && (after === null || key > after))
        .sort(([, a], [, b]) => (a < b ? -1 : 1))
        .slice(0, 2);
      const later = rows.map(([at]) => at).filter((at) => at > partition);
      const nextPartition = later.length === 0 ? null : Math.min(...later);
      return { copies: found.map(copyOf), hasMore: found.length === 2, nextPartition } as Awaited<
        ReturnType<VerifyScope['host']['listRecords']>
      >;
    },
  };
  return { host, nodes: NODES, partitionCount: PARTITION_COUNT, preferenceLists };
}

const full: readonly Row[] = [
  [0, 'a', 'x'],
  [0, 'b', 'y'],
  [0, 'c', 'z'],
  [4, 'd', 'w'],
];

test('equal copies at all owners are in order, whatever pages they come in', async (t) => {
  t.deepEqual(await verifyCopies(scopeOf({ records: [full, full, full, []] })), {
    ...clean,
    keyCount: 4,
  });
  t.deepEqual(await verifyCopies(scopeOf({ records: [] })), clean);
});

const cases: [name: string, host: FakeHost, expected: Partial<VerifyReport>][] = [
  [
    'a copy differs',
    { records: [full, full, full.with(1, [0, 'b', 'other']), []] },
    { keyCount: 4, divergedCount: 1 },
  ],
  [
    'the first copies are missing',
    { records: [full, full.slice(1), full.slice(2), []] },
    { keyCount: 4, divergedCount: 2, missingCount: 3 },
  ],
  [
    'a copy is damaged',
    { records: [full.with(3, [4, 'd', null]), full, full, []] },
    { keyCount: 4, divergedCount: 1, damagedCount: 1 },
  ],
  [
    'all copies are damaged',
    { records: Array.from({ length: 3 }, () => [[0, 'a', null]] as const) },
    { keyCount: 1, divergedCount: 1, damagedCount: 3 },
  ],
  [
    'a node holds what is not its own',
    { records: [full, full, full, [[4, 'd', 'w']]] },
    { keyCount: 4, strayCount: 1 },
  ],
  [
    'only a node that does not own the key holds it',
    { records: [[], [], [], [[0, 'a', 'x']]] },
    { keyCount: 1, divergedCount: 1, missingCount: 3, strayCount: 1 },
  ],
  [
    'records of fewer copies',
    { records: [[[0, 'a', '2:x']], [[0, 'a', '2:x']], [[0, 'a', '2:x']]] },
    { keyCount: 1, strayCount: 1 },
  ],
  [
    'the greatest number of copies counts',
    { records: [[[0, 'a', '2:x']], [[0, 'a', '3:x']]] },
    { keyCount: 1, divergedCount: 1, missingCount: 1 },
  ],
  [
    'hints wait',
    {
      records: [full, full, full, []],
      hints: [
        [],
        [],
        [],
        [
          [0, 'a', 'x'],
          [6, 'e', 'v'],
          [6, 'f', null],
        ],
      ],
    },
    { keyCount: 4, hintCount: 3, damagedCount: 1 },
  ],
  [
    'a node that is down is left out',
    { records: [full, full, full.slice(2), []], down: new Set([nodeAddress(2)]) },
    { keyCount: 4, downCount: 1 },
  ],
];

for (const [name, host, expected] of cases) {
  test(name, async (t) => {
    t.deepEqual(await verifyCopies(scopeOf(host)), { ...clean, ...expected });
  });
}

test('a node that goes down meanwhile no longer counts', async (t) => {
  const down = new Set<ActorAddress>();
  const report = await verifyCopies(
    scopeOf({
      records: [full, full, full.slice(0, 3), []],
      down,
      onList: (node, partition) => {
        if (partition === 4) down.add(node === nodeAddress(2) ? node : nodeAddress(2));
      },
    }),
  );
  t.deepEqual(report, { ...clean, keyCount: 4, downCount: 1 });
});

test('progress reaches the end, and empty partitions are skipped', async (t) => {
  const asked = new Set<number>();
  const seen: number[] = [];
  const scope = scopeOf({
    records: [full, full, full],
    onList: (_, partition) => asked.add(partition),
  });
  await verifyCopies(scope, {
    onProgress: (doneCount, partitionCount) => {
      t.is(partitionCount, PARTITION_COUNT);
      seen.push(doneCount);
    },
  });
  t.deepEqual(seen, [1, 5, 8]);
  t.deepEqual([...asked], [0, 4]);
});

test('a signal ends it between two partitions', async (t) => {
  const controller = new AbortController();
  const seen: number[] = [];
  const verifying = verifyCopies(scopeOf({ records: [full, full, full] }), {
    signal: controller.signal,
    onProgress: (doneCount) => {
      seen.push(doneCount);
      controller.abort();
    },
  });
  await t.throwsAsync(verifying, { code: 'RINGLET_ABORTED', name: 'AbortError' });
  t.deepEqual(seen, [1]);
});

test('other errors of the host pass through', async (t) => {
  const onList = () => {
    throw new RingletError('RINGLET_CLOSED', 'the cluster is closed');
  };
  await t.throwsAsync(verifyCopies(scopeOf({ records: [], onList })), { code: 'RINGLET_CLOSED' });
});
