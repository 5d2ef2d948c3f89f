/** A write workload that makes a small store flush often, and free and reuse its pages. */
import type { ExecutionContext } from 'ava';
import type { NodeStore, NodeStoreOptions } from '../../../workers/storage/store/open-store.ts';
import { FsyncScheduler } from '../../../workers/storage/wal/fsync-scheduler.ts';
import { createFile, p0 } from './filled-store.ts';
import { bytesOf, keyOf, textOf } from './store-fixture.ts';

const KEY_COUNT = 160;
const COMMIT_KEYS = 20;

/** The number of commits that it takes to overwrite every key once (a round). */
export const ROUND_COMMITS = KEY_COUNT / COMMIT_KEYS;

/**
 * The scheduler finishes WAL fsyncs before background work starts, which keeps tests deterministic.
 */
const syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);

/** Creates a store file in which every second commit fills the write buffer. */
export function createChurnFile(t: ExecutionContext, change: Partial<NodeStoreOptions> = {}) {
  const limits = { bufferCountMax: 2 * COMMIT_KEYS, bufferBytesMax: 2 ** 20 };
  return createFile(t, {
    durability: 'normal',
    limits,
    fsyncScheduler: syncs,
    ...change,
  });
}

/**
 * Returns the value that a commit writes, which starts with the commit's number. Values are short
 * in every third round.
 */
function textIn(commitNumber: number): string {
  const isShort = Math.floor((commitNumber - 1) / ROUND_COMMITS) % 3 === 2;
  return `${commitNumber} `.padEnd(isShort ? 200 : 1500, 'x');
}

function keysOf(commitNumber: number): string[] {
  const part = (commitNumber - 1) % ROUND_COMMITS;
  return Array.from({ length: COMMIT_KEYS }, (_, index) => `k${index * ROUND_COMMITS + part}`);
}

/**
 * Makes the next commits, and stops early if the store becomes read-only.
 * @param rests True to finish all background work after each commit, or false to do none.
 */
export function churn(store: NodeStore, commitCount: number, rests = true): void {
  for (let left = commitCount; left > 0 && !store.stats().isReadOnly; left--) {
    const number = store.commitNumber + 1;
    for (const key of keysOf(number)) store.put(p0, keyOf(key), bytesOf(textIn(number)));
    syncs.isBatching = true;
    try {
      store.commit();
    } finally {
      syncs.run(true);
    }
    while (rests && store.maintain(1000));
  }
}

/** Returns true if a store contains exactly what its commits wrote. */
export function isChurned(store: NodeStore): boolean {
  const expected = new Map<string, string>();
  for (let number = 1; number <= store.commitNumber; number++) {
    for (const key of keysOf(number)) expected.set(key, textIn(number));
  }
  const found = store.entries(p0, null, KEY_COUNT + 1);
  return (
    found.length === expected.size &&
    found.every(({ key, record }) => textOf(record) === expected.get(key)) &&
    [...expected].every(([key, value]) => textOf(store.get(p0, keyOf(key))) === value)
  );
}
