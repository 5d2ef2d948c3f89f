/**
 * Decides when the indexes of a map need a backfill because nodes whose clocks were ahead have
 * garbage-collected values before their expiry. The nodes retain the entries of all items that they
 * store (`actors/replica/gc-retention.ts`), but cannot know of an item whose write is in flight.
 * After a clock jump, they wait for such writes only for a limited time, and not across a node restart.
 */

/** The nodes round the expiry times of collected values up to a minute. */
const MINUTE_MS = 60_000;
/**
 * The pause between two backfills of a map. Without it, a query could wait for one backfill after
 * another for as long as the clocks are ahead.
 */
const PAUSE_MS = 1000;

export interface CollectionSource {
  readonly time: { readonly nowMs: number; readonly wallMs: number };
  /** Returns the latest expiry time of any garbage-collected value. */
  readonly collectedExpiryMs: () => number;
  /** Returns the latest expiry time of the values that were collected since the previous call. */
  readonly takeCollectedExpiryMs: () => number;
}

export class EarlyCollections {
  private readonly source: CollectionSource;
  /** Increases whenever further values have been collected early. */
  private epoch = 0;
  /** The epoch that each map's last backfill covers, and the earliest time of its next one. */
  private readonly backfills = new Map<string, { readonly epoch: number; readyMs: number }>();

  constructor(source: CollectionSource) {
    this.source = source;
  }

  /** True if a value has been collected whose expiry time is still in the future. */
  get hasOccurred(): boolean {
    return this.isEarly(this.source.collectedExpiryMs());
  }

  /** Returns the epoch for which the map needs a backfill now, or `null` if it needs none. */
  pendingEpoch(map: string): number | null {
    if (!this.hasOccurred) return null;
    if (this.isEarly(this.source.takeCollectedExpiryMs())) this.epoch++;
    const last = this.backfills.get(map);
    if (last === undefined) return this.epoch;
    return last.epoch < this.epoch && this.source.time.nowMs >= last.readyMs ? this.epoch : null;
  }

  onInvalidated(map: string, epoch: number): void {
    this.backfills.set(map, { epoch, readyMs: Number.POSITIVE_INFINITY });
  }

  onBackfilled(map: string): void {
    const last = this.backfills.get(map);
    if (last !== undefined) last.readyMs = this.source.time.nowMs + PAUSE_MS;
  }

  private isEarly(expiryMs: number): boolean {
    return expiryMs - MINUTE_MS > this.source.time.wallMs;
  }
}
