/** Reads ranges of index entries on the sequencer, directly or one group of partitions at a time. */

import type { Client, RequestSettings, ScanResult } from '../../../client/client.ts';
import { countRequest } from '../../../client/scans/scan.ts';
import { NODE_KEY_COUNT } from '../../../client/scans/scan-reader.ts';
import { keyAfter, type PartitionId, type RecordKey } from '../../../core/base/address.ts';
import { all, type Steps, wait } from '../../../core/base/steps.ts';
import type { DirectPage, FoundRecord } from '../../../core/scan/compare-rows.ts';
import { type PartitionGroup, partitionGroups } from '../../../core/scan/partition-groups.ts';
import { findItem, type ItemWrite } from '../../contract/format/item.ts';
import type { EntryRange } from '../../contract/format/key-ranges.ts';

/** A range of entries in partitions that have the same replica nodes. */
export interface GroupRange extends Pick<EntryRange, 'from' | 'to'> {
  readonly partitions: PartitionGroup;
}

interface ListedEntry {
  readonly partition: PartitionId;
  readonly write: ItemWrite;
}

/** The first entries of a range. They cover the keys before `end`. */
export interface EntryPage {
  readonly entries: ReadonlyMap<RecordKey, ListedEntry>;
  readonly end: RecordKey;
}

const PAGE_LENGTH = 256;

/**
 * Lists the first entries of a range that are live at a time, without a coordinator.
 * @returns the page and the parts before its end that it leaves out, or `null` if the nodes could not
 * read an entry
 */
export function* listDirectly(
  client: Pick<Client, 'ring'> & Partial<Pick<Client, 'startRange'>>,
  { partition: home, from, to }: EntryRange,
  wallMs: number,
  settings: RequestSettings,
): Steps<(EntryPage & { readonly omitted: readonly GroupRange[] }) | null> {
  const nodeCount = home === null ? client.ring.members.length : 1;
  const countMax = Math.max(PAGE_LENGTH, NODE_KEY_COUNT * nodeCount);
  const wanted = { ...countRequest({ partitions: [], from, to, countMax }, 0), home };
  const page = yield* wait<DirectPage | null>((onDone, onFailed) => {
    if (client.startRange === undefined) onDone(null);
    else client.startRange({ ...wanted, content: 'values' }, settings, onDone, onFailed);
  });
  const entries = liveEntries(page?.found ?? [], wallMs);
  if (entries === null) return null;
  const end = page === null || page.through === null ? to : keyAfter(page.through);
  const isOmitted = (id: PartitionId) =>
    page === null || page.declined.has(id) || page.differing.has(id);
  const groups = home === null ? partitionGroups(client.ring, settings.replication) : [[home]];
  const omitted = groups
    .map((group) => ({ partitions: group.filter(isOmitted), from, to: end }))
    .filter(({ partitions }) => partitions.length > 0);
  return { entries, end, omitted };
}

function liveEntries(
  found: readonly Omit<FoundRecord, 'coordinator'>[],
  wallMs: number,
): EntryPage['entries'] | null {
  const entries = new Map<RecordKey, ListedEntry>();
  for (const { key, partition, record } of found) {
    if (record === null) return null;
    const write = findItem(record, false);
    if (write.value !== null && write.expiresMs > wallMs) entries.set(key, { partition, write });
  }
  return entries;
}

/** Runs `work` for one partition of a range after another, until a call returns false. */
export function everyPartition(
  range: GroupRange,
  work: (part: GroupRange) => Steps<boolean>,
): Steps<boolean> {
  return everyInParallel(range.partitions, 1, (id) => work({ ...range, partitions: [id] }));
}

/**
 * Lists the entries that are live at a time.
 * @returns `null` if the nodes could not read one of them, or `'split'` if the partitions must be
 * read separately
 */
export function* listEntries(
  client: Pick<Client, 'startScan'>,
  range: GroupRange,
  wallMs: number,
  settings: RequestSettings,
): Steps<EntryPage | 'split' | null> {
  const request = countRequest({ ...range, countMax: PAGE_LENGTH }, 0);
  const { page, mustSplit } = yield* wait<ScanResult>((onDone, onFailed) =>
    client.startScan({ ...request, content: 'values' }, settings, onDone, onFailed),
  );
  if (mustSplit) return 'split';
  const found = page.keys.map((key, at) => ({
    key,
    partition: page.partitions[at]!,
    record: page.records[at]!,
  }));
  const entries = liveEntries(found, wallMs);
  if (entries === null) return null;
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
