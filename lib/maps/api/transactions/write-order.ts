/**
 * Makes a transaction's writes of one key take effect in the order of their calls, as they do on a map.
 * A conditional write first reads its item, so a later unconditional one would otherwise overtake it.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import type { ItemLocation } from '../../contract/format/item.ts';

export class WriteOrder {
  /** The last write of each key that has not ended. These promises never reject. */
  private readonly last = new Map<RecordKey, Promise<void>>();

  /** Starts a write after the earlier ones of its items and `after`, or synchronously if there are none. */
  run<Result>(
    locations: readonly ItemLocation[],
    write: () => Result | Promise<Result>,
    after?: Promise<unknown>,
  ): Result | Promise<Result> {
    const { last } = this;
    const earlier: Promise<unknown>[] =
      last.size === 0 ? [] : locations.flatMap(({ recordKey }) => last.get(recordKey) ?? []);
    if (after !== undefined) earlier.push(after);
    const result = earlier.length === 0 ? write() : Promise.all(earlier).then(write);
    if (!(result instanceof Promise)) return result;
    const end = (): void => {
      for (const { recordKey } of locations)
        if (last.get(recordKey) === ended) last.delete(recordKey);
    };
    const ended = result.then(end, end);
    for (const { recordKey } of locations) last.set(recordKey, ended);
    return result;
  }
}
