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
  /** Has the same items as `one`, the way another thread or process would. */
  readonly other: MapStore;
  /** Opens a store of the same kind, for a test that closes it. */
  openSpare(): Promise<MapStore>;
  /** Called after the last test, when both stores are closed. */
  end?(): PromiseLike<void>;
}

export interface Stores extends Fixture {
  /** The names of no other test's maps begin like this. */
  readonly name: string;
  /** The map of this name, as `one` and as `other` have it. */
  both<T>(options?: MapOptions<T>): [ClusterMap<T>, ClusterMap<T>];
}

/** Declares a test. */
export type Declare = (
  title: string,
  run: (t: ExecutionContext, stores: Stores) => Promise<void>,
) => void;

export interface Suite extends Declare {
  /** Declares a test that must end with RINGLET_UNSUPPORTED on a store that lacks one of these. */
  needing(...abilities: Ability[]): Declare;
}

export const clusterOptions = {
  nodes: 3,
  threads: 1,
  // A list of a whole map asks each of them.
  partitions: 8,
  requestTimeoutMs: 30_000,
  limits: { valueBytesMax: traitsOf.cluster.valueBytesMax },
} satisfies ClusterOptions;

export const HOUR_MS = 3_600_000;

export const invalid = { code: 'RINGLET_OPTION_INVALID' };

/** The numbers from 0 on. */
export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

/** A key that has the order of its number. */
export function keyAt(index: number): string {
  return `k${String(index).padStart(3, '0')}`;
}

/** Entries whose values are the numbers of their keys. */
export function numbered(count: number): [string, number][] {
  return upTo(count).map((index) => [keyAt(index), index]);
}

/** Some items of one map, for a transaction. */
export function itemsOf<T>(map: ClusterMap<T>, keys: readonly ItemKey[]) {
  return keys.map((key) => [map, key] as const);
}
