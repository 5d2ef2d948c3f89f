/**
 * Counts the items of a key range on the nodes. A direct count normally covers all of them.
 *
 * Coordinators count the groups of partitions that it leaves out, in bounded slices. A slice whose
 * replicas agree arrives as a number, and any other as a page of merged keys. Slices that contain
 * overridden keys are listed too (`count-overrides.ts`).
 *
 * Invariant: an item that exists throughout the call is counted exactly once, as in a scan.
 *
 * If coordinators listed the keys instead, counts over slow links would take 4.7 times as long (ablation `coordinated-counts`).
 */

import type { RequestSettings } from '../../../client/client.ts';
import {
  type CountingClient,
  countDirectly,
  type DirectCount,
  type Overrides,
} from '../../../client/direct-counts.ts';
import { countRequest } from '../../../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { inParallel } from '../../../core/base/parallel.ts';
import { expiryOfRecord, SiblingCursor } from '../../../core/clock/sibling-cursor.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { PartitionGroup } from '../../../core/scan/partition-groups.ts';
import type { CountedRange } from '../store/isolation-access.ts';
import { FIRST_PARALLEL_COUNT, firstSliceLength } from './first-slices.ts';
import { type ItemScanEnvironment, readListedItem } from './item-scan.ts';

export interface CountEnvironment extends ItemScanEnvironment {
  readonly client: ItemScanEnvironment['client'] & CountingClient;
}

/**
 * Few of the later slices are in flight at a time, because other requests wait behind them. `countMax`
 * limits the keys that a node reads, so a slice that the nodes have summarized can be much longer.
 */
const LATER_SLICES = { countMax: 1024, parallelCount: 4 };
const LISTED_COUNT_MAX = 256;

/** The position of a count in one group. `from` is `null` once the group is complete or was split. */
interface Cursor {
  readonly partitions: PartitionGroup;
  from: RecordKey | null;
}

/** @throws The same errors as `scanItemBatches`. */
export async function countOnNodes(
  environment: CountEnvironment,
  range: CountedRange,
  given: RequestSettings,
  known: Overrides | null,
): Promise<Tally> {
  const { client, ring, time } = environment;
  const overrides: Overrides = known ?? {
    wallMs: Math.floor(time.wallMs),
    between: () => new Map(),
  };
  const { wallMs } = overrides;
  const overrideOf = (key: RecordKey) => overrides.between(key, keyAfter(key)).get(key);
  const whole = { home: range.partition, from: range.from, to: range.to, wallMs, overrides };
  const direct = await new Promise<DirectCount>((resolve, reject) =>
    countDirectly(client, whole, given, resolve, reject),
  );
  const { settings } = direct;
  const waiting: Cursor[] = direct.remaining.map((partitions) => ({
    partitions,
    from: range.from,
  }));
  const tally = { count: 0, validFromMs: wallMs, validUntilMs: NO_EXPIRY };

  function add(count: number, validUntilMs: number): void {
    if (validUntilMs <= wallMs) return;
    tally.count += count;
    tally.validUntilMs = Math.min(tally.validUntilMs, validUntilMs);
  }

  function overriddenIn({ partitions, from }: Cursor, to: RecordKey): RecordKey[] {
    const keys: RecordKey[] = [];
    for (const [key, { partition }] of overrides.between(from!, to))
      if (partitions.includes(partition)) keys.push(key);
    return keys;
  }

  async function countSlice(cursor: Cursor, countMax: number, mustList = false): Promise<void> {
    const { partitions } = cursor;
    const from = cursor.from!;
    const stop = overriddenIn(cursor, range.to).reduce(
      (one, key) => (key < one ? key : one),
      range.to,
    );
    const isListed = mustList || stop === from;
    const to = isListed ? range.to : stop;
    const wanted = countRequest({ partitions, from, to, countMax }, wallMs);
    const { page, count, countValidUntilMs, mustSplit } = await client.scan(
      isListed ? { ...wanted, content: 'keys', countMax: LISTED_COUNT_MAX } : wanted,
      settings,
    );
    if (mustSplit) {
      for (const partition of partitions) waiting.push({ partitions: [partition], from });
      cursor.from = null;
      return;
    }
    const end = page.through === null ? to : keyAfter(page.through);
    const overridden = new Set(overriddenIn(cursor, end));
    // A number does not show whether it includes a key that was written while it was in flight.
    if (count > 0 && overridden.size > 0) return countSlice(cursor, countMax, true);
    if (count > 0) add(count, Math.max(wallMs + 1, countValidUntilMs));
    for (const key of overridden) add(1, overrideOf(key)!.expiresMs);
    for (const [index, record] of page.records.entries()) {
      const location = { partition: page.partitions[index]!, recordKey: page.keys[index]! };
      if (overridden.has(location.recordKey)) continue;
      // Without their values, siblings do not show whether the newest one is a delete.
      if (record !== null && new SiblingCursor(record).count === 1) add(1, expiryOfRecord(record));
      else {
        const { value, expiresMs } = await readListedItem(environment, location, settings);
        tally.validFromMs = Math.max(tally.validFromMs, time.wallMs);
        add(1, overrideOf(location.recordKey)?.expiresMs ?? (value === null ? 0 : expiresMs));
      }
    }
    cursor.from = end < range.to ? end : null;
  }

  if (direct.count > 0) add(direct.count, Math.max(wallMs + 1, direct.validUntilMs));
  let hasEnded = false;
  try {
    while (waiting.length > 0) {
      const cursors = waiting.splice(0);
      if (cursors.length > 1) {
        await inParallel(cursors, FIRST_PARALLEL_COUNT, (cursor) =>
          countSlice(cursor, firstSliceLength(cursor.partitions, ring.partitionCount)),
        );
      }
      await inParallel(cursors, LATER_SLICES.parallelCount, async (cursor) => {
        while (cursor.from !== null && !hasEnded) await countSlice(cursor, LATER_SLICES.countMax);
      });
    }
  } finally {
    hasEnded = true;
  }
  return tally;
}

/** The result of a count on the nodes. */
export interface Tally {
  count: number;
  /** The latest time at which expired keys were omitted. */
  validFromMs: number;
  /** No counted key expires before this time. */
  validUntilMs: number;
}
