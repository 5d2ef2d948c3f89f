/** The interface that each kind of store offers to the suite, and the fixture of each test. */
import type { ExecutionContext } from 'ava';
import type {
  ClusterMap,
  ClusterOptions,
  ItemKey,
  MapOptions,
  MapStore,
} from '../../../lib/index.ts';
import { type Ability, type Traits, traitsOf } from '../exceptions.ts';

export interface Fixture {
  readonly traits: Traits;
  readonly one: MapStore;
  /** A second store with the same items as `one`, as another thread or process would have. */
  readonly other: MapStore;
  /** Opens a store of the same kind, for a test that closes it. */
  openSpare(): Promise<MapStore>;
  /** True if each spare store has its own items. */
  readonly hasSeparateSpares?: true;
  /** Called after the last test, when both stores are closed. */
  end?(): PromiseLike<void>;
}

export interface Stores extends Fixture {
  /** A prefix for map names that no other test uses. */
  readonly name: string;
  /** Opens the test's map in both `one` and `other`. */
  both<T>(options?: MapOptions<T>): [ClusterMap<T>, ClusterMap<T>];
}

/** Declares a test. */
export type Declare = (
  title: string,
  run: (t: ExecutionContext, stores: Stores) => Promise<void>,
) => void;

export interface Suite extends Declare {
  /**
   * Declares a test that must fail with RINGLET_UNSUPPORTED on a store that lacks one of these
   * features.
   */
  needing(...abilities: Ability[]): Declare;
}

export const clusterOptions = {
  nodes: 3,
  threads: 1,
  // A scan of a whole map queries every partition, so a small number keeps the tests fast.
  partitions: 8,
  requestTimeoutMs: 30_000,
  limits: { valueBytesMax: traitsOf.cluster.valueBytesMax },
} satisfies ClusterOptions;

export const HOUR_MS = 3_600_000;

export const invalid = { code: 'RINGLET_OPTION_INVALID' };

export const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };

/** Opens another store until the test ends. */
export async function openOwn(t: ExecutionContext, { openSpare }: Stores): Promise<MapStore> {
  const store = await openSpare();
  t.teardown(async () => store.close());
  return store;
}

/** Returns the first `count` integers, starting at 0. */
export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

/** Returns a key that sorts in the order of its number. */
export function keyAt(index: number): string {
  return `k${String(index).padStart(3, '0')}`;
}

/** Returns entries whose values are the numbers of their keys. */
export function numbered(count: number): [string, number][] {
  return upTo(count).map((index) => [keyAt(index), index]);
}

/** Returns the `[map, key]` pairs of some keys, for a transaction. */
export function itemsOf<T>(map: ClusterMap<T>, keys: readonly ItemKey[]) {
  return keys.map((key) => [map, key] as const);
}
