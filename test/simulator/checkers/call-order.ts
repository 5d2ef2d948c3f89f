/**
 * Checks that the calls of one client on an item take effect in the order of the calls (I36). The client is the only
 * writer, and each write stores the number of its call, so the order alone determines what each call must find.
 */

/** What one call has done to one item. The value 0 stands for an absent item. */
export interface ItemStep {
  readonly key: string;
  /** The value that it has found. */
  found?: number;
  readonly written?: number;
}

export interface OrderedCall {
  /** Its position among the calls, from 1. */
  readonly number: number;
  readonly name: string;
  readonly steps: readonly ItemStep[];
  /** True if it only has to miss all later writes, as a snapshot does. */
  readonly isLoose: boolean;
  status: 'pending' | 'completed' | 'failed' | 'in doubt';
}

/** Returns a description of the first violation, or `null`. */
export function checkCallOrder(calls: readonly OrderedCall[]): string | null {
  const possible = new Map<string, Set<number>>();
  for (const { number, name, steps, isLoose, status } of calls) {
    if (status === 'pending') return `call ${number} (${name}) has never settled`;
    for (const { key, found, written } of status === 'failed' ? [] : steps) {
      let values = possible.get(key) ?? new Set([0]);
      if (status === 'completed' && found !== undefined) {
        if (isLoose ? found > number : !values.has(found)) {
          const expected = isLoose ? 'an earlier one' : [...values].join(' or ');
          return `call ${number} (${name}) found write ${found} in ${key}, but must find ${expected}`;
        }
        if (!isLoose) values = new Set([found]);
      }
      if (written !== undefined)
        values = new Set(status === 'completed' ? [written] : [...values, written]);
      possible.set(key, values);
    }
  }
  return null;
}
