/**
 * The records of transactions that are being carried out. All of them are in one partition, so that
 * the next process finds those that are left with one question.
 *
 * Invariant: two transactions under way never have the same record.
 */
import {
  INDEXED_PREFIX,
  INTENT_PREFIX,
  keyAfter,
  type PartitionId,
  type RecordKey,
  SEQUENCE_KEY,
} from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import type { PageRequest } from '../../core/protocol/messages.ts';
import { keyAfterPrefix } from '../bucket/scan.ts';
import type { Client, ScanResult } from '../client/client.ts';
import { findItem } from './item.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from './item-requests.ts';
import { type Steps, wait } from './steps.ts';
import { decodeWrites, type Intent } from './transaction.ts';

/** A record that no transaction uses, and what the next one replaces in it. */
export type FreeRecord = Pick<Intent, 'location' | 'context'>;

interface RemainingRecords {
  readonly intents: readonly ItemLocation[];
  /** See `ItemIndexes.load`. */
  readonly indexed: readonly ItemLocation[];
}

/** Records that are read at once. */
const COUNT_MAX = 64;
const BYTES_MAX = 1024 * 1024;

export class IntentRecords {
  private readonly client: Pick<Client, 'startScan'>;
  private readonly requests: ItemRequests;
  private readonly partition: PartitionId;
  /** Records that were used and removed. */
  private readonly free: FreeRecord[] = [];
  private count = 0;

  constructor(client: IntentRecords['client'], requests: ItemRequests, partition: PartitionId) {
    this.client = client;
    this.requests = requests;
    this.partition = partition;
  }

  /** A record for the next transaction. */
  allocate(): FreeRecord {
    const record = this.free.pop();
    if (record !== undefined) return record;
    return {
      location: this.locationOf(`${INTENT_PREFIX}${this.count++}` as RecordKey),
      context: null,
    };
  }

  /** Another transaction may take this one. It must have been removed. */
  release(record: FreeRecord): void {
    this.free.push(record);
  }

  /** The transactions that an earlier process has left, and the maps that have indexes. */
  *findRemaining(settings: TimedSettings): Steps<RemainingRecords> {
    const intents: ItemLocation[] = [];
    const indexed: ItemLocation[] = [];
    const to = keyAfterPrefix(INDEXED_PREFIX) as RecordKey;
    for (let from: RecordKey | null = INTENT_PREFIX as RecordKey; from !== null; ) {
      const wanted: PageRequest = {
        partition: this.partition,
        from,
        to,
        order: 'ascending',
        countMax: COUNT_MAX,
        bytesMax: BYTES_MAX,
        keysOnly: false,
      };
      const { page } = yield* wait<ScanResult>((onDone, onFailed) =>
        this.client.startScan(wanted, this.requests.remaining(settings), onDone, onFailed),
      );
      for (const [index, key] of page.keys.entries()) {
        const record = page.records[index]!;
        const isLeft = record === null || findItem(record, false).value !== null;
        if (!isLeft || key === SEQUENCE_KEY) continue;
        (key.startsWith(INDEXED_PREFIX) ? indexed : intents).push(this.locationOf(key));
      }
      from = page.through === null ? null : keyAfter(page.through);
    }
    return { intents, indexed };
  }

  /**
   * The writes that a record announces; `null` if the record was removed. A process may have died
   * before most owners had the record. Then others may not find it, unless it is stored anew.
   */
  *read(location: ItemLocation, settings: TimedSettings): Steps<Intent | null> {
    const found = yield* this.requests.read(location, settings);
    const { value, sequenceNumber, context, isOnMajority: isStored } = found;
    if (value === null) return null;
    return { location, isStored, sequenceNumber, context, writes: decodeWrites(copyBytes(value)) };
  }

  private locationOf(recordKey: RecordKey): ItemLocation {
    return { partition: this.partition, recordKey };
  }
}
