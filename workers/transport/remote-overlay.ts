/**
 * Finds the deferred writes for a client that is not the sequencer's (`lib/client/overlay.ts`). It asks the sequencer for
 * them. A worker thread does that only if the shared counters show such a write, and reads the intents itself if the
 * sequencer's thread is blocked.
 */

import type { Client, RequestSettings } from '../../lib/client/client.ts';
import { Overlay } from '../../lib/client/overlay.ts';
import { allKeys, scanRecords } from '../../lib/client/scans/scan.ts';
import { INTENT_PREFIX, type RecordKey, SEQUENCE_KEY } from '../../lib/core/base/address.ts';
import { copyBytes } from '../../lib/core/base/bytes.ts';
import { inParallel } from '../../lib/core/base/parallel.ts';
import { decodeWrites } from '../../lib/core/clock/intent-writes.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { findItem, type LocatedWrite } from '../../lib/maps/contract/format/item.ts';
import { isInRange, type KeyRange } from '../../lib/maps/contract/format/key-ranges.ts';
import { DeferredSlot, deferredSlotOf } from '../../lib/maps/contract/format/stamp-counters.ts';
import type { ItemAccess } from '../../lib/maps/contract/store/item-access.ts';
import { decodeRecord } from '../../lib/maps/sequencer/requests/sequence-numbers.ts';
import { hostTime } from '../system/host-time.ts';

/** The newest writes that the intents have for one partition. */
interface IntendedWrites {
  readonly all: readonly LocatedWrite[];
  /** Those that the nodes have not replaced, or `null` until that is known. */
  current: readonly LocatedWrite[] | null;
  /** True if the comparison has failed. A read of these keys must then read the intents again. */
  hasFailed: boolean;
}

/** The number of writes of one partition that are compared with the nodes at once. */
const COMPARED_COUNT_MAX = 16;

export function addRemoteOverlay(client: Client, items: ItemAccess): void {
  /** The writes of the intents, which stay valid until the next commit. */
  let known: { readonly commitCount: number; readonly writes: readonly IntendedWrites[] } | null =
    null;

  async function find(
    range: KeyRange,
    settings: RequestSettings,
  ): Promise<readonly LocatedWrite[]> {
    const counters = items.writeStamps;
    const commitCount = counters && Atomics.load(counters, DeferredSlot.commits);
    let own = known?.commitCount === commitCount ? known : null;
    known = own;
    const isWanted = ({ location }: LocatedWrite) => isInRange(range, location.recordKey);
    if (own === null || own.writes.some(({ all, hasFailed }) => hasFailed && all.some(isWanted))) {
      const sent = await items.deferredWrites(range, settings);
      if (sent !== null) return sent;
      own = { commitCount: commitCount!, writes: await readIntents(client, settings) };
      const isChecked = Atomics.load(counters!, DeferredSlot.unchecked) === 0;
      if (settings.replication.r !== 1 && isChecked) keep(own, settings);
    }
    // An unavailable partition must delay only the reads of its own keys.
    const found = await Promise.all(
      own.writes.map(
        ({ all, current }) =>
          current?.filter(isWanted) ?? findCurrent(client, all.filter(isWanted), settings),
      ),
    );
    return found
      .flat()
      .sort((one, other) => (one.location.recordKey < other.location.recordKey ? -1 : 1));
  }

  /** Compares all writes with the nodes now, because the tombstone of a later delete outlasts an intent only briefly. */
  function keep(own: NonNullable<typeof known>, settings: RequestSettings): void {
    known = own;
    for (const part of own.writes)
      findCurrent(client, part.all, { ...settings, origin: undefined }).then(
        (current) => {
          part.current = current;
        },
        () => {
          part.hasFailed = true;
        },
      );
  }

  client.overlay = new Overlay(client, {
    mayHave: (wanted) => {
      const counters = items.writeStamps;
      if (counters === undefined || Atomics.load(counters, DeferredSlot.unchecked) > 0) return true;
      const slot = typeof wanted === 'string' ? deferredSlotOf(wanted) : DeferredSlot.all;
      return Atomics.load(counters, slot) > 0;
    },
    find: (range, settings, onDone, onFailed) => {
      const startMs = hostTime.nowMs;
      // A single copy may be stale, so its read does not depend on anything else.
      const found =
        settings.replication.r === 1
          ? find(range, { ...settings, timeoutMs: Math.ceil(settings.timeoutMs / 2) }).catch(
              () => [],
            )
          : find(range, settings);
      found.then((writes) => onDone(writes, hostTime.nowMs - startMs), onFailed);
    },
  });
}

async function readIntents(client: Client, given: RequestSettings): Promise<IntendedWrites[]> {
  const { ring } = client;
  const settings = { ...given, readsOnlyNodes: true };
  const home = partitionOf(ring, INTENT_PREFIX);
  const scan = { ...allKeys.transactions, from: SEQUENCE_KEY, isHomeOnly: true, home };
  const newest = new Map<RecordKey, LocatedWrite>();
  let resolvedUpTo = 0;
  for await (const { key, record } of scanRecords(
    { client, ring, time: hostTime },
    scan,
    settings,
  )) {
    const { value, sequenceNumber } = findItem(record, false);
    if (key === SEQUENCE_KEY) ({ resolvedUpTo } = decodeRecord(value));
    // The void intent of an earlier process can reappear from a node that was down.
    if (key === SEQUENCE_KEY || value === null || sequenceNumber <= resolvedUpTo) continue;
    for (const one of decodeWrites(copyBytes(value))) {
      const { recordKey } = one.location;
      const newestNumber = newest.get(recordKey)?.write.sequenceNumber ?? 0;
      if (one.write.sequenceNumber > newestNumber) newest.set(recordKey, one);
    }
  }
  const byPartition = Map.groupBy(newest.values(), ({ location }) => location.partition);
  return Array.from(byPartition.values(), (all) => ({ all, current: null, hasFailed: false }));
}

/** Returns the writes that the nodes have not replaced. */
async function findCurrent(
  client: Client,
  writes: readonly LocatedWrite[],
  given: RequestSettings,
): Promise<LocatedWrite[]> {
  const settings = { ...given, readsOnlyNodes: true };
  const current: LocatedWrite[] = [];
  await inParallel(writes, COMPARED_COUNT_MAX, async (one) => {
    const { partition, recordKey } = one.location;
    const { record } = await client.get(partition, recordKey, 'quorum', settings);
    if (findItem(record, false).sequenceNumber <= one.write.sequenceNumber) current.push(one);
  });
  return current;
}
