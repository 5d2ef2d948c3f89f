/**
 * Keeps a client's gets of one item in order. They run concurrently, so an earlier one may find a newer value. The first
 * to finish therefore also decides for its unfinished predecessors, and never goes back behind a finished one.
 */
import type { Item } from '../../contract/format/item.ts';
import type { Read } from '../../contract/order/call.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';

/**
 * Returns the result of a get that has found an item.
 *
 * @param passed An earlier result that had finished before `found` was read, and is therefore not newer.
 */
export function resultOf(
  get: Read,
  found: Item,
  readAgain: () => Promise<Item>,
  passed: Item | null = null,
): Item | Promise<Item> {
  if (get.result !== null)
    return get.result.itemVersion === found.itemVersion ? found : ownCopy(get.result);
  const open: Read[] = [];
  let call: Read | null = get;
  for (; call !== null && call.result === null; call = call.earlierGet) open.push(call);
  const known = call === null || call.result === passed ? null : call.result;
  if (known !== null && !areComparable(known, found))
    return readAgain().then((item) => resultOf(get, item, readAgain, known));
  const isOlder = known !== null && found.itemVersion < known.itemVersion;
  const result = isOlder ? known : ownCopy(found);
  for (const one of open) [one.result, one.earlierGet] = [result, null];
  return isOlder ? ownCopy(result) : found;
}

/** A deleted item can lack a version, so its state may be older or newer than a value. */
function areComparable(one: Item, other: Item): boolean {
  const isAbsent = one.value === null && other.value === null;
  return isAbsent || (one.itemVersion === 0) === (other.itemVersion === 0);
}
