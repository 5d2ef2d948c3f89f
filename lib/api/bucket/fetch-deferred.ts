/**
 * Fetches the records that scan pages have deferred, with one request for each coordinator of those
 * pages. A record is accepted only if it has the digest that its page's quorum established. The scan
 * reads the remaining records with quorum gets.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { PageRequest } from '../../core/protocol/messages.ts';
import { isDeferredWithDigest, matchesDeferred } from '../../core/store/deferred-records.ts';
import type { Client, RequestSettings } from '../client/client.ts';

/** A node stops reading when its reply reaches this size. */
const REPLY_BYTES_MAX = 64 * 1024;

type Location = PageRequest['listed'][number];

/** An entry of a page. Its record is `null` or deferred until it has been fetched. */
export interface FoundRecord extends Location {
  record: Uint8Array | null;
  readonly coordinator: ActorAddress;
}

/** Returns the request for one node's records of some keys. The first key determines its routing. */
export function listedRequest(listed: readonly Location[]): PageRequest {
  const { partition, key } = listed[0]!;
  return {
    partition,
    from: key,
    to: key,
    order: 'ascending',
    countMax: listed.length,
    bytesMax: REPLY_BYTES_MAX,
    content: 'values',
    wallMs: 0,
    listed,
  };
}

/** Replaces placeholders with their records where possible. */
export async function fetchDeferred(
  client: Pick<Client, 'scan'>,
  batch: readonly FoundRecord[],
  settings: RequestSettings,
): Promise<void> {
  const deferred = batch.filter(({ record }) => isDeferredWithDigest(record));
  const fetchFrom = async (reader: ActorAddress): Promise<void> => {
    const entries = deferred.filter(({ coordinator }) => coordinator === reader);
    try {
      const { page } = await client.scan(listedRequest(entries), { ...settings, reader });
      for (let index = 0; index < page.records.length; index++) {
        const found = entries[index]!;
        const record = page.records[index]!;
        if (record !== null && matchesDeferred(found.key, found.record!, record))
          found.record = record;
      }
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  };
  await Promise.all(Array.from(new Set(deferred.map(({ coordinator }) => coordinator)), fetchFrom));
}
