/**
 * Starts DynamoDB-compatible servers and provides a minimal HTTP client for them. The client sends
 * requests that were serialized in advance, so that the server does nearly all of the work.
 */
import { once } from 'node:events';
import net from 'node:net';
import os from 'node:os';
import { fileURLToPath } from 'node:url';
import { freePorts, ringletCommand, startServer } from './servers.ts';

export type DynamoServerName = 'ringlet' | 'testing' | 'dynalite' | 'plain';

const programs: Record<DynamoServerName, (port: number) => readonly string[]> = {
  ringlet: (port) => [
    ringletCommand,
    ...['serve', '--memory', '--port', String(port), '--redis-port', '0'],
  ],
  testing: (port) => [
    fileURLToPath(import.meta.resolve('./testing-process.ts')),
    String(port),
    fileURLToPath(new URL('../../dist/lib/testing/setup/testing.js', import.meta.url)),
  ],
  dynalite: (port) => [
    fileURLToPath(import.meta.resolve('dynalite/cli.js')),
    ...['--host', '127.0.0.1', '--port', String(port)],
    ...['--createTableMs', '0', '--deleteTableMs', '0'],
  ],
  plain: (port) => [fileURLToPath(import.meta.resolve('./plain-http.ts')), String(port)],
};

/** Starts the named server, and resolves once it is listening. */
export async function startDynamo(
  name: DynamoServerName,
): Promise<{ readonly pid: number; readonly port: number }> {
  const [port] = (await freePorts(1)) as [number];
  const pid = await startServer(process.execPath, programs[name](port), {
    folder: os.tmpdir(),
    port,
  });
  return { pid, port };
}

/**
 * Builds a CreateTable request for a table with a string partition key.
 * @param indexes The attributes that each get a global secondary index.
 */
export function createTableRequest(name: string, indexes: readonly string[] = []): Buffer {
  const keyOf = (key: string) => [{ AttributeName: key, KeyType: 'HASH' }];
  const indexOf = (key: string) => ({
    IndexName: key,
    KeySchema: keyOf(key),
    Projection: { ProjectionType: 'ALL' },
  });
  return requestOf('CreateTable', {
    TableName: name,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: ['key', ...indexes].map((key) => ({
      AttributeName: key,
      AttributeType: 'S',
    })),
    KeySchema: keyOf('key'),
    ...(indexes.length > 0 && { GlobalSecondaryIndexes: indexes.map(indexOf) }),
  });
}

export function requestOf(operation: string, body: object): Buffer {
  const text = JSON.stringify(body);
  return Buffer.from(
    [
      'POST / HTTP/1.1',
      'host: 127.0.0.1',
      'content-type: application/x-amz-json-1.0',
      `x-amz-target: DynamoDB_20120810.${operation}`,
      'x-amz-date: 20260101T000000Z',
      'authorization: AWS4-HMAC-SHA256 Credential=bench/20260101/local/dynamodb/aws4_request, SignedHeaders=host, Signature=0',
      `content-length: ${Buffer.byteLength(text)}`,
      '',
      text,
    ].join('\r\n'),
  );
}

/** A minimal HTTP/1.1 keep-alive connection with at most one request in flight. */
export class Connection {
  private readonly socket: net.Socket;
  private received = '';
  private answer: (body: string) => void = () => {};
  private fail: (error: Error) => void = () => {};

  constructor(port: number) {
    this.socket = net.connect(port, '127.0.0.1').setNoDelay(true);
    this.socket.on('data', (chunk) => this.onData(chunk.toString('latin1')));
    this.socket.on('error', (error) => this.fail(error));
    this.socket.on('close', () => this.fail(new Error('The server closed the connection')));
  }

  opened(): Promise<unknown> {
    return once(this.socket, 'connect');
  }

  /**
   * Sends a serialized request and returns the response body.
   * @throws if the status is not 200
   */
  send(request: Buffer): Promise<string> {
    return new Promise((resolve, reject) => {
      this.answer = resolve;
      this.fail = reject;
      this.socket.write(request);
    });
  }

  close(): void {
    this.fail = () => {};
    this.socket.destroy();
  }

  private onData(text: string): void {
    this.received += text;
    const start = this.received.indexOf('\r\n\r\n') + 4;
    if (start < 4) return;
    const length = Number(/\r\ncontent-length: (\d+)/i.exec(this.received)![1]);
    if (this.received.length < start + length) return;
    const { received } = this;
    this.received = '';
    const body = received.slice(start);
    if (received.startsWith('HTTP/1.1 200')) this.answer(body);
    else this.fail(new Error(`${received.slice(0, 12)} ${body}`));
  }
}
