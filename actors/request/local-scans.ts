/**
 * Serves the scan requests that read only this node's store. They need no quorum here, because the
 * client verifies the results (`lib/api/bucket/direct-pages.ts` and `fetch-deferred.ts`).
 */
import { recordPage } from '../../lib/core/protocol/field-types.ts';
import {
  type ClientScan,
  type ClientScanReply,
  clientScanReply,
  emptyPage,
  type RecordPage,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { withoutDeleted } from '../replica/page-reader.ts';
import type { RequestServices } from './request-services.ts';

/** A node reads no further pages for a reply of this size. */
const PAGES_BYTES_MAX = 64 * 1024;

export function localScanReply(
  context: Context,
  services: RequestServices,
  message: ClientScan,
): ClientScanReply {
  const { requestId, wanted, readQuorum } = message;
  const isFetch = wanted.content === 'values';
  return clientScanReply({
    requestId,
    status: 'read',
    needed: readQuorum,
    received: 1,
    isWhole: true,
    page: isFetch ? services.pages.readListed(wanted) : emptyPage,
    pages: isFetch ? [] : readPages(context, services, message),
    count: 0,
    load: services.ownLoad.report(context.nowMs),
  });
}

/** Reads the listed partitions, except those for which this node cannot count toward a quorum. */
function readPages(
  context: Context,
  { ring, metadata, pages, counters }: RequestServices,
  { wanted, ringEpoch, replicationFactor }: ClientScan,
): (RecordPage | null)[] {
  const isSameRing = ringEpoch === ring.current.settled.epoch;
  context.probe.sometimes('node: a range reads its pages directly', isSameRing);
  if (!isSameRing) return [];
  const found: (RecordPage | null)[] = [];
  let bytes = 0;
  for (const { partition, key: from } of wanted.listed) {
    const isReader = ring.readers(partition, replicationFactor).includes(context.self);
    if (!isReader || metadata.isBehindIn({ partition, from, to: wanted.to })) {
      found.push(null);
      continue;
    }
    const { page } = pages.read(context, { ...wanted, partition, from }, true);
    counters.scanCount++;
    found.push(withoutDeleted(page));
    bytes += recordPage.size!(page);
    if (bytes >= PAGES_BYTES_MAX) break;
  }
  return found;
}
