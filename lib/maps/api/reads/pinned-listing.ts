/**
 * A listing that sees one state of the writes, although it is read in steps as its consumer advances. It *pins* its
 * range with a snapshot, reads growing pages of the current state, and undoes the later writes in each. Leaving the
 * loop early is therefore cheap, and large values are not buffered. Unless it may be long, it also returns the items
 * that have expired since its snapshot (`reader-as-of.ts`).
 *
 * A listing without a small limit releases the snapshot once it has returned 1,000 items, and streams the rest
 * (`committed-rows.ts`). The items that a filter rejects do not count.
 *
 * If the snapshot is lost before the first item, the listing starts again. Later, it continues without it, and
 * warns if it has promised one state.
 */

import type { RequestSettings } from '../../../client/request.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { Limits } from '../../../core/config/limits.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemState } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { holdNameOf, stampOf } from '../../contract/format/stamp-counters.ts';
import type { Row, SkippedRow, Slice } from '../../contract/reads/slices.ts';
import type { Pin } from '../../contract/store/isolation-access.ts';
import { reportMixedStates } from '../../contract/store/isolation-errors.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { CommittedRows } from './committed-rows.ts';
import {
  applyStates,
  isSkipped,
  LISTED_COUNT_MAX,
  type RowSource,
  scannedRangeOf,
  stampNameOf,
} from './row-source.ts';
import { whileLive } from './while-live.ts';

type Environment = Pick<MapServices, 'items' | 'time' | 'ring' | 'limits' | 'pageCountMax'>;

const FIRST_COUNT = 64;
const RESTART_COUNT_MAX = 2;
const PAGE_COUNT_MAX = 1024;
const PAGE_BYTES_MAX = 4 * 1024 * 1024;
/** A page also ends at this fraction of what one window of reads may hold (`read-window.ts`). */
const WINDOW_FRACTION = 0.75;
/** A worker thread waits this long for a snapshot that it may not need, and this long for one that it needs. */
const SHORT_PATIENCE_MS = 20;
const LONG_PATIENCE_MS = 1000;

/** The filter of an iterator without a small limit. */
export interface LongFilter {
  /** The number of items that the iterator has returned so far. */
  readonly returnedCount: number;
}

export class PinnedListing<Found extends Row> {
  private readonly environment: Environment;
  private readonly source: RowSource<Found>;
  private readonly slice: Slice;
  private readonly settings: RequestSettings;
  private readonly isStreamed: boolean;
  private readonly filter: LongFilter | null;
  private readonly committed: CommittedRows<Found>;
  private session: number | null = null;
  /** The Unix time of the state that the listing shows. */
  private wallMs = 0;
  /** In a worker thread, the stamp of the range from before the snapshot, unless a write was pending. */
  private stamp: number | null = null;
  private isMixed = false;

  /** @param isStreamed True if the listing may be long, and skips the items that expire during its loop. */
  constructor(
    environment: Environment,
    source: RowSource<Found>,
    slice: Slice,
    settings: RequestSettings,
    isStreamed: boolean,
    filter: LongFilter | null = null,
  ) {
    this.environment = environment;
    this.source = source;
    this.slice = slice;
    this.settings = settings;
    this.isStreamed = isStreamed;
    this.filter = filter;
    this.committed = new CommittedRows(environment, source, settings);
  }

  async *batches(restartCount = 0): Batches<Found> {
    const { environment, source, settings, filter } = this;
    const { time, items, pageCountMax = PAGE_COUNT_MAX } = environment;
    const positionOf = (row: Found | SkippedRow) =>
      isSkipped(row) ? row.skippedAt : source.positionOf(row);
    let { after, offset, limit } = this.slice;
    let pinnedCount = this.isStreamed && filter === null ? LISTED_COUNT_MAX + 1 : limit;
    this.stamp = this.currentStamp();
    const pinning = items.isolation!.pin(source.items, !this.isStreamed, settings);
    const release = releaseOf(environment, pinning, settings);
    let mayRestart = restartCount < RESTART_COUNT_MAX;
    let forget: (() => void) | undefined;
    try {
      await this.awaitPin(this.stamp === null ? LONG_PATIENCE_MS : SHORT_PATIENCE_MS, pinning);
      // Without a snapshot, one page leaves the least time for a write.
      for (
        let size = this.session === null ? PAGE_COUNT_MAX : FIRST_COUNT, isFirst = true;
        pinnedCount > 0;
        size *= 4, isFirst = false
      ) {
        const count = Math.min(offset > 0 ? offset : Math.min(size, pinnedCount), pageCountMax);
        const rows: (Found | SkippedRow)[] = [];
        const end = await collectPage<Found | SkippedRow>(
          offset > 0 ? this.pinned.skip!(after, count) : this.pinned.list(after, count),
          count,
          rows,
          environment.limits,
        );
        if (typeof end !== 'boolean' && rows.length === 0) throw end.error;
        const last = end === true ? null : positionOf(rows.at(-1)!);
        if (
          isFirst &&
          this.session === null &&
          this.stamp !== null &&
          this.stamp !== this.currentStamp()
        ) {
          this.stamp = null;
          await this.awaitPin(LONG_PATIENCE_MS, pinning);
          continue;
        }
        if (this.session === null && last !== null) await this.adopt(pinning);
        const states = await this.statesIn(scannedRangeOf(source, after, last));
        // A worker thread would only wait for a blocked host again.
        if (this.isMixed && mayRestart && items.writeStamps === undefined) {
          this.isMixed = false;
          release();
          return yield* new PinnedListing(
            environment,
            source,
            this.slice,
            settings,
            this.isStreamed,
            filter,
          ).batches(restartCount + 1);
        }
        const all = applyStates<Found, SkippedRow>(
          source,
          positionOf,
          rows,
          states,
          { after, last },
          // A later time would drop the items whose TTL is extended during the loop.
          this.wallMs,
        );
        const page = all.slice(0, offset > 0 ? offset : limit);
        after = page.length < all.length ? positionOf(page.at(-1)!) : last;
        if (offset > 0) offset -= page.length;
        else {
          pinnedCount -= page.length;
          mayRestart &&= page.length === 0;
          if (after === null || pinnedCount <= 0) release();
          // A consumer that calls `next()` itself may never close the iterator.
          else forget ??= time.afterCollected?.(this, release);
          limit -= yield* whileLive(
            this.isStreamed ? environment : null,
            source,
            page as Found[],
            settings,
          );
          if (filter !== null && filter.returnedCount > LISTED_COUNT_MAX) pinnedCount = 0;
        }
        if (after === null || limit === 0) return;
        if (typeof end !== 'boolean' && after === last) throw end.error;
      }
    } finally {
      forget?.();
      release();
      if (this.isMixed && (pinnedCount > 0 || !this.isStreamed))
        reportMixedStates(time, source.items.from);
    }
    yield* this.committed.list(after, limit);
  }

  private async awaitPin(durationMs: number, pinning: Promise<Pin>): Promise<void> {
    const pin = await this.within(durationMs, pinning);
    this.session = pin?.session ?? null;
    this.wallMs = (pin ?? this.environment.time).wallMs;
  }

  /** The source of the next page. */
  private get pinned(): RowSource<Found> {
    return this.isStreamed || this.isMixed ? this.source : this.source.asOf(this.wallMs);
  }

  private currentStamp(): number | null {
    const { writeStamps } = this.environment.items;
    const { items } = this.source;
    return writeStamps ? stampOf(writeStamps, [stampNameOf(items), holdNameOf(items.from)]) : null;
  }

  /** Uses a snapshot that has arrived late, if nothing has been written since the listing began. */
  private async adopt(pinning: Promise<Pin>): Promise<void> {
    const pin = await Promise.race([pinning, null]).catch(() => null);
    if (pin && this.stamp !== null && this.stamp === this.currentStamp())
      this.session = pin.session;
  }

  /** Returns `null` if a worker thread that can read the nodes gets no response from the host in time. */
  private within<Result>(durationMs: number, call: Promise<Result>): Promise<Result | null> {
    const { items, time } = this.environment;
    if (items.writeStamps === undefined || this.source.keyStart === null) return call;
    return Promise.race([call, time.sleep(durationMs, true).then(() => null)]);
  }

  private async statesIn(scanned: KeyRange): Promise<readonly ItemState[]> {
    const { session, stamp } = this;
    if (this.isMixed) return this.committed.statesIn(scanned);
    if (stamp !== null && stamp === this.currentStamp()) return [];
    let isExpired = false;
    try {
      const states =
        session === null
          ? null
          : await this.within(
              LONG_PATIENCE_MS,
              this.environment.items.isolation!.replacedIn(session, [scanned], this.settings),
            );
      if (states !== null) return states;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED')) throw error;
      isExpired = true;
    }
    this.isMixed = true;
    return isExpired ? this.committed.statesIn(scanned) : [];
  }
}

/** Returns a function that closes a snapshot once. It does not keep the listing from being garbage-collected. */
function releaseOf(
  { items }: Environment,
  pinning: Promise<Pin>,
  settings: RequestSettings,
): () => void {
  let isReleased = false;
  return () => {
    if (!isReleased)
      pinning.then(
        ({ session }) => items.isolation!.close(session, settings),
        () => {},
      );
    isReleased = true;
  };
}

/** Reads a page, which ends early if its values are large. Returns whether it is the last, or the error that ends it. */
export async function collectPage<Found extends Row>(
  batches: Batches<Found>,
  count: number,
  rows: Found[],
  { linkCreditBytes }: Limits,
): Promise<boolean | { readonly error: unknown }> {
  let bytes = 0;
  try {
    for await (const batch of batches) {
      for (const row of batch) {
        rows.push(row);
        bytes += row.item?.value?.length ?? 0;
        if (bytes > Math.min(PAGE_BYTES_MAX, WINDOW_FRACTION * linkCreditBytes)) return false;
      }
    }
    return rows.length < count;
  } catch (error) {
    return { error };
  }
}
