/**
 * The HTTP control API, through which tests in any language set faults and delete data. It shares
 * the port of the DynamoDB API.
 *
 * | Request | Effect |
 * | --- | --- |
 * | `GET /ringlet/faults` | Returns the current faults. |
 * | `GET /ringlet/faults/met` | Returns the report of injected faults. |
 * | `PUT /ringlet/faults` | Replaces the faults with those in the body. `{}` turns them off. |
 * | `DELETE /ringlet/items` | Empties all tables and deletes all Redis keys. |
 *
 * Invariant: no web page can change the server (CSRF protection). Requests with an `Origin` header
 * are rejected, and browsers send one with every request that could change something, even after
 * DNS rebinding.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { jsonLimitError } from '../core/base/json-limits.ts';
import { isRingletError, messageOf } from '../core/errors.ts';
import { RequestBodies } from './dynamo/request-memory.ts';
import type { FaultOptions, FaultsMet } from './fault-options.ts';

/** The operations of a served cluster that the control API can call. */
export interface Controlled {
  readonly faults: FaultOptions;
  setFaults(faults: FaultOptions): Promise<void>;
  faultsMet(): FaultsMet;
  clear(): Promise<void>;
}

const JSON_TYPE = /^application\/json *(?:;|$)/i;

/** Matches the error codes that indicate invalid input, which get HTTP status 400. */
const INPUT_CODE = /^RINGLET_(?:OPTION|FAULT|NODE_UNKNOWN)/;

const bodyProblems = {
  'too large': 'The request body is too large. Send only a JSON object of fault options.',
  'too many': 'The server is receiving too much request data at once. Retry the request.',
  'cut off': 'The connection closed before the request body was complete.',
} as const;

class ControlError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Returns the request handler of the control API. Requests wait until `controlled` resolves. */
export function createControl(controlled: Promise<Controlled>) {
  const bodies = new RequestBodies();
  return async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      send(response, 200, await respondTo(await controlled, request, response, bodies));
    } catch (error) {
      const isInput = isRingletError(error) && INPUT_CODE.test(error.code);
      const status = error instanceof ControlError ? error.status : isInput ? 400 : 500;
      request.resume();
      send(response, status, { error: messageOf(error) });
    }
  };
}

/**
 * Executes a control request, and returns the body of its response.
 * @throws {ControlError} if the request is rejected
 */
async function respondTo(
  controlled: Controlled,
  request: IncomingMessage,
  response: ServerResponse,
  bodies: RequestBodies,
): Promise<object> {
  const { method, url, headers } = request;
  if (headers.origin !== undefined)
    throw new ControlError(
      403,
      'Requests from web pages (with an Origin header) cannot control the server. Send the request from a test or a command-line client.',
    );
  switch (`${method} ${url}`) {
    case 'GET /ringlet/faults':
      return controlled.faults;
    case 'GET /ringlet/faults/met':
      return controlled.faultsMet();
    case 'PUT /ringlet/faults': {
      if (!JSON_TYPE.test(headers['content-type'] ?? '')) {
        throw new ControlError(415, 'The Content-Type header must be application/json.');
      }
      const body = await bodies.read(request, response);
      if (typeof body === 'string') throw new ControlError(413, bodyProblems[body]);
      await controlled.setFaults(parseJson(body));
      return controlled.faults;
    }
    case 'DELETE /ringlet/items':
      await controlled.clear();
      return {};
    default: {
      const known = 'GET or PUT /ringlet/faults, GET /ringlet/faults/met, DELETE /ringlet/items';
      throw new ControlError(404, `Unknown control request. The valid requests are: ${known}.`);
    }
  }
}

function parseJson(body: Buffer): FaultOptions {
  const exceeded = jsonLimitError('The request body', body);
  if (exceeded !== null) throw new ControlError(400, exceeded.message);
  try {
    return JSON.parse(body.toString());
  } catch (error) {
    throw new ControlError(400, `The request body is not valid JSON: ${messageOf(error)}`);
  }
}

function send(response: ServerResponse, status: number, result: object): void {
  const body = Buffer.from(`${JSON.stringify(result)}\n`);
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': body.length });
  response.end(body);
}
