/**
 * Checks that the watches of the isolation workload (I34) place each expiry where its transactions and reads do:
 *
 * 1. If a transaction has seen an item and replaced it, the watch reports no expiry in between.
 * 2. A watch that has reported an item also reports its expiry.
 */

import type { ClusterMap } from '../../maps/api/public/cluster-map.ts';
import type { Step } from '../checkers/serial-model.ts';
import type { BulkProcess } from './bulk-process.ts';
import type { RangeValue } from './range-queries.ts';

export class WatchCheck {
  /** The ID of the value that each write of a transaction has seen, by the ID of the new value. */
  private readonly seenIds = new Map<number, number>();
  /** The ID of each reported value, with that of the value before it. */
  private readonly reported: (readonly [number, number | undefined])[] = [];
  /** For each running watch, the values with an expiry that it has reported last. */
  private readonly expiring = new Set<Map<string, number>>();

  async watch(own: BulkProcess, map: ClusterMap<RangeValue>): Promise<void> {
    const expiring = new Map<string, number>();
    const follow = async (): Promise<void> => {
      for await (const { key, value, before, expiresMs } of map.watch()) {
        if (value !== undefined) this.reported.push([value.id, before?.id]);
        if (value !== undefined && expiresMs !== null) expiring.set(String(key), value.id);
        else expiring.delete(String(key));
      }
    };
    this.expiring.add(expiring);
    await own.endOf(follow());
    this.expiring.delete(expiring);
  }

  /** Records one run of a transaction's callback, whose new values are unique. */
  onAttempt(steps: readonly Step[]): void {
    const seen = new Map<string, number>();
    const written = new Set<string>();
    for (const step of steps) {
      if (step.kind === 'delete') for (const key of step.keys) written.add(key);
      else if (step.kind === 'set') {
        written.add(step.key);
        if (seen.has(step.key)) this.seenIds.set(step.value.id, seen.get(step.key)!);
      } else if (typeof step.result !== 'number')
        for (const [key, id] of step.result)
          if (id !== null && !written.has(key)) seen.set(key, id);
    }
  }

  /** The ID of a reported value whose expiry is still to be reported, or `undefined`. */
  get unexpiredId(): number | undefined {
    return [...this.expiring].flatMap((values) => [...values.values()])[0];
  }

  /** Returns the first violation of rule 1, or `null`. */
  check(): string | null {
    const found = this.reported.find(
      ([id, beforeId]) => (this.seenIds.get(id) ?? beforeId) !== beforeId,
    );
    if (found === undefined) return null;
    const [id, beforeId] = found;
    return `a transaction replaced value ${this.seenIds.get(id)} with ${id}, but a watch reported ${beforeId ?? 'no value'} before it`;
  }
}
