/** Tests what `cluster.verify` reports, using fake nodes with given records. */
import test from 'ava';
import { type VerifyReport, verifyReplicas } from '../../../lib/cluster/verification.ts';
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

test('verify reports no problems if all replicas are equal', async (t) => {
  t.deepEqual(await verifyReplicas(scopeOf({ records: [full, full, full, []] })), {
    ...clean,
    keyCount: 4,
  });
  t.deepEqual(await verifyReplicas(scopeOf({ records: [] })), clean);
});

const cases: [name: string, host: FakeHost, expected: Partial<VerifyReport>][] = [
  [
    'verify counts a key with a different replica as diverged',
    { records: [full, full, full.with(1, [0, 'b', 'other']), []] },
    { keyCount: 4, divergedCount: 1 },
  ],
  [
    'verify counts missing replicas at the start of a partition',
    { records: [full, full.slice(1), full.slice(2), []] },
    { keyCount: 4, divergedCount: 2, missingCount: 3 },
  ],
  [
    'verify counts a corrupt replica',
    { records: [full.with(3, [4, 'd', null]), full, full, []] },
    { keyCount: 4, divergedCount: 1, damagedCount: 1 },
  ],
  [
    'verify counts a key whose replicas are all corrupt',
    { records: Array.from({ length: 3 }, () => [[0, 'a', null]] as const) },
    { keyCount: 1, divergedCount: 1, damagedCount: 3 },
  ],
  [
    'verify counts a record on a non-replica node as stray',
    { records: [full, full, full, [[4, 'd', 'w']]] },
    { keyCount: 4, strayCount: 1 },
  ],
  [
    'verify reports three missing replicas for a key that exists only on a non-replica node',
    { records: [[], [], [], [[0, 'a', 'x']]] },
    { keyCount: 1, divergedCount: 1, missingCount: 3, strayCount: 1 },
  ],
  [
    'verify counts the third replica of an N=2 record as stray',
    { records: [[[0, 'a', '2:x']], [[0, 'a', '2:x']], [[0, 'a', '2:x']]] },
    { keyCount: 1, strayCount: 1 },
  ],
  [
    'verify uses the highest N if replicas disagree on the replication factor',
    { records: [[[0, 'a', '2:x']], [[0, 'a', '3:x']]] },
    { keyCount: 1, divergedCount: 1, missingCount: 1 },
  ],
  [
    'verify counts undelivered and corrupt hints',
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
    'verify skips a node that is down and reports it',
    { records: [full, full, full.slice(2), []], down: new Set([nodeAddress(2)]) },
    { keyCount: 4, downCount: 1 },
  ],
];

for (const [name, host, expected] of cases) {
  test(name, async (t) => {
    t.deepEqual(await verifyReplicas(scopeOf(host)), { ...clean, ...expected });
  });
}

test('verify skips a node that goes down during the run', async (t) => {
  const down = new Set<ActorAddress>();
  const report = await verifyReplicas(
    scopeOf({
      records: [full, full, full.slice(0, 3), []],
      down,
      onList: (_node, _space, after) => {
        if (after !== null) down.add(nodeAddress(2));
      },
    }),
  );
  t.deepEqual(report, { ...clean, keyCount: 4, downCount: 1 });
});

test('verify lists each store once and reports its progress', async (t) => {
  let passCount = 0;
  const seen: number[] = [];
  const scope = scopeOf({
    records: [full, full, full],
    onList: (_, space, after) => {
      if (space === 'records' && after === null) passCount++;
    },
  });
  await verifyReplicas(scope, {
    onProgress: (doneCount, partitionCount) => {
      t.is(partitionCount, PARTITION_COUNT);
      seen.push(doneCount);
    },
  });
  t.deepEqual(seen, [4, 8]);
  t.is(passCount, 4);
});

test('verify stops between pages when it is aborted', async (t) => {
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
  t.deepEqual(seen, [4]);
});

test('verify propagates unexpected host errors', async (t) => {
  const onList = () => {
    throw new RingletError('RINGLET_CLOSED', 'the cluster is closed');
  };
  await t.throwsAsync(verifyReplicas(scopeOf({ records: [], onList })), { code: 'RINGLET_CLOSED' });
});
