/**
 * Makes the records that maps derive from their items consistent after a data loss: the secondary
 * indexes, and the reservation of sequence numbers. Both steps can be repeated.
 */
import {
  INDEXED_END,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  MAP_START,
  type PartitionId,
  type RecordKey,
  SEQUENCE_KEY,
  splitRecordKey,
} from '../core/base/address.ts';
import { publicKey } from '../core/base/key.ts';
import { encodeSequencedRecord, newestSequenceNumber } from '../core/clock/sequenced-record.ts';
import { mergeRecords, NO_EXPIRY, replicationFactorOf } from '../core/clock/version-set.ts';
import { partitionOf, type Ring } from '../core/ring/ring.ts';
import { entirePartitionGap } from '../core/store/gaps.ts';
import { CORRUPT } from '../core/store/partition-store.ts';
import { findItem, type ItemWrite } from '../maps/contract/format/item.ts';
import { asIncomplete } from '../maps/contract/format/map-index.ts';
import {
  decodeDefinitions,
  encodeDefinitions,
} from '../maps/contract/format/stored-definitions.ts';
import {
  entriesIn,
  knownKeys,
  outlinesOf,
  partitionsOf,
  replicaNodesOf,
  type StoreSet,
  survivorOf,
} from './store-set.ts';
import { afterWrite, writeRecord } from './store-writes.ts';

export class MapMetadata {
  private readonly ring: Ring;
  private readonly stores: StoreSet;
  private readonly partition: PartitionId;

  constructor(ring: Ring, stores: StoreSet) {
    this.ring = ring;
    this.stores = stores;
    this.partition = partitionOf(ring, INTENT_PREFIX);
  }

  /**
   * Marks indexes as incomplete and removes their entries. The application backfills them, because
   * only it has their codecs. A backfill alone would not be enough: if an item reverts to an older
   * value, the tombstone of that value's entry is newer than the item.
   */
  resetIndexes(isAffected: (map: string) => boolean): void {
    const isReset = (name: string) => isAffected(publicKey(name) as string);
    const definitions = {
      ...entirePartitionGap(this.partition),
      from: INDEXED_PREFIX as RecordKey,
      to: INDEXED_END,
    };
    for (const key of knownKeys(this.stores, definitions)) {
      if (isReset(key.slice(INDEXED_PREFIX.length))) this.markIncomplete(key);
    }
    for (const store of this.stores.values()) store.commit();
    for (const store of this.stores.values()) {
      const { hints } = store;
      for (const { partition, key } of outlinesOf(store, INDEXED_END)) {
        if (isReset(splitRecordKey(key).name)) afterWrite(store, store.remove(partition, key));
      }
      for (const partition of partitionsOf(hints)) {
        for (const { key } of entriesIn(hints, { partition, from: INDEXED_END, to: null })) {
          if (isReset(splitRecordKey(key).name)) afterWrite(store, hints.remove(partition, key));
        }
      }
      store.commit();
    }
  }

  private markIncomplete(key: RecordKey): void {
    const { value, sequenceNumber } = this.read(key);
    if (value === null) return;
    const declared = decodeDefinitions(value);
    const indexes = declared.indexes.map(asIncomplete);
    this.write(key, sequenceNumber + 1, encodeDefinitions({ ...declared, indexes }));
  }

  /**
   * Raises the reservation above every stored sequence number. Those can be ahead of the clock, so
   * new writes would otherwise get lower versions than earlier ones. The new number also voids the state that
   * the last clean shutdown has saved, such as its counts.
   */
  restoreReservation(): void {
    let highest = 0;
    for (const store of this.stores.values()) {
      for (const { record } of outlinesOf(store, MAP_START as RecordKey)) {
        if (record !== CORRUPT) highest = Math.max(highest, newestSequenceNumber(record));
      }
    }
    const { value, sequenceNumber } = this.read(SEQUENCE_KEY);
    highest = Math.max(highest, sequenceNumber);
    if (highest > 0) this.write(SEQUENCE_KEY, highest + 1, value);
    for (const store of this.stores.values()) store.commit();
  }

  private read(key: RecordKey): ItemWrite {
    return findItem(survivorOf(this.stores, this.partition, key), true);
  }

  private write(key: RecordKey, sequenceNumber: number, value: Uint8Array | null): void {
    const { ring, stores, partition } = this;
    const old = survivorOf(stores, partition, key);
    const n = old === null ? ring.replicationFactor : replicationFactorOf(old);
    const next = encodeSequencedRecord({ sequenceNumber, value, expiresMs: NO_EXPIRY }, n);
    const record = old === null ? next : mergeRecords(old, next);
    const owners = replicaNodesOf(ring, partition, n);
    for (const [id, store] of stores) {
      const isReplica = owners.includes(id) || store.get(partition, key) !== null;
      if (isReplica) writeRecord(store, partition, key, record);
    }
  }
}
