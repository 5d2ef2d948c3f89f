/**
 * Opens, reads and validates the snapshots of a sequencer.
 *
 * Invariant: a snapshot and its reservation end at their deadline at the latest, whatever their caller does.
 */

import { allKeys } from '../../api/bucket/scan.ts';
import type { RequestSettings } from '../../api/client/client.ts';
import { isIndexKey, type RecordKey } from '../../core/base/address.ts';
import { type Deadline, Deadlines } from '../../core/base/deadlines.ts';
import { all, awaited, type Steps, wait } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import type { ItemLocation, ItemState } from '../../map-contract/format/item.ts';
import { type FoundItem, type Item, itemAt } from '../../map-contract/format/item.ts';
import type { KeyRange } from '../../map-contract/format/key-ranges.ts';
import { mapRangeOf } from '../../map-contract/format/key-ranges.ts';
import { RangeSet, rangeOfKey } from '../../map-contract/format/range-set.ts';
import type { SnapshotRequest } from '../../map-contract/store/isolation-access.ts';
import { expiredError } from '../../map-contract/store/isolation-errors.ts';
import type { CachedReads } from '../cache/cached-reads.ts';
import type { ReadSet } from '../commit/read-guards.ts';
import type { IndexDefinitions } from '../index/index-definitions.ts';
import { awaitCommits, blindCommits } from '../tracking/pending-commits.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';
import { type Reservation, Reservations } from './reservations.ts';
import { SnapshotSession } from './snapshot-session.ts';
import { UndoLog } from './undo-log.ts';

/** The snapshots together may hold this fraction of the memory budget. */
export const HELD_FRACTION: number = 1 / 16;
/** The nodes collect a value no sooner than this after its expiry, unless their clocks are ahead. */
const RETENTION_MS = 60_000;

interface OpenSnapshot {
  readonly session: SnapshotSession;
  reservation: Reservation | null;
  deadline: Deadline | null;
}

/** The part of the sequencer that snapshots use. */
interface Sequencer {
  readonly tracker: WriteTracker;
  readonly indexes: Pick<IndexDefinitions, 'of'>;
  readonly isRecovered: boolean;
  readonly cached: Pick<CachedReads, 'accepts' | 'peekAll' | 'onHit'> | undefined;
  showUnapplied(): unknown;
  readyToRead(settings: RequestSettings): Steps<boolean>;
  awaitChanges(settings: RequestSettings, isAwaited: (key: RecordKey) => boolean): Steps<void>;
  read(location: ItemLocation, settings: RequestSettings): Steps<Item>;
  readLocked(location: ItemLocation, settings: RequestSettings): Steps<FoundItem>;
}

interface SnapshotsOptions {
  readonly time: StepTime;
  readonly limits: { readonly memoryBytesMax: number };
  readonly client: { readonly collectedExpiryMs?: number };
}

export class Snapshots {
  readonly reservations: Reservations;
  private readonly sequencer: Sequencer;
  private readonly options: SnapshotsOptions;
  private readonly log: UndoLog;
  private readonly deadlines: Deadlines;
  /** An expired snapshot stays here until it is closed, so that its reads report the reason. */
  private readonly open = new Map<number, OpenSnapshot>();

  constructor(sequencer: Sequencer, options: SnapshotsOptions) {
    this.sequencer = sequencer;
    this.options = options;
    this.reservations = new Reservations(options.time);
    this.log = new UndoLog(
      sequencer.tracker,
      HELD_FRACTION * options.limits.memoryBytesMax,
      (key) => sequencer.indexes.of(key),
    );
    this.deadlines = new Deadlines(options.time);
  }

  /** Opens a snapshot once its ranges are reserved, and returns its Unix time. */
  *begin(
    id: number,
    { leaseMs, reserved }: SnapshotRequest,
    settings: RequestSettings,
  ): Steps<number> {
    const { sequencer, reservations } = this;
    const { time } = this.options;
    let resume = (): void => {};
    const session = new SnapshotSession(this.log, reserved !== null, () => {
      this.deadlines.cancel(open.deadline);
      if (open.reservation !== null) reservations.release(open.reservation);
      resume();
    });
    const open: OpenSnapshot = { session, reservation: null, deadline: null };
    this.open.set(id, open);
    this.renew(id, settings.timeoutMs);
    // Recovery replays transactions without reporting them to the write tracker.
    if (!sequencer.isRecovered || settings.location !== undefined)
      yield* sequencer.readyToRead(settings);
    session.checkOpen();
    if (reserved === null) {
      // A transaction does not wait here, because it can simply run again if it reads such an item.
      session.prepare();
      const inFlight = blindCommits(sequencer.tracker, allKeys.maps).filter(
        ({ state }) => state === 'writing',
      );
      yield* awaitCommits(sequencer.tracker, time, inFlight, time.nowMs + settings.timeoutMs / 4);
    } else if (reserved.length > 0) {
      yield* wait<void>((onDone) => {
        resume = () => {
          resume = () => {};
          onDone();
        };
        open.reservation = {
          name: String(id),
          ranges: new RangeSet(reserved),
          onGranted: () => resume(),
        };
        reservations.request(open.reservation);
      });
      session.checkOpen();
      this.renew(id, leaseMs);
      const items = new RangeSet(
        reserved.map((range) => (isIndexKey(range.from) ? mapRangeOf(range.from) : range)),
      );
      yield* sequencer.awaitChanges(settings, (key) => items.has(key));
    }
    sequencer.showUnapplied();
    session.begin(time.wallMs);
    this.setDeadline(open, leaseMs);
    return session.wallMs!;
  }

  /** Extends the deadline of a snapshot that has not begun, because its caller is still waiting. */
  renew(id: number, durationMs: number): void {
    const open = this.open.get(id);
    if (open?.session.wallMs === null) this.setDeadline(open, durationMs);
  }

  private setDeadline(open: OpenSnapshot, durationMs: number): void {
    this.deadlines.cancel(open.deadline);
    const endMs = this.options.time.nowMs + durationMs;
    open.deadline = this.deadlines.add(endMs, () => open.session.expire('deadline'));
  }

  /** Returns the ranges on which a transaction has conflicted. */
  close(id: number): readonly KeyRange[] {
    const session = this.open.get(id)?.session;
    this.open.delete(id);
    session?.expire('unknown');
    return session?.conflicts.toArray() ?? [];
  }

  /** Lets everything that waits for a reservation continue, because the sequencer has closed. */
  endWaits(): void {
    const open = [...this.open.values()];
    for (const { session } of open) if (session.wallMs === null) session.expire('unknown');
    for (const { reservation } of open)
      if (reservation !== null) this.reservations.release(reservation);
  }

  /** @throws {RingletError} RINGLET_SNAPSHOT_EXPIRED */
  private sessionOf(id: number): SnapshotSession {
    const session = this.open.get(id)?.session;
    if (session === undefined || session.wallMs === null) throw expiredError('unknown');
    const { time, client } = this.options;
    const collectedMs = client.collectedExpiryMs ?? 0;
    // The bound is rounded up to a minute, so it can pass a young snapshot without affecting it.
    const isOld = time.wallMs - session.wallMs >= RETENTION_MS;
    if (isOld && collectedMs > session.wallMs) session.expire('collected');
    session.checkOpen();
    return session;
  }

  // -------------------------------------------------------------------------------------- Reads

  *read(id: number, locations: readonly ItemLocation[], settings: RequestSettings): Steps<Item[]> {
    const session = this.sessionOf(id);
    const items =
      (yield* this.readCached(session, locations, settings)) ??
      (yield* all(locations.map((location) => this.readItem(session, location, settings))));
    this.sessionOf(id);
    return items;
  }

  /** Returns the items if all of them are cached, which saves a coroutine for each. */
  private *readCached(
    session: SnapshotSession,
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Steps<Item[] | null> {
    const { cached } = this.sequencer;
    if (locations.length === 0 || cached?.accepts(null, settings) !== true) return null;
    const current = cached.peekAll(locations, session.wallMs!, Number.POSITIVE_INFINITY);
    if (current === null) return null;
    const items = locations.map(({ recordKey }, at) => {
      session.addReadKey(recordKey);
      return session.replacedItem(recordKey) ?? current[at]!;
    });
    const pause = cached.onHit('get', items.length, locations[0]!.recordKey);
    if (pause !== null) yield* awaited(pause);
    return items;
  }

  private *readItem(
    session: SnapshotSession,
    location: ItemLocation,
    settings: RequestSettings,
  ): Steps<Item> {
    const { sequencer } = this;
    const key = location.recordKey;
    const wallMs = session.wallMs!;
    session.addReadKey(key);
    const replaced = session.replacedItem(key);
    if (replaced !== null) return replaced;
    let item = yield* sequencer.read(location, settings);
    // A get omits a value that has expired since the snapshot began.
    if (
      item.value === null &&
      item.ticket !== 0 &&
      item.expiresMs > wallMs &&
      session.replacedItem(key) === null
    ) {
      item = itemAt(yield* sequencer.readLocked(location, settings), wallMs);
    }
    return session.replacedItem(key) ?? (item.expiresMs > wallMs ? item : { ...item, value: null });
  }

  /** @param items The items that were read together with the ranges, all of which belong to one map. */
  replacedIn(
    id: number,
    scanned: readonly KeyRange[],
    knownCount: number,
    items: readonly ItemLocation[] = [],
  ): ItemState[] {
    const session = this.sessionOf(id);
    for (const { recordKey } of items) session.addReadKey(recordKey);
    for (const range of scanned) session.addReadRange(range);
    return scanned.length === 0 ? [] : session.replacedIn(scanned[0]!, knownCount);
  }

  /** Returns the Unix time of a snapshot. */
  timeOf(id: number): number {
    return this.sessionOf(id).wallMs!;
  }

  // --------------------------------------------------------------------------------- Validation

  /**
   * Checks that a transaction may write some keys now.
   *
   * @param unchanged The keys that it deletes although they are already absent, which count as read.
   * @returns What it has read, or `null` if it has read only those keys, whose locks protect them.
   * @throws {RingletError} A definite error, after which the transaction must run again.
   */
  validate(
    id: number,
    keys: readonly RecordKey[],
    unchanged: readonly RecordKey[],
  ): ReadSet | null {
    const session = this.sessionOf(id);
    for (const key of unchanged) session.addReadKey(key);
    const { reservation } = this.open.get(id)!;
    if (!this.reservations.isEmpty) {
      for (const key of keys)
        if (this.reservations.isReserved(key, reservation)) session.conflicts.add(rangeOfKey(key));
    }
    session.validate();
    return session.hasReadMoreThan(keys) ? session : null;
  }
}
