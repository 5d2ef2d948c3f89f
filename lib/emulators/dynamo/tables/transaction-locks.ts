/**
 * Item locks of in-flight write transactions. As in DynamoDB, any other write or transactional read
 * of a locked item fails immediately with a conflict, so applications see such conflicts in their
 * tests.
 */
import { DynamoError } from '../errors.ts';
import type { PrimaryKey } from '../values/key-schema.ts';
import { type ItemRef, nameOfItem, type TableItems } from './table-items.ts';

type OnConflict = (isLocked: readonly boolean[]) => DynamoError;

export function conflict(): DynamoError {
  return new DynamoError('TransactionConflictException', 'Transaction is ongoing for the item');
}

export class TransactionLocks {
  private readonly names = new Set<string>();
  private readonly written = new WeakSet<TableItems>();

  /**
   * Rejects a write to an item that a transaction has locked.
   * @throws {DynamoError} TransactionConflictException
   */
  checkUnlocked(items: TableItems, key: PrimaryKey): void {
    if (this.names.size === 0 || !this.names.has(nameOfItem(items, key))) return;
    throw conflict();
  }

  /** True if any transaction has written to this table. */
  hasWritten(items: TableItems): boolean {
    return this.written.has(items);
  }

  /**
   * Checks that no other transaction has locked any of these items.
   * @param onConflict Creates the error to throw. It receives one flag per item, which is true if
   * that item is locked.
   * @returns the names of the items
   */
  checkAllUnlocked(refs: readonly ItemRef[], onConflict: OnConflict): readonly string[] {
    const names = refs.map(({ items, key }) => nameOfItem(items, key));
    const isLocked = names.map((name) => this.names.has(name));
    if (isLocked.includes(true)) throw onConflict(isLocked);
    return names;
  }

  /** Runs a write transaction while holding the locks on its items. */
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
