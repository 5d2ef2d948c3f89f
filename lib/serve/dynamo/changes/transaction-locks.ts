/**
 * The items of transactions that write and are under way. Any other request that wants to write one is refused, as
 * the service does it, so that programs meet conflicts in their tests. So are transactions that read.
 */
import { DynamoError } from '../errors.ts';
import type { PrimaryKey } from '../tables/key-schema.ts';
import { type ItemRef, nameOfItem, type TableItems } from '../tables/table-items.ts';

type OnConflict = (isLocked: readonly boolean[]) => DynamoError;

export function conflict(): DynamoError {
  return new DynamoError('TransactionConflictException', 'Transaction is ongoing for the item');
}

export class TransactionLocks {
  private readonly names = new Set<string>();
  private readonly written = new WeakSet<TableItems>();

  /** @throws {DynamoError} TransactionConflictException */
  checkUnlocked(items: TableItems, key: PrimaryKey): void {
    if (this.names.size === 0 || !this.names.has(nameOfItem(items, key))) return;
    throw conflict();
  }

  /** Whether a transaction has written to a table. */
  hasWritten(items: TableItems): boolean {
    return this.written.has(items);
  }

  /**
   * Checks the items of a transaction.
   *
   * @param onConflict Gets for each item whether another transaction has it, if one has any.
   * @returns the names of the items
   */
  checkAllUnlocked(refs: readonly ItemRef[], onConflict: OnConflict): readonly string[] {
    const names = refs.map(({ items, key }) => nameOfItem(items, key));
    const isLocked = names.map((name) => this.names.has(name));
    if (isLocked.includes(true)) throw onConflict(isLocked);
    return names;
  }

  /** Runs a transaction that writes, while nobody else may have its items. */
  async run<T>(
    refs: readonly ItemRef[],
    onConflict: OnConflict,
    work: () => Promise<T>,
  ): Promise<T> {
    const names = this.checkAllUnlocked(refs, onConflict);
    for (const name of names) this.names.add(name);
    for (const { items } of refs) this.written.add(items);
    try {
      return await work();
    } finally {
      for (const name of names) this.names.delete(name);
    }
  }
}
