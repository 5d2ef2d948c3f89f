/**
 * The host's side of the callbacks of a remote client's changes. A callback normally costs one round
 * trip while its item is locked, which would limit the throughput of a hot key. Changes of one key
 * that arrive together therefore form a chain, whose callbacks the client runs in one round trip,
 * each on the result of the one before (see `decideChain` in `request-callbacks.ts`).
 *
 * Invariants:
 *
 * 1. A value that was computed in advance is used only if the item is what its callback received.
 * 2. Only the result of a callback's last run is used, because the client reports that result.
 */

import type { RecordKey } from '../../lib/core/base/address.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import type { Item, ItemLocation } from '../../lib/maps/contract/format/item.ts';
import type { CallPort } from './call-port.ts';
import { checkValid } from './formats.ts';
import {
  type ClientMethods,
  type ItemRequest,
  optimisticOperations,
  type Proposal,
  type SentDecision,
  type SentValue,
  type ServerMethods,
} from './item-messages.ts';
import type { CallWait } from './pending-calls.ts';
import { predictedExpiryOf } from './request-callbacks.ts';

/** The result of running a callback on the value that its item is expected to have. */
interface Prediction {
  readonly before: Uint8Array | null;
  /** The expiry time of that value, or `null` if the callback could not read it. */
  readonly expiresMs: number | null;
  readonly next: SentValue | null;
}

interface RemoteChange {
  /** The ID under which the client has registered the callback. */
  readonly callbacks: number;
  precomputed: Proposal | Prediction | null;
  /** True once the sequencer has asked for the change. No other change may run its callback then. */
  hasStarted: boolean;
  /** The next change of the chain. */
  successor: RemoteChange | null;
  /** How many callbacks to request with this one. It grows while the predictions are right. */
  windowCount: number;
}

const WINDOW_COUNT_MIN = 2;
const WINDOW_COUNT_MAX = 1024;

export class RemoteDecisions {
  private readonly calls: CallPort<ServerMethods, ClientMethods>;
  /** The last change of each chain that can still grow. */
  private readonly tails = new Map<RecordKey, RemoteChange>();

  constructor(calls: RemoteDecisions['calls']) {
    this.calls = calls;
  }

  /** Registers a change that is about to be passed to the sequencer. */
  add(
    { operation, callbacks }: ItemRequest,
    locations: readonly ItemLocation[],
    proposal: Proposal | null,
  ): RemoteChange {
    const change = {
      callbacks,
      precomputed: proposal,
      hasStarted: false,
      successor: null,
      windowCount: WINDOW_COUNT_MIN,
    };
    if (optimisticOperations.has(operation) && locations.length === 1) {
      const { recordKey } = locations[0]!;
      const tail = this.tails.get(recordKey);
      if (tail !== undefined) tail.successor = change;
      this.tails.set(recordKey, change);
    } else this.endChainsOf(locations);
    return change;
  }

  /** Ends the chains of the items that a request outside any chain writes. */
  endChainsOf(locations: readonly ItemLocation[]): void {
    if (this.tails.size > 0) for (const { recordKey } of locations) this.tails.delete(recordKey);
  }

  /** Ends all chains. Call it after each batch of requests, because other writers may come next. */
  endChains(): void {
    if (this.tails.size > 0) this.tails.clear();
  }

  /** Returns the new values of a change's locked items, and asks the client if necessary. */
  decide(
    change: RemoteChange,
    items: readonly Item[],
    waitOf: () => CallWait,
  ): SentDecision | Promise<SentDecision> {
    const { callbacks, precomputed, successor } = change;
    change.precomputed = null;
    change.hasStarted = true;
    if (precomputed !== null && isBasedOn(precomputed, items[0]!)) return [precomputed.next];
    if (successor === null) return this.calls.call('decide', { callbacks, items }, waitOf());
    return this.decideChain(change, items[0]!, waitOf());
  }

  private async decideChain(
    first: RemoteChange,
    item: Item,
    wait: CallWait,
  ): Promise<SentDecision> {
    const chain = [first];
    for (let next = first.successor; next !== null; next = next.successor) {
      if (next.hasStarted || chain.length === first.windowCount) break;
      next.precomputed = null;
      chain.push(next);
    }
    const callbacks = chain.map((change) => change.callbacks);
    const values = await this.calls.call('decideChain', { callbacks, item }, wait);
    checkValid(values.length > 0 && values.length <= chain.length, 'number of values');
    let before = item.value;
    let expiresMs: number | null = item.expiresMs;
    for (const [index, next] of values.entries()) {
      if (index > 0) chain[index]!.precomputed = { before, expiresMs, next };
      if (next === null) continue;
      before = next.value;
      expiresMs = predictedExpiryOf(next);
    }
    const { successor } = chain[values.length - 1]!;
    if (successor !== null) successor.windowCount = Math.min(WINDOW_COUNT_MAX, 8 * values.length);
    return [values[0]!];
  }
}

function isBasedOn(precomputed: Proposal | Prediction, item: Item): boolean {
  const { itemVersion, value } = item;
  if ('itemVersion' in precomputed)
    return precomputed.itemVersion === itemVersion && precomputed.hadValue === (value !== null);
  const { before, expiresMs } = precomputed;
  if (before === null || value === null) return before === value;
  return (expiresMs ?? item.expiresMs) === item.expiresMs && equalBytes(before, value);
}
