/**
 * Collects an async iterable into an array. `Array.fromAsync` is newer than the project's type
 * definitions.
 */
export async function listOf<T>(values: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const value of values) list.push(value);
  return list;
}
