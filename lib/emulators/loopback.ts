/**
 * Starts servers on the loopback interface, unless another address is given. `localhost` may
 * resolve to IPv4 or IPv6, so a server listens on the same port of both loopback addresses.
 */
import { once } from 'node:events';
import { type AddressInfo, isIPv6, type Server } from 'node:net';
import { PeerCheck } from './peer-check.ts';

/** The number of free IPv4 ports that are tried to find one that is also free on IPv6. */
const ATTEMPT_COUNT_MAX = 10;

export interface ListenOptions {
  /** The port to listen on. 0 selects a free port. */
  readonly port: number;
  /** The address to listen on. @default the loopback interface */
  readonly host?: string | undefined;
  /**
   * The response to a connection from another user of the machine, or `null` to accept all users.
   * A server with a `host` always accepts them.
   */
  readonly rejection: string | null;
}

/**
 * Listens on each address, and returns their servers. A machine without IPv6 gets only the IPv4
 * server.
 * @throws the error from Node.js's `listen`, such as EADDRINUSE
 */
export async function listenLocally<S extends Server>(
  create: () => S,
  { port, host, rejection }: ListenOptions,
): Promise<readonly [S, ...S[]]> {
  if (host !== undefined) return [await listen(create(), host, port, null)];
  for (let attempt = 1; ; attempt++) {
    const first = await listen(create(), '127.0.0.1', port, rejection);
    try {
      return [first, await listen(create(), '::1', portOf(first), rejection)];
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT') return [first];
      await closeServer(first);
      if (code !== 'EADDRINUSE' || port !== 0 || attempt === ATTEMPT_COUNT_MAX) throw error;
    }
  }
}

/** Returns a server's address and port as they are written in a URL. */
export function authorityOf(server: Server): string {
  const { address, port } = server.address() as AddressInfo;
  return `${isIPv6(address) ? `[${address}]` : address}:${port}`;
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

/** Stops accepting connections, and waits until the open ones have closed. */
export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}

async function listen<S extends Server>(
  server: S,
  host: string,
  port: number,
  rejection: string | null,
): Promise<S> {
  await once(server.listen(port, host), 'listening');
  try {
    if (rejection !== null) await PeerCheck.install(server, rejection);
    return server;
  } catch (error) {
    await closeServer(server);
    throw error;
  }
}
