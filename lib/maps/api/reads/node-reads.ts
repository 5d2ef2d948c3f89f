/**
 * Implements the reads and scans of maps in a cluster. Linearizable reads go through the sequencer,
 * and reads with the `copy` option go directly to a single replica.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { clockOf, type ScannedRecord } from '../../../client/scans/live-records.ts';
import { type Scan, scanRecordBatches, skipLost } from '../../../client/scans/scan.ts';
import { isIndexKey } from '../../../core/base/address.ts';
import { type Batches, mapBatches } from '../../../core/base/batches.ts';
import { requestEach } from '../../../core/base/lists.ts';
import { EMPTY_VECTOR } from '../../../core/clock/version-vector.ts';
import { acceptedCountOf } from '../../../core/config/limits.ts';
import { withCaller } from '../../../core/errors.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { findItem, type Item, itemAt } from '../../contract/format/item.ts';
import { majorityOf } from '../../contract/format/quorum.ts';
import { readListedItem, scanItemBatches } from '../../contract/reads/item-scan.ts';
import { listedItem, listedKey, MajorityReader } from '../../contract/reads/majority-reader.ts';
import type {
  CopyChoice,
  ItemReader,
  ItemReads,
  ItemScan,
} from '../../contract/store/item-reads.ts';
import type { MapEnvironment } from '../../contract/store/map-environment.ts';
import { countItems } from './item-count.ts';
import { SingleReplicaReads } from './single-replica-reads.ts';

export class NodeReads implements ItemReads {
  private readonly environment: MapEnvironment;
  readonly settings: RequestSettings;
  /** Created on first use, because some applications open a new map object for each write. */
  private singleReplicaReads: SingleReplicaReads | null = null;

  constructor(environment: MapEnvironment, location?: string) {
    this.environment = environment;
    this.settings = {
      replication: majorityOf(environment.replication),
      timeoutMs: environment.requestTimeoutMs,
      signal: null,
      required: EMPTY_VECTOR,
      coordinatorId: undefined,
      location,
    };
  }

  count(scan: ItemScan, settings: RequestSettings): Promise<number> {
    return countItems(this.environment, scan, settings);
  }

  readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader {
    const { environment } = this;
    if (copy === undefined) {
      if (environment.onLostItem !== undefined) return this.skippingReader(settings);
      return new MajorityReader(environment, settings);
    }
    environment.client.shareItems?.();
    this.singleReplicaReads ??= new SingleReplicaReads(
      environment.client,
      environment.replication,
      environment.random,
    );
    const client = this.singleReplicaReads.choose(copy);
    const read = async ({ partition, recordKey }: ItemLocation) => {
      try {
        const { record, isCached } = await client.get(partition, recordKey, 'quorum', settings);
        environment.client.readCounts?.add(isCached, record === null);
        return itemAt(findItem(record, false), environment.time.wallMs);
      } catch (error) {
        throw withCaller(error);
      }
    };
    const records = (scan: Scan) => scanRecordBatches({ ...environment, client }, scan, settings);
    return this.readerFrom(records, read, true);
  }

  /** Returns a reader that omits lost items. It counts as stale, so their index entries are kept. */
  private skippingReader(settings: RequestSettings): ItemReader {
    const { environment } = this;
    const { items, time, onLostItem } = environment;
    return this.readerFrom(
      (scan) => {
        // Index entries must not be skipped, and neither must the items of an index backfill.
        const onLost = isIndexKey(scan.from) || scan.includesExpired ? undefined : onLostItem;
        return scanItemBatches(environment, { ...scan, onLost }, settings);
      },
      (location) => items.read(location, settings),
      true,
      (location) =>
        readListedItem(environment, location, settings).catch((error: unknown) => {
          skipLost(error, location.recordKey, onLostItem);
          return itemAt(findItem(null, false), time.wallMs);
        }),
    );
  }

  private readerFrom(
    records: (scan: Scan) => Batches<ScannedRecord>,
    read: (location: ItemLocation) => Promise<Item>,
    mayBeStale: boolean,
    readListed: ItemReader['read'] = read,
  ): ItemReader {
    const { time, limits } = this.environment;
    return {
      list: (scan) =>
        mapBatches(records({ ...scan, keysOnly: false }), (found) =>
          listedItem(found, clockOf(scan, time)),
        ),
      // Index entries have empty values, so removing those would cost time and save nothing.
      keys: (scan) => mapBatches(records({ ...scan, keysOnly: !isIndexKey(scan.from) }), listedKey),
      read,
      readMany: (locations, name) =>
        name === null
          ? Promise.all(locations.map(readListed))
          : requestEach(name, locations, read, acceptedCountOf(limits)),
      mayBeStale,
    };
  }
}
