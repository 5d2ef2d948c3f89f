/**
 * A child process of the web benchmark. It runs the HTTP server and responds to each command from
 * the trial. Its argument is a `ShopSetup` as JSON.
 */
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { openShop } from './shops.ts';

export interface ServerState {
  readonly port: number;
  /** The CPU time of all threads since the process started. */
  readonly cpuMicros: number;
}

const shop = await openShop(JSON.parse(process.argv[2]!));
const server = http.createServer(async ({ url, headers }, response) => {
  response.end(await shop.visit(headers.cookie!, url!.slice(1)));
});
await once(server.listen(0, '127.0.0.1'), 'listening');

process.on('message', async ({ kind }: { readonly kind: 'state' | 'close' }) => {
  const { port } = server.address() as AddressInfo;
  const { user, system } = process.cpuUsage();
  if (kind === 'close') {
    server.close().closeAllConnections();
    await shop.close();
  }
  process.send!({ port, cpuMicros: user + system } satisfies ServerState);
});
process.send!('ready');
