/**
 * Detects lost writes. It stamps each value that a benchmark writes with a write number, and finally
 * compares the stamps of the stored values with the history of each record.
 */
import { randomInt } from 'node:crypto';
import type { BenchStore } from '../targets/store.ts';
import { WriteHistory } from './write-history.ts';

/**
 * The size of a stamp, which replaces the last bytes of a value. It has a 32-bit ID of the run, to
 * recognize values from earlier runs, and a 64-bit write number.
 */
const STAMP_BYTES = 12;

/** The maximum number of keys that a report names. The rest are only counted. */
const KEY_COUNT_MAX = 10;

/** A stored record with all of its values. Only a versioned bucket can have more than one. */
export type StoredRecord = readonly [key: string, values: readonly Uint8Array[]];

export interface LossReport {
  readonly acknowledgedWrites: number;
  /** The number of records with an acknowledged write, including those that `--no-load` found. */
  readonly checkedRecords: number;
  /** The number of records whose latest acknowledged write is lost. */
  readonly lostWrites: number;
  /** The number of those records that have no value. The others have an older value. */
  readonly missingRecords: number;
  /** The first few keys that have lost a write. */
  readonly lostKeys: readonly string[];
}

export class LossCheck {
  private readonly runId = randomInt(2 ** 32);
  private readonly histories = new Map<string, WriteHistory>();
  private acknowledgedCount = 0;

  /** Requires the records of an earlier run to survive too. Call it before the first write. */
  async expect(records: AsyncIterable<StoredRecord>): Promise<void> {
    for await (const [key, values] of records) {
      if (values.length > 0) this.historyOf(key).acknowledge(0);
    }
  }

  /** Returns a store that stamps and records each write before it passes the write to `store`. */
  track(store: BenchStore): BenchStore {
    const tracked =
      <T>(write: (key: string, value: Uint8Array) => Promise<T>) =>
      async (key: string, value: Uint8Array): Promise<T> => {
        const history = this.historyOf(key);
        const number = history.start();
        try {
          const result = await write(key, this.stamp(value, number));
          history.acknowledge(number);
          this.acknowledgedCount += 1;
          return result;
        } catch (error) {
          history.fail(number);
          throw error;
        }
      };
    return {
      read: (key) => store.read(key),
      scan: (startKey, limit) => store.scan(startKey, limit),
      insert: tracked((key, value) => store.insert(key, value)),
      update: tracked((key, value) => store.update(key, value)),
      readModifyWrite: tracked((key, value) => store.readModifyWrite(key, value)),
    };
  }

  /**
   * Compares the stored records with the acknowledged writes. No write may be in flight.
   * @param records All records of the store, in any order.
   */
  async check(records: AsyncIterable<StoredRecord>): Promise<LossReport> {
    const unseen = new Map([...this.histories].filter(([, history]) => history.isAcknowledged));
    const checkedRecords = unseen.size;
    const stale: string[] = [];
    for await (const [key, values] of records) {
      const history = unseen.get(key);
      if (history === undefined || values.length === 0) continue;
      unseen.delete(key);
      if (history.hasLostWrite(values.map((value) => this.numberOf(value)))) stale.push(key);
    }
    return {
      acknowledgedWrites: this.acknowledgedCount,
      checkedRecords,
      lostWrites: unseen.size + stale.length,
      missingRecords: unseen.size,
      lostKeys: [...unseen.keys(), ...stale].slice(0, KEY_COUNT_MAX),
    };
  }

  private historyOf(key: string): WriteHistory {
    let history = this.histories.get(key);
    if (history === undefined) {
      history = new WriteHistory();
      this.histories.set(key, history);
    }
    return history;
  }

  /** Returns a stamped copy of a value, because the workload shares its values between operations. */
  private stamp(value: Uint8Array, number: number): Uint8Array {
    const stamped = new Uint8Array(Math.max(value.length, STAMP_BYTES));
    stamped.set(value);
    const stamp = stampOf(stamped);
    stamp.setUint32(0, this.runId);
    stamp.setFloat64(4, number);
    return stamped;
  }

  /** Returns the write number of a value, or 0 if this run did not write it. */
  private numberOf(value: Uint8Array): number {
    if (value.length < STAMP_BYTES) return 0;
    const stamp = stampOf(value);
    return stamp.getUint32(0) === this.runId ? stamp.getFloat64(4) : 0;
  }
}

function stampOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset + length - STAMP_BYTES, STAMP_BYTES);
}
