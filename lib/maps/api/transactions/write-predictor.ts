/**
 * Predicts whether a transaction will write, from the earlier runs of its callback's source code. Only such a
 * transaction waits at hot keys, so read-only ones never queue. A wrong prediction costs time, but not correctness.
 */
import type { ItemAccess } from '../../contract/store/item-access.ts';

const CALLBACK_COUNT_MAX = 1000;
/** A callback that has written counts as a writer until this many of its runs in a row have not. */
const SCORE_MAX = 4;
const byClient = new WeakMap<ItemAccess, Map<string, { score: number }>>();

/** Identifies a callback across its closures. The name is needed because all bound functions have the same text. */
export function sourceOf(callback: { readonly name: string }): string {
  return callback.name + Function.prototype.toString.call(callback);
}

export class WritePredictor {
  private readonly runs: { score: number };

  constructor(client: ItemAccess, source: string) {
    const known = byClient.get(client) ?? byClient.set(client, new Map()).get(client)!;
    if (known.size >= CALLBACK_COUNT_MAX) known.clear();
    this.runs = known.get(source) ?? known.set(source, { score: 0 }).get(source)!;
  }

  get willWrite(): boolean {
    return this.runs.score > 0;
  }

  record(hasWritten: boolean): void {
    this.runs.score = hasWritten ? SCORE_MAX : Math.max(0, this.runs.score - 1);
  }
}
