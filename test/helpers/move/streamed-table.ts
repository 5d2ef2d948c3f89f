/**
 * A mock DynamoDB server with one table and its stream. It returns short or empty pages and partial
 * batches, closes shards and expires iterators, so that a client must handle all of these cases. A test can
 * write between any two requests.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Item } from '../../../lib/dynamodb/move/items.ts';

const PAGE_COUNT = 7;
const RECORD_COUNT = 40;
/** The time by which the server's clock advances with each request. */
const REQUEST_MS = 50;

interface Shard {
  readonly records: object[];
  isEnded: boolean;
}

interface Request {
  readonly Segment?: number;
  readonly TotalSegments?: number;
  readonly ExclusiveStartKey?: Item;
  readonly ExclusiveStartShardId?: string;
  readonly RequestItems: Readonly<Record<string, { readonly Keys: readonly Item[] }>>;
  readonly ShardId: string;
  readonly ShardIteratorType: string;
  readonly SequenceNumber?: string;
  readonly ShardIterator: string;
}

export class StreamedTable {
  readonly items = new Map<string, Item>();
  /** The operation names of all requests received. */
  readonly requests: string[] = [];
  /** Called before the server responds to each request. */
  onRequest: (operation: string) => void | Promise<void> = () => {};
  /** The table's TTL attribute, or `null` if the server does not support `DescribeTimeToLive`. */
  expiryAttribute: string | null = null;
  /** Whether each scan starts with an empty page, as in ScyllaDB before a long run of deleted items. */
  startsWithEmptyPage = false;
  private readonly name: string;
  private readonly shards: Shard[] = [{ records: [], isEnded: false }];
  private readonly server: Server;
  /** The current iterator generation. Iterators from earlier generations have expired. */
  private age = 0;
  private nowMs = Date.now();

  static async open(name: string): Promise<StreamedTable> {
    const table = new StreamedTable(name);
    await once(table.server.listen(0, '127.0.0.1'), 'listening');
    return table;
  }

  private constructor(name: string) {
    this.name = name;
    this.server = createServer(async (request, response) => {
      const chunks: Buffer[] = [];
      for await (const chunk of request) chunks.push(chunk as Buffer);
      const operation = String(request.headers['x-amz-target']).split('.')[1]!;
      this.requests.push(operation);
      this.nowMs += REQUEST_MS;
      await this.onRequest(operation);
      const answer = this.answer(operation, JSON.parse(Buffer.concat(chunks).toString()));
      response.setHeader('date', new Date(this.nowMs).toUTCString());
      response.statusCode = '__type' in answer ? 400 : 200;
      response.end(JSON.stringify(answer));
    });
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  /** Writes an item, or deletes it if `text` is `null`, and appends a stream record. */
  write(id: string, text: string | null): void {
    if (text === null) this.items.delete(id);
    else this.items.set(id, { id: { S: id }, text: { S: text } });
    this.addRecord(id, { eventName: text === null ? 'REMOVE' : 'MODIFY' });
  }

  /** Deletes an item as DynamoDB does when its TTL expires. */
  expire(id: string): void {
    this.items.delete(id);
    const userIdentity = { Type: 'Service', PrincipalId: 'dynamodb.amazonaws.com' };
    this.addRecord(id, { eventName: 'REMOVE', userIdentity });
  }

  private addRecord(id: string, event: object): void {
    const { records } = this.shards.at(-1)!;
    const SequenceNumber = String(records.length);
    const ApproximateCreationDateTime = Math.floor(this.nowMs / 1000);
    const change = { Keys: { id: { S: id } }, SequenceNumber, ApproximateCreationDateTime };
    records.push({ ...event, dynamodb: change });
  }

  /** Closes the current shard. Later changes go to a new one. */
  endShard(): void {
    this.shards.at(-1)!.isEnded = true;
    this.shards.push({ records: [], isEnded: false });
  }

  expireIterators(): void {
    this.age++;
  }

  private answer(operation: string, request: Request): object {
    switch (operation) {
      case 'DescribeTable':
        return {
          Table: {
            TableName: this.name,
            TableStatus: 'ACTIVE',
            AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
            KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
            BillingModeSummary: { BillingMode: 'PAY_PER_REQUEST' },
            StreamSpecification: { StreamEnabled: true, StreamViewType: 'KEYS_ONLY' },
            LatestStreamArn: 'the stream',
          },
        };
      case 'DescribeTimeToLive': {
        if (this.expiryAttribute === null) break;
        const found = { TimeToLiveStatus: 'ENABLED', AttributeName: this.expiryAttribute };
        return { TimeToLiveDescription: found };
      }
      case 'ListTables':
        return { TableNames: [this.name] };
      case 'Scan':
        return this.scan(request);
      case 'BatchGetItem': {
        const { Keys: keys } = request.RequestItems[this.name]!;
        const found = keys
          .slice(0, RECORD_COUNT / 2)
          .map(({ id }) => this.items.get(id!.S as string));
        const left = keys.slice(RECORD_COUNT / 2);
        return {
          Responses: { [this.name]: found.filter((item) => item !== undefined) },
          UnprocessedKeys: left.length === 0 ? {} : { [this.name]: { Keys: left } },
        };
      }
      case 'DescribeStream': {
        // Each page lists one shard.
        const index = Number(request.ExclusiveStartShardId ?? -1) + 1;
        const range = this.shards[index]!.isEnded ? { EndingSequenceNumber: '9' } : {};
        const next = index + 1 < this.shards.length ? { LastEvaluatedShardId: `${index}` } : {};
        const Shards = [{ ShardId: `${index}`, SequenceNumberRange: range }];
        return { StreamDescription: { Shards, ...next } };
      }
      case 'GetShardIterator': {
        const { records } = this.shards[Number(request.ShardId)]!;
        const starts: Record<string, number> = {
          TRIM_HORIZON: 0,
          LATEST: records.length,
          AFTER_SEQUENCE_NUMBER: Number(request.SequenceNumber) + 1,
        };
        const start = starts[request.ShardIteratorType];
        return { ShardIterator: `${this.age} ${request.ShardId} ${start}` };
      }
      case 'GetRecords': {
        const [age, shard, start] = request.ShardIterator.split(' ').map(Number);
        if (age !== this.age) return { __type: 'x#ExpiredIteratorException' };
        const { records, isEnded } = this.shards[shard!]!;
        const end = Math.min(start! + RECORD_COUNT, records.length);
        const isLast = isEnded && end === records.length;
        return {
          Records: records.slice(start, end),
          ...(isLast ? {} : { NextShardIterator: `${age} ${shard} ${end}` }),
        };
      }
    }
    return { __type: 'com.amazon.coral.service#UnknownOperationException' };
  }

  private scan({ Segment = 0, TotalSegments = 1, ExclusiveStartKey: after }: Request): object {
    if (this.startsWithEmptyPage && after === undefined)
      return { Items: [], LastEvaluatedKey: { id: { S: '' } } };
    const ids = [...this.items.keys()]
      .filter((id) => hashOf(id) % TotalSegments === Segment)
      .sort()
      .filter((id) => after === undefined || id > (after.id!.S as string));
    const page = ids.slice(0, PAGE_COUNT);
    const next = page.length < ids.length ? { LastEvaluatedKey: { id: { S: page.at(-1) } } } : {};
    return { Items: page.map((id) => this.items.get(id)), ...next };
  }
}

function hashOf(text: string): number {
  return createHash('sha256').update(text).digest().readUInt32BE();
}
