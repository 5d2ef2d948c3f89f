/**
 * Adds an element to a list that the caller owns, and returns the list that it must keep. An empty list is never
 * modified, so it can be shared. Most lists of a write have one element, and `push` would reserve room for 17.
 */
export function appended<Element>(list: readonly Element[], element: Element): readonly Element[] {
  if (list.length === 0) return [element];
  (list as Element[]).push(element);
  return list;
}
