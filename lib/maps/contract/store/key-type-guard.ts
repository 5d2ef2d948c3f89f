/**
 * Records the key type of a map after its first write with a number or tuple type, and checks all later writes
 * against it. The sequencer and a DynamoDB table each run one guard.
 *
 * The check can miss a mismatch. It samples only the first and last 64 keys, and waits at most half
 * a second for them. A write that overlaps the first typed write can pass, and so can another
 * client's reads for about a second. On a table, other processes learn the type within half of
 * `indexDelayMs`, and a late record can outlive a `drop`. An outage, a crash or an immediate backup
 * can omit the record until the next typed write.
 *
 * Invariants:
 * 1. A write whose key has the recorded type needs no request. Neither does a delete, nor a write without
 *    such a type to a map that has no record.
 * 2. A type is recorded only if its write has committed, and a sample (`key-samples.ts`) has no key of another
 *    type. A record is removed if the map has items, but no sampled key has its type.
 * 3. The first write binds the later writes of this guard while it is in flight. They wait for its sample, and are
 *    then checked against its provisional type.
 */
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { isRingletError } from '../../../core/errors.ts';
import { canList, type KeySignature, keyTypeOf, keyTypeOfSignature } from '../format/key-type.ts';
import type { Decision, NewValue } from './item-change.ts';
import { type KeyMismatch, keyMismatchError } from './key-mismatch.ts';
import {
  KeySamples,
  type Sample,
  type SampledStore,
  timeoutOf,
  WAIT_MS_MAX,
} from './key-samples.ts';

/**
 * The verdict that a map with mixed keys accepts a write is reused for this long, so that its writes do not each need a
 * sample. Only a current sample may reject a write.
 */
const VERDICT_MS = 10_000;
const VERDICT_COUNT_MAX = 1000;

/** What a guard needs from its store. Names are encoded as in record keys. */
export interface KeyTypeStore<Call> extends SampledStore {
  /** Returns the recorded type as far as this process knows it. */
  known(map: string): KeySignature | null;
  /** Updates {@link known} if other processes can change the record. */
  refresh?(map: string, call: Call): Promise<unknown>;
  /** Changes the record if it still has the type `old`. Returns a promise unless {@link known} is current at once. */
  replace(
    map: string,
    old: KeySignature | null,
    next: KeySignature | null,
  ): Promise<unknown> | null;
}

/** Must be called once, when the checked change has ended. It may return a promise for the new records. */
export type EndCheck = (isCommitted: boolean) => Promise<unknown> | null;

type Mismatch = Omit<KeyMismatch, 'key'>;

/** The type that the writes in flight will record. */
interface ProvisionalType {
  readonly type: KeySignature;
  writeCount: number;
}

/** The state that the writes of one change share. */
interface CheckedChange<Call> {
  readonly call: Call;
  readonly deleted: ReadonlySet<RecordKey>;
  readonly ends: EndCheck[];
  /** Resolves when the change must go on without its samples. */
  timeout(): Promise<null>;
}

export class KeyTypeGuard<Call extends { readonly endMs: number }> {
  private readonly store: KeyTypeStore<Call>;
  private readonly samples: KeySamples;
  /** The checks in flight that may record a type, by map. They never reject. */
  private readonly firstChecks = new Map<string, Promise<unknown>>();
  private readonly provisional = new Map<string, ProvisionalType>();
  /** The changes of records that are in flight, by map. */
  private readonly replacements = new Map<string, Promise<unknown>>();
  /** For each map, the key of a committed write that records its type if a late sample allows it. */
  private readonly unsampled = new Map<string, RecordKey>();
  /** The times until which writes are accepted without a sample, by {@link situationOf}. */
  private readonly verdicts = new Map<string, number>();
  /** The sampled keys on which the verdicts depend. */
  private readonly evidence = new Set<RecordKey>();

  constructor(store: KeyTypeStore<Call>) {
    this.store = store;
    this.samples = new KeySamples(store);
  }

  /** True if a write in flight may record a type. */
  get isRecording(): boolean {
    return this.firstChecks.size + this.provisional.size > 0;
  }

  /** True if a write must wait for {@link check}. */
  concerns(key: RecordKey, { value, keyType }: NewValue): boolean {
    if (value === null) return false;
    const { kind, name } = splitRecordKey(key);
    if (kind !== 'map') return false;
    const recorded = this.store.known(name);
    if (recorded !== null) return recorded !== keyType && !canList(recorded, key);
    return keyType !== undefined || this.firstChecks.has(name) || this.provisional.has(name);
  }

  /** Forgets what depends on a key that is being deleted. */
  onDelete(key: RecordKey): void {
    if (this.evidence.size > 0 && this.evidence.has(key)) this.forgetVerdicts();
    if (this.unsampled.size === 0) return;
    const { name } = splitRecordKey(key);
    if (this.unsampled.get(name) === key) this.unsampled.delete(name);
  }

  /**
   * Discards the type that waits for a late sample. Call it before a drop removes the record, because the drop
   * deletes the keys only afterward, and skips the expired ones.
   */
  onDrop(map: string): void {
    this.unsampled.delete(map);
  }

  /**
   * Rejects a change with a key that does not suit its map. Writes with a type are checked
   * first, so the order within a transaction does not matter. All maps are sampled concurrently.
   *
   * @throws {RingletError} RINGLET_SUSPICIOUS_CALL
   */
  async check(keys: readonly RecordKey[], decision: Decision, call: Call): Promise<EndCheck> {
    const deleted = new Set(keys.filter((_, at) => decision[at]?.value === null));
    for (const key of deleted) this.onDelete(key);
    let timeout: Promise<null> | undefined;
    const change: CheckedChange<Call> = {
      call,
      deleted,
      ends: [],
      timeout: () => (timeout ??= this.timeoutOf(call)),
    };
    const end: EndCheck = (isCommitted) => {
      const records = change.ends.flatMap((one) => one(isCommitted) ?? []);
      if (records.length === 0) return null;
      return Promise.race([Promise.all(records), this.timeoutOf(call)]);
    };
    for (const isTyped of [true, false]) {
      const checks = new Map<string, Promise<void>>();
      for (const [at, next] of decision.entries()) {
        const key = keys[at]!;
        if (next === null || (next.keyType !== undefined) !== isTyped) continue;
        if (!this.concerns(key, next)) continue;
        const situation = this.situationOf(key, next);
        if (!checks.has(situation)) checks.set(situation, this.checkWrite(key, next, change));
      }
      if (checks.size === 0) continue;
      for (const outcome of await Promise.allSettled(checks.values())) {
        if (outcome.status === 'fulfilled') continue;
        void end(false);
        throw outcome.reason;
      }
    }
    return end;
  }

  private async checkWrite(
    key: RecordKey,
    next: NewValue,
    change: CheckedChange<Call>,
  ): Promise<void> {
    const { store, firstChecks } = this;
    const { name: map } = splitRecordKey(key);
    if (next.keyType === undefined && firstChecks.has(map)) {
      await Promise.race([firstChecks.get(map), change.timeout()]);
      if (!this.concerns(key, next)) return;
    }
    if ((this.verdicts.get(this.situationOf(key, next)) ?? 0) > store.time.nowMs) return;
    const finding = this.findMismatch(key, next, change);
    if (next.keyType !== undefined && store.known(map) === null && !firstChecks.has(map)) {
      const end = () => firstChecks.delete(map);
      firstChecks.set(map, finding.then(end, end));
    }
    const mismatch = await finding;
    if (mismatch !== null) throw keyMismatchError({ ...mismatch, key });
  }

  private async findMismatch(
    key: RecordKey,
    next: NewValue,
    change: CheckedChange<Call>,
  ): Promise<Mismatch | null> {
    const { store, provisional } = this;
    const { name: map } = splitRecordKey(key);
    const declared = next.keyType;
    const needsSample =
      store.known(map) !== null || (declared !== undefined && !provisional.has(map));
    const pending = needsSample ? this.samples.of(map) : null;
    const sample = pending && (await Promise.race([pending.timely, change.timeout()]));
    const old = store.known(map);
    if (old !== null && !canList(old, key)) {
      await store.refresh?.(map, change.call);
      if (isRefuted(old, sample))
        await Promise.race([this.replace(map, old, null), change.timeout()]);
    }
    if (declared !== undefined && store.known(map) === null) {
      if (!provisional.has(map)) {
        if (sample === null) {
          change.ends.push(this.recordLate(key, declared, pending?.complete));
          return null;
        }
        const kept = sample.filter((one) => !change.deleted.has(one));
        const other = kept.findLast((one) => !canList(declared, one));
        if (other !== undefined) {
          if (isRefuted(declared, kept))
            return { map, expected: typeOfStored(other), isRecorded: false };
          this.accept(key, next, other);
          return null;
        }
        provisional.set(map, { type: declared, writeCount: 0 });
      }
      if (provisional.get(map)!.type === declared) change.ends.push(this.recordAtCommit(map));
    }
    const type = store.known(map) ?? provisional.get(map)?.type;
    if (type === undefined || canList(type, key)) return null;
    return { map, expected: keyTypeOfSignature(type), isRecorded: true };
  }

  /** Keeps the provisional type of a map until it is recorded, or until all of its writes have failed. */
  private recordAtCommit(map: string): EndCheck {
    const { provisional } = this;
    const own = provisional.get(map)!;
    const release = () => provisional.get(map) === own && provisional.delete(map);
    own.writeCount++;
    return (isCommitted) => {
      if (!isCommitted && --own.writeCount === 0) release();
      if (!isCommitted || provisional.get(map) !== own) return null;
      const replacing = this.replace(map, null, own.type);
      if (replacing === null) release();
      return replacing?.then(release) ?? null;
    };
  }

  /** Records the type of a committed write when its sample arrives, unless its key or map is deleted first. */
  private recordLate(key: RecordKey, type: KeySignature, sample?: Promise<Sample>): EndCheck {
    const { unsampled, provisional } = this;
    const { name: map } = splitRecordKey(key);
    return (isCommitted) => {
      if (!isCommitted || sample === undefined || unsampled.has(map)) return null;
      unsampled.set(map, key);
      void sample.then((keys) => {
        if (unsampled.get(map) !== key) return;
        unsampled.delete(map);
        if (!provisional.has(map) && keys?.every((one) => canList(type, one)))
          void this.replace(map, null, type);
      });
      return null;
    };
  }

  /** Changes a record, or joins the change that is in flight. If it fails, a later write repeats it. */
  private replace(
    map: string,
    old: KeySignature | null,
    next: KeySignature | null,
  ): Promise<unknown> | null {
    const { replacements } = this;
    if (replacements.has(map)) return replacements.get(map)!;
    const replacing = this.store
      .replace(map, old, next)
      ?.catch((error: unknown) => {
        if (!isRingletError(error)) throw error;
      })
      .finally(() => replacements.delete(map));
    if (replacing !== undefined) replacements.set(map, replacing);
    return replacing ?? null;
  }

  /** Accepts similar writes for a while, unless the sampled key that shows the mixed types is deleted. */
  private accept(key: RecordKey, next: NewValue, evidence: RecordKey): void {
    if (Math.max(this.verdicts.size, this.evidence.size) >= VERDICT_COUNT_MAX)
      this.forgetVerdicts();
    const untilMs = this.store.time.nowMs + VERDICT_MS;
    this.verdicts.set(this.situationOf(key, next), untilMs);
    this.evidence.add(evidence);
  }

  private forgetVerdicts(): void {
    this.verdicts.clear();
    this.evidence.clear();
  }

  /** Returns a string that is equal for all writes that get the same verdict from one sample. */
  private situationOf(key: RecordKey, { keyType }: NewValue): string {
    const { name: map } = splitRecordKey(key);
    return JSON.stringify([map, this.store.known(map), keyType, typeOfStored(key)]);
  }

  /** A call waits for at most a quarter of its remaining time. */
  private timeoutOf({ endMs }: Call): Promise<null> {
    const { time } = this.store;
    return timeoutOf(time, Math.min(WAIT_MS_MAX, (endMs - time.nowMs) / 4));
  }
}

/** True if a map has items, but none of the sampled keys has the type. */
function isRefuted(type: KeySignature, sample: Sample): boolean {
  return sample !== null && sample.length > 0 && !sample.some((key) => canList(type, key));
}

function typeOfStored(key: RecordKey): KeyMismatch['expected'] {
  return keyTypeOf(publicItemKey(splitRecordKey(key).key));
}
