/**
 * The HTTP server that implements DynamoDB's API on a cluster. A request passes through these
 * files:
 *
 * | File | Role |
 * | --- | --- |
 * | this file | Receives the request from `node:http`, and reads its body |
 * | `request-handler.ts` | Parses the JSON body, and turns the result into a response |
 * | `service.ts` | Selects the operation and validates the request |
 * | `operations/` | Executes the request |
 * | `tables/table-items.ts` | Reads and writes the items in the cluster's maps |
 */

import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { dateAt, hostTime } from '../../../workers/system/host-time.ts';
import { type FaultDraws, noFaults } from '../faults.ts';
import { authorityOf, closeServer, listenLocally } from '../loopback.ts';
import { MemoryBudget, serverBudgetOf } from '../memory-budget.ts';
import { DYNAMO_PORT } from '../ports.ts';
import { dynamoRejection } from '../rejections.ts';
import { DynamoError } from './errors.ts';
import {
  type ApiResponse,
  acceptedType,
  CONTENT_TYPE,
  errorResponse,
  handleRequest,
  headersOf,
  type RequestClient,
} from './request-handler.ts';
import { memoryLimitError, RequestBodies } from './request-memory.ts';
import { DynamoService, type RequestCheck } from './service.ts';
import { TableNamespaces } from './table-namespaces.ts';
import type { DynamoCluster } from './tables/dynamo-cluster.ts';

/** URLs and headers are truncated to this length in error messages. */
const SHOWN_LENGTH_MAX = 100;

/**
 * An `import` of `node:http` would also load its client side, which takes longer than loading the
 * rest of this module.
 */
const { createServer } = process.getBuiltinModule('node:http');

/**
 * The idle timeout is longer than that of SDKs. If the server closed an idle connection first, the
 * client's next request could fail.
 */
const KEEP_ALIVE_MS = 65_000;

/**
 * Under `ringlet try`, a header holds the request's call sites and the name of its test, which can
 * exceed the default limit of Node.js.
 */
const HEADER_BYTES_MAX = 64 * 1024;

export interface DynamoServerOptions {
  /** The port to listen on, or 0 for any free port. @default 8000 */
  readonly port?: number;
  /** The address to listen on. @default the loopback interface */
  readonly host?: string | undefined;
  /**
   * The memory limit for all in-flight requests and their responses, in bytes. A request that
   * exceeds it is rejected, and a request whose result might exceed it waits for others to finish.
   * @default the cluster's `limits.clientHeldBytesMax`, but from 64 to 256 MiB
   */
  readonly memoryBytesMax?: number | undefined;
  /**
   * The time after which an idle connection, or one whose client has stopped reading, is closed.
   * @default 65000
   */
  readonly keepAliveMs?: number;
  /** The faults to inject into requests. By default there are none. */
  readonly faults?: FaultDraws;
  /**
   * An additional check for each request. By default, everything that DynamoDB supports is allowed.
   */
  readonly check?: RequestCheck | undefined;
  /**
   * Maps the address that a request was sent to, before `ringlet try` redirected it, onto a table
   * namespace. Each namespace has its own set of tables.
   */
  readonly spaceOf?: ((address: string) => string) | undefined;
  /**
   * Handles requests whose path starts with `/ringlet/`. Without it, those paths get no special
   * treatment.
   */
  readonly control?: RequestListener;
}

/**
 * Serves a cluster through the DynamoDB API. Any credentials and any region are accepted.
 *
 * @example
 * const server = await DynamoServer.open(cluster, { port: 0 });
 * const client = new DynamoDBClient({ endpoint: server.url, region: 'local', credentials });
 */
export class DynamoServer {
  readonly url: string;
  private readonly servers: readonly Server[];
  private readonly namespaces: TableNamespaces;

  /**
   * Starts a server.
   * @throws the errors of `listen` in Node.js, such as EADDRINUSE
   */
  static async open(
    cluster: DynamoCluster,
    {
      port = DYNAMO_PORT,
      host,
      memoryBytesMax = serverBudgetOf(cluster.config?.limits),
      keepAliveMs = KEEP_ALIVE_MS,
      faults = noFaults,
      check,
      control,
      spaceOf,
    }: DynamoServerOptions = {},
  ): Promise<DynamoServer> {
    const open = (space: DynamoCluster) => new DynamoService(space, faults, check);
    const namespaces = new TableNamespaces(cluster, open, spaceOf);
    const memory = new MemoryBudget(memoryBytesMax);
    const respond = createResponder(namespaces, memory);
    const create = () => {
      const limits = { keepAliveTimeout: keepAliveMs, maxHeaderSize: HEADER_BYTES_MAX };
      const server = createServer(limits, (request, response) => {
        const isControl = control !== undefined && request.url!.startsWith('/ringlet/');
        if (isControl) control(request, response);
        else void respond(request, response);
      });
      server.timeout = keepAliveMs;
      // A client may half-close the connection before it gets the response. Without
      // `httpAllowHalfOpen`, its write would be applied but get no response.
      Object.assign(server, { httpAllowHalfOpen: true });
      return server;
    };
    try {
      const servers = await listenLocally(create, { port, host, rejection: dynamoRejection });
      return new DynamoServer(servers, namespaces);
    } catch (error) {
      namespaces.close();
      throw error;
    }
  }

  private constructor(servers: readonly [Server, ...Server[]], namespaces: TableNamespaces) {
    this.servers = servers;
    this.namespaces = namespaces;
    this.url = `http://${authorityOf(servers[0])}`;
  }

  /** Empties all tables. */
  clear(): Promise<void> {
    return this.namespaces.clear();
  }

  /** Closes all connections immediately, including busy ones. The cluster stays open. */
  async close(): Promise<void> {
    const closed = this.servers.map(closeServer);
    for (const server of this.servers) server.closeAllConnections();
    this.namespaces.close();
    await Promise.all(closed);
  }
}

/**
 * Creates the listener for DynamoDB requests and health checks.
 *
 * Invariant: the requests of a connection execute in order, even if they are pipelined, so the
 * later of two writes to an item wins.
 */
function createResponder(namespaces: TableNamespaces, memory: MemoryBudget) {
  const bodies = new RequestBodies(memory);
  /** For each connection, a promise that resolves when its latest response closes. */
  const lastResponseClosed = new WeakMap<Socket, Promise<unknown>>();
  return async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { headers, socket } = request;
    const other = nonApiResponse(request);
    if (other !== null) {
      request.resume();
      // Some health checks never read the response, and an open connection would keep their process
      // alive.
      if (isHealthCheck(request)) response.setHeader('connection', 'close');
      send(response, other);
      return;
    }
    // A timeout closes the connection only if the client has stopped sending or reading. Without
    // this listener, Node.js would also close connections whose request is merely slow to execute.
    response.on('timeout', () => {
      if (!request.complete || socket.writableLength > 0) socket.destroy();
    });
    const earlier = lastResponseClosed.get(socket);
    lastResponseClosed.set(socket, new Promise((resolve) => response.on('close', resolve)));
    const body = await bodies.read(request, response, Number(headers['content-length']));
    await earlier;
    if (socket.destroyed || body === 'cut off') return;
    if (body === 'too large') send(response, textResponse(413, ''));
    else if (body === 'too many')
      send(response, errorResponse(memoryLimitError(), acceptedType(headers)!));
    else {
      const client = clientOf(response, socket, memory);
      send(response, await handleRequest(namespaces, memory, { headers, body }, client));
    }
  };
}

function clientOf(response: ServerResponse, socket: Socket, memory: MemoryBudget): RequestClient {
  return {
    get isDisconnected() {
      return socket.destroyed;
    },
    releaseWhenSent(bytes) {
      // If the client has disconnected, the response will not emit another `close` event, so its
      // memory is released immediately.
      if (socket.destroyed) memory.change(-bytes);
      else response.once('close', () => memory.change(-bytes));
    },
  };
}

/**
 * Sends a response. With a string body, Node.js writes the head and body together, which is a third
 * cheaper.
 */
function send(response: ServerResponse, apiResponse: ApiResponse): void {
  // Clients compare this header with their clocks, so it comes from the clock that expires items.
  const date = dateAt(hostTime.wallMs).toUTCString();
  response.writeHead(apiResponse.status, { ...headersOf(apiResponse), date });
  response.end(apiResponse.text);
}

/**
 * Returns the response to a health check or to an unacceptable HTTP request, or `null` if the
 * request calls an operation.
 */
function nonApiResponse(request: IncomingMessage): ApiResponse | null {
  if (isHealthCheck(request)) return healthCheckResponse(request);
  const reason = rejectionReason(request);
  if (reason === null) return null;
  return textResponse(404, `<UnknownOperationException/>\n${reason}\n`);
}

function isHealthCheck({ method, url }: IncomingMessage): boolean {
  return (method === 'GET' || method === 'HEAD') && url === '/';
}

/**
 * Responds to `GET /`. DynamoDB returns 200, which the health checks of containers and load
 * balancers expect. DynamoDB Local returns 400, and @shelf/jest-dynamodb waits for that status.
 * That client is recognized by its missing `User-Agent` header.
 */
function healthCheckResponse({ headers }: IncomingMessage): ApiResponse {
  if (headers['user-agent'] !== undefined) return textResponse(200, 'healthy: Ringlet\n');
  const problem = 'Request must contain a valid AWS access key ID';
  const error = new DynamoError('MissingAuthenticationTokenException', problem);
  return errorResponse(error, CONTENT_TYPE);
}

function rejectionReason({ method, url, headers }: IncomingMessage): string | null {
  if (method !== 'POST') {
    return `DynamoDB operations require a POST request, but this request is ${method} ${url!.slice(0, SHOWN_LENGTH_MAX)}.`;
  }
  // Web pages must not be able to access a visitor's tables. Browsers always send `Origin` with a
  // POST, even after DNS rebinding.
  if (headers.origin !== undefined) {
    return 'Requests from web pages (with an Origin header) are rejected. Send the request from server-side code.';
  }
  if (acceptedType(headers) !== null) return null;
  const given = headers['content-type'];
  const found = given === undefined ? 'is missing' : `is ${given.slice(0, SHOWN_LENGTH_MAX)}`;
  return `The Content-Type header must be ${CONTENT_TYPE}, but it ${found}.`;
}

function textResponse(status: number, text: string): ApiResponse {
  return { status, type: 'text/plain', text };
}
