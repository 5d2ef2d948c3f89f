/**
 * The node's side of direct reads. It reads the outlines of the requested keys or range, and then the
 * values that it must supply. Records are copied into the reply as they are stored. A count needs only
 * outlines, or the summaries of earlier counts.
 *
 * Invariants:
 * 1. The node declines a key or partition unless it is one of its replica nodes in the client's ring,
 *    and has neither lost data nor stored hints there.
 * 2. A reply shows only durable writes. A requested key with a pending fsync is declined, so that it
 *    does not delay the others, whereas the reply for a range or a count waits.
 */
import type { ActorAddress, PartitionId } from '../../lib/core/base/address.ts';
import { ByteWriter, copyBytes, NO_BYTES } from '../../lib/core/base/bytes.ts';
import {
  type NodeRead,
  nodeReadReply,
  type PageRequest,
} from '../../lib/core/protocol/messages.ts';
import { costOfReceiving } from '../../lib/core/protocol/operation-cost.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type OwnLoad, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import { RowStatus, writeFound } from '../../lib/core/scan/read-rows.ts';
import { digestOfEntry, outlineOf, sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type PartitionEntry,
} from '../../lib/core/store/partition-store.ts';
import type { CountIndex } from '../replica/count-index.ts';
import type { HintTable } from '../replica/hint-table.ts';
import { isTombstone, type PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { PendingWrites } from '../replica/pending-writes.ts';
import type { ReadCachePublisher } from '../replica/read-cache-publisher.ts';
import type { Gossip } from '../ring/gossip.ts';
import type { CoordinatorCounters } from './request-services.ts';

/** A larger record needs a get of its own. A reply for keys ends once its records reach this size. */
const RECORD_BYTES_MAX = 64 * 1024;

/** The number of outlines that a count may read for each slice, and for all slices of a request. */
const SLICE_COUNT_MAX = 1024;
const SLICES_COUNT_MAX = 4096;

const writer = new ByteWriter();

interface NodeReadServerOptions {
  readonly ring: RingView;
  readonly store: BatchReader;
  readonly pages: PageReader;
  readonly countIndex: CountIndex;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly pending: PendingWrites;
  readonly gossip: Gossip;
  readonly readCache: ReadCachePublisher | null;
  readonly ownLoad: OwnLoad;
  readonly counters: Pick<CoordinatorCounters, 'getCount' | 'scanCount'>;
}

export class NodeReadServer {
  private readonly options: NodeReadServerOptions;

  constructor(options: NodeReadServerOptions) {
    this.options = options;
  }

  onNodeRead(context: Context, client: ActorAddress, message: NodeRead): void {
    this.options.ownLoad.add(context.nowMs, costOfReceiving(message) * REPLICA_WORK);
    writer.reset();
    if (message.slices.length > 0) this.count(context, client, message);
    else if (message.range === null) this.readKeys(context, client, message);
    else this.readRange(context, client, message, message.range);
  }

  private serves({ self }: Context, message: NodeRead, partition: PartitionId): boolean {
    const { ring, gossip, hints, readCache } = this.options;
    const { ringEpoch, replicationFactor, checksGate, keys } = message;
    if (ringEpoch !== ring.current.settled.epoch || !gossip.isCoordinating) return false;
    if (checksGate && !readCache?.allowsDirectRead(ringEpoch, partition, keys.length > 0))
      return false;
    return ring.readers(partition, replicationFactor).includes(self) && !hints.hasAny(partition);
  }

  private readKeys(context: Context, client: ActorAddress, message: NodeRead): void {
    const { store, metadata, pending, readCache, counters } = this.options;
    const { requestId, keys } = message;
    const entries = store.getOutlines(keys);
    const areServed: boolean[] = [];
    const supplied: PartitionEntry[] = [];
    let leftBytes = context.probe.buggify('node: end a batched get early') ? 1 : RECORD_BYTES_MAX;
    for (let index = 0; index < keys.length && leftBytes > 0; index++) {
      const { partition, key, needsRecord } = keys[index]!;
      const entry = entries[index]!;
      const isServed =
        this.serves(context, message, partition) &&
        !metadata.isBehindAt(partition, key) &&
        pending.awaitedCommit(partition, key) === 0 &&
        (entry === null || fitsReply(entry));
      areServed.push(isServed);
      if (!isServed || !needsRecord) continue;
      counters.getCount++;
      if (entry === null) continue;
      supplied.push(entry);
      leftBytes -= sizeOfEntry(entry);
    }
    const read = store.readRecords(supplied);
    for (let index = 0, next = 0; index < areServed.length; index++) {
      const entry = entries[index]!;
      const record = entry === supplied[next] ? read[next++]! : null;
      if (!areServed[index] || record === CORRUPT) writer.uint8(RowStatus.declined);
      else if (entry === null) writer.uint8(RowStatus.absent);
      else {
        const digest = digestOfEntry(entry);
        writeFound(writer, digest, record !== null);
        readCache?.onRead(entry.partition, entry.key, { record, digest });
      }
    }
    const rows = writer.takeSmall();
    const records = read.filter((record) => record !== CORRUPT);
    context.send(
      client,
      nodeReadReply({
        requestId,
        rows,
        records,
        listedCount: 0,
        through: null,
        declined: [],
        counts: [],
      }),
      0,
    );
  }

  private count(context: Context, client: ActorAddress, message: NodeRead): void {
    const { countIndex, metadata, counters } = this.options;
    const { requestId, slices } = message;
    counters.scanCount++;
    const served = slices.filter(({ partitions, from, to }) =>
      partitions.every(
        (id) =>
          this.serves(context, message, id) && !metadata.isBehindIn({ partition: id, from, to }),
      ),
    );
    const countMax = context.probe.buggify('node: end a direct count early')
      ? 2
      : Math.min(SLICES_COUNT_MAX, SLICE_COUNT_MAX * served.length);
    const found = countIndex.readAll(served, countMax);
    const counts = slices.map((slice) => found.get(slice) ?? null);
    context.send(
      client,
      nodeReadReply({
        requestId,
        rows: NO_BYTES,
        records: [],
        listedCount: 0,
        through: null,
        declined: [],
        counts,
      }),
    );
  }

  private readRange(
    context: Context,
    client: ActorAddress,
    message: NodeRead,
    range: PageRequest,
  ): void {
    const { store, pages, metadata, pending, counters } = this.options;
    const { from, to, content } = range;
    counters.scanCount++;
    const partitions: PartitionId[] = [];
    const declined: PartitionId[] = [];
    for (const partition of range.partitions) {
      const isServed =
        this.serves(context, message, partition) && !metadata.isBehindIn({ partition, from, to });
      (isServed ? partitions : declined).push(partition);
    }
    const wanted = declined.length === 0 ? range : { ...range, partitions };
    let { begin, entries, through } = pages.listSkippingDeleted(context, wanted);
    const listed: PartitionEntry[] = [];
    const supplied: PartitionEntry[] = [];
    let leftBytes = context.probe.buggify('node: end a direct page early') ? 1 : range.bytesMax;
    for (let index = 0; index < entries.length && leftBytes > 0; index++) {
      const entry = entries[index]!;
      if (isTombstone(entry)) continue;
      listed.push(entry);
      leftBytes -= entry.key.length;
      if (message.supplied.includes(entry.partition) && (content === 'keys' || fitsReply(entry))) {
        supplied.push(entry);
        if (content === 'values') leftBytes -= sizeOfEntry(entry);
      }
      if (leftBytes <= 0) through = entry.key;
    }
    const read = content === 'values' ? store.readRecords(supplied) : supplied.map(withoutValue);
    for (let index = 0, next = 0; index < listed.length; index++) {
      const entry = listed[index]!;
      const record = entry === supplied[next] ? read[next++]! : null;
      writer.binaryString(entry.key);
      writer.uint16(entry.partition);
      if (entry.record === CORRUPT || record === CORRUPT) writer.uint8(RowStatus.declined);
      else writeFound(writer, digestOfEntry(entry), record !== null);
    }
    const { requestId } = message;
    const rows = writer.takeSmall();
    const records = read.filter((record) => record !== CORRUPT);
    const reply = nodeReadReply({
      requestId,
      rows,
      records,
      listedCount: listed.length,
      through,
      declined,
      counts: [],
    });
    // Skipped tombstones may belong to any commit, so such a reply waits for all of them.
    context.send(client, reply, begin === null ? pending.lastAwaitedCommit(entries) : undefined);
  }
}

function withoutValue({ record, complete }: PartitionEntry): PartitionEntry['record'] {
  return record === CORRUPT || complete !== undefined ? record : copyBytes(outlineOf(record));
}

function fitsReply(entry: PartitionEntry): boolean {
  return entry.record !== CORRUPT && sizeOfEntry(entry) <= RECORD_BYTES_MAX;
}
