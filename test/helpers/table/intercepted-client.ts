/** An AWS SDK client whose requests and responses a test can observe, delay, drop or replace. */
import { Readable } from 'node:stream';
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { clientOf } from './table-servers.ts';

export interface Answer {
  readonly statusCode: number;
  readonly headers: Record<string, string>;
  readonly body: Readable;
}

/**
 * Called for each attempt with its operation (such as `PutItem`), its JSON body, and a function
 * that sends it.
 */
export type Interceptor = (
  operation: string,
  body: string,
  send: () => Promise<Answer>,
) => Promise<Answer>;

interface HttpRequest {
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array;
}

interface Handler {
  handle(request: HttpRequest, options?: object): Promise<{ response: Answer }>;
}

export class InterceptedClient {
  readonly client: DynamoDBClient;
  /** The operation names of all attempts, including stream requests. */
  readonly operations: string[] = [];
  intercept: Interceptor = (_operation, _body, send) => send();

  constructor(url: string) {
    const inner = clientOf(url).config.requestHandler as Handler;
    const handle: Handler['handle'] = async (request) => {
      const operation = request.headers['x-amz-target']!.split('.')[1]!;
      const { body } = request;
      const text = typeof body === 'string' ? body : new TextDecoder().decode(body);
      // The abort signal is not passed on, so that an abandoned attempt can still reach the server.
      const send = async () => (await inner.handle(request)).response;
      this.operations.push(operation);
      return { response: await this.intercept(operation, text, send) };
    };
    this.client = clientOf(url, { requestHandler: { handle } as never });
  }

  /** Intercepts the next attempt of an operation. */
  once(wanted: string, intercept: (send: () => Promise<Answer>) => Promise<Answer>): void {
    this.intercept = (operation, _body, send) => {
      if (operation !== wanted) return send();
      this.intercept = (_operation, _text, plain) => plain();
      return intercept(send);
    };
  }
}

export function answerOf(statusCode: number, content: object): Answer {
  const headers = { 'content-type': 'application/x-amz-json-1.0' };
  return { statusCode, headers, body: Readable.from([Buffer.from(JSON.stringify(content))]) };
}

/** Builds an error response in DynamoDB's format. */
export function refusal(type: string, message: string): Answer {
  return answerOf(400, { __type: `com.amazonaws.dynamodb.v20120810#${type}`, message });
}

/** Sends an attempt, and then drops its response by resetting the connection. */
export async function withoutAnswer(
  send: () => Promise<Answer>,
  meanwhile: () => Promise<unknown> = async () => {},
): Promise<never> {
  (await send()).body.resume();
  await meanwhile();
  throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
}
