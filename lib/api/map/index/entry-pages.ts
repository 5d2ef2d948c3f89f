/** Reads ranges of index entries on the sequencer, one partition at a time. */
import { keyAfter, type PartitionId, type RecordKey } from '../../../core/base/address.ts';
import { countRequest } from '../../bucket/scan.ts';
import type { Client, RequestSettings, ScanResult } from '../../client/client.ts';
import { findItem, type ItemWrite } from '../item.ts';
import { all, type Steps, wait } from '../steps.ts';
import { allPartitions, type EntryRange } from './exact-ranges.ts';

export interface PartitionRange extends EntryRange {
  readonly partition: PartitionId;
}

/** The first entries of a range. They cover the keys before `end`. */
interface EntryPage {
  readonly entries: ReadonlyMap<RecordKey, ItemWrite>;
  readonly end: RecordKey;
}

const PAGE_LENGTH = 256;

export function splitByPartition(range: EntryRange, partitionCount: number): PartitionRange[] {
  const partitions = range.partition === null ? allPartitions(partitionCount) : [range.partition];
  return partitions.map((partition) => ({ ...range, partition }));
}

/** Lists the entries that are live at a time. Returns `null` if the nodes could not read one of them. */
export function* listEntries(
  client: Pick<Client, 'startScan'>,
  range: PartitionRange,
  wallMs: number,
  settings: RequestSettings,
): Steps<EntryPage | null> {
  const request = countRequest({ ...range, countMax: PAGE_LENGTH }, 0);
  const { page } = yield* wait<ScanResult>((onDone, onFailed) =>
    client.startScan({ ...request, content: 'values' }, settings, onDone, onFailed),
  );
  const entries = new Map<RecordKey, ItemWrite>();
  for (const [at, record] of page.records.entries()) {
    if (record === null) return null;
    const write = findItem(record, false);
    if (write.value !== null && write.expiresMs > wallMs) entries.set(page.keys[at]!, write);
  }
  return { entries, end: page.through === null ? range.to : keyAfter(page.through) };
}

/** Runs `work` for each element, `parallelCount` at a time, until a call throws or returns false. */
export function* everyInParallel<Element>(
  elements: readonly Element[],
  parallelCount: number,
  work: (element: Element) => Steps<boolean>,
): Steps<boolean> {
  let next = 0;
  function* worker(): Steps<boolean> {
    try {
      while (next < elements.length) if (!(yield* work(elements[next++]!))) return false;
      return true;
    } finally {
      next = elements.length;
    }
  }
  const length = Math.min(parallelCount, elements.length);
  return !(yield* all(Array.from({ length }, worker))).includes(false);
}
