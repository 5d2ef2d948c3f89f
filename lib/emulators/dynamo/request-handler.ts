/**
 * Turns a DynamoDB HTTP request with a complete body into a response.
 *
 * The checks run in DynamoDB's order: the body is JSON, the operation exists, and the request is
 * signed. The operation's own validation follows. The handler also applies backpressure: it
 * reserves memory for the response before it executes the request.
 */

import { randomBytes } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { crc32 } from 'node:zlib';
import type { MemoryBudget } from '../memory-budget.ts';
import { readSender } from '../sender.ts';
import { DynamoError, toDynamoError } from './errors.ts';
import { JsonText } from './json-text.ts';
import type { WaitingClient } from './request-faults.ts';
import { isRead, memoryLimitError, parseBody, readBytesMaxOf } from './request-memory.ts';
import { isOperation } from './service.ts';
import type { TableNamespaces } from './table-namespaces.ts';

interface ApiRequest {
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface RequestClient extends WaitingClient {
  /** Releases these bytes to the memory budget once the response has been sent to the client. */
  releaseWhenSent(bytes: number): void;
}

export interface ApiResponse {
  readonly status: number;
  readonly type: string;
  readonly text: string;
}

export const CONTENT_TYPE = 'application/x-amz-json-1.0';
const contentTypes = [CONTENT_TYPE, 'application/json'];
const TARGET = /^DynamoDB(?:Streams)?_20120810\.(\w+)$/;

/**
 * Returns the content type without parameters such as `charset`, or `null` if DynamoDB does not
 * accept that type.
 */
export function acceptedType({ 'content-type': given = '' }: IncomingHttpHeaders): string | null {
  if (contentTypes.includes(given)) return given;
  const type = given.replace(/;.*/, '').trim().toLowerCase();
  return contentTypes.includes(type) ? type : null;
}

/**
 * Executes a request and returns its response. Errors become error responses, so the promise never
 * rejects.
 */
export async function handleRequest(
  namespaces: TableNamespaces,
  memory: MemoryBudget,
  { headers, body }: ApiRequest,
  client: RequestClient,
): Promise<ApiResponse> {
  const type = acceptedType(headers)!;
  const service = namespaces.of(headers);
  try {
    const given = parseBody(body);
    const [, name = ''] = TARGET.exec(String(headers['x-amz-target'])) ?? [];
    service.check(name, given);
    if (!isOperation(name)) throw unsupported(name);
    checkSignature(headers);
    const reservation = memory.reserve(1, readBytesMaxOf(name, given));
    // `reserve` usually has memory available and returns a number instead of a promise. Skipping
    // the `await` in that case saves time.
    const reservedBytes = typeof reservation === 'number' ? reservation : await reservation;
    let text = '';
    try {
      // Responses to writes can exceed the budget. New requests are rejected until clients have
      // read those responses.
      if (memory.isExceeded) throw memoryLimitError();
      // If the client disconnected while the request waited for memory, the request is skipped.
      if (!client.isDisconnected) {
        const source = { address: headers.host, client, sender: readSender(headers) };
        text = textOf(await service.handle(name, given, source));
      }
    } finally {
      memory.release(reservedBytes);
    }
    if (!memory.hold(text.length)) {
      if (isRead(name, given)) throw memoryLimitError();
      // The write has already been applied, so its response is sent even if it exceeds the memory
      // budget. An error would make the SDK retry, which would apply an `ADD` twice.
      memory.change(text.length);
    }
    client.releaseWhenSent(text.length);
    return { status: 200, type, text };
  } catch (error) {
    return errorResponse(error, type);
  }
}

function textOf(response: object): string {
  return response instanceof JsonText ? response.text : JSON.stringify(response);
}

export function errorResponse(error: unknown, type: string): ApiResponse {
  const { status, body } = toDynamoError(error);
  return { status, type, text: JSON.stringify(body) };
}

export function headersOf({ type, text }: ApiResponse): Record<string, string | number> {
  return {
    'content-type': type,
    'content-length': Buffer.byteLength(text),
    'x-amzn-requestid': createRequestId(),
    'x-amz-crc32': crc32(text),
  };
}

const COUNTER_LENGTH = 12;
const processDigits = BigInt(`0x${randomBytes(25).toString('hex')}`)
  .toString(32)
  .padStart(40, '0')
  .toUpperCase();
let requestCount = 0;

/**
 * Returns a request ID of 52 digits and capital letters. The first 40 are fixed for the process,
 * because random bytes for each request would be slow.
 */
function createRequestId(): string {
  const counter = (++requestCount).toString(32).padStart(COUNTER_LENGTH, '0');
  return processDigits + counter.toUpperCase();
}

const parts = ['Credential', 'Signature', 'SignedHeaders'] as const;

/**
 * Checks that a request carries a signature, as all SDK requests do. The signature is not verified,
 * so any credentials are accepted.
 * @throws {DynamoError} MissingAuthenticationTokenException, IncompleteSignatureException
 */
function checkSignature(headers: IncomingHttpHeaders): void {
  const { authorization } = headers;
  if (authorization === undefined || !authorization.startsWith('AWS4-')) {
    const problem = 'Request is missing Authentication Token';
    throw new DynamoError('MissingAuthenticationTokenException', problem);
  }
  const missing = parts
    .filter((part) => !authorization.includes(`${part}=`))
    .map((part) => `Authorization header requires '${part}' parameter.`);
  if (headers['x-amz-date'] === undefined && headers.date === undefined) {
    missing.push(
      "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header.",
    );
  }
  if (missing.length > 0) throw new DynamoError('IncompleteSignatureException', missing.join(' '));
}

// The alternatives that error messages suggest for unsupported operations.

const alternatives: ReadonlyMap<string, string> = new Map([
  ['ExportTableToPointInTime', 'use `ringlet export --dynamodb`, which writes the same files'],
  ['ImportTable', 'use `ringlet import`, which reads the same files'],
  [
    'EnableKinesisStreamingDestination',
    "read the table's DynamoDB stream, which has the same changes",
  ],
]);

/**
 * Returns the error for an unsupported operation.
 * @param name The operation's name, or '' if the request has none.
 */
export function unsupported(name: string): DynamoError {
  const alternative = alternatives.get(name);
  const problem = `${name} is not supported by Ringlet${alternative === undefined ? '' : `: ${alternative}`}`;
  return new DynamoError('UnknownOperationException', name === '' ? '' : problem);
}
