/**
 * Detects lost updates in the run without faults. A write of an item that the application has read
 * is a candidate. It is confirmed by changing the item in between (see `concurrent-change.ts`).
 */
import type { AppliedWrite, Exchange } from '../../../emulators/dynamo/exchange.ts';
import { canonicalText } from '../../../emulators/dynamo/operations/digests.ts';
import { tableNameOf } from '../../../emulators/dynamo/values/arns.ts';
import type { Item } from '../../../emulators/dynamo/values/attribute-value.ts';
import { itemSize } from '../../../emulators/dynamo/values/item-size.ts';
import { findLostChanges, isExclusive } from './concurrent-change.ts';
import { type Guard, guardOf, protectionOf } from './guards.ts';
import type { EndedRequest, Observations } from './observations.ts';
import { type RequestEvent, responseOf } from './request-events.ts';

/** The memory for the items that were read. The oldest reads are forgotten first. */
const READ_BYTES_MAX = 32 * 1024 * 1024;
/** The estimated size of a remembered read without its item. */
const READ_OVERHEAD_BYTES = 1024;
/** Only the first items of a response are remembered. */
const ITEM_COUNT_MAX = 100;
const LOCKING_CALL_COUNT_MAX = 10_000;
/** Only the first guards of a call are remembered. */
const LOCK_COUNT_MAX = 20;

interface Read extends EndedRequest {
  /** The item as the application received it, or `undefined` if it did not exist. */
  readonly item: Item | undefined;
  /** The guards that the call had written before the read. */
  readonly locks: readonly Guard[];
  /** True for a Query or Scan without a filter. */
  readonly isListing: boolean;
  readonly bytes: number;
}

export class LostUpdates {
  private readonly observations: Observations;
  /** The application's latest read of each item that has not been written since. */
  private readonly reads = new Map<string, Read>();
  private readBytes = 0;
  /**
   * The calls that have made a write which only one caller can make, such as acquiring a lock.
   * Their later reads and writes may be protected by it.
   */
  private readonly lockingCalls = new Map<string | null, readonly Guard[]>();

  constructor(observations: Observations) {
    this.observations = observations;
  }

  onEnd(ended: EndedRequest, exchange: Exchange): void {
    if (exchange.error !== null) return;
    const { origin } = ended;
    const nameOf = (table: string, item: Item) => {
      const key = exchange.keyNames.get(table)?.map((name) => item[name]);
      return key === undefined || key.includes(undefined) ? null : canonicalText([table, key]);
    };
    const keyNamesOf = ({ table }: AppliedWrite) => exchange.keyNames.get(table) ?? [];
    const exclusive = exchange.writes.filter(isExclusive);
    const guards = exclusive.map((write) => guardOf(write, keyNamesOf(write)));
    for (const write of exchange.writes) {
      const name = nameOf(write.table, write.after ?? write.before ?? {});
      const read = name === null ? undefined : this.take(name);
      if (read === undefined || origin.isByTest) continue;
      const siblings = guards.filter((_, at) => exclusive[at] !== write);
      this.check(read, ended, write, keyNamesOf(write), siblings);
    }
    if (origin.isByTest) return;
    const locks = this.lockingCalls.get(origin.call) ?? [];
    if (guards.length > 0 && origin.call !== null) {
      if (this.lockingCalls.size >= LOCKING_CALL_COUNT_MAX) this.lockingCalls.clear();
      this.lockingCalls.set(origin.call, [...locks, ...guards].slice(0, LOCK_COUNT_MAX));
    }
    const { FilterExpression: filter } = exchange.request as { FilterExpression?: unknown };
    const isListing = /^(?:Query|Scan) /.test(ended.request) && filter === undefined;
    for (const { table, key, item } of itemsRead(ended.request, exchange)) {
      const name = nameOf(tableNameOf(table), key);
      if (name !== null) this.remember(name, { ...ended, item, locks, isListing });
    }
  }

  private check(
    read: Read,
    { request, origin, event }: EndedRequest,
    write: AppliedWrite,
    keyNames: readonly string[],
    siblings: readonly Guard[],
  ): void {
    const isOneCall = origin.call !== null && origin.call === read.origin.call;
    const isOneTest = origin.test !== '' && origin.test === read.origin.test;
    if (!isOneCall && !isOneTest) return;
    // A call that lists items and deletes them usually clears them, whatever they contain.
    if (read.isListing && write.after === undefined) return;
    const protection = protectionOf(write, read.locks, siblings);
    if (protection === 'protected') return;
    const lost = findLostChanges(read.item, write, keyNames);
    for (const { overwrite, attribute, change, result } of lost) {
      const other: RequestEvent = { ...event, request: '', place: '', detail: change };
      this.observations.add({
        mistake: {
          ...({ kind: 'lost-update', overwrite, attribute, keyNames, isOneCall } as const),
          mayBeGuarded: protection === 'unknown',
          readChain: read.origin.chain,
        },
        fault: null,
        request,
        origin,
        events: [read.event, other, { ...event, detail: result }],
      });
    }
  }

  private remember(name: string, read: Omit<Read, 'bytes'>): void {
    const { item } = read;
    this.take(name);
    const bytes = READ_OVERHEAD_BYTES + (item === undefined ? 0 : itemSize(item));
    this.reads.set(name, { ...read, bytes });
    this.readBytes += bytes;
    for (const oldest of this.reads.keys()) {
      if (this.readBytes <= READ_BYTES_MAX) break;
      this.take(oldest);
    }
  }

  private take(name: string): Read | undefined {
    const read = this.reads.get(name);
    this.reads.delete(name);
    this.readBytes -= read?.bytes ?? 0;
    return read;
  }
}

interface ReadItem {
  readonly table: string;
  readonly key: Item;
  readonly item: Item | undefined;
}

interface Get {
  readonly TableName: string;
  readonly Key: Item;
}

function itemsRead(request: string, exchange: Exchange): ReadItem[] {
  const { Item: item, Items: listed = [], Responses: responses = {} } = responseOf(exchange);
  const { TableName: table, Key: key } = exchange.request as Get;
  const from = (name: string, items: readonly Item[]) =>
    items.slice(0, ITEM_COUNT_MAX).map((one) => ({ table: name, key: one, item: one }));
  if (request.startsWith('GetItem ')) return [{ table, key, item }];
  if (/^(?:Query|Scan) /.test(request)) return from(table, listed);
  if (request.startsWith('BatchGetItem ')) {
    return Object.entries(responses).flatMap(([name, items]) => from(name, items));
  }
  if (!request.startsWith('TransactGetItems ')) return [];
  const { TransactItems: gets } = exchange.request as { TransactItems: readonly { Get: Get }[] };
  const found = responses as readonly { Item?: Item }[];
  return gets.map(({ Get }, at) => ({ table: Get.TableName, key: Get.Key, item: found[at]?.Item }));
}
