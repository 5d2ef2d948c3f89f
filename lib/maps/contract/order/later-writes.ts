/** Tells the reads that have released their items early whether their client has since begun to write one of them. */
import type { RecordKey } from '../../../core/base/address.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { Call } from './call.ts';

interface WatchedItem {
  readerCount: number;
  /** The ordinal that the client had reached at its last write of the item. */
  writtenAt: number;
}

export class LaterWrites {
  private readonly items = new InFlightMap<RecordKey, WatchedItem>();
  /** Like {@link WatchedItem.writtenAt}, for the calls whose items are unknown. */
  private anyWrittenAt = 0;

  onCall({ kind, isWrite, items }: Call, lastOrdinal: number): void {
    if (kind === 'stream' || kind === 'range') this.anyWrittenAt = lastOrdinal;
    else if (this.items.size > 0 && (isWrite || kind === 'step'))
      for (const { recordKey } of items) {
        const item = this.items.get(recordKey);
        if (item !== undefined) item.writtenAt = lastOrdinal;
      }
  }

  watch({ items }: Call): void {
    for (const { recordKey } of items) {
      const item = this.items.get(recordKey) ?? { readerCount: 0, writtenAt: 0 };
      item.readerCount++;
      this.items.set(recordKey, item);
    }
  }

  unwatch({ items }: Call): void {
    for (const { recordKey } of items)
      if (--this.items.get(recordKey)!.readerCount === 0) this.items.delete(recordKey);
  }

  /** It does not know the writes of single items that were made before {@link watch}. */
  hasAny({ items, ordinal }: Call): boolean {
    return (
      this.anyWrittenAt >= ordinal ||
      items.some(({ recordKey }) => this.items.get(recordKey)!.writtenAt >= ordinal)
    );
  }
}
