/** Lists and reads of maps whose items are on nodes. */
import { requestEach } from '../base/lists.ts';
import { type Scan, type ScannedRecord, scanRecords } from '../bucket/scan.ts';
import type { RequestSettings } from '../client/client.ts';
import { decodeVersionSet, siblingCount } from '../clock/version-set.ts';
import { NOTHING } from '../clock/version-vector.ts';
import { withCaller } from '../errors.ts';
import type { Ring } from '../ring/ring.ts';
import { findItem, type Item, itemAt } from './item.ts';
import type { ItemReader, ItemReads } from './item-reads.ts';
import type { ItemLocation } from './item-requests.ts';
import { scanItems } from './item-scan.ts';
import type { MapEnvironment } from './map-environment.ts';
import { majorityOf } from './quorum.ts';
import { type CopyChoice, SingleCopies } from './single-copies.ts';

export class NodeReads implements ItemReads {
  private readonly environment: MapEnvironment;
  /** Made when it is first needed: some programs open a map for each write. */
  private copies: SingleCopies | null = null;
  /** {@link settings}, as long as the ring stays. */
  private known: { readonly ring: Ring; readonly settings: RequestSettings } | null = null;

  constructor(environment: MapEnvironment) {
    this.environment = environment;
  }

  get settings(): RequestSettings {
    const { client, replication, requestTimeoutMs } = this.environment;
    const { ring } = client;
    if (this.known?.ring !== ring) {
      const settings = {
        replication: majorityOf(replication, ring),
        timeoutMs: requestTimeoutMs,
        signal: null,
        required: NOTHING,
        coordinatorId: undefined,
      };
      this.known = { ring, settings };
    }
    return this.known.settings;
  }

  readerOf(copy: CopyChoice | undefined, settings: RequestSettings, isWhole = false): ItemReader {
    const { environment } = this;
    if (copy === undefined) {
      return this.readerFrom(
        (scan) => scanItems(environment, scan, settings, isWhole),
        (location) => environment.items.read(location, settings),
        false,
      );
    }
    this.copies ??= new SingleCopies(
      environment.client,
      environment.replication,
      environment.random,
    );
    const client = this.copies.choose(copy);
    const read = async ({ partition, recordKey }: ItemLocation) => {
      try {
        const { record } = await client.get(partition, recordKey, 'quorum', settings);
        return itemAt(findItem(record, false), environment.time.wallMs);
      } catch (error) {
        throw withCaller(error);
      }
    };
    // Without its value nobody knows how old a copy is.
    const records = (scan: Scan) =>
      scanRecords({ ...environment, client }, { ...scan, keysOnly: false }, settings);
    return this.readerFrom(records, read, true);
  }

  private readerFrom(
    records: (scan: Scan) => AsyncIterable<ScannedRecord>,
    read: (location: ItemLocation) => Promise<Item>,
    isOfCopies: boolean,
  ): ItemReader {
    const { time } = this.environment;
    return {
      async *list(scan) {
        for await (const { key, record } of records({ ...scan, keysOnly: false })) {
          yield { key, item: itemAt(findItem(record, true), time.wallMs) };
        }
      },
      async *keys(scan) {
        for await (const { key, partition, record } of records({ ...scan, keysOnly: true })) {
          // Without their values nobody knows which of several writes is the newest.
          yield { key, partition, isSure: siblingCount(decodeVersionSet(record)) === 1 };
        }
      },
      read,
      readMany: (locations, name) =>
        name === null ? Promise.all(locations.map(read)) : requestEach(name, locations, read),
      isOfCopies,
    };
  }
}
