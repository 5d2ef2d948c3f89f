/**
 * Finds the writes that reads must add to what the nodes return (`lib/client/overlay.ts`). These are normally the deferred
 * writes of this process. Those of a process that has crashed are only in its intents, so the first read of a map checks
 * whether there are any, and then waits for recovery. It does not start recovery otherwise, because that writes to the
 * cluster.
 *
 * A read of a single copy should show what that replica has, so it first waits briefly for the writes to be stored. It
 * may be stale, and therefore never fails here.
 */
import type { Client, RequestSettings } from '../../../client/client.ts';
import type { DeferredSource } from '../../../client/overlay.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import { all, run, type Steps } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isRingletError, type RingletError } from '../../../core/errors.ts';
import type { LocatedWrite } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import type { DeferredWrites } from '../intents/deferred-writes.ts';
import type { IntentRecords } from '../intents/intent-records.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { abandonedWaitError, SharedTask, type SharedWork } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { WriteStamps } from '../tracking/write-stamps.ts';
import { readEverywhere } from './full-disk-reads.ts';
import type { Recovery } from './recovery.ts';

interface OverlaySourceOptions {
  readonly client: Partial<Pick<Client, 'isCutOff'>>;
  readonly time: StepTime;
  readonly work: SharedWork;
  readonly requests: ItemRequests;
  readonly deferred: DeferredWrites;
  readonly intents: IntentRecords;
  readonly recovery: Recovery;
  /** Returns the settings for a background request. */
  readonly settings: () => TimedSettings;
}

/** A read of a single copy, or an inspection of the nodes, waits at most this long for deferred writes. */
const FLUSH_MS_MAX = 100;
/** Reads of a single copy wait for recovery only this long after the first one. */
const REPLAY_MS_MAX = 1000;

export class OverlaySource implements DeferredSource {
  private readonly options: OverlaySourceOptions;
  /** True until the intents of earlier processes are known to be replayed, shown or absent. */
  private mayHaveIntents = true;
  private check: SharedTask<void> | undefined;
  private firstCheckMs: number | undefined;
  private stamps: WriteStamps | null = null;

  constructor(options: OverlaySourceOptions) {
    this.options = options;
    options.recovery.onReadable = () => this.endChecks();
  }

  /** Tells other threads from now on whether they must ask for the writes. */
  share(stamps: WriteStamps): void {
    this.stamps = stamps;
    stamps.setUnchecked(this.mayHaveIntents);
    this.options.deferred.share(stamps);
  }

  mayHave(wanted: KeyRange | RecordKey): boolean {
    return this.mayHaveIntents || this.options.deferred.has(wanted);
  }

  readonly find: DeferredSource['find'] = (range, settings, onDone, onFailed) => {
    const { deferred, time } = this.options;
    const mayWait =
      this.mayHaveIntents || deferred.mayHaveUnreplayed || settings.replication.r === 1;
    if (!mayWait) return onDone(deferred.between(range), 0);
    const startMs = time.nowMs;
    run(
      this.findLater(range, settings),
      (writes) => onDone(writes, time.nowMs - startMs),
      (error) => onFailed(error as RingletError),
    );
  };

  flush(): Promise<void> | null {
    const { deferred, settings, time } = this.options;
    if (deferred.size === 0) return null;
    const own = { ...settings(), endMs: time.nowMs + FLUSH_MS_MAX };
    return new Promise((resolve, reject) =>
      run(deferred.flush(null, own), () => resolve(), reject),
    );
  }

  private *findLater(range: KeyRange, given: RequestSettings): Steps<readonly LocatedWrite[]> {
    const { client, deferred, time } = this.options;
    const { caller = 'scan', timeoutMs, signal } = given;
    const until = (endMs: number) => ({
      ...this.options.settings(),
      caller,
      signal,
      timeoutMs,
      endMs,
    });
    if (given.replication.r !== 1) {
      const settings = { ...until(time.nowMs + timeoutMs), origin: given.origin };
      yield* this.awaitReplay(settings);
      yield* this.awaitUnreplayed(range, settings);
      return deferred.between(range);
    }
    // The read must fail at once. If its link heals first, it may be stale like any other single copy.
    if (client.isCutOff?.(given) === true) return deferred.between(range);
    const lastMs = time.nowMs + timeoutMs / 4;
    this.firstCheckMs ??= time.nowMs;
    try {
      yield* this.awaitReplay(until(Math.min(lastMs, this.firstCheckMs + REPLAY_MS_MAX)));
    } catch (error) {
      if (!isRingletError(error)) throw error;
    }
    const isStored = yield* deferred.flush(
      range,
      until(Math.min(lastMs, time.nowMs + FLUSH_MS_MAX)),
    );
    return isStored ? [] : deferred.between(range);
  }

  private *awaitReplay(settings: TimedSettings): Steps<void> {
    if (!this.mayHaveIntents) return;
    const start = (own: TimedSettings): SharedTask<void> => {
      this.check = new SharedTask(this.replayIfNeeded(own));
      return this.check;
    };
    yield* this.options.work.join(this.check, start, settings, 'replay');
  }

  /** Reads from each partition first, so that one which is still unavailable fails the caller in the usual way. */
  private *awaitUnreplayed(range: KeyRange, settings: TimedSettings): Steps<void> {
    const { deferred, requests } = this.options;
    const writes = deferred.unreplayedIn(range);
    if (writes.length === 0) return;
    yield* requests.probePartitions(writes, settings);
    const own = {
      ...settings,
      endMs: (this.options.time.nowMs + settings.endMs) / 2,
      readsOnlyNodes: true,
    };
    while (writes.length > 0)
      yield* all(writes.splice(0, GROUP_COUNT_MAX).map((one) => this.confirmIfNewest(one, own)));
    yield* deferred.flush(range, settings, 'unreplayed');
    if (deferred.unreplayedIn(range).length > 0) throw abandonedWaitError(settings, 'replay');
  }

  /** A write that no replica has replaced need not be stored before it is shown, so a full disk does not stop the read. */
  private *confirmIfNewest(one: LocatedWrite, settings: TimedSettings): Steps<void> {
    const { deferred, intents, requests } = this.options;
    const { location, write } = one;
    if (intents.isReplicaMissing(location, settings)) return;
    const found = yield* readEverywhere(requests, location, settings, write.sequenceNumber);
    if (found !== null && found.sequenceNumber <= write.sequenceNumber) deferred.confirmNewest(one);
  }

  private *replayIfNeeded(settings: TimedSettings): Steps<void> {
    const { intents, recovery } = this.options;
    if (yield* intents.mayHaveAny(settings)) yield* recovery.prepareReads(settings);
    this.endChecks();
  }

  private endChecks(): void {
    this.stamps?.setUnchecked(false);
    this.mayHaveIntents = false;
  }
}
