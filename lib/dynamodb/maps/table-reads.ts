/** Implements the reads and scans of maps in a DynamoDB table. */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { keyAfter, type RecordKey } from '../../core/base/address.ts';
import { checkEach } from '../../core/base/lists.ts';
import type {
  CopyChoice,
  ItemReader,
  ItemReads,
  ItemScan,
} from '../../maps/contract/store/item-reads.ts';
import { keyOf, recordAt } from './table-format.ts';
import type { TableLists } from './table-lists.ts';
import type { TableRecords } from './table-records.ts';
import { callOf } from './table-requests.ts';
import type { TableWatches } from './table-watches.ts';

/** Creates the readers of a table's maps. The `copy` option selects eventually consistent reads. */
export function openTableReads(
  records: TableRecords,
  lists: TableLists,
  watches: TableWatches,
  defaultSettings: RequestSettings,
): ItemReads {
  function readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader {
    const isConsistent = copy === undefined;
    const nextCall = () => callOf('get', settings);
    async function* existing(scan: ItemScan, keysOnly: boolean) {
      if (scan.limit === 0) return;
      await watches.awaitStart(scan.from, scan.to, callOf('scan', settings));
      let count = 0;
      for await (const found of lists.list({ ...scan, keysOnly, isConsistent }, settings)) {
        const { key, partition, record, fetchedMs } = found;
        let item = recordAt(record, scan.includesExpired ? 0 : hostTime.wallMs);
        // If the item has expired since it was fetched, a write may have extended its TTL in time.
        if (item.value === null && recordAt(record, fetchedMs).value !== null) {
          const current = await records.get(
            { partition, recordKey: key },
            nextCall(),
            isConsistent,
          );
          item = recordAt(current, hostTime.wallMs);
        }
        if (item.value === null) continue;
        yield [{ key, partition, item, isKnownToExist: true }];
        if (++count === scan.limit) return;
      }
    }
    return {
      list: (scan) => existing(scan, false),
      keys: (scan) => existing(scan, true),
      async read(location) {
        const call = nextCall();
        await watches.awaitStart(location.recordKey, keyAfter(location.recordKey), call);
        return recordAt(await records.get(location, call, isConsistent), hostTime.wallMs);
      },
      async readMany(locations, name) {
        if (locations.length === 0) return [];
        if (name !== null) checkEach(name, locations, keyOf);
        const keys: RecordKey[] = locations.map(({ recordKey }) => recordKey).sort();
        await watches.awaitStart(keys[0]!, keyAfter(keys.at(-1)!), nextCall());
        const found = await records.getMany(locations, nextCall, isConsistent);
        return found.map((record) => recordAt(record, hostTime.wallMs));
      },
      mayBeStale: !isConsistent,
    };
  }
  async function count(scan: ItemScan, settings: RequestSettings): Promise<number> {
    let total = 0;
    for await (const batch of readerOf(undefined, settings).keys(scan)) total += [...batch].length;
    return total;
  }
  return { settings: defaultSettings, readerOf, count };
}
