/** Pages of jobs while the jobs move between the queue and its dead-letter queue. */
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

test('a job that is revived or canceled while a page is read is on that page', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, partitions: 8 });
  const queue = new JobQueue<number>(cluster, 'mails');
  await cluster.settle(queue.add(1, { id: 'a' }));
  // Each round changes the job's state right after another of the page's reads.
  for (let readCount = 1; readCount <= 4; readCount++) {
    for (const change of [() => queue.cancel('a'), () => queue.revive('a')]) {
      let left = readCount;
      const store = Reflect.get(queue, 'store');
      store.resumable = (given: never) => {
        const map = Object.getPrototypeOf(store).resumable.call(store, given);
        map.entries = async function* (options: never) {
          yield* Object.getPrototypeOf(map).entries.call(map, options);
          if (--left === 0) await change();
        } as never;
        return map;
      };
      const { items } = await cluster.settle(queue.page());
      t.deepEqual(
        items.map(({ id }) => id),
        ['a'],
        `after read ${readCount}`,
      );
      t.true(left <= 0);
    }
  }
});
