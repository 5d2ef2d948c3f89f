/**
 * Corrects a listing that is read without a snapshot. The nodes also return pending writes, and one that only a minority
 * has would be gone from the next listing if that node failed.
 *
 * Invariant: a row is yielded only after the sequencer has reported the writes that were still pending after its read.
 * A worker thread does without that report while the sequencer's thread is blocked.
 */
import type { RequestSettings } from '../../../client/request.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { ItemState } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { stampOf } from '../../contract/format/stamp-counters.ts';
import type { Row } from '../../contract/reads/slices.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { applyStates, type RowSource, scannedRangeOf, stampNameOf } from './row-source.ts';
import { whileLive } from './while-live.ts';

type Environment = Pick<MapServices, 'items' | 'time' | 'ring'>;

/** A worker thread waits this long for a sequencer whose thread may be blocked. */
const PATIENCE_MS = 1000;

export class CommittedRows<Found extends Row> {
  private readonly environment: Environment;
  private readonly source: RowSource<Found>;
  private readonly settings: RequestSettings;
  /** True while a call that has exceeded {@link PATIENCE_MS} is unanswered. */
  private isHostBlocked = false;

  constructor(environment: Environment, source: RowSource<Found>, settings: RequestSettings) {
    this.environment = environment;
    this.source = source;
    this.settings = settings;
  }

  /** Works like `source.list`. */
  list(after: string | null, limit: number): Batches<Found> {
    // Gets return only committed writes.
    return this.source.keyStart === null
      ? this.source.list(after, limit)
      : this.listCorrected(after, limit);
  }

  private async *listCorrected(start: string | null, limit: number): Batches<Found> {
    const { source } = this;
    let after = start;
    let leftCount = limit;
    while (leftCount > 0) {
      // The corrections can remove rows, so a listing that has reached its limit may have to read on.
      let unreadCount = leftCount;
      for await (const batch of source.list(after, leftCount)) {
        const rows = [...batch];
        if (rows.length === 0) continue;
        unreadCount -= rows.length;
        const last = source.positionOf(rows.at(-1)!);
        leftCount -= yield* this.corrected(rows, after, last, leftCount);
        if (leftCount === 0) return;
        after = last;
      }
      if (unreadCount > 0) return void (yield* this.corrected([], after, null, leftCount));
    }
  }

  private async *corrected(
    rows: readonly Found[],
    after: string | null,
    last: string | null,
    countMax: number,
  ): AsyncGenerator<Iterable<Found>, number, void> {
    const { environment, source, settings } = this;
    const states = await this.statesIn(scannedRangeOf(source, after, last));
    const span = { after, last };
    const { wallMs } = environment.time;
    const all = applyStates<Found, never>(source, source.positionOf, rows, states, span, wallMs);
    const page = all.length > countMax ? all.slice(0, countMax) : all;
    return yield* whileLive(environment, source, page, settings);
  }

  /** Returns the committed states of the items in a range that has just been scanned, if they may differ from its rows. */
  async statesIn(scanned: KeyRange): Promise<readonly ItemState[]> {
    const { items, time } = this.environment;
    const { writeStamps, isolation } = items;
    if (this.source.keyStart === null || scanned.from >= scanned.to) return [];
    if (writeStamps === undefined) return isolation!.undoPending(scanned, this.settings);
    const isIdle = stampOf(writeStamps, [stampNameOf(this.source.items)]) !== null;
    if (isIdle || this.isHostBlocked) return [];
    const call = isolation!.undoPending(scanned, this.settings);
    const states = await Promise.race([call, time.sleep(PATIENCE_MS, true).then(() => null)]);
    if (states !== null) return states;
    this.isHostBlocked = true;
    const onResponse = (): void => {
      this.isHostBlocked = false;
    };
    call.then(onResponse, onResponse);
    return [];
  }
}
