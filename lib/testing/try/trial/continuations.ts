/**
 * Detects responses that ask the application to continue, and that it does not follow up: a
 * `LastEvaluatedKey`, `UnprocessedItems` or `UnprocessedKeys`. It also detects and ends a loop that
 * requests the first page forever.
 */
import type { Exchange } from '../../../emulators/dynamo/exchange.ts';
import { canonicalText } from '../../../emulators/dynamo/operations/digests.ts';
import { tableNameOf } from '../../../emulators/dynamo/values/arns.ts';
import type { Item } from '../../../emulators/dynamo/values/attribute-value.ts';
import { splitPlace } from '../source-code.ts';
import { type EndedRequest, mayBeSameCall, type Observations } from './observations.ts';
import type { Origin } from './origins.ts';
import { responseOf } from './request-events.ts';

/**
 * After the same first page has been requested this many times in a row, the server returns all
 * items, so that an endless loop ends instead of hanging the tests.
 */
const REPEAT_COUNT_MAX = 10;

/** The maximum number of open pages, and of open batches. Further ones are not tracked. */
const OPEN_COUNT_MAX = 5000;

interface Listing {
  readonly Limit?: number;
  readonly FilterExpression?: unknown;
  readonly ExclusiveStartKey?: Item;
}

interface OpenPage extends EndedRequest {
  /** Identifies the table and the key after which the next page starts. */
  readonly next: string;
  readonly hasFilter: boolean;
  /** The number of consecutive identical responses. */
  count: number;
}

interface OpenBatch extends EndedRequest {
  /** The unprocessed items that have not been requested again. */
  readonly items: Set<string>;
}

export class Continuations {
  private readonly observations: Observations;
  /** The pages that have not been continued, by {@link nameOfListing}. */
  private readonly pages = new Map<string, OpenPage>();
  /** The names of the open pages that each start key would continue. */
  private readonly pagesByNext = new Map<string, Set<string>>();
  /** The open batches that contain each unprocessed item. */
  private readonly batchesByItem = new Map<string, Set<OpenBatch>>();
  private readonly batches = new Set<OpenBatch>();
  /** The call chains that have continued a listing. If they stop at another page, that is by choice. */
  private readonly paginating = new Set<string>();

  constructor(observations: Observations) {
    this.observations = observations;
  }

  /** True if this request has been repeated so often that it must get a complete response. */
  isLooping(request: string, about: string, origin: Origin): boolean {
    return (this.pages.get(nameOfListing(request, about, origin))?.count ?? 0) >= REPEAT_COUNT_MAX;
  }

  onEnd(ended: EndedRequest, about: string, exchange: Exchange): void {
    const { request } = ended;
    if (/^(?:Query|Scan) /.test(request)) this.onListing(ended, about, exchange);
    else if (!ended.origin.isByTest) this.onItems(ended, exchange);
  }

  private onListing(ended: EndedRequest, about: string, exchange: Exchange): void {
    const { request, origin, event } = ended;
    const {
      Limit: limit,
      ExclusiveStartKey: start,
      FilterExpression,
    } = exchange.request as Listing;
    if (start !== undefined) this.close(`${origin.test} ${request} ${canonicalText(start)}`);
    if (origin.isByTest || exchange.error !== null) return;
    const name = nameOfListing(request, about, origin);
    const open = this.pages.get(name);
    const { LastEvaluatedKey: last, Count: count = 0 } = responseOf(exchange);
    // A page that has as many items as the request asked for needs no continuation.
    const isOpen = last !== undefined && count < (limit ?? Number.POSITIVE_INFINITY);
    const next = isOpen ? `${origin.test} ${request} ${canonicalText(last)}` : '';
    if (open?.next === next) {
      open.count++;
      return;
    }
    // The same request has another result now. Either the application deletes what it has read until
    // nothing is left, which is correct, or the server has ended an endless loop.
    if (open !== undefined) this.remove(name, open);
    if (open !== undefined && open.count >= REPEAT_COUNT_MAX) {
      const events = [open.event, open.event];
      this.observations.add({ ...faultOf(open), mistake: { kind: 'repeated-page' }, events });
    } else if (isOpen && this.pages.size < OPEN_COUNT_MAX) {
      const hasFilter = FilterExpression !== undefined;
      this.pages.set(name, { request, origin, event, next, hasFilter, count: 1 });
      this.pagesByNext.set(next, (this.pagesByNext.get(next) ?? new Set()).add(name));
    }
  }

  /** Closes the page that a request with this start key continues, which is the latest one. */
  private close(next: string): void {
    const name = [...(this.pagesByNext.get(next) ?? [])].at(-1);
    if (name === undefined) return;
    const page = this.pages.get(name)!;
    const { chain } = page.origin;
    if (chain.length > 0 && this.paginating.size < OPEN_COUNT_MAX)
      this.paginating.add(chain.join());
    this.remove(name, page);
  }

  private remove(name: string, { next }: OpenPage): void {
    this.pages.delete(name);
    const names = this.pagesByNext.get(next)!;
    names.delete(name);
    if (names.size === 0) this.pagesByNext.delete(next);
  }

  private onItems(ended: EndedRequest, exchange: Exchange): void {
    const { request, origin, event } = ended;
    const access = /^\w*Get/.test(request) ? 'read' : 'write';
    if (this.batches.size > 0) {
      for (const item of itemsIn(exchange.request, access, exchange)) this.onRetry(item, origin);
    }
    if (!event.faults.includes('partialBatches') || this.batches.size >= OPEN_COUNT_MAX) return;
    const { UnprocessedItems, UnprocessedKeys } = responseOf(exchange);
    const unprocessed = { RequestItems: UnprocessedItems ?? UnprocessedKeys ?? {} };
    const batch = { ...ended, items: new Set(itemsIn(unprocessed, access, exchange)) };
    if (batch.items.size > 0) this.batches.add(batch);
    for (const item of batch.items) {
      this.batchesByItem.set(item, (this.batchesByItem.get(item) ?? new Set()).add(batch));
    }
  }

  private onRetry(item: string, origin: Origin): void {
    const batches = this.batchesByItem.get(item) ?? new Set();
    for (const batch of batches) {
      // A retry from a timer or a queue has other callers, but starts in the same file.
      const isSameFile = splitPlace(batch.origin.place).file === splitPlace(origin.place).file;
      const isRetry = mayBeSameCall(batch.origin, origin) || (isSameFile && origin.call === null);
      if (!isRetry) continue;
      batches.delete(batch);
      batch.items.delete(item);
      if (batch.items.size === 0) this.batches.delete(batch);
    }
    if (batches.size === 0) this.batchesByItem.delete(item);
  }

  /** Reports everything that is still open. Call it when a test or the whole run has ended. */
  flush(): void {
    for (const page of this.pages.values()) {
      if (this.paginating.has(page.origin.chain.join())) continue;
      const mistake = { kind: 'ignored-page', hasFilter: page.hasFilter } as const;
      this.observations.add({ ...faultOf(page), mistake, events: [page.event] });
    }
    for (const { request, origin, event } of this.batches) {
      const mistake = { kind: 'dropped-unprocessed' } as const;
      this.observations.add({ mistake, fault: 'partialBatches', request, origin, events: [event] });
    }
    for (const open of [this.pages, this.pagesByNext, this.batches, this.batchesByItem]) {
      open.clear();
    }
  }
}

function faultOf({ request, origin }: OpenPage) {
  return { fault: 'smallPages', request, origin } as const;
}

function nameOfListing(request: string, about: string, { test, call, place }: Origin): string {
  return JSON.stringify([request, about, test, call, place]);
}

interface ItemPart {
  readonly TableName?: string;
  readonly Key?: Item;
  readonly Item?: Item;
  readonly Keys?: readonly Item[];
  readonly PutRequest?: ItemPart;
  readonly DeleteRequest?: ItemPart;
  readonly RequestItems?: Readonly<Record<string, ItemPart | readonly ItemPart[]>>;
}

/** Returns a name for each item that a batch or a single-item request reads or writes. */
function itemsIn(request: object, access: string, { keyNames }: Exchange): string[] {
  const { RequestItems, TableName = '' } = request as ItemPart;
  return Object.entries(RequestItems ?? { [TableName]: request as ItemPart }).flatMap(
    ([given, parts]) => {
      const table = tableNameOf(given);
      const items = [parts].flat().flatMap((outer) => {
        const part = outer.PutRequest ?? outer.DeleteRequest ?? outer;
        return part.Keys ?? part.Key ?? part.Item ?? [];
      });
      const names = keyNames.get(table) ?? [];
      return items.map((item) => canonicalText([access, table, names.map((name) => item[name])]));
    },
  );
}
