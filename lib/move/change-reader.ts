/**
 * Reads from a table's stream which items have changed.
 *
 * Only the keys are used, and the items are read again from the table. So the order of the shards does not matter, streams
 * of every kind will do, and a change that is met twice does no harm.
 */
import { inParallel } from '../core/base/parallel.ts';
import { type ApiClient, isApiError } from './api-client.ts';
import { canonicalText, type Item } from './items.ts';

/** Shards that are read at the same time. */
const SHARD_COUNT_MAX = 8;
/** The position of a shard that has no more changes. No sequence number looks like this. */
const ENDED = 'ended';
/** The name under which the service itself deletes expired items. */
const SERVICE = 'dynamodb.amazonaws.com';
/** Before an iterator, as the position of a shard of which no change has been copied. */
const ITERATOR = 'iterator ';

interface Shard {
  readonly ShardId: string;
  readonly SequenceNumberRange?: { readonly EndingSequenceNumber?: string };
}

interface ChangeRecord {
  /** Missing if a program has changed the item. */
  readonly userIdentity?: { readonly PrincipalId?: string };
  readonly dynamodb: {
    readonly Keys: Item;
    readonly SequenceNumber: string;
    /** In seconds since 1970. */
    readonly ApproximateCreationDateTime?: number;
  };
}

interface RecordPage {
  readonly Records: readonly ChangeRecord[];
  readonly NextShardIterator?: string | null;
}

export interface Changes {
  /** The keys of changed items, each once. */
  readonly keys: readonly Item[];
  /** Programs have made some of the changes. The others are items that expired. */
  readonly isWritten: boolean;
  /** False if nothing further is known at present. */
  readonly mayHaveMore: boolean;
  /** All earlier changes have been read, in seconds since 1970. */
  readonly untilSeconds: number;
  /** Notes that the changes have been copied. */
  advance(): void;
}

/**
 * Returns the positions at which a copy begins that is made from now on. The iterators expire after some
 * time. Then all is read that the shard still has.
 */
export async function presentPositions(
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
  const answer = await client.requestStreams<{ readonly ShardIterator: string }>(
    'GetShardIterator',
    request,
  );
  return answer.ShardIterator;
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
  /** The shards that may have changes; `null` if there may be new shards. */
  private open: readonly Shard[] | null = null;

  /**
   * @param positions The last change of each shard that has been copied. `advance` updates them.
   * @param sinceSeconds Older changes are left out.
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

  /** Reads one page of each shard. Changes are returned again until `advance` is called. */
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
        // A shard that has ended may have successors with more.
        const seconds = next ? records.at(-1)!.dynamodb.ApproximateCreationDateTime : undefined;
        untilSeconds = Math.min(untilSeconds, seconds ?? 0);
        steps.push(() => {
          this.positions[id] = next ? last! : ENDED;
          if (next) this.iterators.set(id, next);
        });
      }
    });
    // A shard that ends has successors.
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
    // If the changes are not copied, they are read again from the last position.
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
        // A stream keeps changes for a day. The comparison finds what is lost when a move rests for longer.
        if (!isApiError(error, 'TrimmedDataAccessException')) throw error;
      }
    }
    return getIterator(this.client, this.stream, id, { ShardIteratorType: 'TRIM_HORIZON' });
  }
}
