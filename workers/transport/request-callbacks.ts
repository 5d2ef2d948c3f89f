/**
 * The application's functions that the sequencer calls back during one request of a remote client:
 * the callback of a change, and the indexers, which need the map's codec.
 */
import type { Indexer } from '../../lib/api/map/index/item-indexes.ts';
import type { Item } from '../../lib/api/map/item.ts';
import type { Decide, Decision, NewValue } from '../../lib/api/map/item-change.ts';
import type { Proposal, SentDecision, SentValue } from './item-messages.ts';

export class RequestCallbacks {
  private readonly callback: Decide | null;
  /** The request's indexer functions, by their numbers. */
  readonly indexers: Indexer[] = [];
  /** True if the sequencer has values that it may write, so that a failure is not definite. */
  mayWrite = false;
  /** The error that the callback threw in its last run, or `null` if it did not throw. */
  thrown: { readonly error: unknown } | null = null;

  constructor(callback: Decide | null = null) {
    this.callback = callback;
  }

  /** Registers an indexer function, and returns its number. */
  numberOf(indexer: Indexer): number {
    const number = this.indexers.indexOf(indexer);
    return number >= 0 ? number : this.indexers.push(indexer) - 1;
  }

  /** Prepares a value to be sent. From then on, the request may write. */
  send({ value, ttlMs, expiresMs, indexer, isNew, ifConfirmed }: NewValue): SentValue {
    this.mayWrite = true;
    return {
      value,
      ttlMs,
      expiresMs,
      indexer: indexer && this.numberOf(indexer),
      isNew,
      ifConfirmed,
    };
  }

  /**
   * Runs the synchronous callback of a change on a cached item. If the callback throws, the proposal
   * leaves the item unchanged.
   */
  propose(item: Item): Proposal {
    let next: NewValue | null = null;
    try {
      next = (this.callback!([item]) as Decision)[0]!;
    } catch (error) {
      this.thrown = { error };
    }
    return { ticket: item.ticket, hadValue: item.value !== null, next: next && this.send(next) };
  }

  /**
   * Runs the callback of a change on its locked items. If the callback throws, the decision leaves
   * the items unchanged. The error stays here, because it can be any value of the application.
   */
  async decide(items: readonly Item[]): Promise<SentDecision> {
    // If there was a proposal, the sequencer has discarded it.
    this.mayWrite = false;
    this.thrown = null;
    try {
      const decision = await this.callback!(items);
      return decision.map((next) => next && this.send(next));
    } catch (error) {
      this.thrown = { error };
      return items.map(() => null);
    }
  }
}
