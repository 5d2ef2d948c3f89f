/**
 * Decides how many items a query, backfill or scan reads at once, so that their values fit in memory.
 *
 * The size of an item is unknown until it has been read. The first read therefore assumes the largest
 * allowed value, and later reads assume the largest recent one. Large items can still follow small
 * ones, so a small memory budget also lowers the maximum number of items.
 */
import { acceptedCountOf, defaultLimits, type Limits } from '../../../core/config/limits.ts';

const COUNT_MAX = 64;
/** The lowest maximum, which keeps reads of small items fast if the limit for values is very high. */
const COUNT_MAX_FLOOR = 8;
/** The factor by which each smaller item lowers the expected size. */
const DECAY = 1 - 1 / COUNT_MAX;

/** Returns how many items of unknown size may be read at once. */
export function readCountMax(limits: Limits): number {
  const fittingCount = Math.floor(limits.memoryBytesMax / limits.valueBytesMax);
  return Math.min(COUNT_MAX, Math.max(COUNT_MAX_FLOOR, fittingCount), acceptedCountOf(limits));
}

/** Bounds the memory of an application that creates a map for each customer. */
const WINDOW_COUNT_MAX = 1000;

const windows = new WeakMap<object, Map<string, ReadWindow>>();

/**
 * Returns the window of a map. All objects of that map share it, because an application may open a new
 * one for each query.
 */
export function readWindowOf(
  { items, limits }: { readonly items: object; readonly limits: Limits },
  map: string,
): ReadWindow {
  const byMap = windows.get(items) ?? new Map<string, ReadWindow>();
  const known = byMap.get(map);
  if (known !== undefined) return known;
  if (byMap.size === WINDOW_COUNT_MAX) byMap.clear();
  const window = new ReadWindow(limits);
  windows.set(items, byMap.set(map, window));
  return window;
}

export class ReadWindow {
  private readonly limits: Limits;
  private recentBytes: number | null = null;

  constructor(limits: Partial<Limits> = {}) {
    this.limits = { ...defaultLimits, ...limits };
  }

  /** The number of items to read at once. */
  get countMax(): number {
    const { limits, recentBytes } = this;
    const fittingCount = Math.floor(limits.linkCreditBytes / (recentBytes ?? limits.valueBytesMax));
    return Math.max(1, Math.min(readCountMax(limits), fittingCount));
  }

  /** The size of the largest recent value. */
  get expectedBytes(): number {
    return this.recentBytes ?? 0;
  }

  /** Records a value that was read, or `null` for a missing item. */
  onValue(value: Uint8Array | null): void {
    this.recentBytes = Math.max(value?.length ?? 0, DECAY * (this.recentBytes ?? 0));
  }
}
