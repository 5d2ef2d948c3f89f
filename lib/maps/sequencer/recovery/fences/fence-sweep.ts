/**
 * Deletes the writes that fences have voided or rewrites have overridden, once the replicas of their partitions are
 * equal. Those partitions can then return to ordinary reads, which do not consult fences.
 *
 * Such a write is normally unacknowledged. It can be the last copy of an acknowledged one if a disk has lost data
 * without any node noticing. If the settled mark proves that (`settled-mark.ts`), the sweep writes it again as an
 * ordinary change, which maintains indexes and notifies watches. It passes all other values to the host, which
 * saves them as an export.
 *
 * Invariants:
 *
 * 1. Only the sweep and the application's own writes delete a void value, and the sweep only after it is durably saved.
 *    A crash between the two steps saves the value again.
 * 2. A delete has the fence's bound or the rewrite's own number as its sequence number, so it cannot replace a later
 *    write. It therefore needs no lock, and can run during a shutdown.
 */
import type { Client } from '../../../../client/client.ts';
import type { PartitionId, RecordKey } from '../../../../core/base/address.ts';
import { type Steps, wait } from '../../../../core/base/steps.ts';
import type { StepTime } from '../../../../core/base/time.ts';
import { isTransient } from '../../../../core/base/transient.ts';
import { NO_EXPIRY } from '../../../../core/clock/version-set.ts';
import { isRingletError, RingletError } from '../../../../core/errors.ts';
import {
  findItem,
  findOverridden,
  hasSameValue,
  type ItemLocation,
  type ItemWrite,
  type LocatedWrite,
} from '../../../contract/format/item.ts';
import type { Decide } from '../../../contract/store/item-change.ts';
import { forEachInGroups } from '../../requests/grouped-reads.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import { SharedTask } from '../../requests/shared-work.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import { removalBelow } from './fence.ts';
import type { FenceEntry, FenceTable } from './fence-table.ts';
import { listKeys, mayBeVoid, mayHaveOverridden } from './key-pages.ts';
import type { SettledMark } from './settled-mark.ts';

/** Durably saves the values of some writes, and reports them to the application. It throws a RingletError. */
export type SaveVoided = (writes: readonly LocatedWrite[]) => Steps<void>;

interface FenceSweepOptions {
  readonly client: Pick<Client, 'startScan'>;
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly table: FenceTable;
  readonly mark: Pick<SettledMark, 'read'>;
  readonly save: SaveVoided | undefined;
  readonly change: (location: ItemLocation, decide: Decide) => Steps<unknown>;
  /** Returns the settings for a background request. */
  readonly settings: () => TimedSettings;
}

/** An item whose record has writes that no read shows. */
interface Voided {
  readonly location: ItemLocation;
  /** Those writes. The last one is the latest that the application has made. */
  readonly writes: readonly ItemWrite[];
  /** The write that leaves only the state which reads show. */
  readonly replacement: ItemWrite;
}

/** The sweep reads this many records at once, and saves their values whenever they exceed this size. */
const READ_COUNT_MAX = 32;
const BATCH_BYTES_MAX = 4 * 2 ** 20;
/** The memory that an item of a batch takes besides its values. */
const ITEM_BYTES = 256;

export class FenceSweep {
  private readonly options: FenceSweepOptions;
  private running: SharedTask<void> | undefined;
  private readonly batch = new Map<RecordKey, Voided>();
  private batchBytes = 0;
  /** The writes that are saved but not deleted yet, so that a retry does not save them again. */
  private readonly saved = new Set<string>();

  constructor(options: FenceSweepOptions) {
    this.options = options;
  }

  /** Sweeps all fences in some partitions. After a failure, the next call continues with the unfinished fences. */
  *run(equal: ReadonlySet<PartitionId>): Steps<void> {
    while (this.running?.outcome === null)
      yield* wait<void>((resume) => this.running!.onEnd(resume));
    this.running = new SharedTask(this.sweep(equal));
    yield* this.running.join();
  }

  private *sweep(equal: ReadonlySet<PartitionId>): Steps<void> {
    const { table } = this.options;
    const passed: FenceEntry[] = [];
    const finish = () => forEachInGroups(passed.splice(0), (one) => table.onSwept(one, equal));
    try {
      for (const entry of [...table.entries.values()]) {
        if (entry.unswept.isDisjointFrom(equal)) continue;
        yield* this.collect(entry, equal);
        passed.push(entry);
        if (this.batch.size === 0) yield* finish();
      }
      yield* this.flush();
      yield* finish();
    } finally {
      this.clearBatch();
    }
  }

  private *collect({ fence, unswept }: FenceEntry, equal: ReadonlySet<PartitionId>): Steps<void> {
    const { client, table, settings } = this.options;
    // A lost range has no write that a read could return.
    const settingsOf = () => ({ ...settings(), skipsLostKeys: true });
    const partitions = [...unswept.intersection(equal)];
    for (let { from, to } = fence; from < to; ) {
      const wanted = { partitions, from, to, order: 'ascending' } as const;
      const { keys, range } = yield* listKeys(client, wanted, settingsOf);
      const suspects = keys.filter(
        (key) => mayHaveOverridden(key) || mayBeVoid(key, table.boundOf(key)),
      );
      while (suspects.length > 0) {
        yield* forEachInGroups(suspects.splice(0, READ_COUNT_MAX), (key) => this.examine(key));
        if (this.batchBytes >= BATCH_BYTES_MAX) yield* this.flush();
      }
      from = range.to;
    }
  }

  private *examine(location: ItemLocation): Steps<void> {
    const { requests, table, settings } = this.options;
    let record: Uint8Array | null;
    try {
      record = yield* requests.readRecord(location, settings());
    } catch (error) {
      // The record may have had a newer write, so reads must keep reporting its loss.
      if (isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return;
      throw error;
    }
    if (record === null) return;
    const { sequenceNumber, value, expiresMs } = findItem(record, false);
    const newest = { sequenceNumber, value, expiresMs };
    const overridden = findOverridden(record);
    const bound = table.boundOf(location);
    const isVoid = value !== null && sequenceNumber < bound;
    if (!isVoid && overridden === null) return;
    const writes = [
      ...(isVoid ? [newest] : []),
      ...(overridden ?? []).filter((write) => !hasSameValue(write, newest)),
    ];
    const replacement = isVoid ? removalBelow(bound) : newest;
    this.batch.set(location.recordKey, { location, writes, replacement });
    this.batchBytes += ITEM_BYTES + record.length;
  }

  private *flush(): Steps<void> {
    const { requests, mark, time, settings } = this.options;
    const items = [...this.batch.values()];
    if (items.length === 0) return;
    this.clearBatch();
    const settledUpTo = items.some(({ writes }) => writes.length > 0) ? yield* mark.read() : 0;
    const kept = new Set<Voided>();
    const proven = items.filter(({ writes }) => {
      return writes.length > 0 && writes.at(-1)!.sequenceNumber <= settledUpTo;
    });
    yield* forEachInGroups(proven, (item) => this.keep(item, kept));
    const voided = items.filter((item) => !kept.has(item));
    // An import of an expired value would delete the key's current one.
    const isLive = ({ value, expiresMs }: ItemWrite) => value !== null && expiresMs > time.wallMs;
    const values = voided.flatMap(({ location, writes }) =>
      writes.filter(isLive).map((write) => ({ location, write })),
    );
    yield* this.save(values.filter((one) => !this.saved.has(nameOf(one))));
    yield* forEachInGroups(items, ({ location, replacement }) =>
      requests.store(location, replacement, settings()),
    );
    for (const one of values) this.saved.delete(nameOf(one));
  }

  /** Restores an acknowledged write, unless the application has written its key since, or an index rejects it. */
  private *keep(item: Voided, kept: Set<Voided>): Steps<void> {
    const { value, expiresMs } = item.writes.at(-1)!;
    const decide: Decide = ([current]) => [
      current!.itemVersion > item.replacement.sequenceNumber
        ? null
        : { value, ttlMs: NO_EXPIRY, expiresMs },
    ];
    try {
      yield* this.options.change(item.location, decide);
      kept.add(item);
    } catch (error) {
      const isRejected = isRingletError(error) && error.definite && !isTransient(error);
      if (!isRejected || error.code === 'RINGLET_CLOSED') throw error;
    }
  }

  private *save(values: readonly LocatedWrite[]): Steps<void> {
    const { save } = this.options;
    if (values.length === 0) return;
    if (save === undefined)
      throw new RingletError('RINGLET_UNAVAILABLE', 'this host cannot save voided values');
    yield* save(values);
    for (const one of values) this.saved.add(nameOf(one));
  }

  private clearBatch(): void {
    this.batch.clear();
    this.batchBytes = 0;
  }
}

function nameOf({ location, write }: LocatedWrite): string {
  return `${write.sequenceNumber} ${location.recordKey}`;
}
