/**
 * Change data capture for a table migration: reads the keys of changed items from the table's
 * DynamoDB stream.
 *
 * Only the keys are used, and the caller reads the current items from the table. Therefore the
 * order of shards does not matter, any stream view type works, and processing a change twice is
 * idempotent.
 */
import { inParallel } from '../../core/base/parallel.ts';
import { type ApiClient, isApiError } from './api-client.ts';
import { canonicalText, type Item } from './items.ts';

/** The maximum number of shards that are read concurrently. */
const SHARD_COUNT_MAX = 8;
/**
 * The position of a closed shard that has been fully read. It cannot be confused with a sequence
 * number.
 */
const ENDED = 'ended';
/** The principal under which DynamoDB's TTL process deletes expired items. */
const SERVICE = 'dynamodb.amazonaws.com';
/**
 * The prefix of a saved stream position that holds a shard iterator instead of a sequence number. A
 * DynamoDB stream shard has such a position until its first change has been copied.
 */
const ITERATOR = 'iterator ';

interface Shard {
  readonly ShardId: string;
  readonly SequenceNumberRange?: { readonly EndingSequenceNumber?: string };
}

interface ChangeRecord {
  /** Identifies DynamoDB itself as the writer. Missing if an application changed the item. */
  readonly userIdentity?: { readonly PrincipalId?: string };
  readonly dynamodb: {
    readonly Keys: Item;
    readonly SequenceNumber: string;
    /** The time of the change, as Unix time in seconds. */
    readonly ApproximateCreationDateTime?: number;
  };
}

interface RecordPage {
  readonly Records: readonly ChangeRecord[];
  readonly NextShardIterator?: string | null;
}

export interface Changes {
  /** The distinct keys of the changed items. */
  readonly keys: readonly Item[];
  /** True if an application made any of the changes, as opposed to TTL deletions only. */
  readonly isWritten: boolean;
  /** False if the stream currently has no further changes. */
  readonly mayHaveMore: boolean;
  /** All changes before this Unix time in seconds have been read. */
  readonly untilSeconds: number;
  /** Advances the shard positions. Call it once the changes have been copied. */
  advance(): void;
}

/**
 * Returns an iterator at the current end of each open shard of a DynamoDB stream. A table copy that
 * starts now must read the stream from there. If an iterator expires before it is used, its shard
 * is read from the oldest retained change.
 */
export async function latestPositions(
  client: ApiClient,
  stream: string,
): Promise<Record<string, string>> {
  const shards = await listShards(client, stream);
  const positions: Record<string, string> = {};
  await inParallel(shards, SHARD_COUNT_MAX, async ({ ShardId: id, SequenceNumberRange: range }) => {
    positions[id] = range?.EndingSequenceNumber
      ? ENDED
      : ITERATOR + (await getIterator(client, stream, id, { ShardIteratorType: 'LATEST' }));
  });
  return positions;
}

async function getIterator(
  client: ApiClient,
  stream: string,
  shard: string,
  position: { readonly ShardIteratorType: string; readonly SequenceNumber?: string },
): Promise<string> {
  const request = { StreamArn: stream, ShardId: shard, ...position };
  const response = await client.requestStreams<{ readonly ShardIterator: string }>(
    'GetShardIterator',
    request,
  );
  return response.ShardIterator;
}

async function listShards(client: ApiClient, stream: string): Promise<Shard[]> {
  const shards: Shard[] = [];
  let after: string | undefined;
  do {
    const { StreamDescription: page } = await client.requestStreams<{
      readonly StreamDescription: {
        readonly Shards?: readonly Shard[];
        readonly LastEvaluatedShardId?: string;
      };
    }>('DescribeStream', { StreamArn: stream, ExclusiveStartShardId: after });
    shards.push(...(page.Shards ?? []));
    after = page.LastEvaluatedShardId;
  } while (after !== undefined);
  return shards;
}

export class ChangeReader {
  private readonly client: ApiClient;
  private readonly stream: string;
  private readonly positions: Record<string, string>;
  private readonly sinceSeconds: number;
  private readonly iterators = new Map<string, string>();
  /** The shards that may still have changes, or `null` if the shards must be listed again. */
  private open: readonly Shard[] | null = null;

  /**
   * Creates a reader that resumes from saved positions.
   *
   * @param positions The last copied change of each shard. `advance` updates this object in place.
   * @param sinceSeconds Changes before this Unix time are skipped.
   */
  constructor(
    client: ApiClient,
    stream: string,
    positions: Record<string, string>,
    sinceSeconds: number,
  ) {
    this.client = client;
    this.stream = stream;
    this.positions = positions;
    this.sinceSeconds = sinceSeconds;
  }

  /**
   * Reads one page from each shard. The same changes are returned again until `advance` is called.
   */
  async read(): Promise<Changes> {
    const keys = new Map<string, Item>();
    const steps: (() => void)[] = [];
    this.open ??= (await listShards(this.client, this.stream)).filter(
      ({ ShardId: id }) => this.positions[id] !== ENDED,
    );
    let hasEnded = false;
    let isWritten = false;
    let untilSeconds = Number.POSITIVE_INFINITY;
    await inParallel(this.open, SHARD_COUNT_MAX, async ({ ShardId: id }) => {
      const { Records: records, NextShardIterator: next } = await this.readShard(id);
      for (const { dynamodb: change, userIdentity } of records) {
        if ((change.ApproximateCreationDateTime ?? this.sinceSeconds) < this.sinceSeconds) continue;
        keys.set(canonicalText(change.Keys), change.Keys);
        isWritten ||= userIdentity?.PrincipalId !== SERVICE;
      }
      const last = records.at(-1)?.dynamodb.SequenceNumber;
      if (!next) hasEnded = true;
      if (next && last === undefined) this.iterators.set(id, next);
      else {
        // For an open shard, all changes up to the time of its last record have now been read. A
        // closed shard gives no such time, because its child shards may hold further changes.
        const seconds = next ? records.at(-1)!.dynamodb.ApproximateCreationDateTime : undefined;
        untilSeconds = Math.min(untilSeconds, seconds ?? 0);
        steps.push(() => {
          this.positions[id] = next ? last! : ENDED;
          if (next) this.iterators.set(id, next);
        });
      }
    });
    // The shards are listed again after one has closed or the stream was idle, to discover child
    // shards.
    if (hasEnded || steps.length === 0) this.open = null;
    return {
      keys: [...keys.values()],
      isWritten,
      untilSeconds,
      mayHaveMore: steps.length > 0,
      advance: () => {
        for (const step of steps) step();
      },
    };
  }

  private async readShard(id: string): Promise<RecordPage> {
    const position = this.positions[id] ?? '';
    const first = position.startsWith(ITERATOR) ? position.slice(ITERATOR.length) : undefined;
    const known = this.iterators.get(id) ?? first;
    // The shard's cached iterator is dropped before the read. If the changes are then not copied to
    // the target, the next read returns them again from the saved position.
    this.iterators.delete(id);
    if (known !== undefined) {
      try {
        return await this.readPage(known);
      } catch (error) {
        if (!isApiError(error, 'ExpiredIteratorException', 'TrimmedDataAccessException')) {
          throw error;
        }
      }
    }
    return this.readPage(await this.iteratorFor(id));
  }

  private readPage(iterator: string): Promise<RecordPage> {
    return this.client.requestStreams('GetRecords', { ShardIterator: iterator });
  }

  private async iteratorFor(id: string): Promise<string> {
    const position = this.positions[id];
    if (position !== undefined && !position.startsWith(ITERATOR)) {
      try {
        return await getIterator(this.client, this.stream, id, {
          ShardIteratorType: 'AFTER_SEQUENCE_NUMBER',
          SequenceNumber: position,
        });
      } catch (error) {
        // A stream retains changes for 24 hours. If the migration was paused for longer, the final
        // comparison finds the missed changes.
        if (!isApiError(error, 'TrimmedDataAccessException')) throw error;
      }
    }
    return getIterator(this.client, this.stream, id, { ShardIteratorType: 'TRIM_HORIZON' });
  }
}
