/**
 * Loads a small group into the row cache when one of its keys misses. One request to the group's
 * partition costs little more than a get, and then answers all keys of the group, including absent ones.
 *
 * A load never fails. Its callers look in the cache again, and read from the nodes if they still miss.
 *
 * Without this, reading cold groups key by key needs 2.2 times the CPU time (ablation `group-loader`).
 */

import type { Client, RequestSettings } from '../../../client/client.ts';
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { groupOf } from '../../contract/format/key-ranges.ts';
import { fillDirectly } from './range-filler.ts';
import type { RowCache } from './row-cache.ts';

/** The limits of a small group. */
const KEY_COUNT_MAX = 256;
const BYTES_MAX = 16 * 1024;
const LOAD_COUNT_MAX = 16;
/** The number of large groups, and of their maps, that are remembered. */
const REMEMBERED_COUNT_MAX = 1024;
/** A map whose groups are large skips up to this many misses between two attempts. */
const SKIPPED_COUNT_MAX = 64;

interface Load {
  readonly timeoutMs: number;
  readonly callers: (() => void)[];
}

export class GroupLoader {
  private readonly rows: RowCache;
  private readonly client: Pick<Client, 'startRange'>;
  private readonly loading = new Map<RecordKey, Load>();
  private readonly large = new Set<RecordKey>();
  /** For each map whose last group was large, the length of its backoff and the misses that remain of it. */
  private readonly backoffs = new Map<string, { length: number; leftCount: number }>();

  constructor(rows: RowCache, client: GroupLoader['client']) {
    this.rows = rows;
    this.client = client;
  }

  /** Starts to load the group of a key that has missed. Returns false if `onEnd` will not be called. */
  load(
    { recordKey, partition }: ItemLocation,
    settings: RequestSettings,
    onEnd: () => void,
  ): boolean {
    const { rows, loading } = this;
    const from = groupOf(recordKey);
    if (from === null || this.large.has(from) || rows.interruptsRange(recordKey)) return false;
    const { timeoutMs, signal } = settings;
    const running = loading.get(from);
    // A load observes only the timeout and the signal of the caller that has started it.
    if (running !== undefined)
      return signal === null && timeoutMs >= running.timeoutMs && running.callers.push(onEnd) > 0;
    const map = splitRecordKey(from).name;
    const backoff = this.backoffs.get(map);
    if (loading.size >= LOAD_COUNT_MAX || (backoff !== undefined && backoff.leftCount-- > 0))
      return false;
    const to = keyAfterPrefix(from) as RecordKey;
    const page = { from, to, home: partition, countMax: KEY_COUNT_MAX, bytesMax: BYTES_MAX };
    const callers = [onEnd];
    loading.set(from, { timeoutMs, callers });
    fillDirectly(rows, this.client, page, settings, (through) => {
      if (through !== undefined) this.recordSize(map, from, through === null);
      loading.delete(from);
      for (const resume of callers) resume();
    });
    return true;
  }

  private recordSize(map: string, group: RecordKey, isSmall: boolean): void {
    const { large, backoffs } = this;
    const last = backoffs.get(map);
    const length = last === undefined ? 0 : Math.min(SKIPPED_COUNT_MAX, 2 * last.length + 1);
    backoffs.delete(map);
    if (isSmall) return;
    if (large.size >= REMEMBERED_COUNT_MAX) large.clear();
    if (backoffs.size >= REMEMBERED_COUNT_MAX) backoffs.clear();
    large.add(group);
    backoffs.set(map, { length, leftCount: length });
  }
}
