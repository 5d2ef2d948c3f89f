/**
 * The listening socket of a shared cluster's host in one data directory.
 */

import fs from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { CLUSTER_FILE } from '../storage/directory/directory-names.ts';
import {
  findSocket,
  listenIn,
  probeSocketName,
  removeSocket,
  SOCKET_FILE,
} from '../storage/directory/socket-path.ts';
import { findVirtualDirectory } from '../storage/directory/virtual-directory.ts';

/**
 * The maximum number of connections. Joined clients have their own limit, so this one bounds
 * connections that never join.
 */
const CONNECTION_COUNT_MAX = 1024;

export type Listener = Pick<DirectoryListener, 'listen' | 'hide' | 'close'>;

export function createListener(directory: string, accept: (socket: Socket) => void): Listener {
  const virtual = findVirtualDirectory(directory);
  if (virtual === null) return new DirectoryListener(directory, accept);
  const stop = virtual.listen(accept);
  return { listen: async () => {}, hide: stop, close: stop };
}

/**
 * Listens for client processes in one data directory of a cluster, and recreates the socket if it
 * was deleted.
 */
export class DirectoryListener {
  private readonly directory: string;
  private readonly accept: (socket: Socket) => void;
  private server: Server | null = null;
  /** The socket's inode, or `null` on Windows, where the socket is not a file. */
  private socketId: bigint | null = null;
  private isClosed = false;

  constructor(directory: string, accept: (socket: Socket) => void) {
    this.directory = directory;
    this.accept = accept;
  }

  /**
   * Starts listening, unless the socket is already reachable. The socket may have been deleted, or
   * the directory replaced by an older copy.
   *
   * @throws the error from the Node.js `listen`
   */
  async listen(): Promise<void> {
    if (this.server !== null && (await this.isFound())) return;
    // A directory without a cluster may be the mount point of an unmounted disk, which must stay
    // empty. It may also have been recreated for a new cluster, which this socket would block.
    if (this.server !== null && !fs.readdirSync(this.directory).includes(CLUSTER_FILE)) return;
    // The old server stays open until the new one is listening, because the socket's second hard
    // link still leads to it. A directory that was moved away may also be moved back with the old
    // socket in it.
    const server = this.createServer();
    try {
      this.socketId = await listenIn(this.directory, server, () => !this.isClosed);
    } catch (error) {
      server.close();
      throw error;
    }
    this.server?.close();
    this.server = server;
    if (this.isClosed) server.close();
  }

  private async isFound(): Promise<boolean> {
    if (this.socketId === null || findSocket(this.directory) === this.socketId) return true;
    return (await probeSocketName(this.directory, SOCKET_FILE)) === 'accepted' || this.isClosed;
  }

  private createServer(): Server {
    const server = createServer();
    server.maxConnections = CONNECTION_COUNT_MAX;
    server.on('connection', this.accept);
    server.on('error', () => {});
    // The server must not keep the process alive. The nodes and the application do that.
    server.unref();
    return server;
  }

  /**
   * Removes the socket, so that no new client can connect. Call this while the directory is locked.
   */
  hide(): void {
    this.isClosed = true;
    try {
      // If another process has taken over the directory, the socket belongs to that process and
      // must stay.
      if ([null, this.socketId].includes(findSocket(this.directory))) removeSocket(this.directory);
    } catch {
      // The disk has failed. A stale socket without a listener is harmless.
    }
  }

  close(): void {
    this.isClosed = true;
    this.server?.close();
  }
}
