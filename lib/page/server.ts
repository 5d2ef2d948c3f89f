/**
 * Serves the page of a running cluster to browsers on this machine.
 *
 * | request | answer |
 * | --- | --- |
 * | `GET /`, and the files that it names | the page |
 * | `GET /view` | a stream of views (server-sent events) |
 * | `POST /calls/act` | does what the body says, such as `{"argument":{"type":"kill","nodes":["b"]}}` |
 * | `POST /calls/…` | the other calls of `calls.ts` |
 *
 * A body may also have the `code` that does the same. The journal tells it to all pages.
 *
 * Who may use it is in `local-pages.ts`. Further invariants:
 * 1. Nothing is changed by GET.
 * 2. The cluster is asked for nothing while no page is open.
 */

import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { hostTime } from '../../workers/system/host-time.ts';
import { messageOf } from '../core/errors.ts';
import type { ThreadStats } from '../index.ts';
import type { QueueSource } from '../jobs/find-queues.ts';
import type { MapSource } from '../serve/redis/keyspace.ts';
import { type CallName, type Calls, type CallTarget, createCalls } from './calls.ts';
import { ClusterWatch, type WatchedCluster } from './cluster-watch.ts';
import type { FaultyServer } from './faults/fault-calls.ts';
import { pageFiles } from './files.ts';
import { openServedStores } from './items/served-stores.ts';
import { createJobCalls } from './jobs/job-calls.ts';
import { Journal } from './journal.ts';
import { Load } from './load.ts';
import { LocalPages, Refusal, refuseOtherMethods } from './local-pages.ts';

/** Time between two views. Large clusters, whose views take longer to read, are read less often. */
const [VIEW_MS_MIN, VIEW_MS_MAX] = [400, 1000];
const READING_SHARE_MAX = 1 / 40;
/** Pages that are open at the same time. Each takes a connection and a share of the work. */
const PAGE_COUNT_MAX = 32;
/** The greatest value of a key, as JSON. */
const BODY_BYTES_MAX = 2 ** 24;
const CALLS = '/calls/';
const JSON_TYPE = /^application\/json *(?:;|$)/i;

/** The parts of a cluster that the page uses. */
type PageCluster = WatchedCluster<ThreadStats> & CallTarget & MapSource & QueueSource;

interface PageServerOptions {
  /** @default 0, which takes a free one */
  readonly port?: number;
  /** The server of the cluster, if it has one. @default null */
  readonly server?: FaultyServer | null;
}

export class PageServer {
  private readonly cluster: WatchedCluster<ThreadStats>;
  private readonly calls: Calls;
  private readonly load: Load;
  private readonly local: LocalPages;
  private readonly journal: Journal;
  private readonly isServed: boolean;
  private readonly pages = new Set<ServerResponse>();
  /** `null` while no page is open. */
  private sending: Promise<void> | null = null;

  /**
   * Serves the page on the loopback interface.
   *
   * @throws what `listen` of Node.js reports, such as EADDRINUSE
   * @example await using page = await PageServer.open(cluster);
   */
  static async open(
    cluster: PageCluster,
    { port = 0, server = null }: PageServerOptions = {},
  ): Promise<PageServer> {
    const opened = Promise.withResolvers<PageServer>();
    const answer = async (request: IncomingMessage, response: ServerResponse) =>
      (await opened.promise).answer(request, response);
    const local = await LocalPages.open({ port, files: pageFiles, answer });
    opened.resolve(new PageServer(cluster, local, server));
    return opened.promise;
  }

  private constructor(cluster: PageCluster, local: LocalPages, server: FaultyServer | null) {
    this.cluster = cluster;
    this.load = new Load(cluster);
    const { load } = this;
    const jobs = createJobCalls(cluster);
    this.calls = createCalls(cluster, hostTime, {
      served: openServedStores(cluster),
      load,
      jobs,
      server,
    });
    this.isServed = server !== null;
    this.local = local;
    this.journal = new Journal(cluster.events, hostTime);
  }

  /** Such as `http://127.0.0.1:40123/`. */
  get url(): string {
    return this.local.url;
  }

  /** Ends all connections. The cluster stays open. */
  close(): Promise<void> {
    this.load.switch(false);
    this.journal.close();
    return this.local.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = '' } = request;
    const call = url.startsWith(CALLS) ? url.slice(CALLS.length) : '';
    if (url === '/view') {
      refuseOtherMethods(request, 'GET');
      this.addPage(response);
      return;
    }
    if (!Object.hasOwn(this.calls, call)) throw new Refusal(404, `Not found: ${url}`);
    refuseOtherMethods(request, 'POST');
    const run = this.calls[call as CallName] as (argument: unknown) => Promise<unknown>;
    const { argument, code } = Object(await readJson(request)) as Record<string, unknown>;
    const result = await (typeof code === 'string'
      ? this.journal.note(code, () => run(argument))
      : run(argument));
    const body = JSON.stringify({ result });
    response.writeHead(200, { 'content-type': 'application/json' }).end(`${body}\n`);
  }

  private addPage(response: ServerResponse): void {
    if (this.pages.size === PAGE_COUNT_MAX) {
      throw new Refusal(
        503,
        `The web UI already has the maximum of ${PAGE_COUNT_MAX} connected browsers. Close one and reload.`,
      );
    }
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.flushHeaders();
    this.pages.add(response);
    this.load.pause(false);
    this.journal.repeat();
    response.on('close', () => {
      this.pages.delete(response);
      if (this.pages.size > 0) return;
      // The page may only be loaded again.
      this.load.pause(true);
      void this.calls.stopFollowing(null);
    });
    this.sending ??= this.sendViews().finally(() => {
      this.sending = null;
    });
  }

  /** Sends views until no page is open any more. */
  private async sendViews(): Promise<void> {
    const watch = new ClusterWatch(this.cluster, this.journal, hostTime);
    const { isServed } = this;
    try {
      while (this.pages.size > 0) {
        const beganMs = hostTime.nowMs;
        const view = { ...(await watch.read()), hasLoad: this.load.isOn, isServed };
        const event = `data: ${JSON.stringify(view)}\n\n`;
        const readingMs = hostTime.nowMs - beganMs;
        // A page that is behind misses views, so nothing piles up for it here.
        for (const page of this.pages) {
          if (page.writableNeedDrain) this.journal.repeat();
          else page.write(event);
        }
        const pauseMs = Math.max(VIEW_MS_MIN, readingMs / READING_SHARE_MAX);
        await hostTime.sleep(Math.min(pauseMs, VIEW_MS_MAX), true);
      }
    } catch {
      // The cluster is closed, or a thread of it has just ended. Pages connect again by themselves.
      for (const page of this.pages) page.end();
    }
  }
}

/** @throws {Refusal} */
async function readJson(request: IncomingMessage): Promise<unknown> {
  if (!JSON_TYPE.test(request.headers['content-type'] ?? '')) {
    throw new Refusal(415, 'The Content-Type header must be application/json.');
  }
  const chunks: Buffer[] = [];
  let size = 0;
  request.on('data', (chunk: Buffer) => {
    size += chunk.length;
    if (size <= BODY_BYTES_MAX) chunks.push(chunk);
  });
  await once(request, 'end');
  if (size > BODY_BYTES_MAX) {
    throw new Refusal(413, `The request body exceeds the limit of ${BODY_BYTES_MAX} bytes.`);
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch (error) {
    throw new Refusal(400, `The request body is not valid JSON: ${messageOf(error)}`);
  }
}
