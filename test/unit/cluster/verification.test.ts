/** `cluster.verify`: what it counts, for nodes that hold what a test gives them. */
import test from 'ava';
import { type VerifyReport, verifyReplicas } from '../../../lib/api/cluster/verification.ts';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import {
  type FakeHost,
  PARTITION_COUNT,
  type Row,
  scopeOf,
} from '../../helpers/cluster/fake-stores.ts';

const clean: VerifyReport = {
  keyCount: 0,
  divergedCount: 0,
  missingCount: 0,
  damagedCount: 0,
  strayCount: 0,
  hintCount: 0,
  downCount: 0,
};

const full: readonly Row[] = [
  [0, 'a', 'x'],
  [0, 'b', 'y'],
  [0, 'c', 'z'],
  [4, 'd', 'w'],
];

test('equal copies at all owners are in order, whatever pages they come in', async (t) => {
  t.deepEqual(await verifyReplicas(scopeOf({ records: [full, full, full, []] })), {
    ...clean,
    keyCount: 4,
  });
  t.deepEqual(await verifyReplicas(scopeOf({ records: [] })), clean);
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
    t.deepEqual(await verifyReplicas(scopeOf(host)), { ...clean, ...expected });
  });
}

test('a node that goes down meanwhile no longer counts', async (t) => {
  const down = new Set<ActorAddress>();
  const report = await verifyReplicas(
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
  await verifyReplicas(scope, {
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
  const verifying = verifyReplicas(scopeOf({ records: [full, full, full] }), {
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
  await t.throwsAsync(verifyReplicas(scopeOf({ records: [], onList })), { code: 'RINGLET_CLOSED' });
});
