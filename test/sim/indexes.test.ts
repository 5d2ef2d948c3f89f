/**
 * Tests map indexes in virtual time. `test/simulator/bulk/range-workload.ts` checks them under faults.
 */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import type { ClusterMap } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { seed as firstSeed } from '../helpers/runner/seed.ts';

interface Job {
  readonly state: string;
  readonly owner?: { readonly id: number };
  readonly tags?: readonly string[];
}

const indexes = { state: 'state', owner: ['owner.id', 'state'], tag: 'tags' };

function open(seed = 3) {
  return SimulatedCluster.open({ seed, nodes: 5, partitions: 16, links: { latencyMs: 1 } });
}

test('an index that is built during concurrent writes contains every item [slow]', async (t) => {
  for (let seed = firstSeed; seed < firstSeed + 8; seed++) {
    const cluster = open(seed);
    const random = new Prng(seed);
    const plain = cluster.map<{ v: number }>('m');
    const change = async () => {
      for (let count = 0; count < 50; count++) {
        const key = `k${random.int(60)}`;
        const v = random.int(4);
        const kind = random.pick(['set', 'set', 'end', 'update', 'delete', 'both'] as const);
        if (kind === 'set') await plain.set(key, { v });
        else if (kind === 'end') await plain.set(key, { v }, { ttlMs: 1 + random.int(100) });
        else if (kind === 'update') await plain.update(key, (old) => ({ v: (old?.v ?? 0) + 1 }));
        else if (kind === 'delete') await plain.delete(key);
        else
          await cluster.transaction(
            [
              [plain, key],
              [plain, 'both'],
            ],
            () => [{ v }, { v }],
          );
      }
    };
    const writers = Promise.all(Array.from({ length: 6 }, change));
    await cluster.run(random.int(200));
    const map = cluster.map<{ v: number }>('m', { indexes: { v: 'v' } });
    await cluster.settle(writers);
    await cluster.run(200);
    const expected: string[] = [];
    const list = async () => {
      for await (const [key, { v }] of map.entries()) expected.push(`${v} ${key}`);
    };
    await cluster.settle(list());
    const found: string[] = [];
    const query = async () => {
      for await (const [key, { v }] of map.entries({ index: 'v' })) found.push(`${v} ${key}`);
    };
    await cluster.settle(query());
    t.deepEqual(found, expected.sort(), `seed ${seed}`);
  }
});

/** Lets some milliseconds pass. */
async function wait(map: ClusterMap<Job>): Promise<void> {
  for (let count = 0; count < 5; count++) await map.get('a');
}

test('a query that waits for an index backfill honors its own abort signal and timeout', async (t) => {
  const cluster = open();
  const map = cluster.map<Job>('jobs');
  const entries = Array.from(
    { length: 400 },
    (_, index) => [`k${index}`, { state: 'open' }] as const,
  );
  await cluster.settle(map.setMany(entries));
  const ask = async () => {
    const signal = new AbortController();
    const own = cluster.map<Job>('jobs', { indexes });
    const query = { index: 'state' } as const;
    const answers = [
      own.count({ ...query, signal: signal.signal }),
      own.count({ ...query, timeoutMs: 3 }),
      own.count(query),
    ].map((answer) => answer.catch(({ code }) => code));
    await wait(map);
    signal.abort();
    return Promise.all(answers);
  };
  t.deepEqual(await cluster.settle(ask()), ['RINGLET_ABORTED', 'RINGLET_TIMEOUT', 400]);
});
