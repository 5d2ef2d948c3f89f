/** Searching sorted lists. */

/** The index of the first item greater than `item`, or the length if there is none. */
export function upperBound<Item extends string | number>(
  sorted: readonly Item[],
  item: Item,
): number {
  return firstIndexOf(sorted, (other) => other > item);
}

/**
 * The index of the first item that is after some point, or the length if there is none.
 *
 * @param isAfter True for an item if it is for the one before.
 */
export function firstIndexOf<Item>(
  sorted: readonly Item[],
  isAfter: (item: Item) => boolean,
): number {
  return firstIndexWhere(sorted.length, (index) => isAfter(sorted[index]!));
}

/** {@link firstIndexOf} for `count` items that are in no list. */
export function firstIndexWhere(count: number, isAfter: (index: number) => boolean): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isAfter(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
