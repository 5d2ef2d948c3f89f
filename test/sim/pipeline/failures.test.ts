/** Tests what happens to the members and successors of a batch that fails or is in doubt. */

import { RingletError } from '../../../lib/index.ts';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { type Fixture, outcomesOf, pipelineTest, WRITE_MS } from './fixture.ts';

pipelineTest(
  'the successors of a failed batch run again',
  async (t, { script, inOrder, increment, numbers, seen }) => {
    script('a', 'failed');
    const [first, ...others] = await inOrder(() => numbers.set('a', 10), increment, increment);
    t.deepEqual([first, others.sort()], ['failed', [1, 2]]);
    t.deepEqual(seen.slice(0, 2), [10, 11]);
    t.is(await numbers.get('a'), 2);
  },
);

pipelineTest(
  'the members of a failed batch run again alone',
  async (t, { script, inOrder, increment, numbers }) => {
    script('a', 'ok', 'failed', 'failed');
    const outcomes = await inOrder(increment, increment, increment, increment);
    t.deepEqual(outcomes.sort(), [1, 2, 3, 'failed']);
    t.is(await numbers.get('a'), 3);
  },
);

for (const record of ['intent', 'c']) {
  pipelineTest(
    `a batch in doubt is applied once, before its successors, if the write of ${record} is lost`,
    async (t, { cluster, script, inOrder, increment, numbers }) => {
      const copy = () => increment('a', (tx, value) => tx.map(numbers).set('c', value));
      const successor = () => cluster.sleep(WRITE_MS).then(copy);
      script(record, 'in doubt');
      const outcomes = await inOrder(increment, copy, copy, successor, successor);
      // The write of an item follows the commit, and is retried.
      const batch = record === 'intent' ? ['in doubt', 'in doubt'] : [2, 3];
      t.deepEqual(outcomes.slice(0, 3), [1, ...batch]);
      t.deepEqual(outcomes.slice(3).sort(), [4, 5]);
      t.deepEqual(await numbers.getMany(['a', 'c']), [5, 5]);
    },
  );
}

pipelineTest(
  'a running callback does not commit what it has read from a failed batch',
  async (t, { cluster, script, inOrder, increment, numbers, seen }) => {
    script('a', 'failed');
    const slow = () => increment('a', () => cluster.sleep(2 * WRITE_MS));
    t.deepEqual(await inOrder(() => numbers.set('a', 10), slow), ['failed', 1]);
    t.deepEqual(seen, [10, 0]);
  },
);

pipelineTest(
  'an aborted member of a waiting batch stays in it, and nobody runs again',
  async (t, { inOrder, increment, numbers, seen }) => {
    const controller = new AbortController();
    const aborted = () => numbers.set('a', 10, { signal: controller.signal });
    t.deepEqual(await inOrder(increment, aborted, increment, async () => controller.abort()), [
      1,
      'in doubt',
      11,
      undefined,
    ]);
    t.deepEqual(seen, [0, 10]);
    t.is(await numbers.get('a'), 11);
  },
);

pipelineTest(
  'a change builds on the write that a withdrawn one had replaced',
  async (t, { inOrder, numbers }) => {
    const controller = new AbortController();
    const update = () => numbers.update('a', (value) => value! + 1);
    const aborted = () => numbers.set('a', 10, { signal: controller.signal });
    const abort = async () => controller.abort();
    t.deepEqual(await inOrder(update, aborted, abort, update), [1, 'failed', undefined, 2]);
  },
);

pipelineTest(
  'the holder of a lock does not get the value from before a write in doubt',
  async (t, { cluster, environment, script, numbers }) => {
    const { location, settingsOf } = handleOf(numbers, 'b');
    const decide = () => cluster.sleep(2 * WRITE_MS).then(() => [null]);
    script('new', 'in doubt');
    // The transaction keeps `new` locked from the read of the update until it gets the lock of `b`.
    const [, ...outcomes] = await outcomesOf([
      environment.items.change('update', [location], decide, settingsOf({})),
      numbers.update('new', () => 1),
      cluster.transaction([
        [numbers, 'b'],
        [numbers, 'new'],
      ]),
    ]);
    t.deepEqual(outcomes, ['in doubt', [0, 1]]);
  },
);

pipelineTest(
  'changes that run again keep the order of their calls',
  async (t, { cluster, environment, script, inOrder, numbers }) => {
    const append = (digit: number) => () => numbers.update('a', (value) => 10 * value! + digit);
    const { location, settingsOf } = handleOf(numbers, 'a');
    // A slow callback holds the lock during the failure, so later calls are queued ahead of the withdrawn ones.
    const stall = async () => {
      await environment.items.change(
        'update',
        [location],
        () => cluster.sleep(WRITE_MS).then(() => [null]),
        settingsOf({}),
      );
    };
    script('a', 'failed');
    t.deepEqual(await inOrder(append(1), append(2), append(3), stall, append(4), append(5)), [
      'failed',
      2,
      23,
      undefined,
      234,
      2345,
    ]);
  },
);

pipelineTest(
  'a wrong assumption that an item is new affects neither indexes nor watches',
  async (t, { cluster, rows }) => {
    await rows.setMany([['old', { value: 7 }]]);
    await cluster.map<string>('texts').set('old', 'text');
    await cluster.sleep(1000);
    await Reflect.get(cluster, 'items').close();
    // A new sequencer has nothing in its cache.
    replaceSequencer(cluster);
    const numbers = cluster.map<number>('numbers');
    const texts = cluster.map<string>('texts');
    const indexed = cluster.map<{ value: number }>('rows', { indexes: { value: 'value' } });
    const increment = (write?: 'indexed' | 'watched') =>
      cluster.transaction(async (tx) => {
        await tx.map(numbers).update('a', (value) => value! + 1);
        if (write === 'indexed') await tx.map(indexed).set('old', { value: 8 });
        if (write === 'watched') await tx.map(texts).set('old', 'new');
      });
    await indexed.set('other', { value: 1 });
    await cluster.sleep(1000);
    const watch = texts.watch();
    await Promise.all([increment(), increment(), increment()]);
    await Promise.all([increment(), increment('indexed'), increment()]);
    await Promise.all([increment(), increment('watched'), increment()]);
    t.like((await watch.next()).value, { before: 'text', value: 'new' });
    t.is(await indexed.count({ index: 'value' }), 2);
    t.deepEqual(await listOf(indexed.keys({ index: 'value' })), ['other', 'old']);
    t.is(await numbers.get('a'), 9);
  },
);

pipelineTest('thousands of updates run again in order', async (t, { script, numbers }) => {
  script('a', 'failed');
  const calls = upTo(3000).map(() => numbers.update('a', (value) => value! + 1));
  t.deepEqual(await outcomesOf(calls), ['failed', ...upTo(3000).slice(1)]);
});

pipelineTest('thousands of followers run again', async (t, { script, numbers }) => {
  script('new', 'failed');
  const calls = upTo(3000).map(() => numbers.add('new', 1));
  t.deepEqual(await outcomesOf(calls), ['failed', true, ...upTo(2998).map(() => false)]);
});

/** Makes the partition of an item unavailable. */
function disconnect({ environment: { client }, numbers }: Fixture, key: string): void {
  const lost = handleOf(numbers, key).location.partition;
  const { startGet, startPut, mayRecall } = client;
  const error = new RingletError('RINGLET_UNAVAILABLE', 'injected', { definite: true });
  Object.assign(client, {
    mayRecall: (...call: Parameters<typeof mayRecall>) =>
      call[0] !== lost && mayRecall.apply(client, call),
    startGet: (...call: Parameters<typeof startGet>) =>
      call[0] === lost ? call[5](error) : startGet.apply(client, call),
    startPut: (...call: Parameters<typeof startPut>) =>
      call[0] === lost ? call[5](error) : startPut(...call),
  });
}

pipelineTest(
  'a transaction on an unavailable partition does not join a batch',
  async (t, fixture) => {
    const { inOrder, increment, numbers } = fixture;
    const doomed = () =>
      fixture.cluster.transaction(
        [
          [numbers, 'a'],
          [numbers, 'c'],
        ],
        () => {
          disconnect(fixture, 'c');
          return [10, 10];
        },
      );
    const [first, second, third] = await inOrder(increment, increment, doomed);
    t.deepEqual([first, second], [1, 2]);
    t.is(fixture.sharedCommits.length, 0);
    t.regex(String(third), /failed|in doubt/);
  },
);

pipelineTest(
  'an unrelated change neither waits for a batch nor shares its failure',
  async (t, { script, inOrder, increment, time }) => {
    script('a', 'ok', 'in doubt');
    const unrelated = async () => {
      const startMs = time.nowMs;
      const [outcome] = await outcomesOf([increment('b')]);
      t.true(time.nowMs - startMs < 1.5 * WRITE_MS);
      return outcome;
    };
    t.deepEqual(await inOrder(increment, increment, unrelated), [1, 'in doubt', 1]);
  },
);

pipelineTest(
  'after an outage that outlasts all deadlines, only the write that was sent is applied',
  async (t, { cluster, inOrder, increment, numbers }) => {
    cluster.network.rule('outage', { kinds: ['ReplicaPut'] }, { type: 'drop' });
    const update = () => numbers.update('a', (value) => value! + 1);
    t.deepEqual(await inOrder(increment, increment, update, increment), [
      'in doubt',
      'in doubt',
      'in doubt',
      'in doubt',
    ]);
    cluster.network.heal();
    await cluster.sleep(5000);
    t.is(await increment(), 2);
  },
);

pipelineTest(
  'the other members still share a commit after one short timeout',
  async (t, { inOrder, numbers, sent }) => {
    const update = (timeoutMs = 10_000) =>
      numbers.update('a', (value) => value! + 1, { timeoutMs });
    const impatient = () => update(WRITE_MS / 2);
    t.deepEqual(await inOrder(update, impatient, update, update, update), [1, 'in doubt', 3, 4, 5]);
    t.deepEqual(sent, ['a', 'a']);
  },
);

pipelineTest(
  'a rerun does not wait for the reservation of a transaction behind it',
  async (t, { cluster, inTransaction, inOrder, numbers, outside, rows, script, time }) => {
    await rows.set('first', { value: 1 });
    let earlier: Promise<unknown[]> | undefined;
    const failing = () => numbers.set('a', 10);
    const withdrawn = () =>
      cluster.transaction(
        [
          [numbers, 'a'],
          [rows, 'shared'],
        ],
        () => [1, { value: 1 }],
      );
    script('a', 'failed');
    const startMs = time.nowMs;
    await inTransaction(async (tx) => {
      if (earlier === undefined) {
        await listOf(tx.map(rows).keys({ index: 'value' }));
        await tx.map(numbers).set('c', 1);
        earlier = outside(() => inOrder(failing, withdrawn));
        await cluster.sleep(WRITE_MS / 2);
      } else {
        // The rerun meanwhile starts to wait for the index range, which this retry has reserved.
        await cluster.sleep(WRITE_MS);
        await tx.map(rows).set('shared', { value: 2 });
      }
    });
    t.true(time.nowMs - startMs < 20 * WRITE_MS);
    t.deepEqual(await earlier, ['failed', [1, { value: 1 }]]);
    t.deepEqual(await rows.get('shared'), { value: 2 });
  },
);

pipelineTest(
  'a rerun revokes the expiry hold of a transaction behind it',
  async (t, { cluster, inTransaction, inOrder, numbers, script }) => {
    // The item expires after all three calls are staged, and before the first one fails.
    await numbers.set('lease', 7, { ttlMs: 1.7 * WRITE_MS });
    const earlier = () =>
      cluster.transaction(
        [
          [numbers, 'a'],
          [numbers, 'lease'],
        ],
        ([, lease]) => [1, lease],
      );
    const leases: unknown[] = [];
    const later = () =>
      inTransaction(async (tx) => {
        leases.push(await tx.map(numbers).get('lease'));
        await tx.map(numbers).set('a', 2);
        return leases;
      });
    script('a', 'failed');
    t.deepEqual(await inOrder(() => numbers.set('a', 10), earlier, later), [
      'failed',
      [1, undefined],
      [7, undefined],
    ]);
  },
);

pipelineTest(
  'a read in a batch that is in doubt sees no later write of that batch',
  async (t, { script, inOrder, numbers }) => {
    const update = () => numbers.update('a', (value) => value! + 1);
    script('a', 'ok', 'in doubt');
    const outcomes = await inOrder(update, update, () => numbers.get('a'), update);
    t.deepEqual(outcomes, [1, 'in doubt', 2, 'in doubt']);
  },
);

pipelineTest(
  'a get that times out after a full disk does not skip an earlier write',
  async (t, { cluster, numbers }) => {
    const fillDisks = (isFull: boolean) => {
      for (const id of 'abc') cluster.node(id).fillDisk(isFull);
    };
    fillDisks(true);
    await t.throwsAsync(numbers.set('b', 1), { code: 'RINGLET_DISK_FULL' });
    fillDisks(false);
    const calls = [numbers.set('a', 1), numbers.get('a', { timeoutMs: WRITE_MS / 2 })];
    t.is((await outcomesOf(calls))[1], 'failed');
  },
);

pipelineTest(
  'a new snapshot completes a blind write that is in doubt',
  async (t, { cluster, script, numbers }) => {
    script('c', 'in doubt');
    t.deepEqual(await outcomesOf([numbers.set('c', 1)]), ['in doubt']);
    const read = () => cluster.snapshot((view) => view.map(numbers).get('c'));
    t.deepEqual(await outcomesOf([read(), read()]), [1, 1]);
  },
);

pipelineTest(
  'a read keeps its position if its batch is merged into one that ends in doubt',
  async (t, { cluster, script, inOrder, numbers }) => {
    const update = (key: string) => () => numbers.update(key, (value) => value! + 1);
    const updateBoth = () =>
      cluster.transaction(
        [
          [numbers, 'a'],
          [numbers, 'b'],
        ],
        ([a, b]) => [a! + 1, b! + 1],
      );
    script('intent', 'in doubt');
    const [a, b] = [update('a'), update('b')];
    const outcomes = await inOrder(a, b, a, b, () => numbers.get('b'), updateBoth);
    t.deepEqual(outcomes.slice(3), ['in doubt', 2, 'in doubt']);
  },
);
