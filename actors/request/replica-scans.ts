/**
 * The replica side of scans. A node returns its own page, along with the GC epochs and data losses that
 * decide whether the page counts toward a quorum.
 */
import {
  type ClientScan,
  type DirectPage,
  emptyPage,
  type PageRequest,
  type ReplicaScanReply,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { RequestServices } from './request-services.ts';

export type ReplicaScanResult = Omit<ReplicaScanReply, 'kind' | 'requestId' | 'status' | 'load'>;

/** Reads this node's page or count for a coordinator, which may be the node itself. */
export function scanReplica(
  context: Context,
  { metadata, pages }: Pick<RequestServices, 'metadata' | 'pages'>,
  wanted: PageRequest,
  passesDeleted: boolean,
): ReplicaScanResult {
  const { partitions, from, to } = wanted;
  const isCount = wanted.content === 'count';
  const digest = isCount ? pages.count(wanted) : null;
  const { begin, page } = isCount
    ? { begin: null, page: emptyPage }
    : pages.read(context, wanted, passesDeleted);
  const epochs = partitions.map((partition) => metadata.epochOf(partition));
  const behind = partitions.find((partition) => metadata.isBehindIn({ partition, from, to }));
  const loss = behind === undefined ? null : metadata.lossIn({ partition: behind, from, to });
  return { begin, page, digest, epochs, isBehind: behind !== undefined, loss };
}

/** Reads this node's page for a client. Returns `null` if the client uses another ring. */
export function readDirectPage(
  context: Context,
  { ring, metadata, pages }: RequestServices,
  { wanted, ringEpoch, replicationFactor }: ClientScan,
): DirectPage | null {
  const isSameRing = ringEpoch === ring.current.settled.epoch;
  context.probe.sometimes('node: a range reads its pages directly', isSameRing);
  if (!isSameRing) return null;
  const { from, to } = wanted;
  const { begin, page } = pages.read(context, wanted, true);
  const epochs = wanted.partitions.map((partition) => {
    const isReader = ring.readers(partition, replicationFactor).includes(context.self);
    if (!isReader || metadata.isBehindIn({ partition, from, to })) return null;
    return metadata.epochOf(partition);
  });
  return { begin, page, epochs };
}
