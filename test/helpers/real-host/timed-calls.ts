/** One call of each kind that a thread or process can make, with the number of timeouts that it may take. */

import type { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { Counters } from '../../../lib/buckets/counters.ts';
import type { Bucket, Cluster, ClusterMap } from '../../../lib/index.ts';
import { setTimeout } from '../../../workers/system/host-time.ts';

export interface Row {
  readonly id: string;
}

export interface CallTargets {
  readonly store: Pick<Cluster, 'map' | 'bucket' | 'transaction' | 'snapshot'>;
  readonly rows: ClusterMap<Row>;
  /** Each item lists the calls that have changed it. */
  readonly logs: ClusterMap<string[]>;
  readonly bucket: Bucket<string>;
  readonly counters: Counters;
  readonly queue: JobQueue<string>;
}

type Options = { readonly timeoutMs?: number };

export interface TimedCall {
  /** @param id Identifies the call, which stores it if it writes. */
  readonly start: (targets: CallTargets, id: string, options: Options) => Promise<unknown>;
  /** The number of steps to which an explicit timeout applies separately, or `null` if the call takes none. */
  readonly stepCount: number | null;
  /** Returns true if the call's write is stored. */
  readonly isApplied?: (targets: CallTargets, id: string) => Promise<boolean>;
}

export const HOT_KEY = 'hot';
const CALLBACK_MS = 5;

const idle = () => new Promise<void>((resolve) => setTimeout(resolve, CALLBACK_MS));
const hasRow: TimedCall['isApplied'] = ({ rows }, id) => rows.has(id);
const isLogged: TimedCall['isApplied'] = async ({ logs }, id) =>
  (await logs.get(HOT_KEY))!.includes(id);
const hasValue: TimedCall['isApplied'] = ({ bucket }, id) => bucket.has(id, { r: 3 });
const append = (id: string) => (log: string[] | undefined) => [...log!, id];

function whole(start: TimedCall['start'], isApplied?: TimedCall['isApplied']): TimedCall {
  return { start, stepCount: 1, ...(isApplied && { isApplied }) };
}

function inSteps(
  stepCount: number | null,
  start: TimedCall['start'],
  isApplied?: TimedCall['isApplied'],
): TimedCall {
  return { ...whole(start, isApplied), stepCount };
}

export const TIMED_CALLS: Readonly<Record<string, TimedCall>> = {
  get: whole(({ rows }, _, options) => rows.get('row 1', options)),
  'get of an absent item': whole(({ rows }, id, options) => rows.get(id, options)),
  'get of a hot key': whole(({ logs }, _, options) => logs.get(HOT_KEY, options)),
  getMany: whole(({ rows }, id, options) => rows.getMany(['row 1', 'row 2', id], options)),
  set: whole(({ rows }, id, options) => rows.set(id, { id }, options), hasRow),
  'set in a new map with an index': whole(
    ({ store }, id, options) =>
      store.map<Row>('declared', { indexes: { byId: 'id' } }).set(id, { id }, options),
    ({ store }, id) => store.map('declared').has(id),
  ),
  add: whole(({ rows }, id, options) => rows.add(id, { id }, options), hasRow),
  delete: whole(({ rows }, id, options) => rows.delete(id, options)),
  update: whole(({ logs }, id, options) => logs.update(HOT_KEY, append(id), options), isLogged),
  'transaction of known items': whole(
    ({ store, rows, logs }, id, options) =>
      store.transaction(
        [
          [logs, HOT_KEY],
          [rows, id],
        ],
        ([log]) => [append(id)(log), { id }],
        options,
      ),
    hasRow,
  ),
  transaction: whole(
    ({ store, rows }, id, options) =>
      store.transaction((tx) => tx.map(rows).add(id, { id }), options),
    hasRow,
  ),
  'transaction on a hot key': whole(
    ({ store, logs }, id, options) =>
      store.transaction(async (tx) => {
        const log = await tx.map(logs).get(HOT_KEY);
        await idle();
        await tx.map(logs).set(HOT_KEY, append(id)(log));
      }, options),
    isLogged,
  ),
  'transaction on a range': whole(
    ({ store, rows }, id, options) =>
      store.transaction(async (tx) => {
        await tx.map(rows).count({ prefix: 'transaction on a range' });
        await idle();
        await tx.map(rows).set(id, { id });
      }, options),
    hasRow,
  ),
  'transaction that only reads': whole(({ store, logs }, _, options) =>
    store.transaction((tx) => tx.map(logs).get(HOT_KEY), options),
  ),
  snapshot: inSteps(null, ({ store, rows, logs }) =>
    store.snapshot(async (view) => {
      await view.map(logs).get(HOT_KEY);
      await idle();
      await view.map(rows).count({ prefix: 'row' });
    }),
  ),
  listing: inSteps(2, ({ rows }, _, options) =>
    Array.fromAsync(rows.entries({ prefix: 'row', ...options })),
  ),
  page: inSteps(2, ({ rows }, _, options) => rows.page({ limit: 3, ...options })),
  count: inSteps(2, ({ rows }, _, options) => rows.count({ prefix: 'row', ...options })),
  'index query': inSteps(2, ({ rows }, _, options) =>
    rows.first({ index: 'byId', equals: 'row 1', ...options }),
  ),
  'query of a new index': inSteps(2, ({ store }, _, options) =>
    store
      .map<Row>('backfilled', { indexes: { byId: 'id' } })
      .count({ index: 'byId', equals: 'row 1', ...options }),
  ),
  setMany: inSteps(2, ({ rows }, id, options) => rows.setMany([[id, { id }]], options), hasRow),
  'setMany with progress': inSteps(
    2,
    ({ rows }, id, options) => rows.setMany([[id, { id }]], { onProgress: idle, ...options }),
    hasRow,
  ),
  // These wait for the earlier writes, for a place in the queue, and for their first page.
  updateMany: inSteps(3, ({ rows }, _, options) =>
    rows.updateMany((row) => row, { prefix: 'row 1', ...options }),
  ),
  clear: inSteps(3, ({ rows }, id, options) => rows.clear({ prefix: id, ...options })),
  'get after a watch': whole(async ({ rows }, id, options) => {
    const changes = rows.watch({ key: id, initial: true });
    try {
      await rows.get(id, options);
    } finally {
      await changes.return();
    }
  }),
  'job with a generated ID': inSteps(null, ({ queue }, id) => queue.add(id)),
  'job with its own ID': inSteps(
    null,
    ({ queue }, id) => queue.add(id, { id }),
    async ({ queue }, id) => (await queue.get(id)) !== undefined,
  ),
  'calls on one job': inSteps(null, ({ queue }) => queue.cancel('contended')),
  'job counts': inSteps(null, ({ queue }) => queue.counts()),
  'bucket get': whole(({ bucket }, id, options) => bucket.get(id, options)),
  'bucket put': whole(({ bucket }, id, options) => bucket.put(id, id, options), hasValue),
  'bucket set': inSteps(2, ({ bucket }, id, options) => bucket.set(id, id, options), hasValue),
  'bucket update': inSteps(2, ({ bucket }, id, options) =>
    bucket.update(HOT_KEY, () => id, options),
  ),
  'counter add': inSteps(null, ({ counters }) => counters.add(HOT_KEY)),
  'bucket page': inSteps(2, ({ bucket }, _, options) => bucket.page({ limit: 3, ...options })),
};
