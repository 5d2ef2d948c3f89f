/**
 * Answers the requests that `node:http` reads, because they are unusual: see {@link QuickConnection}.
 *
 * Invariant: the requests of a connection take place one after the other, also if they came in one packet.
 * So the second write to an item is the one that stays.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { MemoryBudget } from '../memory-budget.ts';
import {
  type Answer,
  acceptedType,
  answerOf,
  answerTo,
  CONTENT_TYPE,
  headersOf,
  type RequestClient,
} from './answers.ts';
import { DynamoError } from './errors.ts';
import { RequestBodies, tooMany } from './request-memory.ts';
import type { TableSpaces } from './table-spaces.ts';

export class HttpRequests {
  private readonly spaces: TableSpaces;
  private readonly memory: MemoryBudget;
  private readonly bodies: RequestBodies;
  /** For each connection the end of its last request. */
  private readonly ends = new WeakMap<Socket, Promise<unknown>>();

  constructor(spaces: TableSpaces, memory: MemoryBudget) {
    this.spaces = spaces;
    this.memory = memory;
    this.bodies = new RequestBodies(memory);
  }

  async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { headers, socket } = request;
    const other = answerToOther(request);
    if (other !== null) {
      request.resume();
      // Some do not read the answer, and their process would go on as long as the connection.
      if (isHealthCheck(request)) response.setHeader('connection', 'close');
      send(response, other);
      return;
    }
    // Without a listener Node.js would also end connections whose request takes long.
    response.on('timeout', () => {
      if (socket.writableLength > 0) socket.destroy();
    });
    const earlier = this.ends.get(socket);
    this.ends.set(socket, new Promise((resolve) => response.on('close', resolve)));
    const body = await this.bodies.read(request, response, Number(headers['content-length']));
    await earlier;
    if (socket.destroyed || body === 'cut off') return;
    if (body === 'too large') send(response, { status: 413, type: 'text/plain', text: '' });
    else if (body === 'too many') send(response, answerOf(tooMany(), acceptedType(headers)!));
    else {
      const client = clientOf(response, socket, this.memory);
      send(response, await answerTo(this.spaces, this.memory, { headers, body }, client));
    }
  }
}

function clientOf(response: ServerResponse, socket: Socket, memory: MemoryBudget): RequestClient {
  return {
    get isGone() {
      return socket.destroyed;
    },
    freeOnceTaken(bytes) {
      // The response of a client that has gone tells nobody any more that it is closed.
      if (socket.destroyed) memory.change(-bytes);
      else response.once('close', () => memory.change(-bytes));
    },
  };
}

/** With a text Node.js writes head and body at once, which costs a third less than one after the other. */
function send(response: ServerResponse, answer: Answer): void {
  response.writeHead(answer.status, headersOf(answer));
  response.end(answer.text);
}

// Answers requests that call no operation: those that ask whether the server is there, and those that are refused.

/** Reasons are read by people, who need no more of a header than this. */
const SHOWN_LENGTH_MAX = 100;

type OtherRequest = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

/** @returns `null` if the request calls an operation */
function answerToOther(request: OtherRequest): Answer | null {
  if (isHealthCheck(request)) return answerToHealthCheck(request);
  const reason = reasonAgainst(request);
  if (reason === null) return null;
  return textAnswer(404, `<UnknownOperationException/>\n${reason}\n`);
}

function isHealthCheck({ method, url }: OtherRequest): boolean {
  return (method === 'GET' || method === 'HEAD') && url === '/';
}

/**
 * The service answers 200, which health checks of containers and load balancers expect. DynamoDB Local answers
 * 400, and @shelf/jest-dynamodb waits until it does. Unlike health checks, it does not say who it is.
 */
function answerToHealthCheck({ headers }: OtherRequest): Answer {
  if (headers['user-agent'] !== undefined) return textAnswer(200, 'healthy: Ringlet\n');
  const problem = 'Request must contain a valid AWS access key ID';
  const error = new DynamoError('MissingAuthenticationTokenException', problem);
  return answerOf(error, CONTENT_TYPE);
}

function reasonAgainst({ method, url, headers }: OtherRequest): string | null {
  if (method !== 'POST') {
    return `Operations of DynamoDB are called with POST, not with ${method} ${shorten(url)}.`;
  }
  // Web pages must not reach the tables of whoever looks at them. Browsers always send an `Origin`
  // with such requests, also if the page's own name leads to this server.
  if (headers.origin !== undefined) {
    return 'Requests of web pages are refused. They have the header Origin.';
  }
  if (acceptedType(headers) !== null) return null;
  const given = headers['content-type'];
  const found = given === undefined ? 'has none' : `has ${shorten(given)}`;
  return `A request needs the header Content-Type: ${CONTENT_TYPE}, and this one ${found}.`;
}

function shorten(text = ''): string {
  return text.slice(0, SHOWN_LENGTH_MAX);
}

function textAnswer(status: number, text: string): Answer {
  return { status, type: 'text/plain', text };
}
