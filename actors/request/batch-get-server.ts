/**
 * The node's side of batched gets (see `lib/api/client/direct-gets.ts`). It reads the outlines of all
 * keys at once, and then the requested values that fit in the reply.
 *
 * Invariant: a result counts toward a quorum only if this node is a replica node of the key in the
 * client's ring, has lost no data there, and has made the key's last write durable. The node declines
 * all other keys, so a reply never waits for an fsync.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import { mapList } from '../../lib/core/base/map-list.ts';
import { type BatchGet, type BatchRead, batchGetReply } from '../../lib/core/protocol/messages.ts';
import { costOfReceiving } from '../../lib/core/protocol/operation-cost.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type OwnLoad, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import { deferredRecord } from '../../lib/core/store/deferred-records.ts';
import { digestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type PartitionEntry,
} from '../../lib/core/store/partition-store.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { PendingWrites } from '../replica/pending-writes.ts';
import type { ReadCachePublisher } from '../replica/read-cache-publisher.ts';
import type { Gossip } from '../ring/gossip.ts';
import type { CoordinatorCounters } from './request-services.ts';

/** A reply ends once its records reach this size. A larger record needs a get of its own. */
const REPLY_BYTES_MAX = 64 * 1024;

interface BatchGetServerOptions {
  readonly ring: RingView;
  readonly store: BatchReader;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly pending: PendingWrites;
  readonly gossip: Gossip;
  readonly readCache: ReadCachePublisher | null;
  readonly ownLoad: OwnLoad;
  readonly counters: Pick<CoordinatorCounters, 'getCount'>;
}

export class BatchGetServer {
  private readonly options: BatchGetServerOptions;

  constructor(options: BatchGetServerOptions) {
    this.options = options;
  }

  onBatchGet(context: Context, client: ActorAddress, message: BatchGet): void {
    const { store, ownLoad, counters } = this.options;
    const { requestId, ringEpoch, reads } = message;
    ownLoad.add(context.nowMs, costOfReceiving(message) * REPLICA_WORK);
    const entries = store.getOutlines(reads);
    const results: (Uint8Array | null)[] = [];
    const valueIndexes: number[] = [];
    let leftBytes = context.probe.buggify('node: end a batched get early') ? 1 : REPLY_BYTES_MAX;
    for (let index = 0; index < reads.length && leftBytes > 0; index++) {
      const read = reads[index]!;
      const entry = entries[index]!;
      results.push(null);
      if (read.content !== 'listed' && !this.countsForQuorum(context, read, ringEpoch)) continue;
      if (entry?.record === CORRUPT) continue;
      if (entry === null) results[index] = NO_BYTES;
      else if (read.content === 'digest') results[index] = this.readDigest(entry);
      else if (sizeOfEntry(entry) > REPLY_BYTES_MAX) continue;
      else {
        valueIndexes.push(index);
        leftBytes -= sizeOfEntry(entry);
      }
      if (read.content === 'record') counters.getCount++;
    }
    const records = store.readRecords(mapList(valueIndexes, (index) => entries[index]!));
    for (let position = 0; position < records.length; position++) {
      const index = valueIndexes[position]!;
      const record = records[position]!;
      if (record === CORRUPT) continue;
      results[index] = record;
      if (reads[index]!.content === 'record') this.cacheRecord(entries[index]!, record);
    }
    context.send(client, batchGetReply({ requestId, results }), 0);
  }

  private countsForQuorum({ self }: Context, read: BatchRead, ringEpoch: number): boolean {
    const { ring, gossip, hints, metadata, pending } = this.options;
    const { partition, key, replicationFactor } = read;
    if (ringEpoch !== ring.current.settled.epoch || !gossip.isCoordinating) return false;
    if (!ring.readers(partition, replicationFactor).includes(self)) return false;
    if (metadata.isBehindAt(partition, key)) return false;
    return !hints.hasAny(partition) && pending.awaitedCommit(partition, key) === 0;
  }

  private readDigest(entry: PartitionEntry): Uint8Array {
    const digest = digestOfEntry(entry);
    this.options.readCache?.onRead(entry.partition, entry.key, { record: null, digest });
    return deferredRecord(digest);
  }

  private cacheRecord(entry: PartitionEntry, record: Uint8Array): void {
    const { partition, key } = entry;
    this.options.readCache?.onRead(partition, key, { record, digest: digestOfEntry(entry) });
  }
}
