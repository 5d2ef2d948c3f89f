/**
 * Restricts a loopback server to the user who runs it and root, as the permissions of the data
 * directory do for its files. Clients need no password, because Linux reports who owns their sockets.
 *
 * Invariants:
 * 1. The server reads nothing from a connection until its user is known.
 * 2. A connection whose user cannot be determined is rejected. That includes a client that has closed
 *    its socket without waiting for a response.
 */
import type { AddressInfo, Server, Socket } from 'node:net';
import os from 'node:os';
import { setImmediate, setTimeout } from '../../workers/system/host-time.ts';
import { virtualHost } from '../../workers/system/virtual-host.ts';
import { findOwners, socketNameOf, TABLE_FILES } from './socket-table.ts';

/** The maximum number of connections that wait for others to share a scan of the socket tables. */
const BATCH_COUNT_MAX = 1000;

/** How long a rejected client has to read its error. */
const REJECTION_MS_MAX = 1000;

export class PeerCheck {
  private readonly server: Server;
  private readonly rejection: string;
  private readonly files: readonly string[];
  private readonly listeners: readonly ((socket: Socket) => void)[];
  /** Resolves to false if this system does not report the owners of sockets. */
  private readonly isSupported: Promise<boolean>;
  private waiting: Socket[] = [];
  private isChecking = false;

  /**
   * Restricts a server that has just started to listen. It does nothing on systems other than Linux,
   * on WSL, whose tables omit the clients on Windows, and if the tables do not list the server itself.
   *
   * @param rejection The response to a rejected client, in the server's protocol.
   * @throws the error of the file system, such as EMFILE, if a table exists but cannot be read
   */
  static async install(
    server: Server,
    rejection: string,
    files: readonly string[] = TABLE_FILES,
  ): Promise<void> {
    if (process.platform !== 'linux' || /microsoft/i.test(os.release())) return;
    // The tables do not list the sockets of a simulation.
    if (virtualHost !== null) return;
    await new PeerCheck(server, rejection, files).isSupported;
  }

  private constructor(server: Server, rejection: string, files: readonly string[]) {
    this.server = server;
    this.rejection = rejection;
    this.files = files;
    this.listeners = server.listeners('connection') as ((socket: Socket) => void)[];
    const { address, port } = server.address() as AddressInfo;
    const own = findOwners([socketNameOf([address, port])], files);
    this.isSupported = own.then((owners) => owners.size > 0);
    // `http.createServer` does not pass this option on to its TCP server.
    Object.assign(server, { pauseOnConnect: true });
    server.removeAllListeners('connection').on('connection', (socket: Socket) => {
      this.waiting.push(socket.on('error', () => {}));
      if (!this.isChecking) void this.checkWaiting();
    });
  }

  private async checkWaiting(): Promise<void> {
    this.isChecking = true;
    while (this.waiting.length > 0) {
      await this.awaitBacklog();
      const sockets = this.waiting;
      this.waiting = [];
      const allowed = await this.findAllowed(sockets).catch(() => null);
      for (const socket of sockets) {
        if (allowed === null || !this.server.listening) socket.destroy();
        else if (allowed.has(socket)) this.accept(socket);
        else this.reject(socket);
      }
    }
    this.isChecking = false;
  }

  /** Waits until no more connections arrive, because Node.js accepts one in each event loop iteration. */
  private async awaitBacklog(): Promise<void> {
    await nextIteration();
    for (let count = 0; count < this.waiting.length && count < BATCH_COUNT_MAX; ) {
      count = this.waiting.length;
      await nextIteration();
    }
  }

  private async findAllowed(sockets: readonly Socket[]): Promise<Set<Socket>> {
    if (!(await this.isSupported)) return new Set(sockets);
    // A connection that was reset has no remote address.
    const connected = sockets.filter(({ remoteAddress }) => remoteAddress !== undefined);
    const owners = await findOwners(connected.map(peerNameOf), this.files);
    const users: readonly unknown[] = [0, process.geteuid!()];
    return new Set(connected.filter((socket) => users.includes(owners.get(peerNameOf(socket)))));
  }

  private accept(socket: Socket): void {
    for (const listener of this.listeners) listener.call(this.server, socket);
    socket.resume();
  }

  private reject(socket: Socket): void {
    // HTTP clients discard a response that arrives before they have sent their request.
    socket.once('data', () => socket.end(this.rejection)).resume();
    setTimeout(() => socket.destroy(), REJECTION_MS_MAX).unref();
  }
}

function nextIteration(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function peerNameOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return socketNameOf([remoteAddress!, remotePort!], [localAddress!, localPort!]);
}
