/**
 * Bulk reads and writes of a table on any DynamoDB-compatible server: parallel scans and batch
 * requests. Unprocessed batch items are retried with backoff.
 */
import { inParallel } from '../../core/base/parallel.ts';
import { type ApiCaller, isApiError, RetryBackoff } from './api-client.ts';
import { canonicalText, type Item, keyOf } from './items.ts';
import type { SegmentProgress } from './progress-file.ts';

/** The number of parallel scan segments for a table that is larger than one page. */
const SEGMENT_COUNT = 64;
/** The maximum number of segments that are scanned concurrently. */
const READ_COUNT_MAX = 8;
/** The maximum number of batch requests in flight for one page of items. */
const WRITE_COUNT_MAX = 4;
const WRITE_BATCH_COUNT_MAX = 25;
/** The maximum size of a write batch, with a margin below DynamoDB's limit of 16 MB. */
const WRITE_BATCH_BYTES_MAX = 12 * 1024 * 1024;
const READ_BATCH_COUNT_MAX = 100;

export type Write =
  | { readonly PutRequest: { readonly Item: Item } }
  | { readonly DeleteRequest: { readonly Key: Item } };

interface Page {
  readonly Items: readonly Item[];
  readonly LastEvaluatedKey?: Item;
}

export function newSegments(count: number): SegmentProgress[] {
  return Array.from({ length: count }, () => ({ after: null, isDone: false }));
}

export class TableAccess {
  readonly client: ApiCaller;
  readonly name: string;
  private readonly keyNames: readonly string[];

  /** @param keyNames The names of the table's primary key attributes. */
  constructor(client: ApiCaller, name: string, keyNames: readonly string[]) {
    this.client = client;
    this.name = name;
    this.keyNames = keyNames;
  }

  keyOf(item: Item): Item {
    return keyOf(item, this.keyNames);
  }

  /** A page can be empty although items follow, as in ScyllaDB before a long run of deleted items. */
  async isEmpty(): Promise<boolean> {
    let after: Item | undefined;
    do {
      const page = await this.client.request<Page>('Scan', {
        TableName: this.name,
        Limit: 1,
        ConsistentRead: true,
        ExclusiveStartKey: after,
      });
      if (page.Items.length > 0) return false;
      after = page.LastEvaluatedKey;
    } while (after !== undefined);
    return true;
  }

  /** Chooses the number of segments in which to scan the table. */
  async segmentCount(): Promise<number> {
    const request = { TableName: this.name, ConsistentRead: true };
    const page = await this.client.request<Page>('Scan', request);
    return page.LastEvaluatedKey === undefined ? 1 : SEGMENT_COUNT;
  }

  /**
   * Scans the table's unfinished segments in parallel. Only the segments in `range` are scanned.
   *
   * @param handle Processes a page of items. It must call `advance` to move the segment's scan
   * position past the page. It must also record its results in the same synchronous step, so that a
   * checkpoint contains both updates or neither.
   */
  async read(
    segments: readonly SegmentProgress[],
    handle: (items: readonly Item[], advance: () => void) => Promise<void> | void,
    range: { readonly from: number; readonly to: number } = { from: 0, to: segments.length },
  ): Promise<void> {
    const left = [...segments.entries()]
      .slice(range.from, range.to)
      .filter(([, { isDone }]) => !isDone);
    await inParallel(left, READ_COUNT_MAX, async ([index, segment]) => {
      while (!segment.isDone) {
        const page = await this.client.request<Page>('Scan', {
          TableName: this.name,
          Segment: index,
          TotalSegments: segments.length,
          ConsistentRead: true,
          ...(segment.after === null ? {} : { ExclusiveStartKey: segment.after }),
        });
        await handle(page.Items, () => {
          segment.after = page.LastEvaluatedKey ?? null;
          segment.isDone = segment.after === null;
        });
      }
    });
  }

  /**
   * Reads items by key, and returns those that exist, indexed by the canonical text of their keys.
   */
  async get(keys: readonly Item[]): Promise<Map<string, Item>> {
    const found = new Map<string, Item>();
    await inParallel(batchesOf(keys, READ_BATCH_COUNT_MAX), WRITE_COUNT_MAX, async (batch) => {
      let left: readonly Item[] = batch;
      const backoff = new RetryBackoff(this.client.signal);
      while (left.length > 0) {
        const { Responses: responses, UnprocessedKeys: unprocessed } = await this.client.request<{
          readonly Responses: Readonly<Record<string, readonly Item[]>>;
          readonly UnprocessedKeys?: Readonly<Record<string, { readonly Keys: readonly Item[] }>>;
        }>('BatchGetItem', {
          RequestItems: { [this.name]: { Keys: left, ConsistentRead: true } },
        });
        const items = responses[this.name] ?? [];
        for (const item of items) found.set(canonicalText(this.keyOf(item)), item);
        left = unprocessed?.[this.name]?.Keys ?? [];
        if (left.length > 0 && items.length === 0) await backoff.wait();
      }
    });
    return found;
  }

  /**
   * Puts and deletes items in batches, and returns their JSON size in bytes. Each key may occur
   * only once.
   *
   * @param onRejected Called for each write that the server rejects as invalid.
   */
  async write(
    writes: readonly Write[],
    onRejected: (write: Write, reason: Error) => void,
  ): Promise<number> {
    const sizes = new Map(writes.map((write) => [write, Buffer.byteLength(JSON.stringify(write))]));
    const batches = batchesOf(writes, WRITE_BATCH_COUNT_MAX, {
      sizeOf: (write) => sizes.get(write)!,
      sizeMax: WRITE_BATCH_BYTES_MAX,
    });
    await inParallel(batches, WRITE_COUNT_MAX, (batch) => this.writeBatch(batch, onRejected));
    return [...sizes.values()].reduce((sum, size) => sum + size, 0);
  }

  private async writeBatch(
    batch: readonly Write[],
    onRejected: (write: Write, reason: Error) => void,
  ): Promise<void> {
    let left = batch;
    const backoff = new RetryBackoff(this.client.signal);
    while (left.length > 0) {
      try {
        const { UnprocessedItems: unprocessed } = await this.client.request<{
          readonly UnprocessedItems?: Readonly<Record<string, readonly Write[]>>;
        }>('BatchWriteItem', { RequestItems: { [this.name]: left } });
        left = unprocessed?.[this.name] ?? [];
        if (left.length > 0) await backoff.wait();
      } catch (error) {
        if (!isApiError(error, 'ValidationException', 'SerializationException')) throw error;
        // One invalid item fails its whole batch, so the items are retried individually.
        if (left.length === 1) onRejected(left[0]!, error as Error);
        else for (const write of left) await this.writeBatch([write], onRejected);
        return;
      }
    }
  }
}

/** Splits an array into batches that are limited in both count and total size. */
function batchesOf<T>(
  items: readonly T[],
  countMax: number,
  { sizeOf, sizeMax }: { readonly sizeOf: (item: T) => number; readonly sizeMax: number } = {
    sizeOf: () => 0,
    sizeMax: 0,
  },
): T[][] {
  const batches: T[][] = [];
  let size = 0;
  for (const item of items) {
    const ownSize = sizeOf(item);
    const last = batches.at(-1);
    if (last === undefined || last.length === countMax || size + ownSize > sizeMax) {
      batches.push([item]);
      size = ownSize;
    } else {
      last.push(item);
      size += ownSize;
    }
  }
  return batches;
}
