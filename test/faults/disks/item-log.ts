/**
 * A checker for map items that have one writer at a time. An item must hold the value of its last
 * acknowledged write, or of a later write whose outcome is unknown.
 */
import type { Outcome } from '../supervisor/ack-log.ts';

/** The placeholder value of an item that was deleted or never set. */
export const NO_VALUE = 'none';

export class ItemLog {
  /** The possible values of each key, oldest first. */
  private readonly values = new Map<string, readonly string[]>();

  try(key: string, value: string): void {
    this.values.set(key, [...this.valuesOf(key), value]);
  }

  /** Records the outcome of the latest write to a key. */
  end(key: string, outcome: Outcome): void {
    const values = this.valuesOf(key);
    if (outcome === 'stored') this.values.set(key, values.slice(-1));
    if (outcome === 'refused') this.values.set(key, values.slice(0, -1));
  }

  /** Checks a read and returns its problems. Later reads must not return an older value. */
  check(key: string, value: string): string[] {
    const values = this.valuesOf(key);
    const at = values.indexOf(value);
    if (at < 0)
      return [`stale read or lost write: item ${key} is ${value}, expected ${values.join(' or ')}`];
    this.values.set(key, values.slice(at));
    return [];
  }

  private valuesOf(key: string): readonly string[] {
    return this.values.get(key) ?? [NO_VALUE];
  }
}
