/**
 * A minimal client that sends AWS SDK commands without signing, middleware or retries, at a
 * fraction of the CPU cost.
 */
import type { Readable } from 'node:stream';
import type { RequestHandler } from './faulty-handler.ts';

interface Command {
  readonly input: object;
}

/** The test servers require these headers, but accept any signature. */
const anyCredentials = {
  authorization:
    'AWS4-HMAC-SHA256 Credential=test/20260101/local/dynamodb/aws4_request, SignedHeaders=host, Signature=0',
  'x-amz-date': '20260101T000000Z',
};

export function plainClient(url: string, handler: RequestHandler) {
  const { protocol, hostname, port } = new URL(url);
  const address = { protocol, hostname, port: Number(port), method: 'POST', path: '/' };
  async function send(command: Command, sending: { abortSignal: AbortSignal }): Promise<object> {
    const operation = command.constructor.name.replace(/Command$/, '');
    const service = /Stream|Shard|Records/.test(operation) ? 'DynamoDBStreams' : 'DynamoDB';
    const body = Buffer.from(JSON.stringify(command.input, withBase64));
    const headers = {
      ...anyCredentials,
      'content-type': 'application/x-amz-json-1.0',
      'content-length': String(body.length),
      'x-amz-target': `${service}_20120810.${operation}`,
    };
    const request = { ...address, headers, body };
    const { response } = await handler.handle(request, sending);
    const content = JSON.parse(await textOf(response.body), withBytes);
    if (response.statusCode === 200) return content;
    const $metadata = { httpStatusCode: response.statusCode };
    throw Object.assign(new Error(), content, {
      name: content.__type.split('#').at(-1),
      $metadata,
    });
  }
  return { send };
}

function withBase64(this: Record<string, unknown>, name: string, value: unknown): unknown {
  return name === 'B' ? Buffer.from(this.B as Uint8Array).toString('base64') : value;
}

function withBytes(name: string, value: unknown): unknown {
  return name === 'B' ? Buffer.from(value as string, 'base64') : value;
}

async function textOf(body: Readable | Buffer): Promise<string> {
  if (Buffer.isBuffer(body)) return body.toString();
  const parts: Buffer[] = [];
  return new Promise((resolve, reject) => {
    body.on('data', (part: Buffer) => parts.push(part));
    body.on('end', () => resolve(Buffer.concat(parts).toString())).on('error', reject);
  });
}
