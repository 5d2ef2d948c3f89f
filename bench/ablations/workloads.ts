/** The workloads of the ablation benchmark, and the conditions under which they run. */
import { setTimeout } from 'node:timers/promises';
import type { Cluster } from '../../lib/index.ts';

/**
 * A `cold` cluster is reopened after its load, and an `uncached` one has no caches. A `client` makes its calls through
 * the socket of a shared directory.
 */
export type Condition = 'warm' | 'cold' | 'uncached' | 'slow-disks' | 'slow-links' | 'client';

export type Trial = readonly [workload: keyof typeof workloads, condition: Condition];

interface Workload {
  readonly callerCount: number;
  /** The number of calls without slow disks or links. */
  readonly callCount: number;
  readonly load?: (cluster: Cluster, scale: number) => Promise<unknown>;
  readonly call: (cluster: Cluster, at: number) => Promise<unknown>;
}

const ITEM_COUNT = 10_000;
/** The response time of a service that a callback waits for. */
const SERVICE_MS = 40;
const CART_LENGTH = 10;
const NOTE = 'A note of typical length. '.repeat(8);

const keyOf = (at: number): string => `k${String((at * 7919) % ITEM_COUNT).padStart(5, '0')}`;
const numbersOf = (cluster: Cluster) => cluster.map<number>('numbers');
const notesOf = (cluster: Cluster) => cluster.map<{ user: number; note: string }>('notes');
const ordersOf = (cluster: Cluster) =>
  cluster.map<{ user: number; note: string }>('orders').withIndexes({ byUser: 'user' });

function entriesOf<Key, Value>(scale: number, entryOf: (at: number) => readonly [Key, Value]) {
  return Array.from({ length: scale * ITEM_COUNT }, (_, at) => entryOf(at));
}

const noteAt = (at: number) => [keyOf(at), { user: at % 10, note: NOTE }] as const;
const loadNotes: Workload['load'] = (cluster, scale) =>
  notesOf(cluster).setMany(entriesOf(scale, noteAt));
const loadNumbers: Workload['load'] = (cluster, scale) =>
  numbersOf(cluster).setMany(entriesOf(scale, (at) => [keyOf(at), at]));

/** Increments a counter, and inserts an indexed order. */
function placeOrder(cluster: Cluster, counter: string, at: number): Promise<void> {
  return cluster.transaction(async (tx) => {
    await tx.map(numbersOf(cluster)).update(counter, (count = 0) => count + 1);
    await tx.map(ordersOf(cluster)).set(`o${at}`, { user: at % 100, note: NOTE });
  });
}

export const workloads = {
  orders: {
    callerCount: 32,
    callCount: 2000,
    call: (cluster, at) => placeOrder(cluster, 'next', at),
  },
  'few-orders': {
    callerCount: 10,
    callCount: 2000,
    call: (cluster, at) => placeOrder(cluster, 'next', at),
  },
  'slow-increments': {
    callerCount: 16,
    callCount: 48,
    call: (cluster) =>
      cluster.transaction(async (tx) => {
        const count = (await tx.map(numbersOf(cluster)).get('next')) ?? 0;
        await setTimeout(SERVICE_MS);
        await tx.map(numbersOf(cluster)).set('next', count + 1);
      }),
  },
  'separate-orders': {
    callerCount: 16,
    callCount: 3000,
    call: (cluster, at) => placeOrder(cluster, `next${at % 1000}`, at),
  },
  payments: {
    callerCount: 32,
    callCount: 3000,
    call: (cluster, at) =>
      cluster.transaction(
        [
          [numbersOf(cluster), 'shop'],
          [numbersOf(cluster), keyOf(at)],
        ],
        ([shop = 0, buyer = 0]) => [shop + 1, buyer - 1],
      ),
  },
  sets: {
    callerCount: 100,
    callCount: 30_000,
    call: (cluster, at) => notesOf(cluster).set(...noteAt(at)),
  },
  lookups: {
    callerCount: 16,
    callCount: 50_000,
    load: loadNumbers,
    call: (cluster, at) => numbersOf(cluster).get(keyOf(at)),
  },
  pages: {
    callerCount: 4,
    callCount: 1000,
    load: loadNotes,
    call: (cluster, at) => notesOf(cluster).page({ gte: keyOf(at), limit: 20 }),
  },
  'hot-lookups': {
    callerCount: 1,
    callCount: 20_000,
    load: loadNumbers,
    call: (cluster, at) => numbersOf(cluster).get(keyOf(at % 500)),
  },
  carts: {
    callerCount: 16,
    callCount: ITEM_COUNT / CART_LENGTH,
    load: (cluster, scale) =>
      numbersOf(cluster).setMany(
        entriesOf(scale, (at) => [
          [`cart${Math.floor(at / CART_LENGTH)}`, `line${at % CART_LENGTH}`] as const,
          at,
        ]),
      ),
    async call(cluster, at) {
      for (let line = 0; line < CART_LENGTH; line++)
        await numbersOf(cluster).get([`cart${at}`, `line${line}`]);
    },
  },
  migration: {
    callerCount: 1,
    callCount: 2,
    load: loadNotes,
    call: (cluster, user) => notesOf(cluster).updateMany((value) => ({ ...value, user })),
  },
  counts: {
    callerCount: 4,
    callCount: 200,
    load: (cluster, scale) =>
      numbersOf(cluster).setMany(entriesOf(5 * scale, (at) => [`k${at}`, at])),
    call: (cluster, at) => numbersOf(cluster).count({ gte: keyOf(at) }),
  },
  screens: {
    callerCount: 8,
    callCount: 500,
    load: (cluster, scale) => ordersOf(cluster).setMany(entriesOf(scale, noteAt)),
    call: (cluster, at) =>
      cluster.snapshot(async (view) => {
        const query = { index: 'byUser', equals: at % 10 } as const;
        await view.map(ordersOf(cluster)).page({ ...query, limit: 20 });
        await view.map(ordersOf(cluster)).count(query);
      }),
  },
  'pages-and-sets': {
    callerCount: 16,
    callCount: 6000,
    load: loadNotes,
    call: (cluster, at) =>
      at % 4 === 0
        ? notesOf(cluster).page({ gte: keyOf(at), limit: 20 })
        : notesOf(cluster).set(...noteAt(at)),
  },
} satisfies Record<string, Workload>;

export function workloadOf([name]: Trial): Workload {
  return workloads[name];
}
