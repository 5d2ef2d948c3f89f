/** `cluster.repair`: which partitions it asks for, what it counts, and what it skips. */
import test from 'ava';
import type { ClientRepair, ClientRepairResult } from '../../../lib/client/client.ts';
import {
  type RepairOptions,
  type RepairProgress,
  repairPartitions,
} from '../../../lib/cluster/repair.ts';
import {
  type ActorAddress,
  INTENT_PREFIX,
  nodeAddress,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { type ErrorCode, RingletError } from '../../../lib/core/errors.ts';
import { type FakeHost, type Row, scopeOf } from '../../helpers/cluster/fake-stores.ts';

const config = {
  partitions: 8,
  requestTimeoutMs: 700,
  replication: { n: 3, r: 2, w: 2, pr: 0, pw: 0, strict: false },
};

const done = {
  comparedCount: 5,
  sentCount: 2,
  receivedCount: 1,
  damagedKeys: [],
  status: 'done',
} as const;

const undamaged = { damagedKeys: [], damagedItems: [], damagedTransactionCount: 0 };

/** Creates a fake client that returns scripted responses and records its requests. */
function createClient(
  answer: (partition: number) => Omit<ClientRepairResult, 'outcomes'> | ErrorCode,
  stores: FakeHost = { records: [] },
) {
  const requests: ClientRepair[] = [];
  const repair = async (request: ClientRepair): Promise<ClientRepairResult> => {
    requests.push(request);
    const results = request.partitions.map((partition) => {
      const result = answer(partition);
      if (typeof result === 'string') throw new RingletError(result, 'repair');
      return result;
    });
    return {
      status: results[0]!.status,
      outcomes: results.flatMap(({ status }) => (status === 'overloaded' ? [] : [status])),
      comparedCount: done.comparedCount * results.length,
      sentCount: done.sentCount * results.length,
      receivedCount: done.receivedCount * results.length,
      damagedKeys: results.flatMap(({ damagedKeys }) => damagedKeys),
    };
  };
  const time = {
    nowMs: 0,
    sleep: async (durationMs: number) => {
      time.nowMs += durationMs;
    },
  };
  const verifyScope = scopeOf(stores);
  const client = { repair, outageCount: 0, changedLinks: null };
  return { client, nodeStats: async () => [], time, verifyScope, config, requests };
}

test('repair sends one request to each first replica node, and reports progress and totals', async (t) => {
  const environment = createClient(() => done);
  const progress: RepairProgress[] = [];
  const result = await repairPartitions(environment, {
    onProgress: (each) => progress.push(each),
  });
  const counts = { comparedCount: 40, sentCount: 16, receivedCount: 8 };
  t.deepEqual(result, { ...counts, ...undamaged, isComplete: true });
  t.deepEqual(
    environment.requests.map(({ partitions }) => partitions.join()),
    ['0,4', '1,5', '2,6', '3,7'],
  );
  t.like(environment.requests[0], {
    prefix: '',
    isThorough: true,
    replicationFactor: 3,
    timeoutMs: 2 * 700,
    signal: null,
  });
  t.is(progress.length, 8);
  t.deepEqual(progress[1], {
    partition: 4,
    doneCount: 2,
    totalCount: 8,
    comparedCount: 10,
    sentCount: 4,
    receivedCount: 2,
  });
});

test('repair can be limited to one map, but not to both a map and a bucket', async (t) => {
  const environment = createClient(() => done);
  await repairPartitions(environment, { partition: 7, map: 'users' });
  t.is(environment.requests[0]!.prefix, 'Eusers');
  const both = repairPartitions(environment, { bucket: 'carts', map: 'users' });
  await t.throwsAsync(both, {
    code: 'RINGLET_OPTION_INVALID',
    message: /`bucket` and `map` cannot be used together/,
  });
});

test('repair honors its partition, bucket, timeoutMs and signal options', async (t) => {
  const environment = createClient(() => done);
  const { signal } = new AbortController();
  await repairPartitions(environment, { partition: 7, bucket: 'carts', timeoutMs: 9, signal });
  t.deepEqual(environment.requests as unknown, [
    {
      partitions: [7],
      prefix: '\x05carts',
      isThorough: true,
      replicationFactor: 3,
      timeoutMs: 9,
      signal,
    },
  ]);
});

test('repair lists the keys that have no intact replica', async (t) => {
  const damagedKeys = [
    ...['\x05cartsk1', '\x01bk2'],
    ...['Fordersa\0\xffb', 'Fordersann\0\x01\0'],
    `${INTENT_PREFIX}1a`,
  ] as RecordKey[];
  const environment = createClient((partition) =>
    partition === 2 ? { ...done, status: 'partial', damagedKeys } : done,
  );
  const result = await repairPartitions(environment, {});
  t.deepEqual(result.damagedKeys, [
    { bucket: 'carts', key: 'k1' },
    { bucket: 'b', key: 'k2' },
  ]);
  t.deepEqual(result.damagedItems, [
    { map: 'orders', key: 'a\0b' },
    { map: 'orders', key: ['ann', '\0'] },
  ]);
  t.is(result.damagedTransactionCount, 1);
  t.false(result.isComplete);
});

test('repair skips unreachable partitions and reports an incomplete result', async (t) => {
  for (const code of [
    'RINGLET_UNAVAILABLE',
    'RINGLET_TIMEOUT',
    'RINGLET_NODE_STOPPED',
    'RINGLET_OVERLOADED',
  ] as const) {
    const environment = createClient((partition) => (partition === 2 ? code : done));
    const result = await repairPartitions(environment, {});
    const counts = { comparedCount: 30, sentCount: 12, receivedCount: 6 };
    t.deepEqual(result, { ...counts, ...undamaged, isComplete: false });
  }
  for (const status of ['partial', 'overloaded'] as const) {
    const { isComplete } = await repairPartitions(
      createClient(() => ({ ...done, status })),
      {},
    );
    t.false(isComplete);
  }
});

test('repair requests a partition again if its group reached a node that does not store it', async (t) => {
  const environment = createClient(() => done);
  const { repair } = environment.client;
  environment.client.repair = async (request) => ({
    ...(await repair(request)),
    outcomes: request.partitions.map((_, index) => (index === 0 ? 'done' : 'misrouted')),
  });
  const reported: number[] = [];
  const result = await repairPartitions(environment, {
    onProgress: ({ partition }) => reported.push(partition),
  });
  t.true(result.isComplete);
  t.deepEqual(reported, [0, 1, 2, 3, 4, 5, 6, 7]);
});

test('repair stops when it is aborted or the cluster closes', async (t) => {
  for (const code of ['RINGLET_ABORTED', 'RINGLET_CLOSED', 'RINGLET_INTERRUPTED'] as const) {
    const environment = createClient((partition) => (partition === 2 ? code : done));
    await t.throwsAsync(repairPartitions(environment, {}), { code });
    t.is(environment.requests.length, 3);
  }
});

test('an exception from `onProgress` stops a repair and propagates', async (t) => {
  const environment = createClient(() => done);
  const onProgress = () => {
    throw new RangeError('enough');
  };
  const repair = repairPartitions(environment, { onProgress });
  await t.throwsAsync(repair, { instanceOf: RangeError });
  t.is(environment.requests.length, 1);
});

/** Nodes 0, 1 and 2 are the replica nodes of partition 0. */
const row: Row = [0, '\x01bk', 'x'];

test('a partition is repaired again if a node loses its store later in the repair', async (t) => {
  const records = [[row], [row], [row], []];
  const environment = createClient(
    (partition) => {
      if (partition === 0) records[1] = [row];
      if (partition === 5) {
        records[1] = [];
        environment.client.outageCount++;
      }
      return done;
    },
    { records },
  );
  t.true((await repairPartitions(environment, {})).isComplete);
  t.deepEqual(records, [[row], [row], [row], []]);
  t.is(environment.requests.length, 5);
});

const problems: Record<string, FakeHost> = {
  'a missing replica': { records: [[row], [], [row]] },
  'a different replica': { records: [[row], [[0, row[1], 'y']], [row]] },
  'a corrupt replica': { records: [[row], [[0, row[1], null]], [row]] },
  'a stray record': { records: [[row], [row], [row], [row]] },
  'an undelivered hint': { records: [], hints: [[], [], [], [row]] },
};

for (const [name, stores] of Object.entries(problems)) {
  test(`${name} makes a repair of its key incomplete, whatever the nodes report`, async (t) => {
    const isComplete = async (options: RepairOptions) =>
      (
        await repairPartitions(
          createClient(() => done, stores),
          options,
        )
      ).isComplete;
    for (const options of [{}, { bucket: 'b' }, { partition: 0 }])
      t.false(await isComplete(options));
    for (const options of [{ bucket: 'a' }, { bucket: 'c' }, { partition: 1 }])
      t.true(await isComplete(options));
  });
}

test('a repair is incomplete if a node stops during its final verification', async (t) => {
  const down = new Set<ActorAddress>();
  const onList = (node: ActorAddress, space: string) => {
    if (node === nodeAddress(1) && space === 'records') down.add(node);
  };
  const environment = createClient(() => done, { records: [], down, onList });
  t.false((await repairPartitions(environment, {})).isComplete);
});

test('a repair gives up on a node that keeps restarting', async (t) => {
  const onList = () => environment.client.outageCount++;
  const environment: ReturnType<typeof createClient> = createClient(() => done, {
    records: [],
    onList,
  });
  t.false((await repairPartitions(environment, {})).isComplete);
});

test('a repair waits for hinted handoff, and then replicates the delivered write', async (t) => {
  const records: Row[][] = [[], [], []];
  const hints = [[], [], [], [row]];
  const environment = createClient(
    () => {
      records.fill(records[0]!);
      return done;
    },
    { records, hints },
  );
  environment.time.sleep = async () => {
    records[0] = hints.pop()!;
  };
  t.true((await repairPartitions(environment, {})).isComplete);
  t.deepEqual(records, [[row], [row], [row]]);
});

test('a key that is written all the time does not make a repair incomplete', async (t) => {
  const records = [[row], [row], [row]];
  let writeCount = 0;
  const onList = () => {
    records[0] = [[0, row[1], `value ${writeCount++}`]];
  };
  t.true(
    (
      await repairPartitions(
        createClient(() => done, { records, onList }),
        {},
      )
    ).isComplete,
  );
});
