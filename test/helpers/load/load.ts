/**
 * Generates load on a bucket, with equal numbers of reads and writes of random keys. In a closed
 * loop, each request waits for an earlier one. In an open loop, requests are sent at a fixed rate.
 */
import os from 'node:os';
import { setTimeout } from 'node:timers/promises';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';

export interface LoadOptions {
  readonly seed: number;
  readonly keyCount: number;
  readonly valueBytes: number;
  readonly durationMs: number;
}

/** Counters of request outcomes. */
export interface LoadCounts {
  sentCount: number;
  doneCount: number;
  /** The number of requests that succeeded before the load ended. */
  inTimeCount: number;
  /** The number of failed requests by error code. */
  readonly failures: Record<string, number>;
}

/**
 * The interval between the open loop's bursts of requests. The size of a burst is capped too, so
 * that a late burst does not block its thread for long.
 */
const BURST_MS = 5;
const BURST_COUNT_MAX = 2000;

/** Runs a closed loop that keeps `inFlight` requests in flight. */
export async function closedLoad(
  bucket: Bucket<Uint8Array>,
  inFlight: number,
  options: LoadOptions,
): Promise<LoadCounts> {
  const load = new Load(bucket, options);
  const endMs = performance.now() + options.durationMs;
  const work = async () => {
    while (performance.now() < endMs) await load.request();
  };
  await Promise.all(Array.from({ length: inFlight }, work));
  load.counts.inTimeCount = load.counts.doneCount;
  return load.counts;
}

/**
 * Runs an open loop of `perSecond` requests/s, or as many as the thread can send, and waits for all
 * responses.
 */
export async function openLoad(
  bucket: Bucket<Uint8Array>,
  perSecond: number,
  options: LoadOptions,
): Promise<LoadCounts> {
  const load = new Load(bucket, options);
  const startMs = performance.now();
  let missedCount = 0;
  for (let elapsedMs = 0; elapsedMs < options.durationMs; ) {
    await setTimeout(BURST_MS);
    elapsedMs = performance.now() - startMs;
    const dueCount = Math.floor((Math.min(elapsedMs, options.durationMs) * perSecond) / 1000);
    const lateCount = dueCount - missedCount - load.counts.sentCount;
    for (let sent = 0; sent < Math.min(lateCount, BURST_COUNT_MAX); sent++) load.request();
    missedCount += Math.max(0, lateCount - BURST_COUNT_MAX);
  }
  load.counts.inTimeCount = load.counts.doneCount;
  await load.settled();
  return load.counts;
}

class Load {
  readonly counts: LoadCounts = {
    sentCount: 0,
    doneCount: 0,
    inTimeCount: 0,
    failures: {},
  };
  private readonly bucket: Bucket<Uint8Array>;
  private readonly keyCount: number;
  private readonly value: Uint8Array;
  private readonly random: Prng;
  private pendingCount = 0;
  private onSettled: () => void = () => {};

  constructor(bucket: Bucket<Uint8Array>, { seed, keyCount, valueBytes }: LoadOptions) {
    this.bucket = bucket;
    this.keyCount = keyCount;
    this.value = new Uint8Array(valueBytes).fill(seed & 0xff);
    this.random = new Prng(seed);
  }

  /** Resolves when the request has succeeded or failed. */
  async request(): Promise<void> {
    const { bucket, counts, random } = this;
    counts.sentCount++;
    this.pendingCount++;
    const key = `key${random.int(this.keyCount)}`;
    try {
      await (random.chance(0.5) ? bucket.get(key) : bucket.put(key, this.value));
      counts.doneCount++;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      counts.failures[error.code] = (counts.failures[error.code] ?? 0) + 1;
    } finally {
      this.pendingCount--;
      if (this.pendingCount === 0) this.onSettled();
    }
  }

  settled(): Promise<void> {
    return new Promise((resolve) => {
      this.onSettled = resolve;
      if (this.pendingCount === 0) resolve();
    });
  }
}

/**
 * Lowers this thread's priority, on systems with per-thread priorities. Real load comes from other
 * machines and takes no CPU time from the nodes.
 */
export function yieldToNodes(): void {
  os.setPriority(os.constants.priority.PRIORITY_BELOW_NORMAL);
}

/** Returns the sum of two sets of counters. */
export function addCounts(one: LoadCounts, other: LoadCounts): LoadCounts {
  const failures = { ...one.failures };
  for (const [code, count] of Object.entries(other.failures)) {
    failures[code] = (failures[code] ?? 0) + count;
  }
  return {
    sentCount: one.sentCount + other.sentCount,
    doneCount: one.doneCount + other.doneCount,
    inTimeCount: one.inTimeCount + other.inTimeCount,
    failures,
  };
}
