/**
 * The application's functions that the sequencer calls back during one request of a remote client:
 * the callback of a change, and the indexers, which need the map's codec.
 */

import type { CallOrigin, WaitCause } from '../../lib/client/call-origin.ts';
import type { Constraint } from '../../lib/client/request.ts';
import { copyBytes } from '../../lib/core/base/bytes.ts';
import { NO_EXPIRY } from '../../lib/core/clock/version-set.ts';
import type { Item, ItemLocation } from '../../lib/maps/contract/format/item.ts';
import type { Indexer } from '../../lib/maps/contract/format/value-indexer.ts';
import { isDefaultIndexer } from '../../lib/maps/contract/format/value-indexer.ts';
import type { Decide, Decision, NewValue } from '../../lib/maps/contract/store/item-change.ts';
import { hostTime } from '../system/host-time.ts';
import type { Proposal, SentDecision, SentValue } from './item-messages.ts';

/** The limits on the duration of one {@link decideChain}, and on the total size of its values. */
const CHAIN_MS_MAX = 5;
const CHAIN_BYTES_MAX = 1024 * 1024;

const NOT_PREDICTABLE = new Error('The version and expiry time of the item are not known yet');

export class RequestCallbacks {
  private readonly callback: Decide | null;
  /** The request's indexer functions, by their numbers. */
  readonly indexers: Indexer[] = [];
  constraints: readonly Constraint[] | undefined;
  origin: CallOrigin | undefined;
  /** True once the request has queued behind other transactions. It then lasts as long as its call. */
  isQueued = false;
  /** The items that the request writes, and the size of the values that it has sent. */
  written: readonly ItemLocation[] = [];
  bytes = 0;
  proposal: Proposal | null = null;
  /** True if the sequencer has values that it may write, so that a failure is not definite. */
  mayWrite = false;
  /** True once the caller has been told whether the request may write. No new values may follow. */
  isAbandoned = false;
  /** The error that the callback threw in its last run, or `null` if it did not throw. */
  thrown: { readonly error: unknown } | null = null;

  constructor(callback: Decide | null = null) {
    this.callback = callback;
  }

  onWait(cause: WaitCause): void {
    this.isQueued ||= cause === 'queue';
    this.origin?.onWait(cause);
  }

  /** Registers an indexer function, and returns its number. */
  numberOf(indexer: Indexer): number {
    const number = this.indexers.indexOf(indexer);
    return number >= 0 ? number : this.indexers.push(indexer) - 1;
  }

  /** Prepares a value to be sent. From then on, the request may write. */
  send({ value, ttlMs, expiresMs, indexer, keyType, isNew, ifConfirmed }: NewValue): SentValue {
    this.mayWrite = true;
    this.bytes += value?.length ?? 0;
    return {
      value,
      ttlMs,
      expiresMs,
      // A remote indexer costs two round trips while the item is locked.
      indexer: indexer && !isDefaultIndexer(indexer) ? this.numberOf(indexer) : undefined,
      keyType,
      isNew,
      ifConfirmed,
    };
  }

  /** Runs the callback of a change on a cached item. */
  propose(item: Item): void {
    this.proposal = {
      itemVersion: item.itemVersion,
      hadValue: item.value !== null,
      next: this.decideOne(item),
    };
  }

  /**
   * Runs the synchronous callback of a change of one item. If the callback throws, the result leaves
   * the item unchanged. The sequencer must have discarded the result of any earlier run.
   */
  decideOne(item: Item): SentValue | null {
    this.mayWrite = false;
    this.thrown = null;
    let next: NewValue | null = null;
    try {
      next = (this.callback!([item]) as Decision)[0]!;
    } catch (error) {
      this.thrown = { error };
    }
    return next && this.send(next);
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
      // A large transaction yields to the event loop, so its caller may have a definite error by now.
      if (this.isAbandoned) return items.map(() => null);
      return decision.map((next) => next && this.send(next));
    } catch (error) {
      this.thrown = { error };
      return items.map(() => null);
    }
  }
}

/**
 * Runs the callbacks of consecutive changes of one item, each on the result of the one before.
 *
 * @param successors The callbacks after the first. An abandoned request is `undefined`.
 * @returns The new values of the first change, and of as many successors as could be decided.
 */
export function decideChain(
  first: RequestCallbacks,
  successors: readonly (RequestCallbacks | undefined)[],
  item: Item,
): SentDecision {
  const endMs = hostTime.nowMs + CHAIN_MS_MAX;
  const values: (SentValue | null)[] = [];
  let { value } = item;
  let expiresMs: number | null = item.expiresMs;
  let bytes = 0;
  for (const callbacks of [first, ...successors]) {
    if (callbacks === undefined) break;
    // A codec may pass the bytes to a callback that mutates them.
    const own = value && copyBytes(value);
    const next = callbacks.decideOne(
      callbacks === first ? { ...item, value: own } : new PredictedItem(own, expiresMs),
    );
    if (callbacks.thrown?.error === NOT_PREDICTABLE) break;
    values.push(next);
    if (next !== null) {
      value = next.value;
      expiresMs = predictedExpiryOf(next);
    }
    bytes += value?.length ?? 0;
    if (bytes >= CHAIN_BYTES_MAX || hostTime.nowMs >= endMs) break;
  }
  return values;
}

/** Returns the expiry time that a write will have, or `null` if the sequencer computes it from a TTL. */
export function predictedExpiryOf({ ttlMs, expiresMs }: SentValue): number | null {
  return ttlMs === NO_EXPIRY ? expiresMs : null;
}

/**
 * An item whose version is unknown, because the sequencer assigns it. Its expiry time is unknown after a write with a
 * TTL. A change that needs either reads it before any code of the application runs, which ends the chain.
 */
class PredictedItem implements Item {
  readonly value: Uint8Array | null;
  private readonly predictedMs: number | null;

  constructor(value: Uint8Array | null, predictedMs: number | null) {
    this.value = value;
    this.predictedMs = predictedMs;
  }

  get itemVersion(): number {
    throw NOT_PREDICTABLE;
  }

  get expiresMs(): number {
    if (this.predictedMs === null) throw NOT_PREDICTABLE;
    return this.predictedMs;
  }
}
