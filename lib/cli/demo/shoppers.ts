/** The clients of `ringlet tour`, their shopping baskets, and the final check for lost writes. */

import { hostTime } from '../../../workers/system/host-time.ts';
import { ByteReader, ByteWriter } from '../../core/base/bytes.ts';
import type { Codec } from '../../core/base/codec.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { Prng } from '../../core/base/prng.ts';
import { isRingletError } from '../../core/errors.ts';
import { runOperations } from '../../faults/runner.ts';
import { Latencies } from '../../terminal/latencies.ts';
import { CountedStore, type WorkloadStore } from './counted-store.ts';
import { WriteLedger } from './write-ledger.ts';

/** A shopping cart, modeled as a set of numbers. Siblings are merged by set union. */
export type Basket = ReadonlySet<number>;

export function mergeBaskets(siblings: readonly Basket[]): Basket {
  return new Set(siblings.flatMap((sibling) => [...sibling]));
}

export const basketCodec: Codec<Basket> = {
  name: 'basket',
  encode(basket) {
    const writer = new ByteWriter(64);
    for (const item of basket) writer.varint(item);
    return writer.take();
  },
  decode(bytes) {
    const reader = new ByteReader(bytes);
    const basket = new Set<number>();
    while (!reader.isAtEnd) basket.add(reader.varint());
    return basket;
  },
};

/** Clients choose among this many baskets. A basket with {@link ITEMS_PER_BASKET} items is replaced by a new one. */
const OPEN_BASKETS = 128;
const ITEMS_PER_BASKET = 24;

/** The maximum number of times that the final check reads a basket with missing items. */
const CHECK_ATTEMPTS = 20;
const CHECK_CLIENTS = 64;
const RETRY_DELAY_MS = 50;

/** The tour's workload: concurrent clients that read baskets and add items to them. */
export class Shoppers {
  /** The latencies of the current phase. */
  latencies = new Latencies();
  /** The items whose writes were acknowledged, by basket. */
  private readonly ledger = new WriteLedger();
  readonly store: CountedStore<Basket>;
  private readonly random: Prng;
  private readonly signal: AbortSignal;
  private readonly openBaskets: number[] = Array.from({ length: OPEN_BASKETS }, (_, i) => i);
  private nextBasket = OPEN_BASKETS;
  private nextItem = 0;
  private readonly addedCounts = new Map<number, number>();
  private isStopped = false;

  constructor(store: WorkloadStore<Basket>, seed: number, signal: AbortSignal) {
    this.store = new CountedStore(store);
    this.random = new Prng(seed).split('shoppers');
    this.signal = signal;
  }

  /** Runs the given number of concurrent clients until {@link stop} is called. */
  shop(clients: number): Promise<void> {
    return runOperations({
      clock: hostTime,
      clients,
      errorDelayMs: RETRY_DELAY_MS,
      next: () => (this.random.chance(0.5) ? 'READ' : 'UPDATE'),
      perform: (kind) =>
        kind === 'READ'
          ? this.store.get(keyOf(this.random.pick(this.openBaskets)))
          : this.addTo(keyOf(this.chooseForAdding())),
      finish: (kind, latencyMs, error) => this.latencies.record(kind, latencyMs, error),
      isStopped: () => this.isStopped || this.signal.aborted,
    });
  }

  stop(): void {
    this.isStopped = true;
  }

  /**
   * Picks a random basket for the next item. If that item fills the basket, a new basket replaces
   * it.
   */
  private chooseForAdding(): number {
    const index = this.random.int(OPEN_BASKETS);
    const basket = this.openBaskets[index]!;
    const count = (this.addedCounts.get(basket) ?? 0) + 1;
    if (count < ITEMS_PER_BASKET) this.addedCounts.set(basket, count);
    else {
      this.addedCounts.delete(basket);
      this.openBaskets[index] = this.nextBasket++;
    }
    return basket;
  }

  private async addTo(key: string): Promise<void> {
    const item = this.nextItem++;
    const { value, context } = await this.store.get(key);
    await this.store.put(key, new Set(value).add(item), { context });
    this.ledger.add(key, item);
  }

  /**
   * Reads all baskets and counts the acknowledged items that are missing.
   * @param attemptCount The maximum number of reads of a basket with missing items. An item that
   * was written while its replica nodes were unreachable is not visible until a fallback node has
   * delivered its hint.
   */
  async countLost(attemptCount = CHECK_ATTEMPTS): Promise<number> {
    let lost = 0;
    await inParallel(this.ledger.keys, CHECK_CLIENTS, async (key) => {
      const missingCount = await this.countMissing(key, attemptCount);
      lost += missingCount;
    });
    return lost;
  }

  private async countMissing(key: string, attemptCount: number): Promise<number> {
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === attemptCount || this.signal.aborted;
      try {
        const { value } = await this.store.get(key);
        const missingCount = this.ledger.lostOf(key, value ?? []).length;
        if (missingCount === 0 || isLast) return missingCount;
      } catch (error) {
        if (!isRingletError(error) || isLast) throw error;
      }
      await hostTime.sleep(RETRY_DELAY_MS * attempt);
    }
  }
}

function keyOf(basket: number): string {
  return `basket:${basket}`;
}
