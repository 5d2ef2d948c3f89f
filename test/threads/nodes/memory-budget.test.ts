/** A real cluster with a small memory budget: joins, overload, large calls and statistics. */
import test, { type ExecutionContext } from 'ava';
import { bytes, Cluster } from '../../../lib/index.ts';
import { openReplCluster } from '../../helpers/command/repl-cluster.ts';

const MIB = 2 ** 20;
/** The smallest budget for values of 1 MiB. Its request queue holds fewer than 20 of them. */
const limits = { memoryBytesMax: 99 * MIB, valueBytesMax: MIB };
const value = new Uint8Array(MIB);
const keys = Array.from({ length: 26 }, (_, index) => `key-${index}`);

async function open(t: ExecutionContext, nodes: number): Promise<Cluster> {
  const cluster = await Cluster.open({
    nodes,
    limits,
    durability: 'normal',
    requestTimeoutMs: 60_000,
  });
  t.teardown(() => cluster.close());
  return cluster;
}

test.serial('a join that exceeds the budget is rejected with the minimum', async (t) => {
  const cluster = await open(t, 4);
  t.deepEqual((await cluster.plan().join('x').preview()).problems, []);
  await t.throwsAsync(cluster.plan().join('x').join('y').commit(), {
    code: 'RINGLET_RING_CHANGE',
    message: /\(101 MiB\) for 6 nodes.* reopened with a larger `limits.memoryBytesMax`/,
  });
  t.is(cluster.nodeIds.length, 4);
});

test.serial('a burst that exceeds the budget fails with RINGLET_OVERLOADED', async (t) => {
  const bucket = (await open(t, 1)).bucket('files', { codec: bytes });
  const outcomes = await Promise.allSettled(keys.map((key) => bucket.set(key, value)));
  const codes = outcomes.map((outcome) => ('reason' in outcome ? outcome.reason.code : 'stored'));
  t.deepEqual([...new Set(codes)], ['stored', 'RINGLET_OVERLOADED']);
  await t.notThrowsAsync(bucket.set('later', value));
});

test.serial('a transaction may be larger than the request queue', async (t) => {
  const cluster = await open(t, 1);
  const map = cluster.map('files', { codec: bytes });
  await cluster.transaction(
    keys.map((key) => [map, key] as const),
    () => keys.map(() => value),
  );
  t.is(await map.count(), keys.length);
});

test.serial('a batch may be larger than the request queue', async (t) => {
  const bucket = (await open(t, 1)).bucket('files', { codec: bytes });
  const outcomes = await bucket.batch(keys.map((key) => ({ type: 'set', key, value })));
  t.deepEqual(
    outcomes.map(({ status }) => status),
    keys.map(() => 'stored'),
  );
});

test.serial('metrics and the REPL report the budget and its use', async (t) => {
  const options = {
    nodes: 3,
    threads: 1,
    durability: 'normal',
    limits,
    background: { idleMs: 1e9 },
  } as const;
  const { cluster, run } = await openReplCluster(t, options, { kind: 'map', name: 'users' });
  await cluster.map('users').set('a', 1);
  await cluster.bucket('carts').set('a', new Uint8Array(1));
  await cluster.bucket('carts').get('a');
  const metrics = await cluster.metrics();
  t.true(metrics.includes(`\nringlet_memory_budget_bytes ${limits.memoryBytesMax}\n`));
  for (const part of ['write-buffers', 'page-caches', 'read-cache', 'item-cache', 'heaps']) {
    t.regex(metrics, new RegExp(`^ringlet_memory_used_bytes\\{part="${part}"\\} [1-9]`, 'm'));
  }
  t.regex((await run('stats')).at(-1)!, /^Memory: [1-9]\d* of 99 MiB$/);
});
