/** Limits that exist only for clusters on threads. */
import test from 'ava';
import { string } from '../../../lib/index.ts';
import { keysOf, openThreads, outcomeOf, Verdicts } from '../../helpers/cluster/cluster-threads.ts';

const options = { nodes: 3, threads: 1, requestTimeoutMs: 30_000, steward: 'off' } as const;

test('backpressure: requests beyond clientCountMax are rejected immediately', async (t) => {
  const { cluster } = await openThreads(t, { ...options, limits: { clientCountMax: 2 } });
  const bucket = cluster.bucket('b', { codec: string });
  const outcomes = await Promise.all(keysOf('k', 4).map((key) => outcomeOf(bucket.put(key, 'v'))));
  const refused = 'RINGLET_OVERLOADED definite';
  t.deepEqual(outcomes, ['ok', 'ok', refused, refused]);
});

test('a held link drops the messages that exceed networkHeldCountMax', async (t) => {
  const { cluster } = await openThreads(t, { ...options, limits: { networkHeldCountMax: 1 } });
  const verdicts = new Verdicts();
  await cluster.network.rule('stall', { kinds: ['ReplicaPut'] }, { type: 'hold' });
  await cluster.network.observe({ kinds: ['ReplicaPut'] }, verdicts.add);
  const put = outcomeOf(cluster.bucket('b', { codec: string }).put('k', 'v', { w: 3 }));
  await verdicts.nextOf('hold');
  await verdicts.nextOf('drop');
  t.is(verdicts.all[0]?.verdict.type, 'hold');
  await cluster.close();
  await put;
});

test('the shared-memory cache serves most repeated reads, and sharedBytesMax: 0 disables it', async (t) => {
  const reads = 200;
  const askedWith = async (sharedBytesMax: number) => {
    const { cluster } = await openThreads(t, { ...options, limits: { sharedBytesMax } });
    const bucket = cluster.bucket('b', { codec: string });
    await bucket.put('k', 'v', { w: 3 });
    for (let count = 0; count < reads; count++) await bucket.get('k');
    const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
    return nodes.reduce((sum, { counters }) => sum + counters.getCount, 0);
  };
  t.is(await askedWith(0), reads);
  t.true((await askedWith(1 << 24)) < reads / 2);
});

for (const name of ['linkBacklogBytes', 'mailboxBytesMax'] as const) {
  test(`backpressure: concurrent reads all succeed although their responses exceed ${name}`, async (t) => {
    const limits = { [name]: 500_000, linkCreditBytes: 100_000, sharedBytesMax: 0 };
    const { cluster } = await openThreads(t, { ...options, limits });
    const bucket = cluster.bucket('b', { codec: string });
    const keys = keysOf('k', 60);
    const value = 'v'.repeat(100_000);
    for (const key of keys) await bucket.put(key, value);
    const found = await Promise.all(keys.map((key) => outcomeOf(bucket.get(key))));
    t.deepEqual([...new Set(found)], ['ok']);
    let count = 0;
    for await (const [, listed] of bucket.entries()) if (listed.value === value) count++;
    t.is(count, keys.length);
  });
}
