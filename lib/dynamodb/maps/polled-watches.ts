/**
 * The watches of job queues. They do not read the table's stream, because AWS throttles more than
 * two readers of a shard, and a queue can have any number of worker processes.
 *
 * Every such watch reports the writes of its own store immediately. A watch with `isInitial` also
 * lists its items periodically and reports the differences, so it suits only small ranges. The
 * consumer of any other watch must poll for the writes of other stores itself.
 *
 * Invariant: a watch may skip or briefly reorder the states of an item, but with `isInitial` it
 * converges on the current state within two listings.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { FailureStreak } from '../../core/base/failure-streak.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { Item } from '../../maps/contract/format/item.ts';
import { ChangeQueue } from '../../maps/contract/store/change-queue.ts';
import type { ChangeSource, WatchRequest } from '../../maps/contract/store/change-source.ts';
import { NO_RECORD, recordAsItem } from './table-format.ts';
import type { TableLists } from './table-lists.ts';
import type { RecordWrite } from './table-records.ts';
import { callOf, type TableRequests } from './table-requests.ts';

interface PolledWatchesOptions {
  readonly requests: TableRequests;
  readonly lists: TableLists;
  readonly pollMs: number;
  readonly bytesMax: number;
}

interface PolledWatch {
  readonly request: WatchRequest;
  readonly queue: ChangeQueue;
  /** The items as they were last reported. Only a watch with `isInitial` keeps them. */
  readonly known: Map<RecordKey, Item>;
  /**
   * The keys that this store has written during the current listing. The listing may show an
   * outdated state of those items.
   */
  readonly written: Set<RecordKey>;
}

export class PolledWatches {
  private readonly options: PolledWatchesOptions;
  private readonly watches = new Set<PolledWatch>();

  constructor(options: PolledWatchesOptions) {
    this.options = options;
  }

  open(request: WatchRequest, settings: RequestSettings): ChangeSource {
    const ended = new AbortController();
    const onEnd = () => {
      this.watches.delete(watch);
      ended.abort();
    };
    const { isLatestOnly } = request;
    const queue = new ChangeQueue({ bytesMax: this.options.bytesMax, isLatestOnly, onEnd });
    const watch: PolledWatch = { request, queue, known: new Map(), written: new Set() };
    this.watches.add(watch);
    this.poll(watch, { ...settings, signal: ended.signal }).catch((error) => queue.close(error));
    return { take: () => queue.take(), close: () => queue.close(null) };
  }

  /** Reports a write that this store has applied. */
  onWrite({ location: { recordKey }, before, record }: RecordWrite): void {
    for (const watch of this.watches) {
      const { from, to, isInitial } = watch.request;
      if (recordKey < from || recordKey >= to) continue;
      if (isInitial) {
        watch.written.add(recordKey);
        report(watch, recordKey, recordAsItem(record));
      } else
        watch.queue.add({ recordKey, item: recordAsItem(record), before: before.value, isInitial });
    }
  }

  close(): void {
    for (const { queue } of this.watches) queue.close(null);
  }

  /** Runs until the watch ends. Its timer keeps the process alive, as a stream reader does. */
  private async poll(watch: PolledWatch, settings: RequestSettings): Promise<never> {
    const { requests, pollMs } = this.options;
    const failures = new FailureStreak(
      hostTime,
      'Polling the table for the changes of a job queue',
    );
    for (let isFirst = true; ; isFirst = false) {
      try {
        if (watch.request.isInitial) await this.compare(watch, settings, isFirst);
        failures.reset();
      } catch (error) {
        if (!isTransient(error)) throw error;
        failures.add(error);
      }
      await requests.sleep(pollMs, callOf('watch', settings));
    }
  }

  private async compare(
    watch: PolledWatch,
    settings: RequestSettings,
    isFirst: boolean,
  ): Promise<void> {
    const { request, known, written } = watch;
    const { from, to, partition: home } = request;
    const range = { from, to, ...(home !== null && { home, isHomeOnly: true }) };
    const all = {
      order: 'ascending',
      limit: Number.POSITIVE_INFINITY,
      isConsistent: true,
    } as const;
    const missing = new Set(known.keys());
    written.clear();
    const listing = this.options.lists.list({ ...range, ...all, keysOnly: false }, settings);
    for await (const { key, record } of listing) {
      if (record.expiresMs <= hostTime.wallMs) continue;
      missing.delete(key);
      if (!written.has(key)) report(watch, key, recordAsItem(record), isFirst);
    }
    for (const key of missing) if (!written.has(key)) report(watch, key, recordAsItem(NO_RECORD));
  }
}

/** Reports the state of an item if it differs from the last one that was reported. */
function report(
  { known, queue }: PolledWatch,
  recordKey: RecordKey,
  item: Item,
  isInitial = false,
): void {
  const last = known.get(recordKey);
  if (last === undefined ? item.value === null : last.itemVersion === item.itemVersion) return;
  if (item.value === null) known.delete(recordKey);
  else known.set(recordKey, item);
  queue.add({ recordKey, item, before: last?.value ?? null, isInitial });
}
