/**
 * A snapshot of named items in a table, for `snapshot()` and for one attempt of a transaction.
 *
 * DynamoDB keeps no earlier versions, so each read of new keys reads all earlier keys again, in one
 * atomic request. If those are unchanged, the moment of the snapshot advances to that request.
 *
 * Invariant: all items that were returned were current together at the time of the latest read. What
 * happened between two reads is irrelevant, so an absent item may have been created and deleted meanwhile.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { keyAfter, type RecordKey } from '../../core/base/address.ts';
import { backoffMs, type JitteredBackoff } from '../../core/base/backoff.ts';
import type { KeyQueue } from '../../core/base/key-queue.ts';
import type { Prng } from '../../core/base/prng.ts';
import { RingletError } from '../../core/errors.ts';
import type { Item, ItemLocation } from '../../maps/contract/format/item.ts';
import type { KeyRange } from '../../maps/contract/format/key-ranges.ts';
import type { ExpiringRange, SnapshotRequest } from '../../maps/contract/store/isolation-access.ts';
import { conflictError, expiredError } from '../../maps/contract/store/isolation-errors.ts';
import type { Decide } from '../../maps/contract/store/item-change.ts';
import type { PlannedWrite } from '../../maps/contract/store/many-writes.ts';
import type { SnapshotSource } from '../../maps/contract/store/snapshot-source.ts';
import { checkFits, recordAt, type TableRecord } from './table-format.ts';
import type { TableItems } from './table-items.ts';
import { RECORD_COUNT_MAX, type RecordWrite, type TableRecords } from './table-records.ts';
import { type Call, callOf, type TableRequests } from './table-requests.ts';

/** The components that all snapshots of a store share. */
export interface SnapshotServices {
  readonly requests: TableRequests;
  readonly records: TableRecords;
  readonly changes: TableItems;
  readonly random: Prng;
  /** Serializes the reads of each snapshot. */
  readonly readQueue: KeyQueue;
  /** The open snapshots of transactions, to which the store reports its writes. */
  readonly attempts: Set<TableSnapshot>;
  /** Waits until newly opened watches of an item have started. */
  readonly awaitWatches: (key: RecordKey, call: Call) => Promise<void> | null;
}

interface ReadItem {
  readonly location: ItemLocation;
  readonly record: TableRecord;
  /** The record as of the time of the read. */
  readonly item: Item;
}

/** The backoff between the attempts of a transaction, with full jitter. */
const BACKOFF: JitteredBackoff = { firstMs: 8, maxMs: 1000, jitter: 1 };

let snapshotCount = 0;

export class TableSnapshot implements SnapshotSource {
  readonly wallMs = hostTime.wallMs;
  private readonly id = String(snapshotCount++);
  private readonly services: SnapshotServices;
  private readonly operation: 'snapshot' | 'transaction';
  private readonly settings: RequestSettings;
  private readonly endMs: number;
  private readonly known = new Map<RecordKey, ReadItem>();
  /** The locations of the reads that have not ended. One request serves all of them. */
  private readonly waiting = new Set<readonly ItemLocation[]>();
  /** A key that is known to have changed since it was read. */
  private changedKey: RecordKey | null = null;

  /** @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED */
  constructor(services: SnapshotServices, request: SnapshotRequest, settings: RequestSettings) {
    const isAttempt = request.reserved !== null;
    this.services = services;
    this.operation = isAttempt ? 'transaction' : 'snapshot';
    this.settings = settings;
    // A transaction enforces its own deadline.
    this.endMs = isAttempt ? Number.POSITIVE_INFINITY : hostTime.nowMs + request.leaseMs;
    services.requests.checkNotInterrupted(callOf(this.operation, settings));
    if (isAttempt) services.attempts.add(this);
  }

  async read(
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Promise<readonly Item[]> {
    const { known, waiting, services } = this;
    const call = callOf(this.operation, settings);
    services.requests.checkNotInterrupted(call);
    if (hostTime.nowMs >= this.endMs) throw expiredError('deadline');
    const unread = locations.filter(({ recordKey }) => !known.has(recordKey));
    if (unread.length > 0) {
      for (const location of unread) checkFits(location);
      waiting.add(unread);
      try {
        this.checkCount();
        for (const { recordKey } of unread) await services.awaitWatches(recordKey, call);
        await services.readQueue.run([this.id], call, async () => {
          if (unread.some(({ recordKey }) => !known.has(recordKey))) await this.advance(call);
        });
      } finally {
        waiting.delete(unread);
      }
    }
    return locations.map(({ recordKey }) => known.get(recordKey)!.item);
  }

  /** Returns the distinct locations of the items that were read, followed by the given ones. */
  private knownAnd(others: readonly ItemLocation[]): ItemLocation[] {
    const all = [...[...this.known.values()].map(({ location }) => location), ...others];
    return [...new Map(all.map((location) => [location.recordKey, location])).values()];
  }

  private checkCount(): void {
    const { length } = this.knownAnd([...this.waiting].flat());
    if (length <= RECORD_COUNT_MAX) return;
    const problem = `The ${this.operation} reads ${length} items, but the limit in a DynamoDB table is ${RECORD_COUNT_MAX}`;
    const advice = `Split it into smaller ${this.operation}s.`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }

  /**
   * Reads the waiting keys together with all earlier ones.
   *
   * @throws {RingletError} RINGLET_SNAPSHOT_EXPIRED if an earlier item has changed or expired
   */
  private async advance(call: Call): Promise<void> {
    const found = await this.readAtomically(this.knownAnd([...this.waiting].flat()), call);
    const changed = found.find(({ location, item }) => this.hasChanged(location, item));
    if (changed !== undefined) {
      this.changedKey = changed.location.recordKey;
      throw expiredError('changed');
    }
    for (const read of found) this.known.set(read.location.recordKey, read);
  }

  private async readAtomically(locations: ItemLocation[], call: Call): Promise<ReadItem[]> {
    const { records } = this.services;
    for (;;) {
      const startMs = hostTime.wallMs;
      // A plain read of a single item could miss a transaction that the caller has seen a part of.
      const found = await (locations.length === 1
        ? records.getIsolated(locations, call)
        : records.getSnapshot(locations, call));
      const { wallMs } = hostTime;
      // If an item has expired during the request, it is unknown whether it existed when it was read.
      if (found.some(({ expiresMs }) => startMs < expiresMs && expiresMs <= wallMs)) continue;
      return found.map((record, at) => ({
        location: locations[at]!,
        record,
        item: recordAt(record, wallMs),
      }));
    }
  }

  /** Tombstones, expired items and missing records are all equal, because readers cannot tell them apart. */
  private hasChanged({ recordKey }: ItemLocation, current: Item): boolean {
    const earlier = this.known.get(recordKey)?.item;
    if (earlier === undefined) return false;
    if (earlier.value === null) return current.value !== null;
    return current.value === null || current.itemVersion !== earlier.itemVersion;
  }

  /** Notes a write of this store, so that a commit which conflicts with it fails without a request. */
  onWrite({ location, before, record }: RecordWrite): void {
    const { recordKey } = location;
    if (this.known.get(recordKey)?.record.etag !== before.etag) return;
    if (this.hasChanged(location, recordAt(record, hostTime.wallMs))) this.changedKey = recordKey;
  }

  async commit(
    writes: readonly PlannedWrite[],
    expiring: readonly ExpiringRange[],
    settings: RequestSettings,
  ): Promise<void> {
    const locations = this.knownAnd(writes.map(({ location }) => location));
    const nextByKey = new Map(writes.map(({ location, next }) => [location.recordKey, next]));
    // The change writes on the condition that all of its items are as this function has seen them.
    const decide: Decide = (found) => {
      if (expiring.some(({ expiresMs }) => expiresMs <= hostTime.wallMs)) throw conflictError();
      return locations.map((location, at) => {
        if (this.hasChanged(location, found[at]!)) throw conflictError();
        const next = nextByKey.get(location.recordKey) ?? null;
        return next?.value === null && found[at]!.value === null ? null : next;
      });
    };
    await this.services.changes.change('transaction', locations, decide, settings, {
      guess: this.known.get(locations[0]!.recordKey)?.record,
      onLocked: () => {
        if (this.changedKey !== null) throw conflictError();
      },
    });
  }

  backOff(retryCount: number, waitMsMax: number): Promise<void> {
    const { requests, random } = this.services;
    const waitMs = Math.min(backoffMs(BACKOFF, retryCount, random), waitMsMax);
    return requests.sleep(waitMs, callOf(this.operation, this.settings));
  }

  close(): void {
    this.services.attempts.delete(this);
  }

  async takeConflicts(): Promise<readonly KeyRange[]> {
    const { changedKey } = this;
    this.close();
    return changedKey === null ? [] : [{ from: changedKey, to: keyAfter(changedKey) }];
  }
}
