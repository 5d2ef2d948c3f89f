/** Starts DynamoDB-compatible servers in the test's process, and opens stores on their tables. */
import { once } from 'node:events';
import type { Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { DynamoDBClient, type DynamoDBClientConfig } from '@aws-sdk/client-dynamodb';
import {
  openTable,
  type TableOptions,
  type TableStore,
} from '../../../lib/dynamodb/maps/table-store.ts';
import { type ServedCluster, type ServeOptions, serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { settingsOf } from '../serve/client-settings.ts';

export interface TableServer extends AsyncDisposable {
  readonly url: string;
}

/**
 * Table options with short delays for indexes and streams, and a long timeout for busy machines.
 */
export const quickTable = {
  create: true,
  indexDelayMs: 100,
  pollMs: 5,
  jobPollMs: 50,
  requestTimeoutMs: 30_000,
};

export async function startOwnServer(
  options: ServeOptions = {},
): Promise<TableServer & { readonly served: ServedCluster }> {
  const cluster = await Cluster.open({
    nodes: 1,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 30_000,
    limits: { keyBytesMax: 8192 },
  });
  const served = await serve(cluster, { port: 0, ...options });
  const close = async () => {
    await served.close();
    await cluster.close();
  };
  return { url: served.url, served, [Symbol.asyncDispose]: close };
}

/** Starts dynalite, a third-party DynamoDB emulator without transactions, streams or TTL. */
export async function startDynalite(): Promise<TableServer> {
  const dynalite = createRequire(import.meta.url)('dynalite') as (options: object) => Server;
  const server = dynalite({ createTableMs: 0 }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const close = () =>
    new Promise<void>((resolve) => {
      server.close(() => resolve());
      server.closeAllConnections();
    });
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}`, [Symbol.asyncDispose]: close };
}

export function clientOf(url: string, config: DynamoDBClientConfig = {}): DynamoDBClient {
  return new DynamoDBClient({ ...settingsOf(url), ...config });
}

/** Opens a store with its own client, as another process would. */
export function storeOn(
  { url }: Pick<TableServer, 'url'>,
  table: string,
  options: Partial<TableOptions> = {},
): Promise<TableStore> {
  return openTable({ client: clientOf(url), table, ...quickTable, ...options });
}
