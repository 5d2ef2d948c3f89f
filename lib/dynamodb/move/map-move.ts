/**
 * Migrates one map: copies the items that differ, follows the source's changes, and compares both
 * sides.
 *
 * Invariants:
 *
 * 1. A watch starts before the initial scan, and records only keys. Those items are read again
 *    after the scan, so a stale value never remains in the target.
 * 2. An item is written only if it differs, and only with a compare-and-set on the version that was
 *    read from the target.
 * 3. Without `--replace`, the migration overwrites and deletes only items that it wrote itself.
 * 4. Items are not copied in the order of the source's writes. If an outdated copy in the target still has
 *    a unique value that another item needs, it is deleted and copied again.
 */

import { formatItemKey } from '../../core/base/json-form.ts';
import type { MapKey } from '../../core/base/key.ts';
import { inBatches, inParallel } from '../../core/base/parallel.ts';
import { isTransient } from '../../core/base/transient.ts';
import { type ErrorCode, isRingletError, problemOf, violationOf } from '../../core/errors.ts';
import { bytes, type ItemChanges, type MapStore } from '../../index.ts';
import { keyTextsOf, resuming } from '../../maps/api/internal.ts';
import type { Difference, Sides } from './comparison.ts';
import { type CopiedIndexes, copyIndexes, copyKeyType } from './copy-indexes.ts';
import { type ByteItem, type ByteMap, type ItemPair, isEqual, listPairs } from './item-pairs.ts';
import { MoveRejectedError } from './table-move.ts';
import type { WrittenItems } from './written-items.ts';

/** The number of items in a batch. Up to `WRITE_COUNT_MAX` of them are written concurrently. */
const PART_COUNT = 256;
const WRITE_COUNT_MAX = 64;
/**
 * The maximum number of pending changed keys. Beyond it, the whole map is scanned again instead.
 */
const CHANGED_COUNT_MAX = 1_000_000;
const DIFFERENCE_COUNT_MAX = 100_000;
/** The number of rejected items that are reported immediately. The final report lists the rest. */
const REMARK_COUNT_MAX = 10;

/** An item is requeued after this many consecutive conflicts in unique indexes. */
const CONFLICT_COUNT_MAX = 16;

/** The version of a key that does not exist. */
const NO_VERSION = '0';

/** The error codes with which the target permanently rejects an item. */
const rejectionCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'RINGLET_KEY_TOO_LARGE',
  'RINGLET_SUSPICIOUS_CALL',
  'RINGLET_UNIQUE_VIOLATION',
  'RINGLET_VALUE_TOO_LARGE',
  'RINGLET_VALUE_TYPE',
  'RINGLET_VALUE_UNREADABLE',
]);

const watchClosedCodes: ReadonlySet<ErrorCode> = new Set([
  'RINGLET_CLOSED',
  'RINGLET_WATCH_BEHIND',
]);

export interface MapMoveContext {
  /**
   * Returns the currently open stores. A data directory is reopened when its host application
   * exits.
   */
  readonly stores: () => Sides<MapStore>;
  readonly writtenItems: WrittenItems;
  /**
   * True with `--replace`: the target may already have items, and ends up with exactly those of the
   * source.
   */
  readonly isReplacing: boolean;
  /** Prints a message for the user. */
  readonly remark: (line: string) => void;
  /** Called if the source's changes cannot be watched. */
  readonly onUnwatched: (reason: string) => void;
}

export interface MapDifference {
  readonly key: MapKey;
  readonly problem: Difference['problem'];
  /** The reason why the target rejected the item, or `null` if it did not. */
  readonly refusal: string | null;
}

export interface MapResult extends CopiedIndexes {
  readonly map: string;
  /**
   * The number of items in the source at the comparison. `byteCount` is the size of their values.
   */
  readonly itemCount: number;
  readonly byteCount: number;
  /** The number of items that this run of the command wrote to the target. */
  readonly writtenCount: number;
  readonly deletedCount: number;
  readonly differences: readonly MapDifference[];
  /** False if the list of differences was truncated, so that more items may differ. */
  readonly isComplete: boolean;
}

export class MapMove {
  readonly name: string;
  /** The number of source items that the latest scan has reached. */
  itemCount = 0;
  /**
   * Counts how often an item differed between source and target but was not copied. When this
   * number increases, any earlier comparison of the two sides is invalid.
   */
  missCount = 0;
  private byteCount = 0;
  private writtenCount = 0;
  private deletedCount = 0;
  private readonly context: MapMoveContext;
  private readonly textOf: (key: MapKey) => string;
  private watch: ItemChanges<Uint8Array, MapKey> | null = null;
  /**
   * True if the source map has been watched without a gap since the last full scan. In that case,
   * {@link changed} has every key that still needs to be copied.
   */
  private isListed = false;
  private changed = new Map<string, MapKey>();
  private readonly rejected = new Map<string, string>();

  constructor(name: string, context: MapMoveContext) {
    this.name = name;
    this.context = context;
    this.textOf = keyTextsOf(this.maps.from);
  }

  /** The number of writes and deletes that have been applied to the target. */
  get changeCount(): number {
    return this.writtenCount + this.deletedCount;
  }

  private get maps(): Sides<ByteMap> {
    const { from, to } = this.context.stores();
    const options = { codec: bytes, keyType: 'any' } as const;
    return {
      from: resuming(from.map(this.name, options)),
      to: resuming(to.map(this.name, options)),
    };
  }

  /**
   * Checks that the target has only items that this migration wrote.
   *
   * @throws {MoveRejectedError}
   */
  async checkTarget(): Promise<void> {
    for await (const item of this.maps.to.items()) {
      if (this.context.writtenItems.has(this.textOf(item.key), item)) continue;
      throw new MoveRejectedError(
        `The map "${this.name}" in the target has items that this migration did not write, such as ${formatItemKey(item.key)}. Choose another target or migrate only other maps. Alternatively, use --replace to overwrite these items and delete those that are not in the source.`,
      );
    }
  }

  /**
   * Copies the pending changes. The first call, and any call after the watch has stopped, scans the
   * whole map first.
   */
  async catchUp(): Promise<void> {
    if (!this.isListed) await this.copyAll();
    const keys = [...this.changed];
    if (keys.length === 0) return;
    this.changed = new Map();
    const { maps } = this;
    for (let at = 0; at < keys.length; at += PART_COUNT) {
      const part = keys.slice(at, at + PART_COUNT).map(([text, key]) => ({ text, key }));
      try {
        await this.tryEach(part, async (one) => this.copy(maps, await readPair(maps, one)));
      } catch (error) {
        for (const [text, key] of keys.slice(at)) this.changed.set(text, key);
        throw error;
      }
    }
  }

  private async copyAll(): Promise<void> {
    const { maps } = this;
    await copyKeyType(maps);
    await copyIndexes(this.context.stores(), this.name);
    this.close();
    this.changed.clear();
    this.watch = maps.from.watch({ latestOnly: true });
    this.isListed = true;
    void this.trackChanges(this.watch);
    try {
      for await (const pairs of inBatches(this.differing(maps), PART_COUNT)) {
        await this.tryEach(pairs, (pair) => this.copy(maps, pair));
      }
    } catch (error) {
      this.isListed = false;
      throw error;
    }
  }

  private async trackChanges(watch: ItemChanges<Uint8Array, MapKey>): Promise<void> {
    try {
      for await (const { key } of watch) {
        if (this.changed.set(this.textOf(key), key).size > CHANGED_COUNT_MAX) break;
      }
    } catch (error) {
      // If the watch was closed, fell too far behind the source's changes or had a transient error,
      // the map is scanned again with a new watch. Any other error means that the source cannot be
      // watched.
      const hasEnded = isRingletError(error) && watchClosedCodes.has(error.code);
      if (!hasEnded && !isTransient(error)) {
        if (this.watch === watch) this.context.onUnwatched(problemOf(error));
        return;
      }
    }
    if (this.watch === watch) this.isListed = false;
  }

  private async *differing(maps: Sides<ByteMap>): AsyncGenerator<ItemPair, void, void> {
    [this.itemCount, this.byteCount] = [0, 0];
    for await (const pair of listPairs(maps)) {
      this.itemCount += pair.from === null ? 0 : 1;
      this.byteCount += pair.from?.value.length ?? 0;
      if (!isEqual(pair)) yield pair;
    }
  }

  /**
   * Runs `work` for each item, and requeues the items that fail. Throws if any error is not
   * transient, or if all items fail.
   */
  private async tryEach<One extends Pick<ItemPair, 'key' | 'text'>>(
    items: readonly One[],
    work: (item: One) => Promise<void>,
  ): Promise<void> {
    const errors: unknown[] = [];
    await inParallel(items, WRITE_COUNT_MAX, (item) =>
      work(item).catch((error: unknown) => {
        this.requeue(item);
        errors.push(error);
      }),
    );
    const fatal = errors.find((error) => !isTransient(error));
    if (fatal !== undefined || errors.length === items.length) throw fatal ?? errors[0];
  }

  private requeue({ key, text }: Pick<ItemPair, 'key' | 'text'>): void {
    this.changed.set(text, key);
    this.missCount++;
  }

  private async copy(maps: Sides<ByteMap>, pair: ItemPair): Promise<void> {
    try {
      if (!isEqual(pair)) {
        if (this.mayOverwrite(pair)) await this.writeDisplacing(maps, pair);
        // The target's item was written by someone else, so it is kept and the comparison reports
        // it.
        else this.missCount++;
      }
      this.rejected.delete(pair.text);
    } catch (error) {
      if (!isRingletError(error)) throw error;
      if (error.code === 'RINGLET_CONTEXT_STALE') this.requeue(pair);
      else if (rejectionCodes.has(error.code)) this.recordRejection(pair, problemOf(error));
      else throw error;
    }
  }

  private mayOverwrite({ text, to }: ItemPair): boolean {
    const { writtenItems, isReplacing } = this.context;
    return to === null || isReplacing || writtenItems.has(text, to);
  }

  /**
   * Writes an item, and deletes the outdated copies that still have one of its unique values.
   *
   * @throws {RingletError} RINGLET_UNIQUE_VIOLATION if the conflicting item cannot be replaced, or if the
   * source had both items at the same time.
   */
  private async writeDisplacing(maps: Sides<ByteMap>, pair: ItemPair): Promise<void> {
    let earlier: ItemPair | null = null;
    for (let count = 0; count < CONFLICT_COUNT_MAX; count++) {
      try {
        return await this.write(maps.to, pair);
      } catch (error) {
        const key = violationOf(error)?.conflictingKey;
        if (key === undefined) throw error;
        const holder = await readPair(maps, { key, text: this.textOf(key) });
        if (holder.to === null) continue;
        if (!isEqual(holder) && this.mayOverwrite(holder)) {
          this.requeue(holder);
          await maps.to.delete(key, { ifVersion: holder.to.version });
          if (holder.from === null) this.deletedCount++;
        } else if (earlier?.text === holder.text && earlier.to?.version === holder.to.version) {
          // This version of the holder was read before and after the write, so it has the value.
          if ((await readItem(maps.from, pair.key))?.version === pair.from?.version) throw error;
          break;
        }
        earlier = holder;
      }
    }
    this.requeue(pair);
  }

  private async write(target: ByteMap, { key, text, from, to }: ItemPair): Promise<void> {
    const ifVersion = to?.version ?? NO_VERSION;
    if (from === null) {
      await target.delete(key, { ifVersion });
      this.deletedCount++;
      return;
    }
    this.context.writtenItems.add(text, from);
    await target.set(key, from.value, { ifVersion, expiresMs: from.expiresMs });
    this.writtenCount++;
  }

  private recordRejection({ key, text }: ItemPair, reason: string): void {
    const { rejected } = this;
    if (!rejected.has(text)) {
      if (rejected.size === DIFFERENCE_COUNT_MAX) return;
      this.missCount++;
      if (rejected.size < REMARK_COUNT_MAX) {
        this.context.remark(
          `${this.name}: the target rejected the item ${formatItemKey(key)}: ${reason}`,
        );
      }
    }
    rejected.set(text, reason);
  }

  /**
   * Compares both sides. Rejected items are queued again, because a conflicting item may have changed
   * since. With `--replace`, all differing items are.
   */
  async compare(): Promise<MapResult> {
    const { maps } = this;
    await copyKeyType(this.maps);
    const indexes = await copyIndexes(this.context.stores(), this.name, true);
    const differences: MapDifference[] = [];
    let isComplete = true;
    for await (const suspects of inBatches(this.differing(maps), PART_COUNT)) {
      await inParallel(suspects, WRITE_COUNT_MAX, async (suspect) => {
        // Each item that differed in the scans is read again on both sides, because it may have
        // expired after one side was scanned and before the other.
        const pair = await readPair(maps, suspect);
        if (isEqual(pair)) return;
        if (this.context.isReplacing || this.rejected.has(pair.text))
          this.changed.set(pair.text, pair.key);
        if (differences.length === DIFFERENCE_COUNT_MAX) isComplete = false;
        else differences.push(this.differenceOf(pair));
      });
    }
    const { name: map, itemCount, byteCount, writtenCount, deletedCount } = this;
    const counts = { itemCount, byteCount, writtenCount, deletedCount };
    return { map, ...counts, differences, isComplete, ...indexes };
  }

  private differenceOf({ key, text, from, to }: ItemPair): MapDifference {
    if (from === null) return { key, problem: 'only there', refusal: null };
    const refusal = this.rejected.get(text) ?? null;
    return { key, problem: to === null ? 'missing there' : 'different', refusal };
  }

  /** Stops watching the source. */
  close(): void {
    void this.watch?.return();
    this.watch = null;
  }
}

async function readPair(
  maps: Sides<ByteMap>,
  { key, text }: Pick<ItemPair, 'key' | 'text'>,
): Promise<ItemPair> {
  const [from, to] = await Promise.all([readItem(maps.from, key), readItem(maps.to, key)]);
  return { key, text, from, to };
}

async function readItem(map: ByteMap, key: MapKey): Promise<ByteItem | null> {
  try {
    const { value, version, expiresMs = null } = await map.entry(key);
    return value === undefined ? null : { key, value, version, expiresMs };
  } catch (error) {
    // A key that exceeds this store's size limit cannot exist in it, so the item counts as missing.
    if (isRingletError(error, 'RINGLET_KEY_TOO_LARGE')) return null;
    throw error;
  }
}
