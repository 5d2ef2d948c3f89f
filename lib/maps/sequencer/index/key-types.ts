/**
 * Runs the guard of key types (`key-type-guard.ts`) in the sequencer.
 *
 * Invariant: a write does not depend on the partition of the map's record. The type takes effect in memory, and is
 * stored in the background if that partition is slow or unavailable.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { flatten } from '../../../core/base/batches.ts';
import { awaited, run, type Steps, sleep } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { isTransient } from '../../../core/base/transient.ts';
import type { NewValue } from '../../contract/store/item-change.ts';
import { KeyTypeGuard } from '../../contract/store/key-type-guard.ts';
import type { KeyMismatch } from '../../contract/store/suspicious-writes.ts';
import type { ItemRequests, ScanRecords } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { IndexDefinitions } from './index-definitions.ts';

const RETRY_MS = 2000;

interface KeyTypesOptions {
  readonly time: StepTiming;
  readonly indexes: IndexDefinitions;
  readonly requests: ItemRequests;
  readonly scanRecords: ScanRecords;
  readonly report: (mismatch: KeyMismatch, settings: TimedSettings) => Promise<void>;
  /** Returns the settings of work that belongs to no call. */
  readonly settings: () => TimedSettings;
}

export class KeyTypes {
  private readonly options: KeyTypesOptions;
  private readonly guard: KeyTypeGuard<TimedSettings>;

  constructor(options: KeyTypesOptions) {
    const { time, indexes, scanRecords, settings } = options;
    this.options = options;
    this.guard = new KeyTypeGuard({
      time,
      known: (map) => indexes.keyTypeOf(map),
      replace: (map, { next }, _, patience) => {
        indexes.changeKeyType(map, next);
        return Promise.race([this.save(map), patience]);
      },
      keys: (scan) => flatten(scanRecords({ ...scan, keysOnly: true }, settings())),
    });
  }

  /** True if a write must wait for {@link check}. */
  concerns(key: RecordKey, next: NewValue): boolean {
    const mayConcern = next.keyType !== undefined || this.options.indexes.hasKeyTypes;
    return mayConcern && this.guard.concerns(key, next);
  }

  /** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
  *check(key: RecordKey, next: NewValue, settings: TimedSettings): Steps<void> {
    // An import checks its keys itself, because it must restore a map whose keys have several types.
    if (settings.caller === 'import') return;
    const report = (mismatch: KeyMismatch) => this.options.report(mismatch, settings);
    yield* awaited(this.guard.check(key, next, settings, report));
  }

  /** Resolves when the first attempt has ended. */
  private save(map: string): Promise<void> {
    return new Promise((resolve) =>
      run(this.saveUntilDone(map, resolve), resolve, () => resolve()),
    );
  }

  private *saveUntilDone(map: string, onFailed: () => void): Steps<void> {
    const { time, indexes, requests, settings } = this.options;
    for (;;) {
      try {
        return yield* indexes.saveKeyType(map, settings());
      } catch (error) {
        if (!isTransient(error) && !requests.isOfFullDisk(error)) throw error;
      }
      onFailed();
      yield* sleep(time, RETRY_MS, true);
    }
  }
}
