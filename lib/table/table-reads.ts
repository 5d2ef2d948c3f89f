/** Lists and reads of maps whose items are in a table. A read of a single `copy` is one that may be old. */
import { hostTime } from '../../workers/system/host-time.ts';
import { keyAfter, type RecordKey } from '../base/address.ts';
import { checkEach } from '../base/lists.ts';
import type { RequestSettings } from '../client/client.ts';
import { itemAt } from '../map/item.ts';
import type { ItemReader, ItemReads, ItemScan } from '../map/item-reads.ts';
import type { CopyChoice } from '../map/single-copies.ts';
import { keyOf } from './table-format.ts';
import type { TableLists } from './table-lists.ts';
import type { TableRecords } from './table-records.ts';
import { callOf } from './table-requests.ts';
import type { TableWatches } from './table-watches.ts';

export function openTableReads(
  records: TableRecords,
  lists: TableLists,
  watches: TableWatches,
  defaultSettings: RequestSettings,
): ItemReads {
  function readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader {
    const isLatest = copy === undefined;
    const nextCall = () => callOf('get', settings);
    async function* existing(scan: ItemScan, keysOnly: boolean) {
      if (scan.limit === 0) return;
      await watches.awaitBeginning(scan.from, scan.to, callOf('scan', settings));
      let count = 0;
      for await (const found of lists.list({ ...scan, keysOnly, isLatest }, settings)) {
        const item = itemAt(found.record, hostTime.wallMs);
        if (item.value === null) continue;
        yield { key: found.key, partition: found.partition, item, isSure: true };
        if (++count === scan.limit) return;
      }
    }
    return {
      list: (scan) => existing(scan, false),
      keys: (scan) => existing(scan, true),
      async read(location) {
        const call = nextCall();
        await watches.awaitBeginning(location.recordKey, keyAfter(location.recordKey), call);
        return itemAt(await records.get(location, call, isLatest), hostTime.wallMs);
      },
      async readMany(locations, name) {
        if (locations.length === 0) return [];
        if (name !== null) checkEach(name, locations, keyOf);
        const keys: RecordKey[] = locations.map(({ recordKey }) => recordKey).sort();
        await watches.awaitBeginning(keys[0]!, keyAfter(keys.at(-1)!), nextCall());
        const found = await records.getMany(locations, nextCall, isLatest);
        return found.map((record) => itemAt(record, hostTime.wallMs));
      },
      isOfCopies: !isLatest,
    };
  }
  return { settings: defaultSettings, readerOf };
}
