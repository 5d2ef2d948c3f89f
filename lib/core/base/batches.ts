/**
 * Streams that deliver their values in batches. An async generator costs several promises for each
 * value that it yields, so the layers of a scan pass on whole batches, and only the outermost one
 * yields single values.
 */

/**
 * A stream of values in batches. A batch may be empty, and may compute its values while it is
 * iterated. A consumer must therefore finish each batch before it requests the next one.
 */
export type Batches<Value> = AsyncIterable<Iterable<Value>>;

/** Yields the values of all batches one at a time. */
export async function* flatten<Value>(batches: Batches<Value>): AsyncGenerator<Value, void, void> {
  for await (const batch of batches) for (const value of batch) yield value;
}

/** Converts each value of a stream at the moment when the consumer reaches it. */
export async function* mapBatches<Value, Result>(
  batches: Batches<Value>,
  convert: (value: Value) => Result,
): Batches<Result> {
  for await (const batch of batches) yield mapValues(batch, convert);
}

export function* mapValues<Value, Result>(
  values: Iterable<Value>,
  convert: (value: Value) => Result,
): Iterable<Result> {
  for (const value of values) yield convert(value);
}

/** Regroups a stream into arrays of `size.countMax` values, which may change between the arrays. */
export async function* regroup<Value>(
  batches: Batches<Value>,
  size: { readonly countMax: number },
): AsyncGenerator<Value[], void, void> {
  let group: Value[] = [];
  let count = size.countMax;
  for await (const batch of batches) {
    for (const value of batch) {
      if (group.push(value) < count) continue;
      yield group;
      group = [];
      count = size.countMax;
    }
  }
  if (group.length > 0) yield group;
}
