/** The data model of the application in `docs/indexes.md`, and the steps of its migration. */
import type { MapStore } from '../../../lib/index.ts';

export interface User {
  readonly visits: number;
  readonly city?: string;
  readonly address?: { readonly city: string };
}

/** The state of a user that no step of the migration may change. */
export interface UserState {
  readonly visits: number;
  readonly city: string;
  readonly expiresMs: number | null;
}

/** A write of the application: an increment of an existing user's visits, a delete, or a set. */
export type Write = 'visit' | 'delete' | UserState;

export const steps = [
  'add-field',
  'validate',
  'add-mistyped-index',
  'correct-index',
  'remove-index',
  'remove-field',
  'drop-map',
] as const;

export type Step = (typeof steps)[number];

export function hasReached(current: Step, step: Step): boolean {
  return steps.indexOf(current) >= steps.indexOf(step);
}

/** The number of items in each map. It exceeds the window of a bulk write. */
export const ITEM_COUNT = 1500;

/** The users with lower IDs are never deleted, so a scan always finds at least this many. */
export const PERMANENT_COUNT = 1200;

export const CITIES = ['Lima', 'Oslo', 'Pune'] as const;

const FAR_FUTURE_MS = Date.UTC(2100, 0);

export const keyOf = (id: number): string => `user ${id}`;

/** Derives a state from a number. Half of the states expire, each at a different time. */
export function stateOf(number: number): UserState {
  const expiresMs = number % 2 === 0 ? null : FAR_FUTURE_MS + number;
  return { visits: number, city: CITIES[number % CITIES.length]!, expiresMs };
}

/** Returns the value that the application writes from the start of a step. */
export function userOf({ visits, city }: Pick<UserState, 'visits' | 'city'>, step: Step): User {
  return { visits, ...(!hasReached(step, 'remove-field') && { city }), address: { city } };
}

/** Everything that the ledger checks. */
export interface Contents {
  readonly users: [key: string, value: User, expiresMs: number | null][];
  /** The keys of each index of the users in index order, or the error message of its query. */
  readonly indexes: Record<string, string[] | string>;
  readonly maps: string[];
  readonly wishlists: { readonly count: number; readonly indexes: string[] };
}

/** Reads the data without declaring any index, so that a lost definition is not restored. */
export async function contentsOf(store: MapStore): Promise<Contents> {
  const [users, wishlists] = [store.map<User>('users'), store.map('wishlists')];
  const contents: Contents = {
    users: [],
    indexes: {},
    maps: await store.maps(),
    wishlists: { count: await wishlists.count(), indexes: await wishlists.indexNames() },
  };
  for await (const { key, value, expiresMs } of users.items()) {
    contents.users.push([key as string, value, expiresMs]);
  }
  for (const index of await users.indexNames()) {
    try {
      const keys: string[] = [];
      for await (const key of users.keys({ index })) keys.push(key as string);
      contents.indexes[index] = keys;
    } catch (error) {
      contents.indexes[index] = String(error);
    }
  }
  return contents;
}
