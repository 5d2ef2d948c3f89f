/**
 * Adds an element to a list of the write path, and returns the list that the caller must keep. Most of these lists
 * have one element, and the first `push` to an empty array would reserve room for 17.
 */
export function appended<Element>(list: Element[], element: Element): Element[] {
  if (list.length === 0) return [element];
  list.push(element);
  return list;
}
