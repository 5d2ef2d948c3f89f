/** Tests that a turn at a hot key delays other transactions only briefly. */
import type { Transaction } from '../../../lib/index.ts';
import { pipelineTest, WRITE_MS } from './fixture.ts';

for (const [name, delayMs, outcome] of [
  ['a slow callback', 2000, 4],
  ['a client that never responds', 3_000_000, 'failed'],
] as const) {
  pipelineTest(
    `${name} loses its turn`,
    async (t, { cluster, inOrder, increment, increments, time }) => {
      const others = async () => {
        const startMs = time.nowMs;
        const values = await Promise.all(increments(3));
        t.true(time.nowMs - startMs < 4 * WRITE_MS);
        return values.sort();
      };
      t.deepEqual(await inOrder(() => increment('a', () => cluster.sleep(delayMs)), others), [
        outcome,
        [1, 2, 3],
      ]);
    },
  );
}

pipelineTest(
  'transactions that take hot keys in opposite orders do not deadlock',
  async (t, { cluster, increment, numbers, time }) => {
    const both = (first: string, second: string) =>
      increment(first, async (tx) => {
        await cluster.sleep(5);
        await tx.map(numbers).update(second, (value) => value! + 1);
      });
    const startMs = time.nowMs;
    await Promise.all([both('a', 'b'), both('b', 'a')]);
    t.true(time.nowMs - startMs < 6 * WRITE_MS);
    t.deepEqual(await numbers.getMany(['a', 'b']), [2, 2]);
  },
);

pipelineTest(
  'a read-only transaction does not queue',
  async (t, { cluster, inOrder, increment, numbers, time }) => {
    const get = (tx: Transaction) => tx.map(numbers).get('a');
    const reader = async () => {
      const startMs = time.nowMs;
      const value = await cluster.transaction(get);
      t.true(time.nowMs - startMs < 10);
      return value;
    };
    const writer = () => increment('a', () => cluster.sleep(15));
    t.deepEqual(await inOrder(writer, writer, writer, reader), [1, 2, 3, 0]);
  },
);
