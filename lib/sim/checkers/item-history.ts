/**
 * I19: the items of maps change in one step. The judge knows what each change found and wrote, and
 * looks for an order of all of them that explains everything. Tickets make that easy: the order can
 * only be theirs.
 *
 * 1. Between what a change found and what it wrote nobody else wrote. So no change is lost.
 * 2. Who begins after another one has ended finds its result, or something newer.
 * 3. What failed for certain is never found.
 * 4. Who reads several items finds all of a transaction or nothing of it.
 *
 * I20: what a reader is told of an item changes by a write alone. A write that the death of its process
 * cut off counts as one only until the next process has said what the item is.
 *
 * A change of which it is open whether it happened did happen if anybody has found it. What a change
 * has found itself counts only if it was done: it is told what a single node may have, and makes sure
 * of that in the end. A deleted item is collected some time later, and then has no ticket any more.
 */

import type { ItemWrite } from '../../api/map/item.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { firstIndexOf } from '../../core/base/search.ts';

/** An item as an operation has found it. */
export type FoundValue = Pick<ItemWrite, 'ticket'> & {
  /** The operation that wrote it; -1 if there is no value. */
  readonly writer: number;
};

export class ItemOperation {
  readonly id: number;
  readonly keys: readonly RecordKey[];
  readonly beganMs: number;
  /** The number of the operation's process, counted from 0. */
  readonly processIndex: number;
  /** The values that the operation found; `null` if it did not look at the items. */
  found: readonly FoundValue[] | null = null;
  /** The keys that it writes, once it has decided. */
  writes: readonly RecordKey[] = [];
  /** The keys that it deletes. They are among {@link writes}. */
  deletes: readonly RecordKey[] = [];
  /** The ticket of the operation's writes, once that is known. */
  ticket = 0;
  endedMs = Number.POSITIVE_INFINITY;
  outcome: 'open' | 'done' | 'failed' = 'open';
  /** True if the operation certainly happened. The values that it found were there then. */
  isCertain = false;

  constructor(id: number, keys: readonly RecordKey[], beganMs: number, processIndex: number) {
    this.id = id;
    this.keys = keys;
    this.beganMs = beganMs;
    this.processIndex = processIndex;
  }

  /** The ticket that it found, or 0. */
  foundAt(key: RecordKey): number {
    return this.found?.[this.keys.indexOf(key)]?.ticket ?? 0;
  }

  /** The ticket that the key had when it had ended. */
  resultAt(key: RecordKey): number {
    return this.writes.includes(key) ? this.ticket : this.foundAt(key);
  }

  /** The change that wrote the key's value at the end of this one; -1 if there was none. */
  writerAt(key: RecordKey): number {
    if (this.deletes.includes(key)) return -1;
    return this.writes.includes(key) ? this.id : this.found![this.keys.indexOf(key)]!.writer;
  }

  /** True if it may have changed the key after another one had begun. */
  mayChange(key: RecordKey, after: ItemOperation): boolean {
    if (this === after || this.outcome === 'failed' || !this.writes.includes(key)) return false;
    if (this.processIndex < after.processIndex) return false;
    return this.outcome === 'open' || this.endedMs >= after.beganMs;
  }

  /** True if it has missed what another one did or found. @param all All operations on this key. */
  isBefore(other: ItemOperation, key: RecordKey, all: readonly ItemOperation[]): boolean {
    const known = other.resultAt(key);
    if (this.ticket > 0 && this.writes.includes(key) && this.ticket <= known) return true;
    if (this.found === null || this.foundAt(key) >= known) return false;
    if (this.foundAt(key) > 0) return true;
    // The item was deleted and collected, perhaps while this operation was under way.
    return !other.leavesNothingAt(key) && !all.some((one) => this.mayFollowDelete(one, key, known));
  }

  /** True if it may have come after a delete that is newer than a ticket. */
  mayFollowDelete(other: ItemOperation, key: RecordKey, above: number): boolean {
    const isDelete = other !== this && other.outcome !== 'failed' && other.deletes.includes(key);
    return (
      isDelete && other.beganMs <= this.endedMs && (other.ticket === 0 || other.ticket > above)
    );
  }

  /** True if the key did not exist when it had ended. */
  leavesNothingAt(key: RecordKey): boolean {
    if (this.writes.includes(key)) return this.deletes.includes(key);
    return this.found?.[this.keys.indexOf(key)]?.writer === -1;
  }

  /** @param outcome `open`: nobody knows whether it happened. */
  end(outcome: ItemOperation['outcome'], nowMs: number, ticket = 0): void {
    this.outcome = outcome;
    this.endedMs = nowMs;
    if (ticket > 0 && this.writes.length > 0) this.ticket = ticket;
  }
}

/** A problem in a history, with the invariant that it breaks. */
export interface ItemProblem {
  readonly checker: string;
  readonly problem: string;
}

export class ItemHistory {
  private operations: ItemOperation[] = [];
  /** For each key the operation with the newest result. */
  private readonly newest = new Map<RecordKey, ItemOperation>();
  private count = 0;

  /** @param processIndex See {@link ItemOperation.processIndex}. */
  begin(keys: readonly RecordKey[], nowMs: number, processIndex = 0): ItemOperation {
    const operation = new ItemOperation(this.count++, keys, nowMs, processIndex);
    this.operations.push(operation);
    return operation;
  }

  /**
   * Judges all operations since the last call, and forgets them.
   *
   * @param isChecked False for keys that have lost copies since.
   * @param checksStableReads I20 is judged too.
   * @param earlierTickets For each process the greatest ticket of those before it.
   * @returns what is wrong, `null` if nothing is
   */
  check(
    isChecked: (key: RecordKey) => boolean,
    checksStableReads = false,
    earlierMaxima: readonly number[] = [],
  ): ItemProblem | null {
    const { operations } = this;
    const problem = this.checkLinearizability(isChecked, earlierMaxima);
    if (problem !== null) return { checker: 'I19 one step', problem };
    if (!checksStableReads) return null;
    for (const key of new Set(operations.flatMap(({ keys }) => keys))) {
      const changed = isChecked(key) ? findUnstableRead(key, operations) : null;
      if (changed !== null) return { checker: 'I20 steady answers', problem: changed };
    }
    return null;
  }

  private checkLinearizability(
    isChecked: (key: RecordKey) => boolean,
    earlierMaxima: readonly number[],
  ): string | null {
    const { operations } = this;
    const problem = bindSequenceNumbers(operations, earlierMaxima);
    this.operations = operations.filter(({ endedMs }) => endedMs === Number.POSITIVE_INFINITY);
    if (problem !== null) return problem;
    for (const key of new Set(operations.flatMap((operation) => operation.keys))) {
      if (!isChecked(key)) {
        this.newest.delete(key);
        continue;
      }
      const own = operations.filter((operation) => operation.keys.includes(key));
      const found = findLostUpdate(key, own) ?? this.findStaleOperation(key, own);
      if (found !== null) return found;
    }
    return findFracturedRead(operations, isChecked);
  }

  /** Rule 2. */
  private findStaleOperation(key: RecordKey, operations: readonly ItemOperation[]): string | null {
    const ended = operations
      .filter(({ outcome }) => outcome === 'done')
      .sort((a, b) => a.endedMs - b.endedMs);
    let next = 0;
    let newest = this.newest.get(key) ?? null;
    const end = (beforeMs: number) => {
      for (; next < ended.length && ended[next]!.endedMs < beforeMs; next++) {
        const one = ended[next]!;
        // A deleted item that was collected has no ticket any more.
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
 * I20 for a key that has lost no copy.
 *
 * @returns what is wrong, `null` if nothing is
 */
function findUnstableRead(key: RecordKey, operations: readonly ItemOperation[]): string | null {
  const own = operations.filter(({ keys }) => keys.includes(key));
  const completed = own
    .filter(({ outcome, writes, found }) => {
      return outcome === 'done' && (found !== null || writes.includes(key));
    })
    .sort((a, b) => a.endedMs - b.endedMs);
  const writers = own.filter(({ writes }) => writes.includes(key));
  let next = 0;
  let before: ItemOperation | null = null;
  for (const reader of completed.toSorted((a, b) => a.beganMs - b.beganMs)) {
    while (completed[next]!.endedMs < reader.beganMs) before = completed[next++]!;
    if (before === null || reader.found === null) continue;
    const { writer } = reader.found[reader.keys.indexOf(key)]!;
    if (writer === before.writerAt(key)) continue;
    const since = before;
    const mayChange = (one: ItemOperation) =>
      one !== reader && one.beganMs <= reader.endedMs && one.mayChange(key, since);
    if (writers.some(mayChange)) continue;
    const found = writer < 0 ? 'nothing' : `o${writer}`;
    return `o${reader.id} read ${found} and o${before.id} did not, although there was no write in between`;
  }
  return null;
}

/**
 * Learns from those that found a write that it happened, and its ticket. A later process may have
 * written it anew, with a ticket of its own. Then its first one stays unknown.
 */
function bindSequenceNumbers(
  operations: readonly ItemOperation[],
  earlierMaxima: readonly number[],
): string | null {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  const certain = operations.filter(({ outcome }) => outcome === 'done');
  for (const operation of certain) operation.isCertain = true;
  // More of them are added on the way.
  for (const operation of certain) {
    for (const { ticket, writer } of operation.found ?? []) {
      const written = byId.get(writer);
      if (written === undefined) continue;
      if (written.outcome === 'failed') {
        return `o${operation.id} read o${writer}, which failed with a definite error`;
      }
      if (!written.isCertain) certain.push(written);
      written.isCertain = true;
      if (
        earlierMaxima.some(
          (last, processIndex) => processIndex > written.processIndex && ticket > last,
        )
      )
        continue;
      if (written.ticket === 0) written.ticket = ticket;
      if (written.ticket !== ticket) return `o${writer} was observed with two different versions`;
    }
  }
  return null;
}

/** Rule 1. */
function findLostUpdate(key: RecordKey, operations: readonly ItemOperation[]): string | null {
  const isWriter = ({ ticket, writes }: ItemOperation) => ticket > 0 && writes.includes(key);
  const writers = operations.filter(isWriter);
  const tickets = new Set([
    ...writers.map(({ ticket }) => ticket),
    ...operations.filter(({ isCertain }) => isCertain).map((operation) => operation.foundAt(key)),
  ]);
  const previous = new Map<number, number>();
  const inOrder = [...tickets].sort((a, b) => a - b);
  for (let index = 1; index < inOrder.length; index++) {
    previous.set(inOrder[index]!, inOrder[index - 1]!);
  }
  for (const writer of writers) {
    if (writer.found === null) continue;
    const before = previous.get(writer.ticket);
    const found = writer.foundAt(key);
    if (before === undefined || before === found) continue;
    const last = writers.find(({ ticket }) => ticket === before);
    const isDeleted = (one: ItemOperation) => writer.mayFollowDelete(one, key, before);
    if (found === 0 && (last === undefined || last.deletes.includes(key))) continue;
    if (found === 0 && operations.some(isDeleted)) continue;
    return `o${writer.id} did not read ${nameOf(last)}, the write that preceded it`;
  }
  return null;
}

/**
 * Rule 4: of two items that a transaction has written, nobody finds one as it was before and the other as
 * it was after. So only transactions with a ticket between those of the two items matter to a reader. A run
 * has thousands of both, too many to compare each with each.
 */
function findFracturedRead(
  operations: readonly ItemOperation[],
  isChecked: (key: RecordKey) => boolean,
): string | null {
  const transactions = transactionsByPair(operations, isChecked);
  for (const reader of operations) {
    const { found, keys } = reader;
    if (found === null || keys.length < 2) continue;
    for (const [index, older] of keys.entries()) {
      const after = found[index]!.ticket;
      // An item without a ticket may have been deleted by the transaction, or before it.
      if (after === 0) continue;
      for (const [newerIndex, newer] of keys.entries()) {
        const last = found[newerIndex]!.ticket;
        if (last <= after) continue;
        const both = transactions.get(older)?.get(newer) ?? [];
        const half = firstAfter(both, after, reader);
        if (half === undefined || half.ticket > last) continue;
        return `o${reader.id} read only part of the transaction o${half.id}`;
      }
    }
  }
  return null;
}

/** For each two keys the transactions that wrote both, by ticket. */
function transactionsByPair(
  operations: readonly ItemOperation[],
  isChecked: (key: RecordKey) => boolean,
): ReadonlyMap<RecordKey, ReadonlyMap<RecordKey, readonly ItemOperation[]>> {
  const byPair = new Map<RecordKey, Map<RecordKey, ItemOperation[]>>();
  const transactions = operations.filter(({ ticket, writes }) => ticket > 0 && writes.length > 1);
  for (const transaction of transactions.sort((a, b) => a.ticket - b.ticket)) {
    const checked = transaction.writes.filter(isChecked);
    for (const first of checked) {
      const bySecond = byPair.get(first) ?? new Map<RecordKey, ItemOperation[]>();
      byPair.set(first, bySecond);
      for (const second of checked) {
        const both = bySecond.get(second);
        if (both === undefined) bySecond.set(second, [transaction]);
        else both.push(transaction);
      }
    }
  }
  return byPair;
}

/** The first operation with a greater ticket, `except` left out. @param sorted By ticket. */
function firstAfter(
  sorted: readonly ItemOperation[],
  ticket: number,
  except: ItemOperation,
): ItemOperation | undefined {
  const index = firstIndexOf(sorted, (operation) => operation.ticket > ticket);
  return sorted[index] === except ? sorted[index + 1] : sorted[index];
}

function nameOf(operation: ItemOperation | undefined): string {
  return operation === undefined ? 'a write' : `o${operation.id}`;
}
