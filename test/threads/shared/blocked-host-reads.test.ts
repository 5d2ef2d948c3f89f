/** Tests the reads of a worker thread while the host's thread is blocked. */
import { Cluster } from '../../../lib/index.ts';
import { startThread } from '../../helpers/isolation/callers.ts';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const options = { nodes: 3, threads: 1, requestTimeoutMs: 30_000 };
const createFlag = () => new Int32Array(new SharedArrayBuffer(4));

async function listNumbers(client: Cluster, done: Int32Array): Promise<number[]> {
  const found: number[] = [];
  for await (const value of client.map<number>('numbers').values()) found.push(value);
  Atomics.store(done, 0, 1);
  Atomics.notify(done, 0);
  return found;
}

/** Returns the number of leases that each kind of read finds. */
async function countLeases(client: Cluster, done: Int32Array): Promise<number[]> {
  const leases = client.map<number>('leases');
  const counts = await Promise.all([
    leases.has('a').then(Number),
    leases.getMany(['a', 'b']).then((values) => values.filter(Boolean).length),
    leases.page().then(({ items }) => items.length),
    leases.count(),
  ]);
  Atomics.store(done, 0, 1);
  Atomics.notify(done, 0);
  return counts;
}

test('a worker thread completes a long listing while the host is blocked [slow]', async (t) => {
  await using cluster = await Cluster.open(options);
  const values = Array.from({ length: 1500 }, (_, at) => 10_000 + at);
  await cluster.map<number>('numbers').setMany(values.map((value) => [String(value), value]));
  const worker = await startThread(t, cluster);
  await worker.call(listNumbers, createFlag());
  const done = createFlag();
  const listed = worker.call(listNumbers, done);
  t.not(Atomics.wait(done, 0, 0, WAIT_MS_MAX), 'timed-out');
  t.deepEqual(await listed, values);
});

test('a worker thread does not see the expiry of an item that an update is renewing [slow]', async (t) => {
  await using cluster = await Cluster.open(options);
  const leases = cluster.map<number>('leases');
  const worker = await startThread(t, cluster);
  let counted: Promise<number[]> | undefined;
  // On a busy machine, the lease can expire before the update has seen it.
  for (let ttlMs = 200; counted === undefined; ttlMs *= 2) {
    await leases.set('a', 1, { ttlMs });
    await worker.call(countLeases, createFlag());
    const renew = (value: number | undefined) => {
      if (value === undefined) return 0;
      const done = createFlag();
      Atomics.wait(done, 0, 0, ttlMs + 1);
      counted = worker.call(countLeases, done);
      // Correct reads wait for this update, so only wrong ones can end in this time.
      Atomics.wait(done, 0, 0, 300);
      return value + 1;
    };
    await leases.update('a', renew, { ttlMs: 3_600_000 });
  }
  t.deepEqual(await counted, [1, 1, 1, 1]);
});
