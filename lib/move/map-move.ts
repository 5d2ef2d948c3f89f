/**
 * Moves one map: copies the items that differ, follows its changes, and compares both sides.
 *
 * Invariants:
 * 1. A watch begins before the items are listed, and only notes keys. These are read again after the list, so an old
 *    state of an item never stays.
 * 2. An item is written only if it differs, and only if the target still has what the move has seen there.
 * 3. Unless it is replacing, the move overwrites and deletes only items that it has written itself.
 */

import { keyTextsOf } from '../api/map/internal.ts';
import { formatItemKey } from '../core/base/json-form.ts';
import type { ItemKey } from '../core/base/key.ts';
import { inBatches, inParallel } from '../core/base/parallel.ts';
import { isTransient } from '../core/base/transient.ts';
import { type ErrorCode, isRingletError, problemOf } from '../core/errors.ts';
import { bytes, type ItemChanges, type MapStore } from '../index.ts';
import type { Difference, Sides } from './comparison.ts';
import { copyIndexes } from './copy-indexes.ts';
import { type ByteItem, type ByteMap, type ItemPair, isEqual, listPairs } from './item-pairs.ts';
import type { OwnItems } from './own-items.ts';
import { RefusedMoveError } from './table-move.ts';

/** Items that are in memory, and those of them that are written at the same time. */
const PART_COUNT = 256;
const WRITE_COUNT_MAX = 64;
/** With more changed keys the map is listed again instead. */
const CHANGED_COUNT_MAX = 1_000_000;
const DIFFERENCE_COUNT_MAX = 100_000;
/** Refused items that are named at once. The report has the others. */
const REMARK_COUNT_MAX = 10;

/** The version of a key that does not exist. */
const NO_VERSION = '0';

/** The target does not take the item. */
const refusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'RINGLET_KEY_TOO_LARGE',
  'RINGLET_VALUE_TOO_LARGE',
  'RINGLET_VALUE_TYPE',
  'RINGLET_VALUE_UNREADABLE',
]);

const watchEnds: ReadonlySet<ErrorCode> = new Set(['RINGLET_CLOSED', 'RINGLET_WATCH_BEHIND']);

export interface MapMoveContext {
  /** The stores as they are open now. A folder is opened again when its program has ended. */
  readonly stores: () => Sides<MapStore>;
  readonly ownItems: OwnItems;
  /** The target may have items already. In the end it has those of the source. */
  readonly isReplacing: boolean;
  /** Tells the user something. */
  readonly remark: (line: string) => void;
  /** The source cannot tell its changes. */
  readonly onUnwatched: (reason: string) => void;
}

export interface MapDifference {
  readonly key: ItemKey;
  readonly problem: Difference['problem'];
  /** Why the target has refused the item; `null` if it has not. */
  readonly refusal: string | null;
}

export interface MapResult {
  readonly map: string;
  /** Items of the source when they were compared, and the bytes of their values. */
  readonly itemCount: number;
  readonly byteCount: number;
  /** Items of the target that were changed since the command was started. */
  readonly writtenCount: number;
  readonly deletedCount: number;
  readonly differences: readonly MapDifference[];
  /** False if more items may differ. */
  readonly isComplete: boolean;
  /** Indexes that the map has only here, in words. */
  readonly missingSettings: readonly string[];
}

export class MapMove {
  readonly name: string;
  /** Items of the source that the last list has come to. */
  itemCount = 0;
  /** Grows when an item that differs is not copied. A comparison from before may have missed that. */
  missCount = 0;
  private byteCount = 0;
  private writtenCount = 0;
  private deletedCount = 0;
  private readonly context: MapMoveContext;
  private readonly textOf: (key: ItemKey) => string;
  private watch: ItemChanges<Uint8Array> | null = null;
  /** All items were copied, and {@link changed} has what has changed since. */
  private isListed = false;
  private changed = new Map<string, ItemKey>();
  private readonly refused = new Map<string, string>();

  constructor(name: string, context: MapMoveContext) {
    this.name = name;
    this.context = context;
    this.textOf = keyTextsOf(this.maps.from);
  }

  /** Grows with each change of the target. */
  get changeCount(): number {
    return this.writtenCount + this.deletedCount;
  }

  private get maps(): Sides<ByteMap> {
    const { from, to } = this.context.stores();
    return { from: from.map(this.name, { codec: bytes }), to: to.map(this.name, { codec: bytes }) };
  }

  /** @throws {RefusedMoveError} if the target has an item that this move has not written */
  async checkTarget(): Promise<void> {
    for await (const item of this.maps.to.items()) {
      if (this.context.ownItems.has(this.textOf(item.key), item)) continue;
      throw new RefusedMoveError(
        `The map "${this.name}" in the target has items that this migration did not write, such as ${formatItemKey(item.key)}. Choose another target or migrate only other maps. Alternatively, use --replace to overwrite these items and delete those that are not in the source.`,
      );
    }
  }

  /** Copies all items the first time and after the watch has ended, and then what has changed. */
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
    await copyIndexes(this.context.stores(), this.name);
    this.close();
    this.changed.clear();
    this.watch = maps.from.watch({ latestOnly: true });
    this.isListed = true;
    void this.noteChanges(this.watch);
    try {
      for await (const pairs of inBatches(this.differing(maps), PART_COUNT)) {
        await this.tryEach(pairs, (pair) => this.copy(maps, pair));
      }
    } catch (error) {
      this.isListed = false;
      throw error;
    }
  }

  private async noteChanges(watch: ItemChanges<Uint8Array>): Promise<void> {
    try {
      for await (const { key } of watch) {
        if (this.changed.set(this.textOf(key), key).size > CHANGED_COUNT_MAX) break;
      }
    } catch (error) {
      // After these failures the next watch gets further, or the list before it fails too.
      const hasEnded = isRingletError(error) && watchEnds.has(error.code);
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

  /** Items that meet trouble are tried again later. @throws the trouble if all of them do */
  private async tryEach<One extends Pick<ItemPair, 'key' | 'text'>>(
    items: readonly One[],
    work: (item: One) => Promise<void>,
  ): Promise<void> {
    const errors: unknown[] = [];
    await inParallel(items, WRITE_COUNT_MAX, (item) =>
      work(item).catch((error: unknown) => {
        this.putOff(item);
        errors.push(error);
      }),
    );
    const fatal = errors.find((error) => !isTransient(error));
    if (fatal !== undefined || errors.length === items.length) throw fatal ?? errors[0];
  }

  private putOff({ key, text }: Pick<ItemPair, 'key' | 'text'>): void {
    this.changed.set(text, key);
    this.missCount++;
  }

  private async copy(maps: Sides<ByteMap>, pair: ItemPair): Promise<void> {
    const { ownItems, isReplacing } = this.context;
    const { text, to } = pair;
    try {
      if (!isEqual(pair)) {
        if (to === null || isReplacing || ownItems.has(text, to)) await this.write(maps.to, pair);
        // The comparison names it.
        else this.missCount++;
      }
      this.refused.delete(text);
    } catch (error) {
      if (!isRingletError(error)) throw error;
      if (error.code === 'RINGLET_CONTEXT_STALE') this.putOff(pair);
      else if (refusals.has(error.code)) this.noteRefusal(pair, problemOf(error));
      else throw error;
    }
  }

  private async write(target: ByteMap, { key, text, from, to }: ItemPair): Promise<void> {
    const ifVersion = to?.version ?? NO_VERSION;
    if (from === null) {
      await target.delete(key, { ifVersion });
      this.deletedCount++;
      return;
    }
    this.context.ownItems.add(text, from);
    await target.set(key, from.value, { ifVersion, expiresMs: from.expiresMs });
    this.writtenCount++;
  }

  private noteRefusal({ key, text }: ItemPair, reason: string): void {
    const { refused } = this;
    if (!refused.has(text)) {
      if (refused.size === DIFFERENCE_COUNT_MAX) return;
      this.missCount++;
      if (refused.size < REMARK_COUNT_MAX) {
        this.context.remark(
          `${this.name}: the target rejected the item ${formatItemKey(key)}: ${reason}`,
        );
      }
    }
    refused.set(text, reason);
  }

  /** Compares both sides. A move that is replacing copies what differs. */
  async compare(): Promise<MapResult> {
    const { maps } = this;
    const missingSettings = await copyIndexes(this.context.stores(), this.name);
    const differences: MapDifference[] = [];
    let isComplete = true;
    for await (const suspects of inBatches(this.differing(maps), PART_COUNT)) {
      await inParallel(suspects, WRITE_COUNT_MAX, async (suspect) => {
        // The item may have ended between the two lists.
        const pair = await readPair(maps, suspect);
        if (isEqual(pair)) return;
        if (this.context.isReplacing) this.changed.set(pair.text, pair.key);
        if (differences.length === DIFFERENCE_COUNT_MAX) isComplete = false;
        else differences.push(this.differenceOf(pair));
      });
    }
    const { name: map, itemCount, byteCount, writtenCount, deletedCount } = this;
    const counts = { itemCount, byteCount, writtenCount, deletedCount };
    return { map, ...counts, differences, isComplete, missingSettings };
  }

  private differenceOf({ key, text, from, to }: ItemPair): MapDifference {
    if (from === null) return { key, problem: 'only there', refusal: null };
    const refusal = this.refused.get(text) ?? null;
    return { key, problem: to === null ? 'missing there' : 'different', refusal };
  }

  /** Ends the watch. */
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

async function readItem(map: ByteMap, key: ItemKey): Promise<ByteItem | null> {
  try {
    const { value, version, expiresMs = null } = await map.entry(key);
    return value === undefined ? null : { key, value, version, expiresMs };
  } catch (error) {
    // Only the other store can have such a key.
    if (isRingletError(error, 'RINGLET_KEY_TOO_LARGE')) return null;
    throw error;
  }
}
