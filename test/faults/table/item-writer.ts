/**
 * Changes, reads, queries and watches the items of one map, and prints the events that a
 * `TableLedger` checks.
 */

import { setTimeout } from 'node:timers/promises';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ItemOptions, MapStore } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import type { ListWriter } from '../lists/list-writer.ts';
import { record } from '../supervisor/workload.ts';
import { type Found, nowUs, printNote, type Value } from './item-notes.ts';

/**
 * The number of items in each row of shared items. Multi-item operations pick from one row, so that
 * they conflict.
 */
const COLUMN_COUNT = 3;

/**
 * There are so few index values that an item often regains an entry that is still being deleted.
 */
const SHADE_COUNT = 2;

/** The maximum timeout of the one change in eight that is abandoned early, at any stage. */
const IMPATIENT_MS_MAX = 150;

/** The net time that a watch gets to catch up, after which the checker reports the missing changes. */
const CATCH_UP_MS_MAX = 30_000;

/**
 * Logs an attempt of a change and returns its new values. `keep` leaves an item unchanged, and
 * `renew` rewrites it with the same shade.
 */
type Decide = (
  found: readonly (Value | undefined)[] | null,
  fates: readonly ('write' | 'renew' | 'delete' | 'keep')[],
) => (Value | undefined)[];

export class ItemWriter {
  private readonly store: MapStore;
  private readonly lists: ListWriter;
  private readonly random: Prng;
  private readonly rowCount: number;
  private readonly items;
  /** The items as the watch has reported them. */
  private readonly watched = new Map<string, Value>();
  private isWatching = false;

  /** @param lists Assigns IDs to changes and prints their outcomes. */
  constructor(store: MapStore, lists: ListWriter, random: Prng, rowCount: number) {
    this.rowCount = rowCount;
    this.store = store;
    this.lists = lists;
    this.random = random;
    this.items = store.map<Value>('items');
  }

  private drawKeys(count: number): string[] {
    const row = this.random.int(this.rowCount);
    const keys = Array.from({ length: COLUMN_COUNT }, (_, column) => `${row}.${column}`);
    return this.random.shuffle(keys).slice(0, count);
  }

  private drawOptions(): ItemOptions {
    if (!this.random.chance(1 / 8)) return {};
    const timeoutMs = 1 + this.random.int(IMPATIENT_MS_MAX);
    return this.random.chance(0.5) ? { timeoutMs } : { signal: AbortSignal.timeout(timeoutMs) };
  }

  private drawFate(value: Value | undefined): 'write' | 'delete' {
    return value !== undefined && this.random.chance(0.2) ? 'delete' : 'write';
  }

  // ------------------------------------------------------------------------------- changes

  private async change(
    keys: readonly string[],
    write: (decide: Decide, options: ItemOptions) => Promise<unknown>,
  ): Promise<void> {
    await this.lists.change([], async (id) => {
      const beganUs = nowUs();
      const decide: Decide = (found, fates) => {
        const sequenceNumber = nowUs();
        const writes = keys.filter((_, at) => fates[at] !== 'keep');
        const deletes = keys.filter((_, at) => fates[at] === 'delete');
        const seen = found?.map((value) => value ?? null) ?? null;
        printNote({
          type: 'decided',
          id,
          beganUs,
          sequenceNumber,
          keys,
          found: seen,
          writes,
          deletes,
        });
        return fates.map((fate, at) => {
          const old = found?.[at];
          if (fate === 'keep' || fate === 'delete') return fate === 'keep' ? old : undefined;
          if (fate === 'renew' && old !== undefined) return { ...old, id, sequenceNumber };
          const shade = found === null ? id : `${keys[at]} ${this.random.int(SHADE_COUNT)}`;
          return { id, sequenceNumber, shade, shadedBy: old?.shade === shade ? old.shadedBy : id };
        });
      };
      await write(decide, this.drawOptions());
      printNote({ type: 'acknowledged', id, endedUs: nowUs() });
    });
  }

  update(keepsShade = false): Promise<void> {
    const fate = keepsShade ? 'renew' : 'write';
    const keys = this.drawKeys(1);
    return this.change(keys, (decide, options) =>
      this.items.update(keys[0]!, (value) => decide([value], [fate])[0]!, options),
    );
  }

  /** Writes or deletes several items in a transaction. The third item is only read. */
  transact(count: number): Promise<void> {
    const keys = this.drawKeys(count);
    const fatesOf = (found: readonly (Value | undefined)[]) =>
      found.map((value, at) => (at === 2 ? 'keep' : this.drawFate(value)));
    return this.change(keys, (decide, options) =>
      this.store.transaction(this.itemsOf(keys), (found) => decide(found, fatesOf(found)), options),
    );
  }

  /** Reads an item, and then replaces or deletes it with compare-and-set. */
  async replace(): Promise<void> {
    const [key] = this.drawKeys(1) as [string];
    const { value, version: ifVersion } = await this.items.entry(key);
    // All missing items have the same version, so a concurrent create and delete would go
    // undetected (the ABA problem).
    if (value === undefined) return;
    await this.change([key], async (decide, options) => {
      const [next] = decide([value], [this.random.chance(0.5) ? 'delete' : 'write']);
      if (next !== undefined) await this.items.set(key, next, { ...options, ifVersion });
      else if (!(await this.items.delete(key, { ...options, ifVersion }))) {
        record(`problem delete() did not find ${key}, which had the value ${value.id}`);
      }
    });
  }

  /**
   * Writes an item without reading it first.
   * @param key A key that no other writer uses.
   */
  async set(key: string): Promise<void> {
    await this.change([key], (decide, options) =>
      this.items.set(key, decide(null, ['write'])[0]!, options),
    );
    if (this.random.chance(0.3)) await this.read([key]);
  }

  /**
   * Adds an item.
   * @param key A key that is written only this once, so a new index can get its entry only from the
   * backfill.
   */
  add(key: string): Promise<void> {
    return this.change([key], async (decide, options) => {
      const value = decide([undefined], ['write'])[0]!;
      if (this.random.chance(0.5)) await this.items.setMany([[key, value]], options);
      else if (!(await this.items.add(key, value, options))) {
        record(`problem ${key} was added twice`);
      }
    });
  }

  // ------------------------------------------------------------------------------- reads

  private itemsOf(keys: readonly string[]) {
    return keys.map((key) => [this.items, key] as const);
  }

  async read(keys = this.drawKeys(1 + this.random.int(COLUMN_COUNT))): Promise<Found[]> {
    const beganUs = nowUs();
    const values =
      keys.length === 1
        ? [await this.items.get(keys[0]!)]
        : await this.store.transaction(this.itemsOf(keys));
    const found = values.map((value) => value ?? null);
    printNote({ type: 'read', beganUs, endedUs: nowUs(), keys, found });
    return found;
  }

  /** Declares the index. Writes continue through a map that was opened without it. */
  async declare(): Promise<void> {
    await this.store.map('items', { indexes: { shade: 'shade' } }).indexNames();
    printNote({ type: 'declared', endedUs: nowUs() });
  }

  async awaitIndex(): Promise<void> {
    await this.items.count({ index: 'shade', limit: 1 });
  }

  /** Checks that the index lists a random item. */
  async query(): Promise<void> {
    const [key] = this.drawKeys(1) as [string];
    const [value] = await this.read([key]);
    if (!value) return;
    const beganUs = nowUs();
    if ((await this.items.count({ index: 'shade', equals: value.shade })) > 0) return;
    const [after] = await this.read([key]);
    if (after?.id === value.id) printNote({ type: 'missed', key, value, beganUs });
  }

  /** Watches the items until the store is closed. */
  async watch(): Promise<void> {
    this.isWatching = true;
    this.watched.clear();
    printNote({ type: 'watching' });
    for await (const change of this.items.watch({ initial: true })) {
      const { value = null, before = null } = change;
      const key = String(change.key);
      printNote({ type: 'told', key, value, before });
      if (value === null) this.watched.delete(key);
      else this.watched.set(key, value);
    }
  }

  /**
   * Lists all items while no writes are in flight, compares them with the index, and waits for the
   * watch to catch up.
   */
  async list(): Promise<Record<string, Value>> {
    const beganUs = nowUs();
    const all = (await listOf(this.items.entries())) as [string, Value][];
    const indexed = await listOf(this.items.keys({ index: 'shade' }));
    const keys = new Set(indexed);
    if (keys.size < indexed.length) record('problem the index lists an item twice');
    for (const [key, value] of all) {
      if (!keys.delete(key)) printNote({ type: 'missed', key, value, beganUs });
    }
    for (const key of keys) record(`problem the index lists ${key}, which is not in the map`);
    const { watched } = this;
    const hasCaughtUp = () =>
      watched.size === all.length && all.every(([key, { id }]) => watched.get(key)?.id === id);
    // The server runs in the parent process.
    using clock = new NetClock(process.ppid);
    const isOver = clock.deadline(CATCH_UP_MS_MAX);
    while (this.isWatching && !hasCaughtUp() && !isOver()) await setTimeout(10);
    return Object.fromEntries(all);
  }
}
