/** TCP port forwarding, which makes the DynamoDB server reachable on additional ports. */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { closeServer, listenLocally } from './loopback.ts';
import { dynamoRejection } from './rejections.ts';

export class Forwarding {
  private readonly servers: Server[] = [];
  private readonly sockets = new Set<Socket>();

  /**
   * Starts forwarding from each of the ports, and skips those that are in use.
   * @param to The server's port on the loopback interface.
   */
  static async open(ports: readonly number[], to: number): Promise<Forwarding> {
    const forwarding = new Forwarding();
    for (const port of ports) {
      const create = () => createServer((socket) => forwarding.join(socket, to));
      const servers = await listenLocally(create, { port, rejection: dynamoRejection }).catch(
        () => [],
      );
      forwarding.servers.push(...servers);
    }
    return forwarding;
  }

  private join(client: Socket, to: number): void {
    const server = connect(to, '127.0.0.1');
    for (const [one, other] of [
      [client, server],
      [server, client],
    ] as const) {
      this.sockets.add(one);
      one.on('error', () => other.destroy());
      one.on('close', () => {
        this.sockets.delete(one);
        other.destroy();
      });
      one.pipe(other);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.servers.map(closeServer);
    for (const socket of this.sockets) socket.destroy();
    await Promise.all(closed);
  }
}
