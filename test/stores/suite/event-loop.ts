/** A loop of awaited calls lets timers run, even if no call needs a message. */
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { Cluster, type ClusterMap } from '../../../lib/index.ts';
import type { Suite } from './fixture.ts';

type Calls = Record<string, () => Promise<unknown>>;

/** Returns the names of the calls whose loops keep a timer from firing. */
export async function starving(calls: Calls): Promise<string[]> {
  const names = [];
  for (const [name, call] of Object.entries(calls)) {
    await call().catch(() => {});
    // Several timers in a row outlast the calls that fill the caches.
    let firedCount = 0;
    const timer = setInterval(() => firedCount++, 1);
    for (let count = 0; firedCount < 4 && count < 400_000; count++) await call().catch(() => {});
    clearInterval(timer);
    if (firedCount < 4) names.push(name);
  }
  return names;
}

function callsOf(map: ClusterMap<{ n: number }>): Calls {
  return {
    add: () => map.add('held', { n: 2 }),
    update: () =>
      map.update('held', () => {
        throw new Error('taken');
      }),
    delete: () => map.delete('missing'),
    get: () => map.get('held'),
    invalid: () => map.get(null as never),
    aborted: () => map.set('a', { n: 1 }, { signal: AbortSignal.abort() }),
    getMany: () => map.getMany([]),
    setMany: () => map.setMany([]),
    count: () => map.count({ index: 'n', anyOf: [] }),
    keys: () => map.keys({ limit: 0 }).next(),
    values: async () => {
      for await (const _ of map.values()) break;
    },
  };
}

export function testEventLoop(test: Suite): void {
  test('no loop of awaited calls starves a timer', async (t, { one, both, name }) => {
    const store = one as Cluster;
    const [map] = both<{ n: number }>({ indexes: { n: 'n' } });
    const queue = new JobQueue<number>(one, `${name}jobs`);
    const cache = new RingletStore(one, `${name}cache`);
    await map.set('held', { n: 1 });
    const ended = map.watch();
    await ended.return();
    const calls: Calls = {
      ...callsOf(map),
      abortedWatch: () => map.watch({ signal: AbortSignal.abort() }).next(),
      ready: () => map.watch({ signal: AbortSignal.abort() }).ready!,
      shortWatch: async () => {
        const watch = map.watch();
        await watch.ready;
        await watch.return();
      },
      next: () => ended.next(),
      return: () => ended.return(),
      indexNames: () => map.indexNames(),
      items: () => store.transaction([[map, 'held']]),
      transaction: () => store.transaction(async () => {}),
      snapshot: () => store.snapshot(async () => {}),
      job: () => queue.add(1, { id: 'same' }),
      invalidJob: () => queue.add(1, { id: 5 as never }),
      work: () => queue.work(() => {}, { signal: AbortSignal.abort() }),
      deleteMany: () => cache.deleteMany([]),
      counts: () => queue.counts(),
      maps: () => store.maps({ timeoutMs: -1 }),
    };
    if ('bucket' in store) calls.bucket = () => store.bucket(name).getMany([]);
    if (store instanceof Cluster) {
      calls.faults = () => store.network.faults();
      calls.block = () => store.network.block(['unknown'], ['a']);
      calls.slowDisk = () => store.node('a').slowDisk(-1);
    }
    t.deepEqual(await starving(calls), []);
    await store.transaction(async (tx) => {
      const own = tx.map(map) as typeof map;
      await own.set('held', { n: 3 });
      const { delete: _, ...rest } = callsOf(own);
      t.deepEqual(await starving(rest), []);
    });
  });
}
