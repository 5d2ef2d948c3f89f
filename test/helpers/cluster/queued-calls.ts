/** One call of each kind that a client can queue. Each call has its own keys, and all options that take memory. */

import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { SessionStore } from '../../../lib/adapters/session.ts';
import { Counters } from '../../../lib/buckets/counters.ts';
import { json } from '../../../lib/core/base/json.ts';
import type { Cluster } from '../../../lib/index.ts';

const TIMEOUT_MS = 600_000;

const keyOf = (id: number) => `account ${id}`;
const keysOf = (id: number) => Array.from({ length: 10 }, (_, at) => keyOf(10 * id + at));
/** Returns a flat string that no other call shares. */
const textOf = (id: number, length = 4000) => Buffer.alloc(length, `${id} `).toString();
/** Returns a value that takes several times as much heap as its encoding. */
const objectsOf = (id: number) => Array.from({ length: 200 }, (_, at) => ({ at: at || id }));
const sessionOf = (id: number) => ({ cookie: {}, text: textOf(id) });
const same = <Value>(value: Value): Value => value;

async function* streamOf(id: number): AsyncGenerator<[string, unknown]> {
  yield [keyOf(id), id];
}

export function queuedCallsOf(cluster: Cluster): Record<string, (id: number) => Promise<unknown>> {
  const map = cluster.map('plain');
  const indexed = cluster.map('indexed', { indexes: { byId: 'id' } });
  const bucket = cluster.bucket('bucket', { codec: json() });
  const counters = new Counters(cluster, 'counters');
  const queue = new JobQueue(cluster, 'jobs');
  const declared = new JobQueue(cluster, 'declared');
  const sessions = new SessionStore(cluster);
  const own = { timeoutMs: TIMEOUT_MS, signal: new AbortController().signal };
  const range = (id: number) => ({ prefix: keyOf(id), ...own });
  const query = (id: number) => ({ index: 'byId', equals: id, ...own });
  const itemsOf = (keys: string[]) => keys.map((key) => [map, key] as const);
  return {
    get: (id) => map.get(keyOf(id), own),
    'get of a long key': (id) => map.get(textOf(id, 900), own),
    has: (id) => map.has(keyOf(id), own),
    entry: (id) => map.entry(keyOf(id), own),
    getMany: (id) => map.getMany(keysOf(id), own),
    set: (id) => map.set(keyOf(id), id, own),
    'set of a hot key': (id) => map.set('hot', id, own),
    'set with an index': (id) => indexed.set(keyOf(id), { id }, own),
    add: (id) => map.add(keyOf(id), id, own),
    'add of a large value': (id) => map.add(keyOf(id), textOf(id), own),
    'add of many objects': (id) => map.add(keyOf(id), objectsOf(id), own),
    update: (id) => map.update(keyOf(id), () => id, own),
    delete: (id) => map.delete(keyOf(id), own),
    setMany: (id) =>
      map.setMany(
        keysOf(id).map((key) => [key, id]),
        own,
      ),
    'setMany of many objects': (id) =>
      map.setMany(
        keysOf(id).map((key) => [key, objectsOf(id)]),
        own,
      ),
    'setMany of a stream': (id) => map.setMany(streamOf(id), own),
    transfer: (id) => cluster.transaction(itemsOf([keyOf(id), keyOf(id + 5000)]), same, own),
    'transaction of ten items': (id) => cluster.transaction(itemsOf(keysOf(id)), same, own),
    transaction: (id) => cluster.transaction((tx) => tx.map(map).get(keyOf(id)), own),
    snapshot: (id) => cluster.snapshot((view) => view.map(map).get(keyOf(id)), own),
    page: (id) => map.page(range(id)),
    'page with a filter': (id) => map.page({ ...range(id), filter: () => true }),
    first: (id) => map.first(range(id)),
    count: (id) => map.count(range(id)),
    'count with a filter': (id) => map.count({ ...range(id), filter: () => true }),
    listing: (id) => Array.fromAsync(map.entries(range(id))),
    'listing with a filter': (id) =>
      Array.fromAsync(map.entries({ ...range(id), filter: () => true })),
    'index page': (id) => indexed.page(query(id)),
    'index count': (id) => indexed.count(query(id)),
    'index listing': (id) => Array.fromAsync(indexed.values(query(id))),
    clear: (id) => map.clear(range(id)),
    updateMany: (id) => map.updateMany(same, range(id)),
    maps: () => cluster.maps(own),
    buckets: () => cluster.buckets(own),
    'job add': (id) => queue.add(id),
    'job add with an ID': (id) => queue.add(id, { id: keyOf(id) }),
    'job add of a large task': (id) => queue.add({ text: textOf(id) }),
    'job enqueue of many objects': (id) => queue.enqueue(objectsOf(id)),
    'job repeat': (id) => queue.repeat(keyOf(id), objectsOf(id), { everyMs: 1000 }),
    'job get': (id) => queue.get(keyOf(id)),
    'job cancel': (id) => queue.cancel(keyOf(id)),
    'job result': (id) => declared.result(keyOf(id)),
    'job result in a new queue': (id) => queue.result(keyOf(id)),
    'job counts': () => queue.counts(),
    'job page': () => queue.page(),
    'bucket get': (id) => bucket.get(keyOf(id), own),
    'bucket getMany': (id) => bucket.getMany(keysOf(id), own),
    'bucket put': (id) => bucket.put(keyOf(id), id, own),
    'bucket set': (id) => bucket.set(keyOf(id), id, own),
    'bucket set of a hot key': (id) => bucket.set('hot', id, own),
    'bucket update': (id) => bucket.update(keyOf(id), () => id, own),
    'bucket delete': (id) => bucket.delete(keyOf(id), own),
    'bucket batch': (id) =>
      bucket.batch(
        keysOf(id).map((key) => ({ type: 'set', key, value: id })),
        own,
      ),
    'bucket batch of many objects': (id) =>
      bucket.batch([{ type: 'put', key: keyOf(id), value: objectsOf(id) }], own),
    'bucket page': (id) => bucket.page(range(id)),
    'session set': (id) =>
      new Promise((_, reject) => sessions.set(keyOf(id), sessionOf(id), reject)),
    'counter get': (id) => counters.get(keyOf(id)),
    'counter add': (id) => counters.add(keyOf(id)),
  };
}
