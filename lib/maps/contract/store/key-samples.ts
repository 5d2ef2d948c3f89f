/**
 * Reads the first and the last keys of a map, by which `key-type-guard.ts` judges all of its keys.
 *
 * Invariant: a sample reads other partitions than a write does. The writes of a map therefore wait for one sample
 * only briefly, and do not wait at all during the backoff after a sample has failed.
 */
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import { type KeyOrder, mapPrefix, type RecordKey } from '../../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemScan } from './item-reads.ts';

/** A sample has this many keys from each end of a map. */
const SAMPLE_COUNT = 64;

/** Writes wait for a sample or a record at most this long. */
export const WAIT_MS_MAX = 500;

const BACKOFF: Backoff = { firstMs: 1000, maxMs: 10_000 };
const FAILURE_COUNT_MAX = 10_000;

/** The keys at both ends of a map, or `null` if they are unknown. */
export type Sample = readonly RecordKey[] | null;

export interface SampledStore {
  readonly time: StepTiming;
  /** Lists keys without taking any lock. */
  keys(scan: ItemScan): AsyncIterable<{ readonly key: RecordKey }>;
}

interface PendingSample {
  readonly complete: Promise<Sample>;
  /** Resolves to `null` if the sample takes longer than {@link WAIT_MS_MAX}. */
  readonly timely: Promise<Sample>;
}

const UNKNOWN = Promise.resolve(null);

export class KeySamples {
  private readonly store: SampledStore;
  private readonly inFlight = new Map<string, PendingSample>();
  private readonly failures = new Map<string, { count: number; retryMs: number }>();

  constructor(store: SampledStore) {
    this.store = store;
  }

  /** Returns the sample that is in flight for a map, or starts one. */
  of(map: string): PendingSample {
    const { inFlight, store } = this;
    if (inFlight.has(map)) return inFlight.get(map)!;
    if ((this.failures.get(map)?.retryMs ?? 0) > store.time.nowMs)
      return { complete: UNKNOWN, timely: UNKNOWN };
    const complete = this.read(map).finally(() => inFlight.delete(map));
    const timely = Promise.race([complete, timeoutOf(store.time, WAIT_MS_MAX)]);
    inFlight.set(map, { complete, timely });
    return { complete, timely };
  }

  private async read(map: string): Promise<Sample> {
    const { failures, store } = this;
    const from = mapPrefix(map) as RecordKey;
    const range = { from, to: keyAfterPrefix(from) as RecordKey, limit: SAMPLE_COUNT };
    const sample: RecordKey[] = [];
    const add = async (order: KeyOrder) => {
      for await (const { key } of store.keys({ ...range, order })) sample.push(key);
    };
    try {
      await add('ascending');
      if (sample.length === SAMPLE_COUNT) await add('descending');
      failures.delete(map);
      return sample;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      const count = failures.get(map)?.count ?? 0;
      if (failures.size === FAILURE_COUNT_MAX) failures.clear();
      const retryMs = store.time.nowMs + backoffMs(BACKOFF, count);
      failures.set(map, { count: count + 1, retryMs });
      return null;
    }
  }
}

/** Resolves after a delay, which does not keep the process alive. */
export function timeoutOf(time: StepTiming, delayMs: number): Promise<null> {
  return new Promise((resolve) => time.sleep(Math.max(0, delayMs), true).then(() => resolve(null)));
}
