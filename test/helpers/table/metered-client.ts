/** A client that counts the capacity units of its requests, as the server reports them. */
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { clientOf } from './table-servers.ts';

export interface Usage {
  readUnits: number;
  writeUnits: number;
  /** The number of items that queries have read. */
  listedCount: number;
}

interface Output {
  readonly Count?: number;
  readonly ConsumedCapacity?: { CapacityUnits: number } | { CapacityUnits: number }[];
}

export class MeteredClient {
  readonly client: DynamoDBClient;
  private usage: Usage = { readUnits: 0, writeUnits: 0, listedCount: 0 };
  private onRequest: ((text: string) => void) | null = null;
  /** Requests are not counted if this matches their input as JSON, with sort keys as strings. */
  ignored: RegExp | null = null;

  constructor(url: string) {
    this.client = clientOf(url);
    this.client.middlewareStack.add(
      (next, { commandName = '' }) =>
        async (parts) => {
          const text = JSON.stringify(parts.input, withSortKeys);
          const isIgnored = this.ignored?.test(text);
          if (isIgnored || !/Item|Query/.test(commandName)) return next(parts);
          this.onRequest?.(text);
          const { usage } = this;
          const kind = /Get|Query/.test(commandName) ? 'readUnits' : 'writeUnits';
          try {
            const input = { ...parts.input, ReturnConsumedCapacity: 'TOTAL' };
            const result = await next({ ...parts, input: input as typeof parts.input });
            const { ConsumedCapacity = [], Count = 0 } = result.output as Output;
            for (const { CapacityUnits } of [ConsumedCapacity].flat()) usage[kind] += CapacityUnits;
            usage.listedCount += Count;
            return result;
          } catch (error) {
            // AWS charges for a write whose condition fails, but does not report it. Test items are below 1 KB.
            const { TransactItems } = parts.input as { TransactItems?: unknown[] };
            usage[kind] += TransactItems === undefined ? 1 : 2 * TransactItems.length;
            throw error;
          }
        },
      { step: 'initialize' },
    );
  }

  /** Returns the usage of the requests that are sent while a function runs. */
  async measure(run: () => Promise<unknown>): Promise<Usage> {
    const usage = { readUnits: 0, writeUnits: 0, listedCount: 0 };
    this.usage = usage;
    await run();
    this.usage = { readUnits: 0, writeUnits: 0, listedCount: 0 };
    return usage;
  }

  /** Returns the usage between the next two requests that match a pattern. */
  measureCycle(first: RegExp): Promise<Usage> {
    const usage = { readUnits: 0, writeUnits: 0, listedCount: 0 };
    return new Promise((resolve) => {
      this.onRequest = (text) => {
        if (!first.test(text)) return;
        const isOver = this.usage === usage;
        this.usage = isOver ? { ...usage } : usage;
        if (!isOver) return;
        this.onRequest = null;
        resolve(usage);
      };
    });
  }
}

function withSortKeys(this: { s?: { B?: Uint8Array } }, name: string, value: unknown): unknown {
  return name === 's' && this.s?.B ? Buffer.from(this.s.B).toString() : value;
}
