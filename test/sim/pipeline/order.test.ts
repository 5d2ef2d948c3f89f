/** Tests that conflicting changes commit in the order of their staging, or together, in bounded memory. */
import test from 'ava';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { REMOVAL } from '../../../lib/maps/contract/store/item-change.ts';
import type { ChangeRequest } from '../../../lib/maps/sequencer/pipeline/change-request.ts';
import { BATCH_CHANGE_COUNT_MAX } from '../../../lib/maps/sequencer/pipeline/pipeline.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { openPipeline, outcomesOf, pipelineTest, WRITE_MS } from './fixture.ts';

pipelineTest(
  'dependent transactions share commits, and each runs once',
  async (t, { increments, numbers, seen, sent }) => {
    t.deepEqual(await Promise.all(increments(20)), upTo(21).slice(1));
    t.deepEqual(seen, upTo(20));
    t.true(sent.length <= 2, sent.join());
    t.is(await numbers.get('a'), 20);
  },
);

pipelineTest(
  'a batch has one intent, and writes each item once',
  async (t, { cluster, inOrder, increment, numbers, sent }) => {
    const copy = () => increment('a', (tx, value) => tx.map(numbers).set('c', value));
    t.deepEqual(await inOrder(increment, copy, copy, copy), [1, 2, 3, 4]);
    t.deepEqual(sent, ['a', 'intent']);
    await cluster.sleep(WRITE_MS);
    t.deepEqual(sent, ['a', 'intent', 'a', 'c']);
    t.deepEqual(await numbers.getMany(['a', 'c']), [4, 4]);
  },
);

for (const read of ['key', 'range'] as const) {
  pipelineTest(
    `a write follows a staged transaction that has read its ${read}`,
    async (t, { cluster, inOrder, increment, numbers, texts }) => {
      const reader = () =>
        increment('a', (tx) =>
          read === 'key' ? tx.map(texts).get('new') : listOf(tx.map(texts).keys()),
        );
      const writer = async () => {
        await texts.set('new', 'text');
        return cluster.snapshot((view) => view.map(numbers).get('a'));
      };
      t.deepEqual(await inOrder(increment, reader, writer), [1, 2, 2]);
    },
  );
}

pipelineTest(
  'a transaction does not move to staged writes that contradict its reads',
  async (t, { cluster, inTransaction, inOrder, increment, numbers }) => {
    const reader = () =>
      inTransaction(async (tx) => {
        const copy = await tx.map(numbers).get('c');
        await cluster.sleep(WRITE_MS / 2);
        t.is(await tx.map(numbers).get('a'), copy);
        await tx.map(numbers).set('d', copy!);
        return copy;
      });
    const writer = () => increment('a', (tx, value) => tx.map(numbers).set('c', value));
    t.deepEqual(await inOrder(reader, writer), [1, 1]);
  },
);

pipelineTest(
  'a batch sends nothing until its predecessor has committed',
  async (t, { inOrder, increment, sent }) => {
    t.deepEqual(await inOrder(increment, increment, async () => sent.length), [1, 2, 1]);
  },
);

pipelineTest(
  'further dependents of a full batch wait for the lock',
  async (t, { cluster, numbers }) => {
    const refusal = new Error('refused');
    let decidedCount = 0;
    const refuse = () => {
      decidedCount++;
      throw refusal;
    };
    const write = numbers.set('a', 1);
    const outcomes = outcomesOf(
      upTo(BATCH_CHANGE_COUNT_MAX + 10).map(() => numbers.update('a', refuse)),
    );
    await cluster.sleep(WRITE_MS / 2);
    t.is(decidedCount, BATCH_CHANGE_COUNT_MAX);
    await write;
    t.deepEqual(new Set(await outcomes), new Set(['refused']));
  },
  {
    clientRunningCountMax: 2 * BATCH_CHANGE_COUNT_MAX,
    clientSentCountMax: 2 * BATCH_CHANGE_COUNT_MAX,
  },
);

pipelineTest(
  'staged values count toward the byte limit until they commit',
  async (t, { cluster }) => {
    replaceSequencer(cluster, { clientHeldBytesMax: 2500 });
    const texts = cluster.map<string>('texts');
    const set = () => texts.set('a', 'x'.repeat(1000)).then(() => 'ok');
    await set();
    for (const _ of upTo(2))
      t.deepEqual(await outcomesOf(upTo(4).map(set)), ['ok', 'ok', 'ok', 'failed']);
  },
);

test('a committed transaction does not keep its predecessors in memory', async (t) => {
  const references: ReadonlySet<unknown>[] = [];
  const { run, increments } = await openPipeline({
    onStaged: ({ call }) => {
      const seen = (call as ChangeRequest).transaction?.seen;
      if (seen?.size) references.push(seen);
    },
  });
  references.length = 0;
  await run(() => Promise.all(increments(3)));
  t.deepEqual(
    references.map(({ size }) => size),
    [0, 0],
  );
});

pipelineTest(
  'a write does not overtake a transaction that waits for the reservation of another key',
  async (t, { cluster, inOrder, increment, numbers, outside }) => {
    const reserved = Promise.withResolvers<void>();
    let attemptCount = 0;
    const retry = increment('c', () => {
      if (++attemptCount === 1) return outside(() => numbers.set('c', 0));
      reserved.resolve();
      return cluster.sleep(WRITE_MS);
    });
    await reserved.promise;
    const append = (digit: number, keys: string) => () =>
      cluster.transaction(
        [...keys].map((key) => [numbers, key] as const),
        (values) => values.map((value) => 10 * value! + digit),
      );
    t.deepEqual(await inOrder(append(1, 'ac'), append(2, 'ab'), append(3, 'b'), append(4, 'a')), [
      [1, 11],
      [12, 2],
      [23],
      [124],
    ]);
    t.is(await retry, 1);
  },
);

pipelineTest(
  'a write does not overtake an earlier one that recovery is about to resume',
  async (t, { cluster }) => {
    await Reflect.get(cluster, 'items').close();
    const { items } = replaceSequencer(cluster);
    const numbers = cluster.map<number>('numbers');
    const { location, settingsOf } = handleOf(numbers, 'b');
    const remove = () => items.set('delete', location, REMOVAL, settingsOf({}));
    let later: Promise<unknown> | undefined;
    // A change without keys reads nothing, so its callback runs as soon as recovery has ended.
    const decide = (): [] => {
      later = remove();
      return [];
    };
    const [, earlier] = await Promise.all([
      items.change('update', [], decide, settingsOf({})),
      remove(),
    ]);
    t.true(((await later) as number) > earlier);
  },
);
