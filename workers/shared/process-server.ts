/**
 * The host's server for client processes. It listens as soon as the data directory is locked, so
 * that clients can find it, and completes their handshakes once the nodes are up. It also tells
 * each client its rank in the failover order, and drains their requests on shutdown.
 */
import type { Socket } from 'node:net';
import { RECENT_COUNT_MAX } from '../../lib/cluster/events.ts';
import { preciseWallMsOf } from '../../lib/core/base/time.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { EarlierEvent, HostEvent } from '../../lib/core/runtime/host.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { hostClosedError } from '../host/host-state.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../system/host-time.ts';
import { isSameRelease, releaseName } from '../system/release.ts';
import { type CallMessage, CallPort } from '../transport/call-port.ts';
import { checkValid } from '../transport/formats.ts';
import type { MessageLink } from '../transport/message-link.ts';
import { nonNegative } from '../transport/schemas.ts';
import { checkForwardedCall } from './call-validator.ts';
import { ClientCommits } from './client-commits.ts';
import { ClientObservers, type ObserverBudget } from './client-observers.ts';
import { createListener, type Listener } from './directory-listener.ts';
import {
  HOST_CHANNEL,
  type HostMethods,
  type HostNotification,
  type HostView,
  ITEMS_CHANNEL,
  NOTIFICATION_CHANNEL,
} from './host-messages.ts';
import { findPageUrl } from './page-urls.ts';
import { Relay } from './relay.ts';
import type { SequencerTracers } from './sequencer-tracers.ts';
import { handleStopRequest } from './stop-requests.ts';
import { Successors } from './successors.ts';
import { FRAME_BYTES_MAX, Wire } from './wire.ts';

/**
 * The maximum frame size before the handshake. The only valid frames at that point are the small
 * `join`, `stop` and `pageUrl` requests.
 */
const JOIN_BYTES_MAX = 4096;

/**
 * The timeout for draining requests on shutdown. Requests take milliseconds, so only a busy or
 * suspended client exceeds it.
 */
const DRAIN_MS_MAX = 1000;
const DRAIN_POLL_MS = 2;

/** The longest time for which the host keeps serving while its successor starts its threads. */
const PREPARE_MS_MAX = 1000;

/** The interval at which the server checks that its sockets still exist. */
const CHECK_MS = 500;

export class ProcessServer {
  private readonly paths: () => readonly string[];
  /** The socket listeners, by the real path of their directory. */
  private readonly listeners = new Map<string, Listener>();
  private isClosed = false;
  private timer: HostTimer | null = null;
  private readonly wires = new Set<Wire>();
  private readonly events: EarlierEvent[] = [];
  /** The notification channel of each client that has joined. */
  private readonly notificationLinks = new Map<Wire, MessageLink>();
  private readonly successors = new Successors<Wire>();
  private isLeaving = false;
  /** The successor that has not yet responded to `prepare`. */
  private preparing: Wire | undefined;
  private readonly observerBudget: ObserverBudget = { usedCount: 0 };
  /** It is set by the time that a client can join. */
  private tracers!: SequencerTracers;
  private started = Promise.withResolvers<ThreadHost>();
  private unsubscribe = () => {};

  /**
   * Starts a server that listens in every usable directory of the cluster, so that clients can
   * connect through any of them.
   *
   * @param paths Returns the directories that are currently usable.
   * @throws the error from the Node.js `listen`, if it fails in all directories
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
      listeners.set(
        path,
        createListener(path, (socket) => this.accept(socket)),
      );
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

  /** Completes the pending handshakes and accepts future ones. Call this when the nodes are up. */
  start(host: ThreadHost, tracers: SequencerTracers): void {
    this.tracers = tracers;
    const sendViews = () => this.broadcast({ type: 'view', view: viewOf(host) });
    this.unsubscribe = host.onRingNews(sendViews);
    host.history.onChanged = sendViews;
    this.started.resolve(host);
  }

  onEvent(event: HostEvent, host: ThreadHost): void {
    if (event.type !== 'fault') this.broadcast({ type: 'view', view: viewOf(host) });
    this.broadcast({ type: 'event', event });
    if (
      this.events.push({ type: 'earlier', atMs: preciseWallMsOf(hostTime), event }) >
      RECENT_COUNT_MAX
    )
      this.events.shift();
  }

  private broadcast(notification: HostNotification): void {
    for (const link of this.notificationLinks.values()) link.postMessage(notification);
  }

  /** The number of client processes that have joined. */
  get clientCount(): number {
    return this.notificationLinks.size;
  }

  private rankSuccessors(): void {
    // The clients' ranks in the failover order are frozen during shutdown. Otherwise each client
    // would move up to first place as the others disconnect.
    if (this.isLeaving) return;
    for (const [count, successor] of this.successors.ranked().entries()) {
      this.notificationLinks
        .get(successor)!
        .postMessage({ type: 'successor-rank', count } satisfies HostNotification);
    }
  }

  private accept(socket: Socket): void {
    const wire = new Wire(socket);
    wire.frameBytesMax = JOIN_BYTES_MAX;
    this.wires.add(wire);
    wire.unref();
    const items = wire.open(ITEMS_CHANNEL, 'batches');
    const notifications = wire.open(NOTIFICATION_CHANNEL, 'values');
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
    const notify = (notification: HostNotification) => notifications.postMessage(notification);
    const sendView = () => notify({ type: 'view', view: viewOf(host()) });
    const commits = new ClientCommits(host, sendView);
    const observers = new ClientObservers({
      host,
      notify,
      tracers: () => this.tracers,
      budget: this.observerBudget,
    });
    const calls = new CallPort<HostMethods, Record<never, never>>(port, {
      ...commits.methods,
      ...observers.methods,
      stop: async () => handleStopRequest(),
      pageUrl: async () => findPageUrl(this.paths()),
      join: async ({ version, mayHost, ageMs }) => {
        checkVersion(version);
        const openedMs = hostTime.nowMs - (nonNegative(ageMs) ? ageMs : 0);
        const started = await this.started.promise;
        if (joined !== null) throw new Error('The client process has already joined');
        // The client may have disconnected during the wait, and then nothing would ever clean up
        // its registration.
        if (!this.wires.has(wire)) throw new Error('The client process has disconnected');
        joined = started;
        wire.frameBytesMax = FRAME_BYTES_MAX;
        this.notificationLinks.set(wire, notifications);
        if (mayHost) this.successors.add(wire, openedMs);
        this.rankSuccessors();
        notify({ type: 'earlier', events: this.events });
        sendView();
        started.serveClient(new Relay(wire, items), observers.runInTrace);
      },
      prepared: async () => {
        if (this.preparing === wire) this.preparing = undefined;
      },
      addRequests: async (requests) => {
        for (const request of requests) {
          checkValid(typeof request.key === 'string', 'request');
          host().history.add(request);
        }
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
      backUp: ({ id, name, isLastAttempt }, signal) =>
        host().backUp(name, {
          isLastAttempt,
          signal: signal ?? undefined,
          onProgress: (progress) => notify({ type: 'backup', id, progress }),
        }),
    });
    port.on('message', (message: CallMessage) => calls.receive(message));
    items.on('message', () => {
      if (joined === null) wire.close();
    });
    void wire.closed.then(() => {
      calls.close();
      commits.end();
      observers.close();
      this.wires.delete(wire);
      this.notificationLinks.delete(wire);
      if (this.successors.delete(wire)) this.rankSuccessors();
    });
  }

  /**
   * Keeps serving requests until the successor has started its threads, or until a timeout. A client
   * that joins from now on waits until {@link close}.
   *
   * @returns `true` if a client process is ready to take over
   */
  async prepareSuccessor(): Promise<boolean> {
    this.isLeaving = true;
    this.started = Promise.withResolvers();
    this.started.promise.catch(() => {});
    const [successor] = this.successors.ranked();
    if (successor === undefined) return false;
    this.preparing = successor;
    this.notificationLinks
      .get(successor)!
      .postMessage({ type: 'prepare' } satisfies HostNotification);
    await waitWhile(
      () => this.preparing !== undefined && this.wires.has(successor),
      PREPARE_MS_MAX,
    );
    return this.preparing === undefined;
  }

  /**
   * Announces the shutdown, and waits until the clients have received their pending responses and
   * disconnected, or until a timeout.
   */
  drain(): Promise<void> {
    this.broadcast({ type: 'leaving' });
    return waitWhile(() => this.notificationLinks.size > 0, DRAIN_MS_MAX);
  }

  /**
   * Removes the sockets, so that no new client can connect. Call this while the directory is
   * locked.
   */
  hide(): void {
    this.isClosed = true;
    if (this.timer !== null) clearTimeout(this.timer);
    for (const listener of this.listeners.values()) listener.hide();
  }

  /** Disconnects all clients, so that another process can take over. */
  close(): void {
    this.unsubscribe();
    this.started.reject(hostClosedError());
    for (const listener of this.listeners.values()) listener.close();
    for (const wire of this.wires) wire.close();
  }
}

async function waitWhile(isWaiting: () => boolean, timeoutMs: number): Promise<void> {
  const endMs = hostTime.nowMs + timeoutMs;
  while (isWaiting() && hostTime.nowMs < endMs) await hostTime.sleep(DRAIN_POLL_MS);
}

/**
 * Checks that a client runs the same release as the host. @throws {RingletError}
 * RINGLET_OTHER_RELEASE
 */
function checkVersion(version: string): void {
  if (isSameRelease(version)) return;
  const problem = `The host process of the shared cluster runs Ringlet ${releaseName}, but this process runs ${version}`;
  const advice = 'Use the same release of Ringlet in all processes that share the data directory.';
  throw new RingletError('RINGLET_OTHER_RELEASE', problem, { advice });
}

function viewOf(host: ThreadHost): HostView {
  const { nodes, founders, membership, isRingAtRest, areTransfersPaused, usedAddresses, layout } =
    host;
  const up = nodes.map(({ address }) => address).filter((address) => host.isUp(address));
  return {
    nodes,
    founders,
    membership,
    isRingAtRest,
    areTransfersPaused,
    up,
    usedAddresses,
    layout,
    isRecording: host.history.isRecording,
  };
}
