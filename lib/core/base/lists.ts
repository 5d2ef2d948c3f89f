/**
 * Calls with a list of items, such as many keys: the list is checked as a whole before anything is
 * sent, and a limited number of requests run at the same time.
 *
 * Invariant: an error says which item of the list it is about by the item's number, because errors
 * must not show keys and values.
 */
import { adviceOf, isRingletError, problemOf, RingletError } from '../errors.ts';
import { invalidOption } from './check.ts';
import { inParallel } from './parallel.ts';

/** Requests of one call that run at the same time. */
const REQUEST_COUNT_MAX = 256;

/** Items of one call. All of them stay in memory until the last request has ended. */
const ITEM_COUNT_MAX = 100_000;

/**
 * Checks all items of a list.
 *
 * @param name The name of the list, for errors.
 * @throws {RingletError} RINGLET_OPTION_INVALID if `items` is no list, or longer than
 * {@link ITEM_COUNT_MAX}; what `check` throws, with the item's number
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
 * Makes a request for each item, at most {@link REQUEST_COUNT_MAX} at a time. After a failure no
 * further request begins.
 *
 * @returns the results, in the order of the items
 * @throws the error of the first request that failed, with the item's number
 */
export async function requestEach<Item, Result>(
  name: string,
  items: readonly Item[],
  request: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  await inParallel(items, REQUEST_COUNT_MAX, async (item, index) => {
    try {
      results[index] = await request(item);
    } catch (error) {
      throw withIndex(error, name, index);
    }
  });
  return results;
}

/** Prefixes an error with the array element that caused it: `keys[1]: The key is empty`. */
export function withIndex(error: unknown, name: string, index: number): unknown {
  if (!isRingletError(error)) return error;
  const { code, definite, cause } = error;
  const problem = `${name}[${index}]: ${problemOf(error)}`;
  return new RingletError(code, problem, { definite, cause, advice: adviceOf(error) });
}
