/** Binary search in sorted arrays. */

/**
 * Returns the index of the first element greater than `item`, or the array's length if there is
 * none.
 */
export function upperBound<Item extends string | number>(
  sorted: readonly Item[],
  item: Item,
): number {
  // Every lookup in a store runs this search, so it avoids the callbacks of `firstIndexOf`.
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]! > item) high = middle;
    else low = middle + 1;
  }
  return low;
}

export function includesSorted(sorted: readonly number[], item: number): boolean {
  const index = upperBound(sorted, item);
  return index > 0 && sorted[index - 1] === item;
}

/**
 * Returns the index of the first element that satisfies `isAfter`, or the array's length if there
 * is none.
 *
 * @param isAfter A monotonic predicate: once it is true for an element, it is true for all later
 * ones.
 */
export function firstIndexOf<Item>(
  sorted: readonly Item[],
  isAfter: (item: Item) => boolean,
): number {
  return firstIndexWhere(sorted.length, (index) => isAfter(sorted[index]!));
}

/**
 * Returns the first index below `count` that satisfies the monotonic predicate `isAfter`, or
 * `count` if there is none.
 */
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
