/**
 * The caller's side of the snapshot of a listing or an export (`listing-pins.ts`).
 *
 * A worker thread needs no response from the sequencer while shared memory shows that its range is unchanged, so it can
 * list a map although the sequencer's thread is blocked.
 */
import type { RequestSettings } from '../../../client/request.ts';
import { stampOf } from '../../contract/format/stamp-counters.ts';
import type {
  Pin,
  PinChanges,
  PinRequest,
  PinStep,
} from '../../contract/store/isolation-access.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { interruptedError } from './interrupted-listings.ts';

export interface PinEnvironment {
  readonly items: Pick<MapServices['items'], 'isolation' | 'writeStamps'>;
  readonly time: Pick<MapServices['time'], 'wallMs' | 'sleep' | 'afterCollected'>;
}

interface PinOptions extends PinRequest {
  readonly read: Parameters<typeof interruptedError>[0];
  /** The names under which writes to the ranges are counted in shared memory. @default the caller always waits */
  readonly stampNames?: readonly string[] | undefined;
  /** It must not refer to the owner of the pin. */
  readonly onRelease?: (() => void) | undefined;
}

/** A worker thread waits this long for a snapshot that it may not need, and this long for one that it probably needs. */
const SHORT_PATIENCE_MS = 20;
const LONG_PATIENCE_MS = 1000;
const NO_CHANGES: PinChanges = { before: [], committed: [] };

export class ListingPin {
  /** The Unix time of the state that the listing shows. */
  wallMs = 0;
  private readonly environment: PinEnvironment;
  private readonly options: PinOptions;
  private readonly settings: RequestSettings;
  private readonly pinning: Promise<Pin>;
  private session: number | null = null;
  /** In a worker thread, the stamp of the ranges from before the snapshot, unless a write was pending. */
  private stamp: number | null;
  private isReleased = false;
  private forget: (() => void) | undefined;

  /** The caller must {@link release} the pin. */
  constructor(environment: PinEnvironment, options: PinOptions, settings: RequestSettings) {
    this.environment = environment;
    this.options = options;
    this.settings = settings;
    this.stamp = this.currentStamp();
    const { ranges, needsExpired, isDrained } = options;
    const bounds = ranges.map(({ from, to }) => ({ from, to }));
    const request = { ranges: bounds, needsExpired, isDrained };
    this.pinning = environment.items.isolation!.pin(request, settings);
  }

  /** False while the sequencer has not responded, so that the next write ends the listing. */
  get isHeld(): boolean {
    return this.session !== null;
  }

  /** Waits for the snapshot, unless a worker thread can start without it. */
  async open(): Promise<void> {
    const mayStart = this.stamp !== null && !this.options.isDrained;
    const pin = await (mayStart ? this.within(SHORT_PATIENCE_MS) : this.pinning);
    this.session = pin?.session ?? null;
    this.wallMs = (pin ?? this.environment.time).wallMs;
    if (pin !== null) return;
    // A late snapshot has the same state if nothing has been written in the meantime.
    const adopt = ({ session }: Pin): void => {
      if (this.isUnchanged) this.session = session;
    };
    this.pinning.then(adopt, () => {});
  }

  /** Returns false if the first page must be read again, because a write has preceded the snapshot. */
  async confirmFirstPage(isLast: boolean): Promise<boolean> {
    if (!this.isHeld && !isLast) await this.within(LONG_PATIENCE_MS).catch(() => null);
    if (this.isHeld || this.isUnchanged) return true;
    this.stamp = null;
    await this.open();
    return false;
  }

  /**
   * See `IsolationAccess.advance`.
   *
   * @throws {RingletError} RINGLET_SNAPSHOT_EXPIRED
   */
  async advance(step: PinStep): Promise<PinChanges> {
    const { environment, session, settings } = this;
    if (this.isUnchanged) return NO_CHANGES;
    const changes =
      session === null
        ? 'blocked'
        : await environment.items.isolation!.advance(session, step, settings);
    if (typeof changes === 'string') throw interruptedError(this.options.read, changes);
    return changes;
  }

  /** Releases the pin once `owner` is garbage-collected, because a consumer may never close its iterator. */
  releaseWith(owner: object): void {
    this.forget ??= this.environment.time.afterCollected?.(owner, this.release);
  }

  readonly release = (): void => {
    if (this.isReleased) return;
    this.isReleased = true;
    this.forget?.();
    this.options.onRelease?.();
    this.pinning.then(
      ({ session }) => this.environment.items.isolation!.close(session, this.settings),
      () => {},
    );
  };

  private get isUnchanged(): boolean {
    return this.stamp !== null && this.stamp === this.currentStamp();
  }

  private currentStamp(): number | null {
    const { writeStamps } = this.environment.items;
    const { stampNames } = this.options;
    return writeStamps && stampNames ? stampOf(writeStamps, stampNames) : null;
  }

  private within(durationMs: number): Promise<Pin | null> {
    const expiry = this.environment.time.sleep(durationMs, true).then(() => null);
    return Promise.race([this.pinning, expiry]);
  }
}
