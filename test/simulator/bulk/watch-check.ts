/**
 * Checks that the watches of the isolation workload (I34) report every change exactly once and in order:
 *
 * 1. The previous value of each change is the one that the watch has reported last.
 * 2. If a transaction has seen an item and replaced it, the watch reports no expiry in between.
 * 3. Once the writes have ended, a watch reports the expiry of its items, and ends up with the values that a read finds.
 * 4. A watch of an open cluster ends only with an error.
 */

import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import type { Step } from '../checkers/serial-model.ts';
import type { BulkProcess } from './bulk-process.ts';
import type { Deployment } from './deployment.ts';
import { KEYS, nameOfKey } from './range-keys.ts';
import type { RangeValue } from './range-queries.ts';

/** The ID and the expiry time of the last value that a watch has reported for each key. */
type WatchedItems = Map<
  string,
  { readonly id: number | undefined; readonly expiresMs: number | null }
>;

const NOTHING = { id: undefined, expiresMs: null } as const;

export class WatchCheck {
  /** The ID of the value that each write of a transaction has seen, by the ID of the new value. */
  private readonly seenIds = new Map<number, number>();
  /** The ID of each reported value, with that of the value before it. */
  private readonly reported: (readonly [number, number | undefined])[] = [];
  /** The expiry time of each reported value that has one. */
  private readonly expiries = new Map<number, number>();
  private readonly running = new Set<WatchedItems>();
  private problem: string | null = null;
  private readonly deployment: Deployment;

  constructor(deployment: Deployment) {
    this.deployment = deployment;
  }

  /** @param initial True if the watch first lists the existing items. */
  async watch(own: BulkProcess, map: ClusterMap<RangeValue>, initial: boolean): Promise<void> {
    const items: WatchedItems = new Map(initial ? KEYS.map((key) => [key, NOTHING]) : []);
    const follow = async (): Promise<void> => {
      for await (const change of map.watch({ initial })) {
        const { value, before, expiresMs } = change;
        const key = nameOfKey(change.key);
        const last = items.get(key);
        // The nodes may have garbage-collected an expired item before the watch could read its value.
        const isCollected =
          before === undefined &&
          (last?.expiresMs ?? Number.POSITIVE_INFINITY) <= this.deployment.collectedExpiryMs;
        if (last !== undefined && last.id !== before?.id && !isCollected)
          this.problem ??= `a watch in ${own.name} reported a change of ${key} from ${nameOf(before?.id)} to ${nameOf(value?.id)} after ${nameOf(last.id)}`;
        if (value !== undefined && expiresMs != null) this.expiries.set(value.id, expiresMs);
        // The initial listing does not say what an item has replaced.
        const hasBefore = before !== undefined || (!initial && !this.mayBeCollected(value?.id));
        if (value !== undefined && hasBefore) this.reported.push([value.id, before?.id]);
        items.set(key, {
          id: value?.id,
          expiresMs: value === undefined ? null : (expiresMs ?? null),
        });
      }
    };
    this.running.add(items);
    const { status } = await own.endOf(follow());
    if (status === 'completed' && !own.isClosed)
      this.problem ??= `a watch in ${own.name} has ended without an error`;
    this.running.delete(items);
  }

  /** True if the nodes may have garbage-collected the value that a transaction saw before it wrote another. */
  private mayBeCollected(id = -1): boolean {
    const expiresMs = this.expiries.get(this.seenIds.get(id) ?? -1);
    return expiresMs !== undefined && expiresMs <= this.deployment.collectedExpiryMs;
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

  /** Describes how a running watch differs from the stored items (rule 3), or returns `null`. */
  compareWith(stored: ReadonlyMap<string, number>): string | null {
    for (const [key, { id, expiresMs }] of [...this.running].flatMap((items) => [...items])) {
      if (expiresMs !== null) return `a watch reported value ${id}, but not its expiry`;
      if (id !== stored.get(key))
        return `a watch reported ${nameOf(id)} for ${key}, but a read finds ${nameOf(stored.get(key))}`;
    }
    return null;
  }

  /** Returns the first violation of the other rules, or `null`. */
  check(): string | null {
    if (this.problem !== null) return this.problem;
    const found = this.reported.find(
      ([id, beforeId]) => (this.seenIds.get(id) ?? beforeId) !== beforeId,
    );
    if (found === undefined) return null;
    const [id, beforeId] = found;
    return `a transaction replaced value ${this.seenIds.get(id)} with ${id}, but a watch reported ${nameOf(beforeId)} before it`;
  }
}

function nameOf(id: number | undefined): string {
  return id === undefined ? 'no value' : `value ${id}`;
}
