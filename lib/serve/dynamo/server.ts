/**
 * DynamoDB's HTTP API over a cluster.
 *
 * | | the way of a request |
 * | --- | --- |
 * | `fast-path-connection.ts` | reads it, if it is as SDKs send them; nearly all are |
 * | this file | answers all others, which `node:http` has read, and the rest of their connection |
 * | `request-handler.ts` | gets it from either: it reads the JSON, and turns what comes back into an answer |
 * | `service.ts` | finds the operation, and checks the request |
 * | `operations/` | carries it out |
 * | `tables/table-items.ts` | reads and writes the items, in maps of the cluster |
 */
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type FaultDraws, noFaults } from '../faults.ts';
import { authorityOf, closeServer, listenLocally } from '../loopback.ts';
import { MemoryBudget } from '../memory-budget.ts';
import { DYNAMO_PORT } from '../ports.ts';
import { DynamoError } from './errors.ts';
import { FastPathConnection } from './fast-path-connection.ts';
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

/** Reasons are read by people, who need no more of a header than this. */
const SHOWN_LENGTH_MAX = 100;

/** An `import` would also load what `node:http` has for clients, which takes longer than all else here. */
const { createServer } = process.getBuiltinModule('node:http');

/** SDKs keep connections open. If the server closed an idle one first, their next request could fail. */
const KEEP_ALIVE_MS = 65_000;

export interface DynamoServerOptions {
  /** 0 takes a free one. @default 8000 */
  readonly port?: number;
  /** The address to listen on. @default the loopback interface */
  readonly host?: string | undefined;
  /**
   * Bytes of all requests that are under way, and of their answers. What exceeds it is refused, and requests
   * that may read more than there is room for wait for others.
   *
   * @default 268435456
   */
  readonly memoryBytesMax?: number | undefined;
  /**
   * An idle connection ends after this time, and one whose client takes nothing of an answer.
   *
   * @default 65000
   */
  readonly keepAliveMs?: number;
  /** The faults that requests meet. Without them none fails on command. */
  readonly faults?: FaultDraws;
  /** Without it all is allowed that the service has. */
  readonly check?: RequestCheck | undefined;
  /** Names the tables of a request by the address that it would have gone to: see {@link TableNamespaces}. */
  readonly spaceOf?: ((address: string) => string) | undefined;
  /** Answers requests whose path begins with `/ringlet/`. Without it they are unknown. */
  readonly control?: RequestListener;
}

/**
 * Serves a cluster as DynamoDB. Any credentials and any region will do.
 *
 * @example
 * const server = await DynamoServer.open(cluster, { port: 0 });
 * const client = new DynamoDBClient({ endpoint: server.url, region: 'local', credentials });
 */
export class DynamoServer {
  readonly url: string;
  private readonly servers: readonly Server[];
  private readonly sockets: ReadonlySet<Socket>;
  private readonly namespaces: TableNamespaces;

  /** @throws what `listen` of Node.js reports, such as EADDRINUSE */
  static async open(
    cluster: DynamoCluster,
    {
      port = DYNAMO_PORT,
      host,
      memoryBytesMax,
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
    const sockets = new Set<Socket>();
    const create = () => {
      const server = createServer({ keepAliveTimeout: keepAliveMs }, (request, response) => {
        const isControl = control !== undefined && request.url!.startsWith('/ringlet/');
        if (isControl) control(request, response);
        else void respond(request, response);
      });
      server.timeout = keepAliveMs;
      // A client may end its side before it has the answer. Without this it gets none, although a write
      // takes place.
      Object.assign(server, { httpAllowHalfOpen: true });
      const [takeOver] = server.listeners('connection');
      server.removeAllListeners('connection').on('connection', (socket: Socket) => {
        sockets.add(socket);
        socket.on('close', () => sockets.delete(socket));
        new FastPathConnection(socket, {
          memory,
          keepAliveMs,
          handle: (request, client) => handleRequest(namespaces, memory, request, client),
          takeOver: () => takeOver!.call(server, socket),
        });
      });
      return server;
    };
    try {
      return new DynamoServer(await listenLocally(create, { port, host }), sockets, namespaces);
    } catch (error) {
      namespaces.close();
      throw error;
    }
  }

  private constructor(
    servers: readonly [Server, ...Server[]],
    sockets: ReadonlySet<Socket>,
    namespaces: TableNamespaces,
  ) {
    this.servers = servers;
    this.sockets = sockets;
    this.namespaces = namespaces;
    this.url = `http://${authorityOf(servers[0])}`;
  }

  /** Empties all tables. */
  clear(): Promise<void> {
    return this.namespaces.clear();
  }

  /** Ends all connections at once, idle or not. The cluster stays open. */
  async close(): Promise<void> {
    const closed = this.servers.map(closeServer);
    for (const socket of this.sockets) socket.destroy();
    this.namespaces.close();
    await Promise.all(closed);
  }
}

/**
 * Returns what answers the requests that `node:http` has read.
 *
 * Invariant: the requests of a connection take place one after the other, also if they came in one packet.
 * So the second write to an item is the one that stays.
 */
function createResponder(namespaces: TableNamespaces, memory: MemoryBudget) {
  const bodies = new RequestBodies(memory);
  /** For each connection the end of its last request. */
  const lastResponseClosed = new WeakMap<Socket, Promise<unknown>>();
  return async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { headers, socket } = request;
    const other = nonApiResponse(request);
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
      // The response of a client that has gone tells nobody any more that it is closed.
      if (socket.destroyed) memory.change(-bytes);
      else response.once('close', () => memory.change(-bytes));
    },
  };
}

/** With a text Node.js writes head and body at once, which costs a third less than one after the other. */
function send(response: ServerResponse, apiResponse: ApiResponse): void {
  response.writeHead(apiResponse.status, headersOf(apiResponse));
  response.end(apiResponse.text);
}

/**
 * Answers a request that asks whether the server is there, or that is refused.
 *
 * @returns `null` if the request calls an operation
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
 * The service answers 200, which health checks of containers and load balancers expect. DynamoDB Local answers
 * 400, and @shelf/jest-dynamodb waits until it does. Unlike health checks, it does not say who it is.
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
  // Web pages must not reach the tables of whoever looks at them. Browsers always send an `Origin`
  // with such requests, also if the page's own name leads to this server.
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
