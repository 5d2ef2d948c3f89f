/**
 * Serves the clients of a cluster that are in other processes. It listens from the moment when the folder is locked, so
 * that they find it, and answers them when the nodes are up.
 */
import type { Cluster } from 'node:cluster';
import { createServer, type Server, type Socket } from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { bytesOfFrame } from '../../lib/core/protocol/frame.ts';
import type { HostEvent } from '../../lib/core/runtime/host.ts';
import { CORRUPT } from '../../lib/core/store/contract.ts';
import {
  findSocket,
  listenIn,
  probeSocketName,
  removeSocket,
  SOCKET_FILE,
} from '../directory/socket-path.ts';
import { hostClosedError } from '../host/host-state.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../system/host-time.ts';
import { readVersion } from '../system/version.ts';
import { type CallMessage, CallPort } from '../transport/call-port.ts';
import type { MessageLink } from '../transport/message-link.ts';
import { type ClientNotice, withPorts } from '../transport/thread-messages.ts';
import {
  CallValidator,
  checkClientFrame,
  checkForwardedCall,
  nonNegative,
} from './call-validator.ts';
import {
  FIRST_LINK_CHANNEL,
  HOST_CHANNEL,
  type HostMethods,
  type HostNotification,
  type HostView,
  ITEMS_CHANNEL,
  NOTIFICATION_CHANNEL,
} from './host-messages.ts';
import { Successors } from './successors.ts';
import { FRAME_BYTES_MAX, Wire } from './wire.ts';

/** The request to join is small, and a process has no other before it has joined. */
const JOIN_BYTES_MAX = 4096;

/** Requests take some milliseconds. Those of a process that is busy, or suspended, are given up. */
const DRAIN_MS_MAX = 1000;
const DRAIN_POLL_MS = 5;

/** How often to look whether others can still find the socket. */
const CHECK_MS = 500;

/** This module is loaded when a process first opens a shared folder. */
const OPENED_MS = hostTime.nowMs;

export class ProcessServer {
  private readonly paths: () => readonly string[];
  /** The key of a listener is the real path of its folder. */
  private readonly listeners = new Map<string, DirectoryListener>();
  private isClosed = false;
  private timer: HostTimer | null = null;
  private readonly wires = new Set<Wire>();
  /** Where those that have joined hear of the nodes. */
  private readonly news = new Map<Wire, MessageLink>();
  private readonly successors = new Successors<Wire>();
  private isLeaving = false;
  private started = Promise.withResolvers<ThreadHost>();
  private endNews = () => {};

  /**
   * @param paths The folders of the cluster that can be used now. Others find the nodes by any of them.
   * @throws what `listen` of Node.js reports, if that fails in all folders
   */
  static async listen(paths: () => readonly string[]): Promise<ProcessServer> {
    const own = new ProcessServer(paths);
    await own.listen();
    own.checkLater();
    return own;
  }

  private constructor(paths: () => readonly string[]) {
    this.paths = paths;
    this.started.promise.catch(() => {});
  }

  private async listen(): Promise<void> {
    const { listeners } = this;
    const paths = this.paths();
    for (const [path, listener] of listeners) {
      if (paths.includes(path)) continue;
      listener.close();
      listeners.delete(path);
    }
    for (const path of paths.filter((one) => !listeners.has(one))) {
      listeners.set(path, new DirectoryListener(path, (socket) => this.accept(socket)));
    }
    const outcomes = await Promise.allSettled([...listeners.values()].map((one) => one.listen()));
    const failures = outcomes.filter((outcome) => outcome.status === 'rejected');
    if (failures.length > 0 && failures.length === outcomes.length) throw failures[0]!.reason;
  }

  private checkLater(): void {
    if (this.isClosed) return;
    const again = () => this.checkLater();
    this.timer = setTimeout(() => void this.listen().then(again, again), CHECK_MS).unref();
  }

  /** Answers those that wait, and all that follow. */
  start(host: ThreadHost): void {
    this.endNews = host.onRingNews(() => this.broadcast({ type: 'view', view: viewOf(host) }));
    this.started.resolve(host);
  }

  onEvent(event: HostEvent, host: ThreadHost): void {
    this.broadcast({ type: 'view', view: viewOf(host) });
    this.broadcast({ type: 'event', event });
  }

  private broadcast(news: HostNotification): void {
    for (const link of this.news.values()) link.postMessage(news);
  }

  /** The processes that have joined. */
  get clientCount(): number {
    return this.news.size;
  }

  private rankSuccessors(): void {
    // Those that go now keep their places. Otherwise each one would be the first when it goes.
    if (this.isLeaving) return;
    for (const [count, successor] of this.successors.ranked().entries()) {
      this.news.get(successor)!.postMessage({ type: 'heirs', count } satisfies HostNotification);
    }
  }

  private accept(socket: Socket): void {
    const wire = new Wire(socket);
    wire.frameBytesMax = JOIN_BYTES_MAX;
    this.wires.add(wire);
    wire.unref();
    const items = wire.open(ITEMS_CHANNEL, 'plain');
    const news = wire.open(NOTIFICATION_CHANNEL, 'values');
    const port = wire.open(HOST_CHANNEL, 'values');
    let joined: ThreadHost | null = null;
    const host = (): ThreadHost => {
      if (joined !== null) return joined;
      throw new RingletError(
        'RINGLET_CLOSED',
        'The client process has not joined the shared cluster',
        { advice: 'Connect with `Cluster.open()` and `shared: true`.' },
      );
    };
    const calls = new CallPort<HostMethods, Record<never, never>>(port, {
      join: async ({ version, mayHost = true, ageMs, readsPacked }) => {
        checkVersion(version);
        const openedMs = hostTime.nowMs - (nonNegative(ageMs) ? ageMs! : 0);
        const started = await this.started.promise;
        if (joined !== null) throw new Error('The client process has already joined');
        // It may have ended meanwhile, and nobody would notice the end of its client.
        if (!this.wires.has(wire)) throw new Error('The client process has disconnected');
        joined = started;
        wire.frameBytesMax = FRAME_BYTES_MAX;
        wire.mayPack = readsPacked === true;
        this.news.set(wire, news);
        if (mayHost) this.successors.add(wire, openedMs);
        this.rankSuccessors();
        news.postMessage({ type: 'view', view: viewOf(started) } satisfies HostNotification);
        started.serveClient(new Relay(wire, items));
        return { takesBatches: true, readsPacked: true };
      },
      call: async ({ method, parameters }) => {
        checkForwardedCall(method, parameters, host());
        const run = host()[method] as (...given: readonly unknown[]) => Promise<unknown>;
        return run.apply(host(), parameters as unknown[]);
      },
      readRecord: async ({ address, partition, key }) => {
        const record = await host().readRecord(address, partition, key);
        const isDamaged = record === CORRUPT;
        return { record: isDamaged ? null : record, isDamaged };
      },
      backUp: (name, signal) =>
        host().backUp(name, {
          signal,
          onProgress: (progress) =>
            news.postMessage({ type: 'backup', progress } satisfies HostNotification),
        }),
    });
    port.on('message', (message: CallMessage) => calls.receive(message));
    void wire.closed.then(() => {
      calls.close();
      this.wires.delete(wire);
      this.news.delete(wire);
      if (this.successors.delete(wire)) this.rankSuccessors();
    });
  }

  /** Resolves when the clients have got the answers that they wait for. Whoever joins now waits for {@link close}. */
  async drain(requestTimeoutMs: number): Promise<void> {
    this.isLeaving = true;
    this.started = Promise.withResolvers();
    this.started.promise.catch(() => {});
    const { nowMs } = hostTime;
    // PM2 runs the processes of a server as such workers too.
    const { isWorker } = process.getBuiltinModule('node:cluster') as unknown as Cluster;
    const own = { nowMs, openedMs: OPENED_MS, requestTimeoutMs };
    this.broadcast({
      type: 'leaving',
      replacementMs: isWorker ? this.successors.replacementMs(own) : 0,
    });
    const endMs = nowMs + DRAIN_MS_MAX;
    while (this.news.size > 0 && hostTime.nowMs < endMs) await hostTime.sleep(DRAIN_POLL_MS);
  }

  /** Nobody new finds this from now on. Call it while the folder is locked. */
  hide(): void {
    this.isClosed = true;
    if (this.timer !== null) clearTimeout(this.timer);
    for (const listener of this.listeners.values()) listener.hide();
  }

  /** Lets go of all clients, so that another process can take over. */
  close(): void {
    this.endNews();
    this.started.reject(hostClosedError());
    for (const listener of this.listeners.values()) listener.close();
    for (const wire of this.wires) wire.close();
  }
}

/** @throws {RingletError} RINGLET_OTHER_RELEASE */
function checkVersion(version: string): void {
  const own = readVersion();
  if (version === own) return;
  const problem = `The host process of the shared cluster runs Ringlet ${own}, but this process runs ${version}`;
  const advice = 'Use the same release of Ringlet in all processes that share the data directory.';
  throw new RingletError('RINGLET_OTHER_RELEASE', problem, { advice });
}

function viewOf(host: ThreadHost): HostView {
  const { nodes, founders, membership, isRingAtRest, areTransfersPaused } = host;
  const up = nodes.map(({ address }) => address).filter((address) => host.isUp(address));
  return { nodes, founders, membership, isRingAtRest, areTransfersPaused, up };
}

/**
 * The port of a client that the host talks to. Ports to threads become channels of the client's socket.
 *
 * Invariant: a thread gets nothing from another process but requests of a client.
 */
class Relay implements MessageLink {
  private readonly wire: Wire;
  private readonly link: MessageLink;
  private lastChannel = FIRST_LINK_CHANNEL - 1;
  /** These come with the first notice. */
  private address!: ActorAddress;
  private validator!: CallValidator;

  constructor(wire: Wire, link: MessageLink) {
    this.wire = wire;
    this.link = link;
  }

  postMessage(message: ClientNotice<MessagePort>): void {
    if (message.type === 'open') {
      this.address = message.address;
      this.validator = new CallValidator(message.ring.partitionCount);
    } else if ('id' in message) this.validator.onSent(message);
    this.link.postMessage(withoutMemory(withPorts(message, (port) => this.relay(port))));
  }

  private relay(port: MessagePort): number {
    const channel = ++this.lastChannel;
    const link = this.wire.open(channel, 'bytes');
    port.on('message', (frame: Uint8Array | string) => link.postMessage(bytesOfFrame(frame)));
    link.on('message', (frame: Uint8Array) => {
      checkClientFrame(frame, this.address);
      port.postMessage(frame, [frame.buffer as ArrayBuffer]);
    });
    port.once('close', () => link.close());
    link.once('close', () => port.close());
    port.unref();
    return channel;
  }

  on(event: 'message', listener: (message: CallMessage) => void): void {
    this.link.on(event, (message: CallMessage) => {
      this.validator.check(message);
      listener(message);
    });
  }

  once(event: 'close', listener: () => void): void {
    this.link.once(event, listener);
  }

  close(): void {
    this.wire.close();
  }

  unref(): void {
    this.wire.unref();
  }
}

/** Another process has no part in the memory that threads share. */
function withoutMemory(notice: ClientNotice<number>): ClientNotice<number> {
  if (notice.type === 'open') return { ...notice, memory: null, unfinishedKeys: null };
  return notice.type === 'node' ? { ...notice, copies: null } : notice;
}

/** Clients have a limit of their own. This one is for those that say nothing. */
const CONNECTION_COUNT_MAX = 1024;

/** Listens for other processes in one folder of a cluster, and does so anew if somebody has deleted the socket. */
class DirectoryListener {
  private readonly directory: string;
  private readonly accept: (socket: Socket) => void;
  private server: Server | null = null;
  /** The inode of the socket; `null` on Windows, where it is no file. */
  private socketId: bigint | null = null;
  private isClosed = false;

  constructor(directory: string, accept: (socket: Socket) => void) {
    this.directory = directory;
    this.accept = accept;
  }

  /**
   * Begins to listen, unless others can find the socket. Somebody may have deleted it, or put an older
   * copy of the folder in its place.
   *
   * @throws what `listen` of Node.js reports
   */
  async listen(): Promise<void> {
    if (this.server !== null && (await this.isFound())) return;
    // The former one answers at the second name until that leads to the new one. A folder that was moved
    // away may also come back with its socket.
    const server = this.createServer();
    try {
      this.socketId = await listenIn(this.directory, server, () => !this.isClosed);
    } catch (error) {
      server.close();
      throw error;
    }
    this.server?.close();
    this.server = server;
    if (this.isClosed) server.close();
  }

  private async isFound(): Promise<boolean> {
    if (this.socketId === null || findSocket(this.directory) === this.socketId) return true;
    return (await probeSocketName(this.directory, SOCKET_FILE)) === 'accepted' || this.isClosed;
  }

  private createServer(): Server {
    const server = createServer();
    server.maxConnections = CONNECTION_COUNT_MAX;
    server.on('connection', this.accept);
    server.on('error', () => {});
    // The nodes keep the process running, and the program that has opened them.
    server.unref();
    return server;
  }

  /** Nobody new finds the server from now on. Call this while the folder is locked. */
  hide(): void {
    this.isClosed = true;
    try {
      // If another process has taken the folder, the socket is its own.
      if ([null, this.socketId].includes(findSocket(this.directory))) removeSocket(this.directory);
    } catch {
      // The disk has failed. A socket at which nobody listens does no harm.
    }
  }

  close(): void {
    this.isClosed = true;
    this.server?.close();
  }
}
