/**
 * Runs many tasks, a limited number of them at the same time.
 *
 * {@link inParallel} is for items that are there already, or that an iterator makes one by one.
 * {@link Slots} is for callers that start each task themselves, when a line or a moment has come.
 */
import { assert } from './assert.ts';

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
export async function* partsOf<Value>(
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

/**
 * The caller takes a slot before it starts a task, and gives it back when the task ends. Only one
 * caller at a time may wait for a slot.
 */
export class Slots {
  private readonly count: number;
  private takenCount = 0;
  private wake: (() => void) | null = null;

  constructor(count: number) {
    assert(count >= 1, 'number of slots');
    this.count = count;
  }

  /** Waits until a slot is free, then takes it. */
  async take(): Promise<void> {
    while (this.takenCount === this.count) await this.change();
    this.takenCount += 1;
  }

  giveBack(): void {
    assert(this.takenCount > 0, 'a slot that was taken');
    this.takenCount -= 1;
    this.wake?.();
    this.wake = null;
  }

  /** Waits until every slot was given back. */
  async allFree(): Promise<void> {
    while (this.takenCount > 0) await this.change();
  }

  private change(): Promise<void> {
    assert(this.wake === null, 'one caller waits at a time');
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }
}
