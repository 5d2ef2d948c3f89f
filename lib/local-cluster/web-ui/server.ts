/**
 * The HTTP server of the web UI for a running cluster.
 *
 * | Request | Response |
 * | --- | --- |
 * | `GET /` and its static files | The web UI |
 * | `GET /view` | A stream of cluster views (server-sent events) |
 * | `POST /calls/act` | Applies the action in the body, such as `{"argument":{"type":"kill","nodes":["b"]}}` |
 * | `POST /calls/…` | The other calls in `calls.ts` |
 *
 * The paths are relative to the web UI's URL. A request body may also contain the equivalent `code`, which the activity log shows to all
 * browsers. The underlying local HTTP server enforces access control.
 *
 * Invariants:
 *
 * 1. GET requests change nothing.
 * 2. The cluster is not polled, and its requests are not recorded, while no browser is connected.
 */

import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { registerPageUrl } from '../../../workers/shared/page-urls.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { hostOf, nodeNames } from '../../cluster/internal.ts';
import { jsonLimitError } from '../../core/base/json-limits.ts';
import { messageOf } from '../../core/errors.ts';
import type { Cluster } from '../../index.ts';
import { explainKey, recordRequests } from '../history/explain-key.ts';
import { ActivityLog } from './activity-log.ts';
import { type CallName, type Calls, createCalls, effectsOf } from './calls.ts';
import { ClusterWatch } from './cluster-watch.ts';
import type { FaultInjectingServer } from './faults/fault-calls.ts';
import { pageFiles } from './files.ts';
import { openServedStores } from './items/served-stores.ts';
import { createJobCalls } from './jobs/job-calls.ts';
import { LoadGenerator } from './load-generator.ts';
import { HttpError, LocalHttpServer, requireMethod } from './local-http-server.ts';
import { listZones } from './topology.ts';

/**
 * The bounds of the interval between views. The interval grows for large clusters, whose views take
 * longer to read.
 */
const [VIEW_MS_MIN, VIEW_MS_MAX] = [400, 1000];
/** Raises the upper bound for clusters of hundreds of nodes. */
const VIEW_MS_PER_NODE = 2;
const READING_FRACTION_MAX = 1 / 40;
/** The maximum number of connected browsers. Each costs a connection and some CPU time. */
const PAGE_COUNT_MAX = 32;
/** The maximum size of a request body, which must fit the largest value of a key as JSON. */
const BODY_BYTES_MAX = 2 ** 24;
const CALLS = '/calls/';
const JSON_TYPE = /^application\/json *(?:;|$)/i;

interface PageServerOptions {
  /** The TCP port. The default of 0 selects a free port. */
  readonly port?: number;
  /** The cluster's DynamoDB and Redis server, if it has one. */
  readonly server?: FaultInjectingServer | null;
  /** True to accept every user of the machine who has the URL. */
  readonly allowOtherUsers?: boolean;
}

export class PageServer {
  private readonly cluster: Cluster;
  private readonly calls: Calls;
  private readonly load: LoadGenerator;
  private readonly local: LocalHttpServer;
  private readonly activityLog: ActivityLog;
  private readonly isServed: boolean;
  private readonly registration: Disposable;
  private readonly pages = new Set<ServerResponse>();
  /** The loop that sends views, or `null` while no browser is connected. */
  private sending: Promise<void> | null = null;

  /**
   * Serves the web UI on the loopback interface.
   *
   * @throws {Error} The Node.js error, such as EADDRINUSE, if the port cannot be opened.
   * @example const page = await PageServer.open(cluster);
   */
  static async open(
    cluster: Cluster,
    { port = 0, server = null, allowOtherUsers = false }: PageServerOptions = {},
  ): Promise<PageServer> {
    const opened = Promise.withResolvers<PageServer>();
    const handle = async (request: IncomingMessage, response: ServerResponse) =>
      (await opened.promise).handle(request, response);
    const local = await LocalHttpServer.open({ port, files: pageFiles, handle, allowOtherUsers });
    opened.resolve(new PageServer(cluster, local, server));
    return opened.promise;
  }

  private constructor(
    cluster: Cluster,
    local: LocalHttpServer,
    server: FaultInjectingServer | null,
  ) {
    this.cluster = cluster;
    this.load = new LoadGenerator(cluster);
    const { load } = this;
    const jobs = createJobCalls(cluster);
    this.calls = createCalls(cluster, hostTime, {
      served: openServedStores(cluster),
      load,
      jobs,
      server,
      history: {
        explain: (key) => explainKey(cluster, key),
        nameOf: (node) => nodeNames(hostOf(cluster))(node),
      },
    });
    this.isServed = server !== null;
    this.local = local;
    this.registration = registerPageUrl(cluster.dataDir, local.url);
    this.activityLog = new ActivityLog(cluster.events, hostTime, () =>
      listZones(cluster.ring().members ?? []),
    );
  }

  /** The URL of the web UI, which contains its secret. */
  get url(): string {
    return this.local.url;
  }

  /** Stops the server and closes all connections. The cluster stays open. */
  close(): Promise<void> {
    this.registration[Symbol.dispose]();
    this.load.switch(false);
    this.activityLog.close();
    return this.local.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = '' } = request;
    const call = url.startsWith(CALLS) ? url.slice(CALLS.length) : '';
    if (url === '/view') {
      requireMethod(request, 'GET');
      this.addPage(response);
      return;
    }
    if (!Object.hasOwn(this.calls, call)) throw new HttpError(404, `Not found: ${url}`);
    requireMethod(request, 'POST');
    const run = this.calls[call as CallName] as (argument: unknown) => Promise<unknown>;
    const { argument, code } = Object(await readJson(request)) as Record<string, unknown>;
    const result = await (typeof code === 'string'
      ? this.activityLog.record(code, () => run(argument), effectsOf(call, argument))
      : run(argument));
    const body = JSON.stringify({ result });
    response.writeHead(200, { 'content-type': 'application/json' }).end(`${body}\n`);
  }

  private addPage(response: ServerResponse): void {
    if (this.pages.size === PAGE_COUNT_MAX) {
      throw new HttpError(
        503,
        `The web UI already has the maximum of ${PAGE_COUNT_MAX} connected browsers. Close one and reload.`,
      );
    }
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.flushHeaders();
    this.pages.add(response);
    this.load.pause(false);
    this.activityLog.markUnread();
    response.on('close', () => {
      this.pages.delete(response);
      if (this.pages.size > 0) return;
      // The load is paused rather than stopped, because the browser may just be reloading.
      this.load.pause(true);
      void this.calls.stopFollowing(null);
    });
    this.sending ??= this.sendViews().finally(() => {
      this.sending = null;
    });
  }

  /** Sends views to all connected browsers until the last one disconnects. */
  private async sendViews(): Promise<void> {
    const watch = new ClusterWatch(this.cluster, this.activityLog, hostTime);
    const { isServed } = this;
    const recording = await recordRequests(this.cluster);
    try {
      while (this.pages.size > 0) {
        const beganMs = hostTime.nowMs;
        const view = { ...(await watch.read()), hasLoad: this.load.isOn, isServed };
        const event = `data: ${JSON.stringify(view)}\n\n`;
        const readingMs = hostTime.nowMs - beganMs;
        // Backpressure: a slow browser skips views, so that they do not pile up in memory.
        for (const page of this.pages) {
          if (page.writableNeedDrain) this.activityLog.markUnread();
          else page.write(event);
        }
        const pauseMs = Math.max(VIEW_MS_MIN, readingMs / READING_FRACTION_MAX);
        const pauseMsMax = Math.max(VIEW_MS_MAX, VIEW_MS_PER_NODE * view.nodes.length);
        await hostTime.sleep(Math.min(pauseMs, pauseMsMax), true);
      }
    } catch {
      // The cluster was closed, or one of its threads has just exited. Browsers reconnect
      // automatically.
      for (const page of this.pages) page.end();
    }
    // This is not awaited, so that a browser that connects in the meantime starts a new loop.
    void recording[Symbol.asyncDispose]();
  }
}

/**
 * Reads and parses a JSON request body.
 *
 * @throws {HttpError} If the content type is wrong, or the body is too large or invalid.
 */
async function readJson(request: IncomingMessage): Promise<unknown> {
  if (!JSON_TYPE.test(request.headers['content-type'] ?? '')) {
    throw new HttpError(415, 'The Content-Type header must be application/json.');
  }
  const chunks: Buffer[] = [];
  let size = 0;
  request.on('data', (chunk: Buffer) => {
    size += chunk.length;
    if (size <= BODY_BYTES_MAX) chunks.push(chunk);
  });
  await once(request, 'end');
  if (size > BODY_BYTES_MAX) {
    throw new HttpError(413, `The request body exceeds the limit of ${BODY_BYTES_MAX} bytes.`);
  }
  const body = Buffer.concat(chunks);
  const exceeded = jsonLimitError('The request body', body);
  if (exceeded !== null) throw new HttpError(400, exceeded.message);
  try {
    return JSON.parse(body.toString());
  } catch (error) {
    throw new HttpError(400, `The request body is not valid JSON: ${messageOf(error)}`);
  }
}
