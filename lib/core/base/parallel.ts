/**
 * Runs many tasks, a limited number of them at the same time.
 *
 * {@link inParallel} is for items that are there already, or that an iterator makes one by one.
 * {@link Slots} is for callers that start each task themselves, when a line or a moment has come.
 */

/**
 * Calls `run` for each item, in order, with at most `countMax` calls at a time. The first of them
 * begin at once. After a failure no further item is taken.
 *
 * @throws what the first call throws that fails, while others may still run
 */
export async function inParallel<Item>(
  items: Iterable<Item>,
  countMax: number,
  run: (item: Item, index: number) => Promise<void>,
): Promise<void> {
  const rest = items[Symbol.iterator]();
  let nextIndex = 0;
  let isOver = false;
  const work = async (): Promise<void> => {
    try {
      while (!isOver) {
        const next = rest.next();
        if (next.done === true) break;
        await run(next.value, nextIndex++);
      }
    } finally {
      isOver = true;
    }
  };
  const workers: Promise<void>[] = [];
  while (!isOver && workers.length < countMax) workers.push(work());
  await Promise.all(workers);
}

/** Cuts a stream into lists of `count` values. The last one may be shorter. */
export async function* inBatches<Value>(
  values: AsyncIterable<Value>,
  count: number,
): AsyncGenerator<Value[], void, void> {
  let part: Value[] = [];
  for await (const value of values) {
    part.push(value);
    if (part.length < count) continue;
    yield part;
    part = [];
  }
  if (part.length > 0) yield part;
}
