/**
 * Records the key type of a map at its first write with a number or tuple type, and checks all later writes
 * against it. The sequencer and a DynamoDB table each run one guard.
 *
 * Invariants:
 * 1. A write whose key has the recorded type needs no request. Neither does a delete, nor a write without
 *    such a type to a map that has no record.
 * 2. A type is neither recorded nor enforced if the map has items, but none of its sampled keys has that type. One
 *    wrong write therefore cannot lock out the correct writers once its key has been deleted.
 * 3. The sample reads other partitions than the write, so a write goes on without it after a short time.
 */
import { keyAfterPrefix } from '../../../client/bucket/scan.ts';
import {
  type KeyOrder,
  mapPrefix,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { isRingletError } from '../../../core/errors.ts';
import { canList, type KeySignature, keyTypeOf, keyTypeOfSignature } from '../format/key-type.ts';
import type { NewValue } from './item-change.ts';
import type { ItemScan } from './item-reads.ts';
import type { KeyMismatch } from './suspicious-writes.ts';

/** A sample has this many keys from each end of a map. */
const SAMPLE_COUNT = 64;

/** A write waits at most this long, or a quarter of its remaining time, for the sample and the record. */
const PATIENCE_MS_MAX = 500;

/** A writer that has only been warned gets the same warning for this long, without another sample. */
const WARNED_MS = 10_000;
const WARNED_COUNT_MAX = 1000;

/** What a guard needs from its store. Names are encoded as in record keys. */
export interface KeyTypeStore<Call> {
  readonly time: StepTiming;
  /** Returns the recorded type as far as this process knows it. */
  known(map: string): KeySignature | null;
  /** Updates {@link known} if other processes can change the record. */
  refresh?(map: string, call: Call): Promise<unknown>;
  /**
   * Changes the record if it still has the type `old`.
   *
   * @param patience A store that retries in the background returns when this resolves.
   */
  replace(
    map: string,
    types: { readonly old: KeySignature | null; readonly next: KeySignature | null },
    call: Call,
    patience: Promise<unknown>,
  ): Promise<unknown>;
  /** Lists keys without taking any lock. */
  keys(scan: ItemScan): AsyncIterable<{ readonly key: RecordKey }>;
}

export class KeyTypeGuard<Call extends { readonly endMs: number }> {
  private readonly store: KeyTypeStore<Call>;
  /** The samples in flight, by map. */
  private readonly samples = new Map<string, Promise<readonly RecordKey[]>>();
  private readonly warned = new Map<string, { mismatch: KeyMismatch; untilMs: number }>();

  constructor(store: KeyTypeStore<Call>) {
    this.store = store;
  }

  /** True if a write must wait for {@link check}. */
  concerns(key: RecordKey, { value, keyType }: NewValue): boolean {
    if (value === null) return false;
    const { kind, name } = splitRecordKey(key);
    const recorded = kind === 'map' ? this.store.known(name) : null;
    if (recorded === null) return keyType !== undefined;
    return recorded !== keyType && !canList(recorded, key);
  }

  /**
   * Records the type of a write, or reports that its key does not suit the map.
   *
   * @throws {RingletError} the error of `report`
   */
  async check(
    key: RecordKey,
    { keyType }: NewValue,
    call: Call,
    report: (mismatch: KeyMismatch) => unknown,
  ): Promise<void> {
    const { store, warned } = this;
    const { name: map } = splitRecordKey(key);
    const situation = JSON.stringify([map, store.known(map), keyType, typeOfStored(key)]);
    const last = warned.get(situation);
    if (last !== undefined && last.untilMs > store.time.nowMs) {
      try {
        return void (await report(last.mismatch));
      } catch {
        // This writer is in strict mode, and only a current sample may reject its write.
      }
    }
    const mismatch = await this.findMismatch(map, key, keyType, call);
    if (mismatch === null) return;
    await report(mismatch);
    if (warned.size === WARNED_COUNT_MAX) warned.clear();
    warned.set(situation, { mismatch, untilMs: store.time.nowMs + WARNED_MS });
  }

  private async findMismatch(
    map: string,
    key: RecordKey,
    declared: KeySignature | undefined,
    call: Call,
  ): Promise<KeyMismatch | null> {
    const { store } = this;
    const patienceMs = Math.min(PATIENCE_MS_MAX, (call.endMs - store.time.nowMs) / 4);
    const patience = new Promise<readonly RecordKey[]>((resolve) =>
      store.time.sleep(Math.max(0, patienceMs), true).then(() => resolve([])),
    );
    const sample = await Promise.race([this.sampleOf(map), patience]);
    const isRefuted = (type: KeySignature) =>
      sample.length > 0 && !sample.some((sampled) => canList(type, sampled));
    if (store.known(map) !== null) await store.refresh?.(map, call);
    const old = store.known(map);
    if (old !== null && !canList(old, key) && isRefuted(old))
      await store.replace(map, { old, next: null }, call, patience);
    const written = typeOfStored(key);
    if (declared !== undefined && store.known(map) === null) {
      if (isRefuted(declared))
        return { map, written, expected: typeOfStored(sample[0]!), isRecorded: false };
      await store.replace(map, { old: null, next: declared }, call, patience);
    }
    const recorded = store.known(map);
    if (recorded === null || canList(recorded, key)) return null;
    return { map, written, expected: keyTypeOfSignature(recorded), isRecorded: true };
  }

  private sampleOf(map: string): Promise<readonly RecordKey[]> {
    const { samples } = this;
    const sample = samples.get(map) ?? this.readSample(map).finally(() => samples.delete(map));
    samples.set(map, sample);
    return sample;
  }

  /** Returns no keys if the map cannot be listed. */
  private async readSample(map: string): Promise<readonly RecordKey[]> {
    const from = mapPrefix(map) as RecordKey;
    const range = { from, to: keyAfterPrefix(from) as RecordKey, limit: SAMPLE_COUNT };
    const sample: RecordKey[] = [];
    const add = async (order: KeyOrder) => {
      for await (const { key } of this.store.keys({ ...range, order })) sample.push(key);
    };
    try {
      await add('ascending');
      if (sample.length === SAMPLE_COUNT) await add('descending');
      return sample;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      return [];
    }
  }
}

function typeOfStored(key: RecordKey): KeyMismatch['written'] {
  return keyTypeOf(publicItemKey(splitRecordKey(key).key));
}
