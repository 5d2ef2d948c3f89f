/**
 * Scans whole maps for `value-search.ts` while the writes of a crashed process are in doubt. Resolving an item takes several
 * requests, so each scan continues that work where the previous one has stopped.
 *
 * Invariant: below a map's position, a majority has every item that a later read can return.
 */
import type { ScannedRecord } from '../../../client/scans/live-records.ts';
import { scanRecordBatches } from '../../../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { scanUnsettled } from '../../contract/reads/item-scan.ts';

export class ResolvedScans {
  /** The first key that has not been resolved, by the start of its map. */
  private readonly positions = new Map<RecordKey, RecordKey>();

  /** Works like {@link scanUnsettled} for an ascending scan without a limit, but may also yield writes that a fence voids. */
  async *scan(...request: Parameters<typeof scanUnsettled>): Batches<ScannedRecord> {
    const [environment, scan, settings, resolve] = request;
    const from = this.positions.get(scan.from) ?? scan.from;
    if (from > scan.from) yield* scanRecordBatches(environment, { ...scan, to: from }, settings);
    for await (const batch of scanUnsettled(environment, { ...scan, from }, settings, resolve)) {
      const records = [...batch];
      if (records.length > 0) this.positions.set(scan.from, keyAfter(records.at(-1)!.key));
      yield records;
    }
    this.positions.set(scan.from, scan.to);
  }
}
