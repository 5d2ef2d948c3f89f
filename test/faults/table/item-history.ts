/**
 * The linearizability checker for maps on a table. It records what each operation read and wrote, and
 * verifies that one total order explains all results. No search is needed, because the sequence
 * numbers of the writes determine the only possible order. It checks four rules:
 *
 * 1. No lost updates: no other write falls between what an update read and what it wrote.
 * 2. Real-time order: an operation that begins after another has completed sees its result or a
 *    newer one.
 * 3. No aborted reads: a write that failed with a definite error is never read.
 * 4. No fractured reads: an operation that reads several items sees all of a transaction or none of
 *    it.
 *
 * An in-doubt write counts as applied if any operation has read it. The values that an update read
 * count only if the update was applied, because its callback may see a value from a single node
 * that is confirmed only at the end. A deleted item loses its sequence number when its tombstone is
 * garbage collected.
 */

import type { RecordKey } from '../../../lib/core/base/address.ts';
import { firstIndexOf } from '../../../lib/core/base/search.ts';
import type { ItemWrite } from '../../../lib/maps/contract/format/item.ts';

/** The version of an item that an operation read. */
export type FoundValue = Pick<ItemWrite, 'sequenceNumber'> & {
  /** The ID of the operation that wrote the value, or -1 if the item had no value. */
  readonly writer: number;
};

export class ItemOperation {
  readonly id: number;
  readonly keys: readonly RecordKey[];
  readonly beganMs: number;
  /** The values that the operation read, in the order of its keys, or `null` if it read nothing. */
  found: readonly FoundValue[] | null = null;
  /** The keys that the operation writes. The array is empty until its callback has run. */
  writes: readonly RecordKey[] = [];
  /** The keys that the operation deletes, which are a subset of {@link writes}. */
  deletes: readonly RecordKey[] = [];
  /** The sequence number of the operation's writes, or 0 while it is unknown. */
  sequenceNumber = 0;
  endedMs = Number.POSITIVE_INFINITY;
  outcome: 'open' | 'done' | 'failed' = 'open';
  /**
   * True if the operation is known to have been applied, which also confirms the values that it
   * read.
   */
  isCertain = false;

  constructor(id: number, keys: readonly RecordKey[], beganMs: number) {
    this.id = id;
    this.keys = keys;
    this.beganMs = beganMs;
  }

  /** Returns the sequence number that this operation read for the key, or 0 if there is none. */
  foundAt(key: RecordKey): number {
    return this.found?.[this.keys.indexOf(key)]?.sequenceNumber ?? 0;
  }

  /** Returns the sequence number that the key had after this operation. */
  resultAt(key: RecordKey): number {
    return this.writes.includes(key) ? this.sequenceNumber : this.foundAt(key);
  }

  /**
   * Returns true if this operation must be ordered before `other`, because it missed what `other`
   * wrote or read.
   * @param all All operations on the key.
   */
  isBefore(other: ItemOperation, key: RecordKey, all: readonly ItemOperation[]): boolean {
    const known = other.resultAt(key);
    if (this.sequenceNumber > 0 && this.writes.includes(key) && this.sequenceNumber <= known)
      return true;
    if (this.found === null || this.foundAt(key) >= known) return false;
    if (this.foundAt(key) > 0) return true;
    // This operation found no item. That is not a stale read if the item may have been deleted and
    // garbage collected. The delete may even have happened while this operation was in flight.
    return !other.leavesNothingAt(key) && !all.some((one) => this.mayFollowDelete(one, key, known));
  }

  /**
   * Returns true if this operation may have seen `other` delete the key. The delete must have begun
   * before this operation ended. Its sequence number must be unknown or greater than `above`.
   */
  mayFollowDelete(other: ItemOperation, key: RecordKey, above: number): boolean {
    const isDelete = other !== this && other.outcome !== 'failed' && other.deletes.includes(key);
    return (
      isDelete &&
      other.beganMs <= this.endedMs &&
      (other.sequenceNumber === 0 || other.sequenceNumber > above)
    );
  }

  /** Returns true if the key did not exist after this operation. */
  leavesNothingAt(key: RecordKey): boolean {
    if (this.writes.includes(key)) return this.deletes.includes(key);
    return this.found?.[this.keys.indexOf(key)]?.writer === -1;
  }

  /**
   * Records the result of the operation.
   * @param outcome `open` means that the operation is in doubt: it may or may not have been
   * applied.
   */
  end(outcome: ItemOperation['outcome'], nowMs: number, sequenceNumber = 0): void {
    this.outcome = outcome;
    this.endedMs = nowMs;
    if (sequenceNumber > 0 && this.writes.length > 0) this.sequenceNumber = sequenceNumber;
  }
}

export class ItemHistory {
  private operations: ItemOperation[] = [];
  /**
   * For each key, the completed operation with the newest result. It is kept from one check to the
   * next, so that later operations are compared with it.
   */
  private readonly newest = new Map<RecordKey, ItemOperation>();
  private count = 0;

  begin(keys: readonly RecordKey[], nowMs: number): ItemOperation {
    const operation = new ItemOperation(this.count++, keys, nowMs);
    this.operations.push(operation);
    return operation;
  }

  /** Returns the first violation since the last call, or `null`. It discards the operations that have completed. */
  check(): string | null {
    const { operations } = this;
    const problem = bindSequenceNumbers(operations);
    this.operations = operations.filter(({ endedMs }) => endedMs === Number.POSITIVE_INFINITY);
    if (problem !== null) return problem;
    for (const key of new Set(operations.flatMap((operation) => operation.keys))) {
      const own = operations.filter((operation) => operation.keys.includes(key));
      const found = findLostUpdate(key, own) ?? this.findStaleOperation(key, own);
      if (found !== null) return found;
    }
    return findFracturedRead(operations);
  }

  /**
   * Describes an operation that missed the result of one that completed before it began (rule 2),
   * or returns `null`.
   */
  private findStaleOperation(key: RecordKey, operations: readonly ItemOperation[]): string | null {
    const ended = operations
      .filter(({ outcome }) => outcome === 'done')
      .sort((a, b) => a.endedMs - b.endedMs);
    let next = 0;
    let newest = this.newest.get(key) ?? null;
    const end = (beforeMs: number) => {
      for (; next < ended.length && ended[next]!.endedMs < beforeMs; next++) {
        const one = ended[next]!;
        // If one operation began after another had ended, it is the newer one. Sequence numbers
        // cannot decide this, because a garbage-collected item has lost its sequence number.
        const isLater = newest !== null && one.beganMs > newest.endedMs;
        if (newest === null || isLater || one.resultAt(key) > newest.resultAt(key)) newest = one;
      }
    };
    for (const operation of operations.toSorted((a, b) => a.beganMs - b.beganMs)) {
      end(operation.beganMs);
      if (newest !== null && operation.isBefore(newest, key, operations)) {
        return `o${operation.id} started after ${nameOf(newest)} had completed, but is ordered before it`;
      }
    }
    end(Number.POSITIVE_INFINITY);
    if (newest !== null) this.newest.set(key, newest);
    return null;
  }
}

/**
 * Infers from the reads which in-doubt writes were applied, and their sequence numbers.
 * @returns a description of a violation, or `null` if there is none
 */
function bindSequenceNumbers(operations: readonly ItemOperation[]): string | null {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  const certain = operations.filter(({ outcome }) => outcome === 'done');
  for (const operation of certain) operation.isCertain = true;
  // The loop also visits the operations that it appends to the array.
  for (const operation of certain) {
    for (const { sequenceNumber, writer } of operation.found ?? []) {
      const written = byId.get(writer);
      if (written === undefined) continue;
      if (written.outcome === 'failed') {
        return `o${operation.id} read o${writer}, which failed with a definite error`;
      }
      if (!written.isCertain) certain.push(written);
      written.isCertain = true;
      if (written.sequenceNumber === 0) written.sequenceNumber = sequenceNumber;
      if (written.sequenceNumber !== sequenceNumber)
        return `o${writer} was observed with two different versions`;
    }
  }
  return null;
}

/**
 * Describes an update that did not read the write that directly preceded it (rule 1), or returns
 * `null`.
 */
function findLostUpdate(key: RecordKey, operations: readonly ItemOperation[]): string | null {
  const isWriter = ({ sequenceNumber, writes }: ItemOperation) =>
    sequenceNumber > 0 && writes.includes(key);
  const writers = operations.filter(isWriter);
  const sequenceNumbers = new Set([
    ...writers.map(({ sequenceNumber }) => sequenceNumber),
    ...operations.filter(({ isCertain }) => isCertain).map((operation) => operation.foundAt(key)),
  ]);
  const previous = new Map<number, number>();
  const inOrder = [...sequenceNumbers].sort((a, b) => a - b);
  for (let index = 1; index < inOrder.length; index++) {
    previous.set(inOrder[index]!, inOrder[index - 1]!);
  }
  for (const writer of writers) {
    if (writer.found === null) continue;
    const before = previous.get(writer.sequenceNumber);
    const found = writer.foundAt(key);
    if (before === undefined || before === found) continue;
    const last = writers.find(({ sequenceNumber }) => sequenceNumber === before);
    const isDeleted = (one: ItemOperation) => writer.mayFollowDelete(one, key, before);
    if (found === 0 && (last === undefined || last.deletes.includes(key))) continue;
    if (found === 0 && operations.some(isDeleted)) continue;
    return `o${writer.id} did not read ${nameOf(last)}, the write that preceded it`;
  }
  return null;
}

/**
 * Describes a read that saw one item before a transaction and another item after it (rule 4), or
 * returns `null`.
 *
 * A run has thousands of reads and transactions, which is too many to compare pairwise. For each
 * read, only the transactions whose sequence numbers lie between those of the two items are
 * examined.
 */
function findFracturedRead(operations: readonly ItemOperation[]): string | null {
  const transactions = transactionsByPair(operations);
  for (const reader of operations) {
    const { found, keys } = reader;
    if (found === null || keys.length < 2) continue;
    for (const [index, older] of keys.entries()) {
      const after = found[index]!.sequenceNumber;
      // An item without a sequence number cannot prove that the read saw only part of a
      // transaction. The item may have been deleted by the transaction itself, or before the
      // transaction.
      if (after === 0) continue;
      for (const [newerIndex, newer] of keys.entries()) {
        const last = found[newerIndex]!.sequenceNumber;
        if (last <= after) continue;
        const both = transactions.get(older)?.get(newer) ?? [];
        const half = firstAfter(both, after, reader);
        if (half === undefined || half.sequenceNumber > last) continue;
        return `o${reader.id} read only part of the transaction o${half.id}`;
      }
    }
  }
  return null;
}

/** Returns the transactions that wrote both keys of each pair, sorted by sequence number. */
function transactionsByPair(
  operations: readonly ItemOperation[],
): ReadonlyMap<RecordKey, ReadonlyMap<RecordKey, readonly ItemOperation[]>> {
  const byPair = new Map<RecordKey, Map<RecordKey, ItemOperation[]>>();
  const transactions = operations.filter(
    ({ sequenceNumber, writes }) => sequenceNumber > 0 && writes.length > 1,
  );
  for (const transaction of transactions.sort((a, b) => a.sequenceNumber - b.sequenceNumber)) {
    for (const first of transaction.writes) {
      const bySecond = byPair.get(first) ?? new Map<RecordKey, ItemOperation[]>();
      byPair.set(first, bySecond);
      for (const second of transaction.writes) {
        const both = bySecond.get(second);
        if (both === undefined) bySecond.set(second, [transaction]);
        else both.push(transaction);
      }
    }
  }
  return byPair;
}

/**
 * Returns the first operation other than `except` that has a greater sequence number.
 * @param sorted Operations in ascending order of sequence number.
 */
function firstAfter(
  sorted: readonly ItemOperation[],
  sequenceNumber: number,
  except: ItemOperation,
): ItemOperation | undefined {
  const index = firstIndexOf(sorted, (operation) => operation.sequenceNumber > sequenceNumber);
  return sorted[index] === except ? sorted[index + 1] : sorted[index];
}

function nameOf(operation: ItemOperation | undefined): string {
  return operation === undefined ? 'a write' : `o${operation.id}`;
}
