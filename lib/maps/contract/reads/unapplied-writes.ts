/**
 * Adds to a scan the writes of committed transactions that a full disk has kept from being applied.
 * Without them, the scan would show only a part of those transactions.
 */
import type { ScannedRecord } from '../../../client/bucket/live-records.ts';
import { readListedRecord, type Scan, type ScanEnvironment } from '../../../client/bucket/scan.ts';
import type { RequestSettings } from '../../../client/client.ts';
import { type ActorAddress, isBefore, type RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import {
  encodeSequencedRecord,
  newestSequenceNumber,
} from '../../../core/clock/sequenced-record.ts';
import type { LocatedWrite } from '../format/item.ts';

/** The coordinator of a key that no node has listed. Only buckets use a scan's coordinators. */
const NO_COORDINATOR = 0 as ActorAddress;

export class UnappliedWrites {
  private readonly writes: ReadonlyMap<RecordKey, LocatedWrite>;

  constructor(writes: readonly LocatedWrite[]) {
    this.writes = new Map(writes.map((one) => [one.location.recordKey, one]));
  }

  /** Merges the keys of the writes into those of a scan without a limit. Read them with {@link read}. */
  async *addKeys(listed: Batches<ScannedRecord>, scan: Scan): Batches<ScannedRecord> {
    const { from, to, order, isHomeOnly = false, home } = scan;
    // The next key is the last one of this array.
    const added = Array.from(this.writes.values(), ({ location: { recordKey, partition } }) => ({
      key: recordKey,
      partition,
      record: new Uint8Array(),
      coordinator: NO_COORDINATOR,
    }))
      .filter(({ key }) => key >= from && key < to)
      .filter(({ partition }) => !isHomeOnly || partition === (home ?? partition))
      .sort((one, other) => (isBefore(one.key, other.key, order) ? 1 : -1));
    for await (const batch of listed) {
      const merged: ScannedRecord[] = [];
      for (const found of batch) {
        while (added.length > 0 && isBefore(added.at(-1)!.key, found.key, order))
          merged.push(added.pop()!);
        if (!this.writes.has(found.key)) merged.push(found);
      }
      yield merged;
    }
    yield added.reverse();
  }

  /** Works like {@link readListedRecord}, but returns the key's unapplied write if that is newer. */
  async read(
    client: ScanEnvironment['client'],
    found: Pick<ScannedRecord, 'partition' | 'key'>,
    settings: RequestSettings,
  ): Promise<Uint8Array | null> {
    const write = this.writes.get(found.key)?.write;
    if (write !== undefined) {
      const { record } = await client.get(found.partition, found.key, 'quorum', settings);
      if (record === null || newestSequenceNumber(record) <= write.sequenceNumber)
        return write.value === null ? null : encodeSequencedRecord(write, settings.replication.n);
    }
    return readListedRecord(client, found, settings);
  }
}
