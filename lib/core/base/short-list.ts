/** Abbreviates lists in messages, so that their length does not grow with the size of the cluster. */

/** The length up to which a list is shown completely. This many lines fit in a terminal. */
export const LIST_LENGTH_MAX = 20;
const ABBREVIATED_LENGTH = 8;

/** Joins the items of a list. A long list ends with a count, as in `a, b and 98 more`. */
export function shortList(items: readonly (string | number)[], separator = ', '): string {
  if (items.length <= LIST_LENGTH_MAX) return items.join(separator);
  const restCount = (items.length - ABBREVIATED_LENGTH).toLocaleString('en');
  return `${items.slice(0, ABBREVIATED_LENGTH).join(separator)} and ${restCount} more`;
}
