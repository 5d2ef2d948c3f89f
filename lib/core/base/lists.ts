/**
 * Helpers for batch calls, which take an array of items such as keys. The entire array is validated
 * before anything is sent, and the requests run with bounded concurrency.
 *
 * Invariant: an error identifies the failed item by its index, because errors must not reveal keys
 * or values.
 */
import { isRingletError, problemOf, RingletError, reworded } from '../errors.ts';
import { invalidOption } from './check.ts';
import { inParallel } from './parallel.ts';

/** The maximum number of concurrent requests in one batch call. */
const REQUEST_COUNT_MAX = 256;

/**
 * The maximum number of items in one batch call. All items stay in memory until the last request
 * completes.
 */
const ITEM_COUNT_MAX = 100_000;

/**
 * Validates every item of an array and returns the results of `check`.
 *
 * @param name The name of the array, for error messages.
 * @throws {RingletError} RINGLET_OPTION_INVALID if `items` is not an array or is longer than
 * {@link ITEM_COUNT_MAX}, or the error of `check`, prefixed with the item's index
 */
export function checkEach<Item, Checked>(
  name: string,
  items: readonly Item[],
  check: (item: Item, index: number) => Checked,
): Checked[] {
  if (!Array.isArray(items)) throw invalidOption(name, items, 'an array');
  if (items.length > ITEM_COUNT_MAX) {
    const problem = `Too many ${name}: got ${items.length}, but one call accepts at most ${ITEM_COUNT_MAX}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Split them across several calls.',
    });
  }
  return Array.from(items as readonly Item[], (item, index) => {
    try {
      return check(item, index);
    } catch (error) {
      throw withIndex(error, name, index);
    }
  });
}

/**
 * Sends a request for each item, at most {@link REQUEST_COUNT_MAX} at a time. No further request
 * starts after a failure.
 *
 * @param countMax A further limit on the concurrent requests.
 * @returns the results, in the order of the items
 * @throws the error of the first failed request, prefixed with the item's index
 */
export async function requestEach<Item, Result>(
  name: string,
  items: readonly Item[],
  request: (item: Item, index: number) => Result | Promise<Result>,
  countMax: number = REQUEST_COUNT_MAX,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  await inParallel(items, Math.min(countMax, REQUEST_COUNT_MAX), async (item, index) => {
    try {
      results[index] = await request(item, index);
    } catch (error) {
      throw withIndex(error, name, index);
    }
  });
  return results;
}

/** Prefixes an error with the array element that caused it: `keys[1]: The key is empty`. */
export function withIndex(error: unknown, name: string, index: number): unknown {
  if (!isRingletError(error)) return error;
  return reworded(error, `${name}[${index}]: ${problemOf(error)}`);
}

/** The total size of the values that one call writes concurrently. It fits any default queue. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024;

/** Splits writes into consecutive groups, each of which is small enough to be sent concurrently. */
export function splitBySize<Item>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
  countMax: number = Number.POSITIVE_INFINITY,
): Item[][] {
  const groups: Item[][] = [];
  let groupBytes = Number.POSITIVE_INFINITY;
  for (const item of items) {
    const bytes = bytesOf(item);
    if (groupBytes + bytes > GROUP_BYTES_MAX || groups.at(-1)!.length === countMax) {
      groups.push([]);
      groupBytes = 0;
    }
    groups.at(-1)!.push(item);
    groupBytes += bytes;
  }
  return groups;
}
