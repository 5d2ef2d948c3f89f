/**
 * Reads new records from a table's DynamoDB stream by polling all of its open shards.
 *
 * Invariant: the changes of an item are delivered in order. They are all in one chain of parent and
 * child shards, and a child shard is read only after its parent is exhausted.
 */
import { DescribeTableCommand, type DescribeTableCommandOutput } from '@aws-sdk/client-dynamodb';
import type * as Streams from '@aws-sdk/client-dynamodb-streams';
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { RingletError } from '../../core/errors.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import { rejectionOf, rewatchAdvice } from './table-errors.ts';
import {
  type Attributes,
  isRecord,
  itemLocationOf,
  recordOf,
  type TableRecord,
} from './table-format.ts';
import type { Call, Sender, TableRequests } from './table-requests.ts';

/** A stream record: a write of an item, or its removal by the table's TTL. */
export interface StreamedWrite {
  readonly location: ItemLocation;
  readonly before: TableRecord;
  readonly record: TableRecord;
}

/** The commands of the DynamoDB Streams SDK, and a client that sends them. */
export interface StreamAccess {
  readonly commands: Pick<
    typeof Streams,
    'DescribeStreamCommand' | 'GetRecordsCommand' | 'GetShardIteratorCommand'
  >;
  readonly client: Sender;
}

const SHARD_COUNT_MAX = 8;

/**
 * The interval at which the shard list is refreshed. For this long after a shard has closed, every
 * poll also looks for its child shards.
 */
const LIST_MS = 10_000;

/**
 * A page holds up to 1,000 records and 1 MB. A page below half of both limits means that the reader
 * has caught up.
 */
const FULL_COUNT = 500;
const FULL_BYTES = 512 * 1024;

export class StreamReader {
  private readonly requests: TableRequests;
  private readonly access: StreamAccess;
  private readonly arn: string;
  /** The current iterator of each shard that is being read, by shard ID. */
  private readonly iterators = new Map<string, string>();
  /**
   * Deferred removals of unexpired items, by shard. No store removes such an item, but ScyllaDB
   * reports a write as a removal followed by an insert. Each removal therefore waits for one more
   * page, and is reported only if no insert follows.
   */
  private readonly removals = new Map<string, Map<RecordKey, StreamedWrite>>();
  private ended = new Set<string>();
  private listedMs = 0;
  private endedMs = Number.NEGATIVE_INFINITY;

  /**
   * Opens a reader at the current end of the table's stream.
   *
   * @throws {RingletError} RINGLET_UNSUPPORTED if the table has no stream with old and new images.
   */
  static async open(
    requests: TableRequests,
    load: () => Promise<StreamAccess>,
    call: Call,
  ): Promise<StreamReader> {
    const command = new DescribeTableCommand({ TableName: requests.table });
    const { Table } = await requests.read<DescribeTableCommandOutput>(command, call);
    const { StreamEnabled, StreamViewType } = Table?.StreamSpecification ?? {};
    const arn = Table?.LatestStreamArn;
    if (!StreamEnabled || StreamViewType !== 'NEW_AND_OLD_IMAGES' || arn === undefined) {
      const problem = `watch(): the table "${requests.table}" has no stream with the view type NEW_AND_OLD_IMAGES`;
      const advice =
        'Enable such a stream on the table. This requires a server that supports DynamoDB Streams.';
      throw new RingletError('RINGLET_UNSUPPORTED', problem, { advice });
    }
    const reader = new StreamReader(requests, await load(), arn);
    await reader.findShards('LATEST', call);
    return reader;
  }

  private constructor(requests: TableRequests, access: StreamAccess, arn: string) {
    this.requests = requests;
    this.access = access;
    this.arn = arn;
  }

  /**
   * Reads one page from each shard. After a failure, the next call resumes at the same position.
   *
   * @returns `true` if the reader has caught up with the stream.
   * @throws {RingletError} RINGLET_WATCH_BEHIND if changes were lost.
   */
  async read(onWrite: (write: StreamedWrite) => void, nextCall: () => Call): Promise<boolean> {
    const { nowMs } = hostTime;
    if (nowMs >= this.listedMs + LIST_MS || nowMs < this.endedMs + LIST_MS) {
      await this.findShards('TRIM_HORIZON', nextCall());
    }
    let isAtEnd = true;
    await eachShard([...this.iterators.keys()], async (shard) => {
      if (!(await this.readShard(shard, onWrite, nextCall()))) isAtEnd = false;
    });
    return isAtEnd;
  }

  private async readShard(
    shard: string,
    onWrite: (write: StreamedWrite) => void,
    call: Call,
  ): Promise<boolean> {
    const input = { ShardIterator: this.iterators.get(shard) };
    const command = new this.access.commands.GetRecordsCommand(input);
    const page = await this.ask<Streams.GetRecordsCommandOutput>(command, call);
    const { Records = [], NextShardIterator: next } = page;
    const removals = this.removals.get(shard) ?? new Map<RecordKey, StreamedWrite>();
    const earlier = [...removals];
    let bytes = 0;
    for (const { dynamodb: { Keys, OldImage, NewImage, SizeBytes = 0 } = {} } of Records) {
      // Some servers send an empty image for an item that does not exist.
      const [before, record] = [OldImage, NewImage].map(
        (image) => image?.p && (image as Attributes),
      );
      const location = itemLocationOf(Keys as Attributes);
      bytes += SizeBytes;
      if (location === null || !isRecord(before) || !isRecord(record)) continue;
      const write = { location, before: recordOf(before), record: recordOf(record) };
      const removal = removals.get(location.recordKey);
      removals.delete(location.recordKey);
      if (record === undefined && write.before.expiresMs > hostTime.wallMs) {
        removals.set(location.recordKey, write);
      } else onWrite({ ...write, before: removal?.before ?? write.before });
    }
    for (const [key, write] of next ? earlier : [...removals]) {
      if (removals.get(key) === write && removals.delete(key)) onWrite(write);
    }
    if (removals.size > 0) this.removals.set(shard, removals);
    else this.removals.delete(shard);
    if (next) {
      this.iterators.set(shard, next);
      return Records.length < FULL_COUNT && bytes < FULL_BYTES;
    }
    this.iterators.delete(shard);
    this.ended.add(shard);
    this.endedMs = hostTime.nowMs;
    return false;
  }

  /** Refreshes the shard list, and starts reading each shard whose parent is exhausted. */
  private async findShards(type: 'LATEST' | 'TRIM_HORIZON', call: Call): Promise<void> {
    const startMs = hostTime.nowMs;
    const shards = await this.listShards(call);
    const isOver = ({ ShardId: id, SequenceNumberRange: range }: Streams.Shard) =>
      type === 'LATEST' ? Boolean(range?.EndingSequenceNumber) : this.ended.has(id!);
    this.ended = new Set(shards.filter(isOver).map(({ ShardId: id }) => id!));
    const left = shards.filter((shard) => !isOver(shard));
    if (left.length === 0 && type !== 'LATEST' && startMs >= this.endedMs + LIST_MS) {
      const problem = "watch(): the table's stream was closed";
      const advice = `Check that the stream is enabled. ${rewatchAdvice}`;
      throw new RingletError('RINGLET_WATCH_BEHIND', problem, { advice });
    }
    const ids = new Set(left.map(({ ShardId: id }) => id));
    const next = left.filter(
      ({ ShardId: id, ParentShardId: parent }) => !this.iterators.has(id!) && !ids.has(parent),
    );
    await eachShard(next, async ({ ShardId }) => {
      const input = { StreamArn: this.arn, ShardId, ShardIteratorType: type };
      const command = new this.access.commands.GetShardIteratorCommand(input);
      const { ShardIterator } = await this.ask<Streams.GetShardIteratorOutput>(command, call);
      this.iterators.set(ShardId!, ShardIterator!);
    });
    this.listedMs = startMs;
  }

  private async listShards(call: Call): Promise<Streams.Shard[]> {
    const shards: Streams.Shard[] = [];
    let after: string | undefined;
    do {
      const input = { StreamArn: this.arn, ExclusiveStartShardId: after };
      const command = new this.access.commands.DescribeStreamCommand(input);
      const { StreamDescription } = await this.ask<Streams.DescribeStreamOutput>(command, call);
      shards.push(...(StreamDescription?.Shards ?? []));
      after = StreamDescription?.LastEvaluatedShardId;
    } while (after !== undefined);
    return shards;
  }

  private async ask<Output>(command: Parameters<TableRequests['read']>[0], call: Call) {
    try {
      return await this.requests.read<Output>(command, call, this.access.client);
    } catch (error) {
      const cause = rejectionOf(error, 'ExpiredIteratorException', 'TrimmedDataAccessException');
      if (cause === null) throw error;
      const problem =
        "watch(): changes may have been missed because the table's stream was not read for too long";
      throw new RingletError('RINGLET_WATCH_BEHIND', problem, { cause, advice: rewatchAdvice });
    }
  }
}

/**
 * Runs `work` for each shard. It throws only after all calls have settled, so that a retry never
 * reads a shard that is still being read.
 */
async function eachShard<Shard>(
  shards: readonly Shard[],
  work: (shard: Shard) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = [];
  await inParallel(shards, SHARD_COUNT_MAX, async (shard) => {
    await work(shard).catch((error: unknown) => errors.push(error));
  });
  if (errors.length > 0) throw errors[0];
}
