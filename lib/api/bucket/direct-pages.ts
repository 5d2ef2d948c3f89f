/**
 * Reads the first pages of a range directly from the replica nodes, with one request for each node.
 * Like a direct read, it works only in a healthy cluster, and never merges records.
 *
 * Invariant: a page is accepted only if R different replica nodes that have lost no data return the
 * same live records for the same interval. A coordinator's merge would give the same page. The scan
 * reads all other partitions through coordinators.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { equalBytes } from '../../core/base/bytes.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { PageRequest, RecordPage } from '../../core/protocol/messages.ts';
import { isDeferred, matchesDeferred } from '../../core/store/deferred-records.ts';
import type { Client, RequestSettings, ScanResult } from '../client/client.ts';

/** A client that changes how pages are read omits `directReaders`. */
export type PageClient = Pick<Client, 'scan'> & Partial<Pick<Client, 'directReaders'>>;

export type FetchedPage = Pick<ScanResult, 'page' | 'coordinator'>;

/** Returns the page for each element of `wanted.listed`, or `null` where a coordinator is needed. */
export async function readDirectPages(
  client: PageClient,
  wanted: PageRequest,
  settings: RequestSettings,
): Promise<(FetchedPage | null)[]> {
  const reads = wanted.listed.map((start) => ({
    start,
    readers: client.directReaders?.(start.partition, settings) ?? [],
    pages: [] as RecordPage[],
  }));
  const readFrom = async (reader: ActorAddress): Promise<void> => {
    const own = reads.filter(({ readers }) => readers.includes(reader));
    const listed = own.map(({ start }) => start);
    try {
      const { pages, coordinator } = await client.scan(
        { ...wanted, partition: listed[0]!.partition, listed },
        { ...settings, reader },
      );
      // A hedged request goes to another node, which must not count twice.
      if (coordinator !== reader) return;
      pages.forEach((page, index) => {
        if (page !== null) own[index]!.pages.push(page);
      });
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  };
  await Promise.all(Array.from(new Set(reads.flatMap(({ readers }) => readers)), readFrom));
  return reads.map(({ readers, pages }) => {
    const page = agreedPage(pages, readers.length);
    return page === null ? null : { page, coordinator: readers[0]! };
  });
}

/** Returns the first page if there are at least `needed` pages and all are equal. */
export function agreedPage(pages: readonly RecordPage[], needed: number): RecordPage | null {
  if (pages.length < Math.max(1, needed)) return null;
  for (let index = 1; index < pages.length; index++) {
    if (!isSamePage(pages[0]!, pages[index]!)) return null;
  }
  return pages[0]!;
}

function isSamePage(first: RecordPage, second: RecordPage): boolean {
  if (first.through !== second.through || first.keys.length !== second.keys.length) return false;
  return first.keys.every((key, index) => {
    if (key !== second.keys[index]) return false;
    const a = first.records[index]!;
    const b = second.records[index]!;
    if (a === null || b === null) return a === b;
    if (isDeferred(a)) return matchesDeferred(key, a, b);
    return isDeferred(b) ? matchesDeferred(key, b, a) : equalBytes(a, b);
  });
}
