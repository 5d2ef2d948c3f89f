/**
 * Limits the memory that the open transactions of one client buffer together. Beyond the limit, a write takes
 * effect as usual, but its promise waits until another transaction has ended.
 *
 * Invariant: neither a small transaction nor the oldest large one ever waits, so one of them always finishes.
 */
import { SMALL_TRANSACTION_BYTES } from '../../contract/format/transaction-limits.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';

const BUDGET_FRACTION = 1 / 4;
const byClient = new WeakMap<ItemAccess, BufferBudget>();

export class BufferBudget {
  private readonly bytesMax: number;
  /** The sizes of the large transactions, from the oldest to the newest. */
  private readonly sizes = new Map<object, number>();
  private readonly waiting = new Map<object, PromiseWithResolvers<void>>();
  private bytes = 0;

  static of({ items, limits }: MapServices): BufferBudget {
    if (!byClient.has(items))
      byClient.set(items, new BufferBudget(BUDGET_FRACTION * limits.memoryBytesMax));
    return byClient.get(items)!;
  }

  private constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Sets the size of a transaction, and returns a promise if it must wait. */
  charge(transaction: object, bytes: number): Promise<void> | null {
    if (bytes <= SMALL_TRANSACTION_BYTES) return null;
    this.bytes += bytes - (this.sizes.get(transaction) ?? 0);
    this.sizes.set(transaction, bytes);
    if (this.bytes <= this.bytesMax || this.sizes.keys().next().value === transaction) return null;
    if (!this.waiting.has(transaction)) this.waiting.set(transaction, Promise.withResolvers());
    return this.waiting.get(transaction)!.promise;
  }

  release(transaction: object): void {
    this.bytes -= this.sizes.get(transaction) ?? 0;
    if (!this.sizes.delete(transaction)) return;
    const [oldest] = this.sizes.keys();
    for (const one of this.bytes <= this.bytesMax
      ? [...this.waiting.keys()]
      : [transaction, oldest!]) {
      this.waiting.get(one)?.resolve();
      this.waiting.delete(one);
    }
  }
}
