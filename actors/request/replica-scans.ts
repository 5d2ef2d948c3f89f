/**
 * The replica side of scans. A node returns its own page, along with the GC epochs and data losses that
 * decide whether the page counts toward a quorum.
 */
import {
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
