/**
 * A client in another thread of the application. It receives the ring through the port that
 * `cluster.client()` gave, and then talks to the threads with the nodes directly.
 */
import { MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { show } from '../../lib/base/check.ts';
import { inspect } from '../../lib/base/console.ts';
import { Prng } from '../../lib/base/prng.ts';
import { Bucket, type BucketEnvironment } from '../../lib/bucket/bucket.ts';
import { type BucketsOptions, listNames } from '../../lib/bucket/names.ts';
import type { BucketOptions } from '../../lib/bucket/options.ts';
import { Session } from '../../lib/client/session.ts';
import { WriteQueue } from '../../lib/client/write-queue.ts';
import { RingletError } from '../../lib/errors.ts';
import { MapAccess } from '../../lib/map/map-access.ts';
import type { MapEnvironment } from '../../lib/map/map-environment.ts';
import {
  clearTimeout,
  hostTime,
  setImmediate,
  setTimeout,
  timersKeepRunning,
} from '../system/host-time.ts';
import { ClientEndpoint } from './client-endpoint.ts';
import { RemoteItems } from './remote-items.ts';
import type { LatencyReport } from './request-latencies.ts';
import type { ClientNotice } from './thread-messages.ts';

/** Ports that a client was already connected with. Each port serves one client. */
const usedPorts = new WeakSet<MessagePort>();

/** A full client of a cluster that runs in another thread of this process. */
export class RemoteClient extends MapAccess {
  private readonly port: MessagePort;
  private readonly endpoint: ClientEndpoint;
  private readonly environment: BucketEnvironment;
  private readonly items: RemoteItems;
  protected readonly mapEnvironment: MapEnvironment;
  private isClosed = false;

  /**
   * Connects through a port of `cluster.client()`, which may have been transferred to this thread.
   *
   * @param timeoutMs How long to wait for the cluster. @default 20000
   * @throws {RingletError} RINGLET_OPTION_INVALID if it is no port or was used before,
   * RINGLET_TIMEOUT if it is silent, RINGLET_CLOSED if the cluster is closed
   */
  static connect(port: MessagePort, timeoutMs = 20_000): Promise<RemoteClient> {
    return new Promise((resolve, reject) => {
      if (!(port instanceof MessagePort) || usedPorts.has(port)) {
        const got = port instanceof MessagePort ? 'one that was used before' : show(port);
        const problem = `port: got ${got}, expected what \`cluster.client()\` gave`;
        reject(new RingletError('RINGLET_OPTION_INVALID', problem));
        return;
      }
      usedPorts.add(port);
      const end = () => {
        clearTimeout(timer);
        port.off('close', onClose);
        port.off('message', onMessage);
      };
      const fail = (error: RingletError) => {
        end();
        port.close();
        reject(error);
      };
      const onClose = () =>
        fail(new RingletError('RINGLET_CLOSED', 'connect: the cluster is closed'));
      const onMessage = (notice: ClientNotice) => {
        port.off('message', onMessage);
        if (notice.type !== 'open') return onClose();
        const client = new RemoteClient(port, notice);
        // If the cluster has closed since then, its notice came right after this one.
        setImmediate(() => {
          if (client.isClosed) return onClose();
          end();
          resolve(client);
        });
      };
      const onSilence = () => {
        const problem = 'connect: nothing came through the port';
        fail(new RingletError('RINGLET_TIMEOUT', problem, { definite: true }));
      };
      const timer = setTimeout(onSilence, timeoutMs);
      port.on('close', onClose);
      port.on('message', onMessage);
    });
  }

  private constructor(port: MessagePort, notice: Extract<ClientNotice, { type: 'open' }>) {
    super();
    const { config, ring } = notice;
    this.port = port;
    this.endpoint = new ClientEndpoint({ ...notice, onUnknownNode: () => this.readNotices() });
    for (const link of notice.links) this.attachThread(link.threadIndex, link.port);
    this.environment = {
      client: this.endpoint.client,
      ring,
      limits: config.limits,
      replication: config.replication,
      requestTimeoutMs: config.requestTimeoutMs,
      time: hostTime,
      queue: new WriteQueue(hostTime, config.limits.clientHeldBytesMax),
      random: new Prng(notice.randomSeed).split('bucket'),
    };
    this.items = new RemoteItems({
      port,
      client: this.endpoint.client,
      limits: config.limits,
      unfinishedKeys: notice.unfinishedKeys,
    });
    this.mapEnvironment = {
      ...this.environment,
      client: this.endpoint.client,
      items: this.items,
    };
    port.on('message', (message: ClientNotice) => this.onNotice(message));
    port.once('close', () => this.close());
    letEnd(port);
  }

  /** As `cluster.bucket`. */
  bucket<T = Uint8Array>(name: string, options: BucketOptions<T> = {}): Bucket<T> {
    return new Bucket<T>(name, options, this.environment);
  }

  /** As `cluster.maps`. */
  maps(options: BucketsOptions = {}): Promise<string[]> {
    const memberCount = this.endpoint.client.ring.members.length;
    return listNames('maps', { ...this.environment, memberCount }, options);
  }

  /** As `cluster.session`: with its token a session goes on in another thread. */
  session(token?: string): Session {
    return Session.from(token, this.environment);
  }

  /** As `cluster.latencies`, of this client's requests. */
  latencies(): LatencyReport {
    return this.endpoint.latencies.report();
  }

  /** Ends requests under way and disconnects. The cluster runs on. */
  close(): void {
    this.isClosed = true;
    this.endpoint.close();
    this.items.close();
    this.port.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [inspect](): string {
    return `RemoteClient(${this.isClosed ? 'closed' : 'open'})`;
  }

  private attachThread(threadIndex: number, port: MessagePort): void {
    this.endpoint.attachThread(threadIndex, port);
    letEnd(port);
  }

  /**
   * Reads notices that have arrived and not been handled. A reply may name a node that was just
   * added, and the host's notice about it may still be waiting.
   */
  private readNotices(): void {
    for (;;) {
      const received = receiveMessageOnPort(this.port);
      if (received === undefined) return;
      this.onNotice(received.message as ClientNotice);
    }
  }

  private onNotice(notice: ClientNotice): void {
    switch (notice.type) {
      case 'attach':
        return this.attachThread(notice.threadIndex, notice.port);
      case 'open':
      case 'close':
        return this.close();
      case 'detach':
      case 'node':
      case 'ring':
      case 'member':
        return this.endpoint.onNotice(notice);
      default:
        return this.items.receive(notice);
    }
  }
}

/** An idle client lets its thread end. While there are requests, their timers keep it running. */
function letEnd(port: MessagePort): void {
  if (timersKeepRunning) port.unref();
}
