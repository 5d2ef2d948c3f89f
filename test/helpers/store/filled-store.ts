/** Store files with ten known values, for tests of opening and crash recovery. */
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
} from '../../../workers/storage/store/open-store.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
} from './store-fixture.ts';

export const p0 = partitionId(0);

/**
 * Returns the paths of a store and of its crash image in a temporary directory, with functions that
 * open them.
 */
export function createFile(t: ExecutionContext, change: Partial<NodeStoreOptions> = {}) {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'a.db');
  const image = path.join(folder, 'image.db');
  return {
    file,
    image,
    open: (more: Partial<NodeStoreOptions> = {}) =>
      openNodeStore(storeOptions(file, { ...change, ...more })),
    openImage: (more: Partial<NodeStoreOptions> = {}) =>
      openNodeStore(storeOptions(image, { ...change, ...more })),
  };
}

export function putAndCommit(store: NodeStore, key: string, value: string): void {
  store.put(p0, keyOf(key), bytesOf(value));
  store.commit();
}

export function textAt(store: NodeStore, key: string): string | null {
  return textOf(store.get(p0, keyOf(key)));
}

/** Commits the keys `k0` to `k9`, one per commit. The store's WAL must have room for all ten. */
export function fill(store: NodeStore): void {
  for (let index = 0; index < 10; index++) putAndCommit(store, `k${index}`, valueAt(index));
}

/** Returns a value that is easy to find in a file. */
export function valueAt(index: number): string {
  return `value-${index}-${'abcdefghij'[index]!.repeat(200)}`;
}

/**
 * Returns how many of the ten keys the store has. Fails the test unless they form a prefix and have
 * the correct values.
 */
export function prefixLength(t: ExecutionContext, store: NodeStore): number {
  const found = Array.from({ length: 10 }, (_, index) => textAt(store, `k${index}`));
  const count = found.indexOf(null);
  const length = count === -1 ? 10 : count;
  t.deepEqual(
    found,
    found.map((_, index) => (index < length ? valueAt(index) : null)),
  );
  return length;
}

export function randomBytes(size: number): Uint8Array {
  const random = new Prng(size);
  return Uint8Array.from({ length: size }, () => random.int(256));
}
