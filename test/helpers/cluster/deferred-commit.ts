/**
 * A commit that adds, changes and deletes indexed items and creates a map, and the reads that must show it. The functions
 * use only their parameters, so that other threads and processes can run them.
 */
import type { Cluster } from '../../../lib/index.ts';

export type Maps = Pick<Cluster, 'map' | 'transaction'>;

/** The items of the map `m` after {@link commit}, which the index `n` sorts in reverse. */
export const COMMITTED = [
  ['added', { n: 9 }],
  ['changed', { n: 8 }],
  ['kept', { n: 3 }],
  ['new', { n: 0 }],
];

const KEYS = COMMITTED.map(([key]) => key);

/** Stores the items that precede the commit. */
export async function prepare(cluster: Maps): Promise<void> {
  const map = cluster.map('m', { indexes: { n: 'n' } });
  await map.setMany(['changed', 'deleted', 'kept'].map((key, at) => [key, { n: 1 + at }]));
  await map.page({ index: 'n' });
}

export async function commit(cluster: Maps): Promise<void> {
  const map = cluster.map('m', { indexes: { n: 'n' } });
  const items = ['added', 'changed', 'deleted', 'new'].map((key) => [map, key] as const);
  await cluster.transaction([...items, [cluster.map('other'), 'key']], () => [
    { n: 9 },
    { n: 8 },
    undefined,
    { n: 0 },
    1,
  ]);
}

/** The result of each {@link read} after the commit. None of the reads of a quorum waits for deferred writes. */
export const QUORUM_READS = {
  get: [{ n: 9 }, { n: 8 }, undefined],
  getMany: [{ n: 9 }, { n: 8 }, undefined],
  listing: COMMITTED,
  pages: KEYS,
  'reverse pages': KEYS.toReversed(),
  'index pages': KEYS.toReversed(),
  'reverse index pages': KEYS,
  offset: ['kept', 'new'],
  'index offset': ['changed', 'added'],
  count: 4,
  'range count': 1,
  'index count': 4,
  'index range count': 2,
};

export const SINGLE_COPY_READS = {
  'single-copy get': [{ n: 9 }, { n: 8 }, undefined],
  'single-copy listing': COMMITTED,
};

export type ReadName = keyof typeof QUORUM_READS | keyof typeof SINGLE_COPY_READS;

export function read(cluster: Pick<Maps, 'map'>, name: ReadName): Promise<unknown> {
  const map = cluster.map('m', { indexes: { n: 'n' } });
  const keys = ['added', 'changed', 'deleted'];
  const list = async (source: AsyncIterable<unknown>) => {
    const found = [];
    for await (const one of source) found.push(one);
    return found;
  };
  const pages = async (query: { index?: 'n'; reverse?: boolean }) => {
    const found = [];
    let cursor: string | undefined;
    do {
      const page = await map.page({ ...query, limit: 1, cursor });
      found.push(...page.items.map(({ key }) => key));
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
    return found;
  };
  return {
    get: () => Promise.all(keys.map((key) => map.get(key))),
    getMany: () => map.getMany(keys),
    listing: () => list(map.entries()),
    pages: () => pages({}),
    'reverse pages': () => pages({ reverse: true }),
    'index pages': () => pages({ index: 'n' }),
    'reverse index pages': () => pages({ index: 'n', reverse: true }),
    offset: () => list(map.keys({ offset: 2 })),
    'index offset': () => list(map.keys({ index: 'n', offset: 2 })),
    count: () => map.count(),
    'range count': () => map.count({ gte: 'b', lt: 'e' }),
    'index count': () => map.count({ index: 'n' }),
    'index range count': () => map.count({ index: 'n', gte: 4 }),
    'single-copy get': () => Promise.all(keys.map((key) => map.get(key, { copy: 'any' }))),
    'single-copy listing': () => list(map.entries({ copy: 'any' })),
  }[name]();
}
