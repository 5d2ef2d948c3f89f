/**
 * Runs the guard of key types (`key-type-guard.ts`) in the sequencer.
 *
 * Invariant: a write does not wait for the partition of the map's record. The type takes effect in memory, and is
 * stored in the background.
 */
import { INDEXED_PREFIX, type RecordKey } from '../../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import { flatten } from '../../../core/base/batches.ts';
import { awaited, run, type Steps } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { isTransient } from '../../../core/base/transient.ts';
import type { Decision, NewValue } from '../../contract/store/item-change.ts';
import { timeoutOf, WAIT_MS_MAX } from '../../contract/store/key-samples.ts';
import { type EndCheck, KeyTypeGuard } from '../../contract/store/key-type-guard.ts';
import type { ItemRequests, ScanRecords } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { IndexDefinitions } from './index-definitions.ts';

const BACKOFF: Backoff = { firstMs: 1000, maxMs: 10_000 };

interface KeyTypesOptions {
  readonly time: StepTiming;
  readonly indexes: IndexDefinitions;
  readonly requests: ItemRequests;
  /** Without it, every map counts as empty. */
  readonly scanRecords: ScanRecords | undefined;
  /** Returns the settings of work that belongs to no call. */
  readonly settings: () => TimedSettings;
}

export class KeyTypes {
  private readonly options: KeyTypesOptions;
  private readonly guard: KeyTypeGuard<TimedSettings>;
  /** The attempts to store a record that are in flight, with their maps. They never reject. */
  private readonly attempts = new Map<Promise<boolean>, string>();
  /** The maps whose records wait for {@link retry}. */
  private readonly failed = new Set<string>();
  private isRetrying = false;

  constructor(options: KeyTypesOptions) {
    const { time, indexes, scanRecords, settings } = options;
    this.options = options;
    this.guard = new KeyTypeGuard({
      time,
      known: (map) => indexes.keyTypeOf(map),
      replace: (map, old, next) => {
        if (indexes.keyTypeOf(map) !== old) return null;
        indexes.changeKeyType(map, next);
        if (this.isRetrying) this.failed.add(map);
        else void this.save(map);
        return null;
      },
      async *keys(scan) {
        if (scanRecords !== undefined)
          yield* flatten(scanRecords({ ...scan, keysOnly: true }, settings()));
      },
    });
  }

  /** True if a write must wait for {@link check}. */
  concerns(key: RecordKey, next: NewValue): boolean {
    const { guard, options } = this;
    const mayConcern =
      next.keyType !== undefined || options.indexes.hasKeyTypes || guard.isRecording;
    return mayConcern && guard.concerns(key, next);
  }

  onDelete(key: RecordKey): void {
    this.guard.onDelete(key);
  }

  onDrop(map: string): void {
    this.guard.onDrop(map);
  }

  /** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
  *check(
    keys: readonly RecordKey[],
    decision: Decision,
    settings: TimedSettings,
  ): Steps<EndCheck | null> {
    // An import checks its keys itself, because it must restore a map whose keys have several types.
    if (settings.caller === 'import') return null;
    return yield* awaited(this.guard.check(keys, decision, settings));
  }

  /** True if a record is being stored. */
  get isSaving(): boolean {
    return this.attempts.size > 0;
  }

  /** True if all of these locked keys belong to records that are being stored. */
  isSavingOnly(locked: readonly RecordKey[]): boolean {
    const saved = new Set(Array.from(this.attempts.values(), (map) => INDEXED_PREFIX + map));
    return locked.length > 0 && locked.every((key) => saved.has(key));
  }

  /** Waits briefly for the records that are being stored, and resolves to true if they all are. */
  async flush(): Promise<boolean> {
    if (!this.isSaving) return true;
    const timeout = timeoutOf(this.options.time, WAIT_MS_MAX);
    return (
      (await Promise.race([Promise.all(this.attempts.keys()), timeout]))?.every(Boolean) ?? false
    );
  }

  /** Makes one attempt to store a record, and resolves to true if it has succeeded. */
  private save(map: string): Promise<boolean> {
    const { indexes, requests, settings } = this.options;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const end = (isStored: boolean): void => {
      this.attempts.delete(promise);
      resolve(isStored);
    };
    const onFailed = (error: unknown): void => {
      if (isTransient(error) || requests.isOfFullDisk(error)) {
        this.failed.add(map);
        if (!this.isRetrying) void this.retry();
      }
      end(false);
    };
    this.attempts.set(promise, map);
    run(indexes.saveKeyType(map, settings()), () => end(true), onFailed);
    return promise;
  }

  /** All records are in one partition, so only one of them is retried until that is available again. */
  private async retry(): Promise<void> {
    const { failed, options } = this;
    this.isRetrying = true;
    for (let retryCount = 0; failed.size > 0; retryCount++) {
      await timeoutOf(options.time, backoffMs(BACKOFF, retryCount));
      const [map] = failed;
      failed.delete(map!);
      await this.save(map!);
      if (!failed.has(map!)) break;
    }
    this.isRetrying = false;
    const maps = [...failed];
    failed.clear();
    for (const map of maps) void this.save(map);
  }
}
