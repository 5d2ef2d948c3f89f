/** The options of `openTable`. */
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { checkBoolean, checkNumber, invalidOption, readOptions } from '../base/check.ts';
import { checkTimeout } from '../config.ts';
import type { TableSettings } from './table-setup.ts';

/** Options of `openTable`. */
export interface TableOptions {
  /** The application's client. Closing the store leaves it open. */
  readonly client: Pick<DynamoDBClient, 'send' | 'config'>;
  /** The name of the table. It holds all maps, and nothing else. */
  readonly table: string;
  /**
   * Makes the table if there is none, paid by request and with a stream, and switches its time to live on.
   *
   * @default false
   */
  readonly create?: boolean | undefined;
  /**
   * Partition keys over which the items of each map are spread: a power of two from 2 to 256. AWS promises 1,000 writes
   * a second for each. A list of a whole map asks them all. A table keeps the number with which it was first opened.
   *
   * @default 4
   */
  readonly partitions?: number | undefined;
  /**
   * Milliseconds that an index of a map with items takes to reach all processes, before it is filled. Each reads the
   * indexes of the maps that it writes twice in this time. A table keeps the time with which it was first opened.
   *
   * @default 10000
   */
  readonly indexDelayMs?: number | undefined;
  /** Milliseconds until a request fails. @default 5000 */
  readonly requestTimeoutMs?: number | undefined;
  /** Milliseconds between two looks at the table's stream, while there is a watch. @default 250 */
  readonly pollMs?: number | undefined;
  /**
   * A `DynamoDBStreamsClient`, for watches.
   *
   * @default one with the server, region and credentials of `client`
   */
  readonly streams?: { send(command: never): Promise<unknown> } | undefined;
}

const optionNames: Record<keyof TableOptions, true> = {
  client: true,
  table: true,
  create: true,
  partitions: true,
  indexDelayMs: true,
  requestTimeoutMs: true,
  pollMs: true,
  streams: true,
};

const partitionCounts = [2, 4, 8, 16, 32, 64, 128, 256];

/** @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_DEADLINE */
export function readTableOptions(options: TableOptions) {
  const given = readOptions('table option', options, optionNames);
  const { client, table, streams, create = false, partitions = 4, indexDelayMs = 10_000 } = given;
  const { requestTimeoutMs = 5000, pollMs = 250 } = given;
  if (typeof client?.send !== 'function') throw invalidOption('client', client, 'a DynamoDBClient');
  if (streams !== undefined && typeof streams?.send !== 'function') {
    throw invalidOption('streams', streams, 'a DynamoDBStreamsClient');
  }
  if (typeof table !== 'string' || !/^[\w.-]{3,255}$/.test(table)) {
    throw invalidOption('table', table, 'a name of 3 to 255 letters, digits, dots, `_` and `-`');
  }
  if (!partitionCounts.includes(partitions)) {
    throw invalidOption('partitions', partitions, 'a power of two from 2 to 256');
  }
  return {
    client,
    table,
    streams,
    create: checkBoolean('create', create),
    wanted: { partitions, indexDelayMs: checkNumber('indexDelayMs', indexDelayMs, 10, 600_000) },
    requestTimeoutMs: checkTimeout('requestTimeoutMs', requestTimeoutMs),
    pollMs: checkNumber('pollMs', pollMs, 1, 60_000),
  };
}

export type TableConfig = ReturnType<typeof readTableOptions>;

/** @throws {RingletError} RINGLET_OPTION_INVALID if an option differs from what the table keeps */
export function checkFit(options: TableOptions, settings: TableSettings): void {
  for (const name of ['partitions', 'indexDelayMs'] as const) {
    if (options[name] === undefined || options[name] === settings[name]) continue;
    throw invalidOption(name, options[name], `${settings[name]}, which the table has, or nothing`);
  }
}
