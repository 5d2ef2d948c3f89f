/**
 * A child process that imports `ringlet/testing` as a test would, and creates a table. Its
 * arguments are a port and the path of the module. It sends a {@link TestingStart} as JSON to every
 * client that connects to that port.
 */
import net from 'node:net';
import { Connection, createTableRequest } from './dynamo-server.ts';

const [port, file] = process.argv.slice(2);
const startMs = performance.now();
const { server } = (await import(file!)) as { readonly server: { readonly url: string } };
const serverPort = Number(new URL(server.url).port);
const connection = new Connection(serverPort);
await connection.send(createTableRequest('first'));
const start: TestingStart = { serverPort, openMs: Math.round(performance.now() - startMs) };
connection.close();
net
  .createServer((socket) => socket.on('error', () => {}).end(JSON.stringify(start)))
  .listen(Number(port), '127.0.0.1');

export interface TestingStart {
  /** The port on which the DynamoDB API is served. */
  readonly serverPort: number;
  /** The time from importing the module until the first table existed. */
  readonly openMs: number;
}
