/**
 * Runs tasks with bounded concurrency, and splits streams into batches. Callers that start each
 * task themselves use the semaphore in `task-slots.ts` instead.
 */

/**
 * Calls `run` for each item in order, with at most `countMax` concurrent calls. The first calls
 * start synchronously, and no further item is started after a failure.
 *
 * @throws the error of the first failed call, while other calls may still be running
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

/** Groups a stream into arrays of `count` values. The last array may be shorter. */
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
