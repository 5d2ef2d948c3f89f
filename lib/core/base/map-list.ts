/**
 * A replacement for `Array.prototype.map` on hot paths. V8 gives the result of `map` another internal
 * layout once the caller is optimized, and then recompiles every function that receives that result.
 */
export function mapList<T, U>(list: readonly T[], convert: (item: T, index: number) => U): U[] {
  if (list.length === 1) return [convert(list[0]!, 0)];
  const converted: U[] = [];
  for (let index = 0; index < list.length; index++) converted.push(convert(list[index]!, index));
  return converted;
}
