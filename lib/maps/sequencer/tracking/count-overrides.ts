/**
 * Tells a count whether the keys that are being added or removed existed when it began. The count uses these
 * states instead of what the nodes return, so it reflects that moment.
 *
 * Invariant: writes that are pending at that moment are excluded, together with all later ones, unless a
 * read has already shown them.
 */
import type { Override, Overrides } from '../../../client/direct-counts.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import type { HistoryReader, WriteHistory } from './write-history.ts';
import type { PendingEntry } from './write-tracker.ts';

export class CountOverrides implements Overrides {
  readonly wallMs: number;
  private readonly history: WriteHistory;
  private readonly reader: HistoryReader;
  private readonly range: KeyRange;
  private readonly known = new Map<RecordKey, Override>();
  private hasUnknownKey = false;

  /** @param obsolete The entries of the range whose items are committed, but which are still being written. */
  constructor(
    history: WriteHistory,
    reader: HistoryReader,
    range: KeyRange,
    wallMs: number,
    obsolete: readonly PendingEntry[] = [],
  ) {
    this.history = history;
    this.reader = reader;
    this.range = range;
    this.wallMs = wallMs;
    for (const { entry, afterMs } of obsolete)
      this.known.set(entry.recordKey, { partition: entry.partition, expiresMs: afterMs });
  }

  /** False if a key that may have been added or removed has no override. */
  get isComplete(): boolean {
    this.between(this.range.from, this.range.to);
    return !this.hasUnknownKey && !this.history.isLost(this.reader, this.range.from);
  }

  between(from: RecordKey, to: RecordKey): ReadonlyMap<RecordKey, Override> {
    const found = new Map([...this.known].filter(([key]) => key >= from && key < to));
    for (const versions of this.history.changesIn(this.reader, { from, to })) {
      const first = versions.find(
        ({ isSent, beforeMs, afterMs }) => isSent && (beforeMs === null || beforeMs !== afterMs),
      );
      if (first === undefined || found.has(first.location.recordKey)) continue;
      const { recordKey, partition } = first.location;
      const shown = versions.findLast(({ shownAt }) => shownAt <= this.reader.position);
      const expiresMs = shown === undefined ? first.beforeMs : shown.afterMs;
      if (expiresMs === null) this.hasUnknownKey = true;
      else found.set(recordKey, { partition, expiresMs });
    }
    return found;
  }
}
