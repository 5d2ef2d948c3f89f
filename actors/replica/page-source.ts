/**
 * Iterates over the interval of a scan. That interval includes `from` and excludes `to` in either
 * order, whereas a store excludes the bound at which it starts and includes the other.
 */
import { keyAfter, type RecordKey } from '../../lib/core/base/address.ts';
import type { PageRequest } from '../../lib/core/protocol/messages.ts';
import type { OutlineEntry, OutlineSource } from '../../lib/core/store/partition-store.ts';
import { type PageSize, RecordWalk } from './record-walk.ts';

/** A source of pages: a node's records, their outlines, or its hints. */
export class PageSource {
  private readonly source: OutlineSource;
  /** It is reused between pages, because it adapts its batch size to the size of the records. */
  private readonly records: RecordWalk;

  constructor(source: OutlineSource, pageSize?: PageSize) {
    this.source = source;
    this.records = new RecordWalk(source, pageSize);
  }

  /**
   * Visits at most `countMax` entries in order, and stops early if `visit` returns `false`.
   * @returns the last key that was visited, or `null` if the end of the interval was reached
   */
  walk(
    { partition, from, to, order }: PageRequest,
    countMax: number,
    visit: (entry: OutlineEntry) => boolean,
  ): RecordKey | null {
    if (from >= to) return null;
    if (order === 'descending') {
      return this.records.walk(partition, { after: to, through: from }, countMax, visit, order);
    }
    // `from` normally needs a separate read. That read can be saved if `from` ends in a zero byte,
    // which is how a scan continues after a key. The walk then starts after `from` without that
    // byte, since no key lies between the two.
    const isAfterKey = from.endsWith('\0');
    const first = isAfterKey ? null : this.source.get(partition, from);
    if (first !== null && !visit(first)) return from;
    if (!isAfterKey && to === keyAfter(from)) return null;
    const last = this.records.walk(
      partition,
      { after: isAfterKey ? (from.slice(0, -1) as RecordKey) : from, through: to },
      first === null ? countMax : countMax - 1,
      (entry) => entry.key !== to && visit(entry),
    );
    return last === to ? null : last;
  }
}

/**
 * Returns the bound at which a page starts: `from` in ascending order, and the exclusive `to` in
 * descending order.
 */
export function startOf({ from, to, order }: PageRequest): RecordKey {
  return order === 'ascending' ? from : to;
}

export function beginningAt(wanted: PageRequest, position: RecordKey): PageRequest {
  if (position === startOf(wanted)) return wanted;
  return wanted.order === 'ascending' ? { ...wanted, from: position } : { ...wanted, to: position };
}
