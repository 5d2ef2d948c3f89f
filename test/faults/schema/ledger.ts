/**
 * Tracks the states that each user may have, given the application's writes. Each key has one
 * writer, so it has several possible states only after a write with an unknown outcome.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  CITIES,
  type Contents,
  hasReached,
  ITEM_COUNT,
  keyOf,
  type Step,
  stateOf,
  type UserState,
  userOf,
  type Write,
} from './users.ts';

/** The state of a user, or `null` if the user does not exist. */
type State = UserState | null;

function apply(write: Write, state: State): State {
  if (write === 'visit') return state && { ...state, visits: state.visits + 1 };
  return write === 'delete' ? null : write;
}

export class Ledger {
  /** For each key, the possible states if its latest write was applied, and if it was not. */
  private readonly keys = new Map<string, { applied: State[]; unapplied: State[] }>();

  constructor() {
    for (let id = 0; id < ITEM_COUNT; id++) this.settle(keyOf(id), stateOf(id));
  }

  attempt(key: string, write: Write): void {
    const unapplied = this.statesOf(key);
    this.keys.set(key, { applied: unapplied.map((state) => apply(write, state)), unapplied });
  }

  acknowledge(key: string): void {
    this.keys.get(key)!.unapplied = [];
  }

  /** Returns the problems in the data after a step. No write may be in flight. */
  check(contents: Contents, step: Step): string[] {
    const problems = [...this.checkUsers(contents, step), ...this.checkIndexes(contents, step)];
    const found = { maps: contents.maps, ...contents.wishlists };
    const expected = hasReached(step, 'drop-map')
      ? { maps: ['users'], count: 0, indexes: [] }
      : { maps: ['users', 'wishlists'], count: ITEM_COUNT, indexes: ['byProduct'] };
    if (!isDeepStrictEqual(found, expected)) problems.push(mismatch('wishlists', found, expected));
    return problems;
  }

  private *checkUsers({ users }: Contents, step: Step): Generator<string> {
    const stored = new Map(users.map(([key, ...item]) => [key, item]));
    const itemOf = (state: State) => state && [userOf(state, step), state.expiresMs];
    for (const key of stored.keys()) if (!this.keys.has(key)) yield `${key} was never written`;
    for (const key of this.keys.keys()) {
      const [found, states] = [stored.get(key) ?? null, this.statesOf(key)];
      const match = states.find((state) => isDeepStrictEqual(itemOf(state), found));
      if (match === undefined) yield mismatch(key, found, states.map(itemOf));
      else this.settle(key, match);
    }
  }

  private *checkIndexes({ indexes }: Contents, step: Step): Generator<string> {
    const names = Object.keys(indexes).sort();
    const expectedNames = [
      ...(hasReached(step, 'add-mistyped-index') ? ['byAddress'] : []),
      ...(hasReached(step, 'remove-index') ? [] : ['byCity']),
    ];
    if (!isDeepStrictEqual(names, expectedNames)) yield mismatch('indexes', names, expectedNames);
    const keys = [...this.keys.keys()].sort();
    const expected = CITIES.flatMap((city) =>
      keys.filter((key) => this.statesOf(key)[0]?.city === city),
    );
    for (const [name, found] of Object.entries(indexes)) {
      if (name === 'byAddress' && step === 'add-mistyped-index') {
        const hasCause =
          typeof found === 'string' && /user \d+/.test(found) && /\baddress\b/.test(found);
        if (!hasCause) yield mismatch(name, found, 'an error that names an item and the field');
      } else if (typeof found === 'string') {
        yield `a query on ${name} failed: ${found}`;
      } else if (!isDeepStrictEqual(found, expected)) {
        const at = [...expected, null].findIndex((key, index) => key !== found[index]);
        yield mismatch(`result ${at} of ${name}`, found[at], expected[at]);
      }
    }
  }

  private statesOf(key: string): State[] {
    const { applied, unapplied } = this.keys.get(key)!;
    return [...applied, ...unapplied];
  }

  private settle(key: string, state: State): void {
    this.keys.set(key, { applied: [state], unapplied: [] });
  }
}

function mismatch(subject: string, found: unknown, expected: unknown): string {
  return `${subject}: found ${JSON.stringify(found)}, expected ${JSON.stringify(expected)}`;
}
