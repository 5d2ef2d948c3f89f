/** Tests that no result, error, read or watch reveals a write before it is durable. */
import { RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { pipelineTest, WRITE_MS } from './fixture.ts';

for (const kind of ['read-only', 'throwing'] as const) {
  const finish = (value: number | undefined): string => {
    if (kind === 'throwing') throw new Error(`saw ${value}`);
    return `saw ${value}`;
  };
  for (const outcome of ['ok', 'failed', 'in doubt'] as const) {
    pipelineTest(
      `a ${kind} attempt reports only a durable write: ${outcome}`,
      async (t, { cluster, inTransaction, script, inOrder, numbers }) => {
        const seen: unknown[] = [];
        let durable: number | undefined;
        const reader = () =>
          inTransaction(async (tx) => {
            const value = await tx.map(numbers).get('a');
            seen.push(value);
            return finish(value);
          }).finally(async () => {
            durable = await cluster.snapshot((view) => view.map(numbers).get('a'));
          });
        script('a', outcome);
        const [, result] = await inOrder(() => numbers.set('a', 10), reader);
        t.is(seen[0], 10);
        t.is(result, `saw ${durable}`);
      },
    );
  }
}

pipelineTest(
  'a read-only attempt does not miss a write that commits before one that it has seen',
  async (t, { cluster, inTransaction, delays, inOrder, numbers }) => {
    delays.request = (key) => (key.endsWith('a') ? 4 * WRITE_MS : 0);
    const reader = () =>
      inTransaction(async (tx) => {
        const values = await tx.map(numbers).getMany(['a', 'c']);
        await cluster.sleep(2 * WRITE_MS);
        return values;
      });
    const writer = () =>
      numbers
        .set('c', 1)
        .then(() => cluster.snapshot((view) => view.map(numbers).getMany(['a', 'c'])));
    const [, read, snapshot] = await inOrder(() => numbers.update('a', () => 1), reader, writer);
    t.deepEqual(snapshot, [0, 1]);
    t.deepEqual(read, [0, 1]);
  },
);

pipelineTest(
  'a condition does not fail because of a write that is never stored',
  async (t, { script, inOrder, numbers }) => {
    script('new', 'failed');
    t.deepEqual(
      await inOrder(
        () => numbers.add('new', 1),
        () => numbers.add('new', 2),
      ),
      ['failed', true],
    );
  },
);

pipelineTest(
  'gets, listings and snapshots omit staged writes',
  async (t, { cluster, script, inOrder, increment, numbers, seen }) => {
    script('a', 'failed');
    script('intent', 'failed');
    const insert = () => increment('a', (tx) => tx.map(numbers).set('new', 1));
    const read = () =>
      Promise.all([
        numbers.get('a'),
        numbers.has('new'),
        numbers.count(),
        numbers.getMany(['a', 'new']),
        listOf(numbers.values()),
        cluster.snapshot((view) => view.map(numbers).getMany(['a', 'new'])),
        cluster.snapshot((view) => listOf(view.map(numbers).values())),
      ]);
    t.deepEqual(await inOrder(increment, insert, read), [
      'failed',
      'failed',
      [0, false, 3, [0, undefined], [0, 0, 0], [0, undefined], [0, 0, 0]],
    ]);
    t.deepEqual(seen, [0, 1, 0]);
  },
);

pipelineTest(
  'a watch gets each change of a batch, and none that is withdrawn',
  async (t, { cluster, script, inOrder, increment, numbers }) => {
    const watch = numbers.watch();
    await cluster.sleep(WRITE_MS);
    script('a', 'failed');
    await inOrder(() => numbers.set('a', 10), increment);
    await inOrder(increment, increment, increment);
    await numbers.delete('a');
    const changes: string[] = [];
    for await (const { before, value } of watch) {
      if (value === undefined) break;
      changes.push(`${before} to ${value}`);
    }
    t.deepEqual(changes, ['0 to 1', '1 to 2', '2 to 3', '3 to 4']);
  },
);

pipelineTest(
  'on a full disk, a snapshot shows all changes of a batch whose intent is stored',
  async (t, { cluster, environment: { client }, inOrder, increment, numbers }) => {
    const { startPut } = client;
    const error = new RingletError('RINGLET_DISK_FULL', 'injected', { definite: true });
    Object.assign(client, {
      startPut: (...put: Parameters<typeof startPut>) =>
        put[1].endsWith('stuck') ? put[5](error) : startPut(...put),
    });
    const copy = () => increment('a', (tx, value) => tx.map(numbers).set('stuck', value));
    t.deepEqual(await inOrder(increment, copy, copy), [1, 2, 3]);
    await cluster.sleep(1000);
    t.deepEqual(await listOf(numbers.values()), [3, 0, 0, 3]);
    t.deepEqual(
      await cluster.snapshot((view) => view.map(numbers).getMany(['a', 'stuck'])),
      [3, 3],
    );
  },
);

pipelineTest(
  'a get waits only for the write in flight',
  async (t, { cluster, delays, inOrder, increment, numbers }) => {
    // The get finds the first write on the nodes before it is acknowledged.
    delays.answer = () => WRITE_MS;
    const get = () => cluster.sleep(1.5 * WRITE_MS).then(() => numbers.get('a'));
    t.deepEqual(await inOrder(increment, increment, get), [1, 2, 1]);
  },
);
