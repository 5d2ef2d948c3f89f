/**
 * A client process's connection to the host process of a shared data directory. It acts as a proxy
 * for the host: it forwards asynchronous calls, and serves synchronous ones from the state that
 * the host pushes.
 */

import path from 'node:path';
import type { LoggedRequest } from '../../lib/client/logged-request.ts';
import { RequestLog } from '../../lib/client/request-log.ts';
import { CommitQueue } from '../../lib/cluster/ring/ring-commit.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { isBytes } from '../../lib/core/base/bytes.ts';
import { readOptions } from '../../lib/core/base/check.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import type { NodeConfig } from '../../lib/core/config/node-options.ts';
import { abortError, isRingletError, RingletError } from '../../lib/core/errors.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import { encodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import type { EarlierEvent } from '../../lib/core/runtime/host.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { LOG_OPTIONS } from '../host/host-history.ts';
import { findFreeAddresses } from '../host/host-ring.ts';
import type { HostHandle } from '../host/open-host.ts';
import { disksWith } from '../storage/directory/directory-layout.ts';
import { checkName } from '../storage/directory/directory-names.ts';
import { connectIn } from '../storage/directory/socket-path.ts';
import { findVirtualDirectory } from '../storage/directory/virtual-directory.ts';
import type { BackupProgress } from '../storage/store/store-files.ts';
import { hostTime } from '../system/host-time.ts';
import { randomNumber } from '../system/random.ts';
import { releaseName } from '../system/release.ts';
import { type CallMessage, CallPort } from '../transport/call-port.ts';
import type { MessageLink } from '../transport/message-link.ts';
import type { AbandonReason, CallWait } from '../transport/pending-calls.ts';
import { type ClientNotice, type OpenNotice, withPorts } from '../transport/thread-messages.ts';
import type { ForwardedMethod } from './call-validator.ts';
import {
  HOST_CHANNEL,
  type HostMethods,
  type HostNotification,
  type HostView,
  ITEMS_CHANNEL,
  NOTIFICATION_CHANNEL,
  type StopResponse,
} from './host-messages.ts';
import { RemoteObservers } from './remote-observers.ts';
import type { CurrentHost } from './shared-host.ts';
import { Wire } from './wire.ts';

/**
 * The timeout of a backup call, which is effectively unlimited. The call ends when the backup
 * finishes or the host exits.
 */
const BACKUP_MS_MAX = 7 * 86_400_000;

/** A notice from the host, or a batch of messages for map items. */
type HostMessage = ClientNotice | Uint8Array;

interface JoinOptions {
  /** Whether this process may become the host after a failover. */
  readonly mayHost?: boolean;
  /** How long this process has had the directory open. */
  readonly ageMs?: number;
  readonly signal?: AbortSignal | null;
}

export class ProcessClient implements CurrentHost {
  /**
   * Resolves when the connection has closed, for example because the host closed the cluster or
   * exited.
   */
  readonly closed: Promise<void>;
  readonly items: MessageLink;
  private readonly wire: Wire;
  private readonly calls: CallPort<Record<never, never>, HostMethods>;
  /** The default timeout and abort signal for calls to the host. */
  private readonly wait: Pick<CallWait, 'timeoutMs' | 'signal'>;
  /** The following fields are set by the time {@link join} returns. */
  open!: OpenNotice;
  nodes!: HostView['nodes'];
  founders!: HostView['founders'];
  membership!: HostView['membership'];
  isRingAtRest!: boolean;
  areTransfersPaused!: boolean;
  private up!: HostView['up'];
  private usedAddresses!: HostView['usedAddresses'];
  private layout!: HostView['layout'];
  private isRecording = false;
  earlierEvents: readonly EarlierEvent[] = [];
  /** The requests that have finished in the current task, which share one call. */
  private readonly finished: LoggedRequest[] = [];
  private readonly log = new RequestLog(hostTime, LOG_OPTIONS, (request) => {
    if (this.finished.push(request) > 1) return;
    queueMicrotask(() => this.call('addRequests', this.finished.splice(0)).catch(() => {}));
  });
  /** The host allows each connection one commit at a time. */
  private readonly commits = new CommitQueue();
  readonly observers = new RemoteObservers({
    readClock: () => this.call('readClock', null),
    observeNetwork: (request) => this.call('observeNetwork', request),
    traceSequencer: (request) => this.call('traceSequencer', request),
    recordRequests: (id) => this.call('recordRequests', id),
    unobserve: (id) => this.call('unobserve', id),
  });
  /** The notices after `open`, which are buffered until {@link listen} is called. */
  private waiting: HostMessage[] = [];
  private takeNotice: ((notice: HostMessage) => void) | null = null;
  /** The number of processes that precede this one in the failover order. */
  successorRank = 0;
  onNotification: (notification: HostNotification) => void = () => {};
  /** The progress listeners of the backups in flight, by the ID of their call. */
  private readonly backupListeners = new Map<number, (progress: BackupProgress) => void>();
  private backupCount = 0;
  private readonly ringListeners = new Set<() => void>();

  /**
   * Connects to the host process, and resolves once its nodes are up.
   *
   * @param timeoutMs The timeout for each call, and for the nodes to start.
   * @returns `null` if the directory has no host, or if the host exited during the handshake
   * @throws {RingletError} RINGLET_OTHER_RELEASE, RINGLET_OVERLOADED, RINGLET_TIMEOUT,
   * RINGLET_ABORTED
   */
  static async join(
    directory: string,
    timeoutMs: number,
    { mayHost = true, ageMs = 0, signal = null }: JoinOptions = {},
  ): Promise<ProcessClient | null> {
    const client = await ProcessClient.connect(directory, timeoutMs);
    if (client === null) return null;
    try {
      await client.call('join', { version: releaseName, mayHost, ageMs }, { timeoutMs, signal });
      // The send buffer must hold a burst of writes until the host reads it. The limit is doubled,
      // because abandoned requests may still be in the buffer. A small memory budget does not
      // lower it, because the buffer also holds keys, and an overflow closes the connection.
      const { clientHeldBytesMax } = client.open.config.limits;
      client.wire.waitingBytesMax =
        2 * Math.max(clientHeldBytesMax, defaultLimits.clientHeldBytesMax);
      return client;
    } catch (error) {
      client.close();
      if (error instanceof RingletError && error.code === 'RINGLET_CLOSED') return null;
      throw error;
    }
  }

  /**
   * Connects without the handshake, after which only {@link stop} may be called.
   *
   * @returns `null` if the directory has no host
   */
  static async connect(directory: string, timeoutMs: number): Promise<ProcessClient | null> {
    const socket = await (findVirtualDirectory(directory)?.connect() ?? connectIn(directory));
    return socket && new ProcessClient(new Wire(socket), timeoutMs);
  }

  private constructor(wire: Wire, timeoutMs: number) {
    this.wire = wire;
    this.wait = { timeoutMs, signal: null };
    this.closed = wire.closed;
    this.items = wire.open(ITEMS_CHANNEL, 'batches');
    const port = wire.open(HOST_CHANNEL, 'values');
    this.calls = new CallPort(port, {});
    port.on('message', (message: CallMessage) => this.calls.receive(message));
    this.items.on('message', (sent: ClientNotice<number> | Uint8Array) => {
      const notice = isBytes(sent)
        ? sent
        : withPorts(sent, (channel) => wire.open(channel, 'bytes'));
      if (!isBytes(notice) && notice.type === 'open') this.open = notice;
      else if (this.takeNotice === null) this.waiting.push(notice);
      else this.takeNotice(notice);
    });
    wire.open(NOTIFICATION_CHANNEL, 'values').on('message', (notification: HostNotification) => {
      if (notification.type === 'view') Object.assign(this, notification.view);
      if (notification.type === 'earlier') this.earlierEvents = notification.events;
      if (notification.type === 'successor-rank') this.successorRank = notification.count;
      if (notification.type === 'observation') this.observers.receive(notification);
      if (notification.type === 'backup')
        this.backupListeners.get(notification.id)?.(notification.progress);
      if (notification.type === 'view' || notification.type === 'successor-rank') {
        for (const listener of [...this.ringListeners]) listener();
      }
      this.onNotification(notification);
    });
    void wire.closed.then(() => this.calls.close());
  }

  /**
   * Sets the callback for all notices after {@link open}, and passes it those that were buffered.
   */
  listen(take: (notice: HostMessage) => void): void {
    this.takeNotice = take;
    for (const notice of this.waiting.splice(0)) take(notice);
  }

  private call<Method extends keyof HostMethods>(
    method: Method,
    request: Parameters<HostMethods[Method]>[0],
    { timeoutMs, signal }: Pick<CallWait, 'timeoutMs' | 'signal'> = this.wait,
  ): Promise<Awaited<ReturnType<HostMethods[Method]>>> {
    const errorOf = (end: AbandonReason) => {
      if (end === 'aborted')
        return abortError(method === 'backUp' ? 'backup()' : 'Cluster.open()', signal!, false);
      return end === 'closed'
        ? new RingletError(
            'RINGLET_CLOSED',
            'The host process of the shared cluster exited before it responded',
            { advice: 'Retry when another process has taken over as the host.' },
          )
        : new RingletError(
            'RINGLET_TIMEOUT',
            `The host process of the shared cluster did not respond within ${timeoutMs} ms`,
            {
              advice:
                'Check that the host process is not suspended or overloaded, or raise `controlTimeoutMs`.',
            },
          );
    };
    return this.calls.call(method, request, { timeoutMs, signal, errorOf });
  }

  /** Lets a host that is about to shut down continue. */
  reportPrepared(): void {
    this.call('prepared', null).catch(() => {});
  }

  /** Asks the host process to exit. */
  stop(): Promise<StopResponse> {
    return this.call('stop', null);
  }

  /** Returns the URL of the web UI that the host process serves, or `null`. */
  pageUrl(): Promise<string | null> {
    return this.call('pageUrl', null);
  }

  close(): void {
    this.wire.close();
  }

  unref(): void {
    this.wire.unref();
  }

  // ------------------------------------------------- Host methods, as a proxy for the host process

  isUp(address: ActorAddress): boolean {
    return this.up.includes(address);
  }

  onRingNews(listener: () => void): () => void {
    this.ringListeners.add(listener);
    return () => this.ringListeners.delete(listener);
  }

  readonly killNode = this.forward('killNode');
  readonly restartNode = this.forward('restartNode');
  readonly wipeNode = this.forward('wipeNode');
  readonly corruptNode = this.forward('corruptNode');
  readonly pauseNode = this.forward('pauseNode');
  readonly resumeNode = this.forward('resumeNode');
  readonly skewClock = this.forward('skewClock');
  readonly reportRequestFaults = this.forward('reportRequestFaults');
  readonly slowDisk = this.forward('slowDisk');
  readonly diskDelayMs = this.forward('diskDelayMs');
  readonly applyNetwork = this.forward('applyNetwork');
  readonly networkCounters = this.forward('networkCounters');
  readonly networkFaults = this.forward('networkFaults');
  readonly stats = this.forward('stats');
  readonly diskReport = this.forward('diskReport');
  readonly checkFiles = this.forward('checkFiles');
  readonly listRecords = this.forward('listRecords');
  readonly readHint = this.forward('readHint');
  readonly readRequests = this.forward('readRequests');
  readonly ringReports = this.forward('ringReports');
  readonly sweepVoided = this.forward('sweepVoided');
  readonly lostStores = this.forward('lostStores');
  readonly pauseTransfers = this.forward('pauseTransfers');
  readonly controlTransfer = this.forward('controlTransfer');

  private forward<Method extends ForwardedMethod>(method: Method): HostHandle[Method] {
    const call = (...parameters: readonly unknown[]) => this.call('call', { method, parameters });
    return call as HostHandle[Method];
  }

  readonly readRecord: HostHandle['readRecord'] = async (address, partition, key) => {
    const { record, isDamaged } = await this.call('readRecord', { address, partition, key });
    return isDamaged ? CORRUPT : record;
  };

  readonly backUp: HostHandle['backUp'] = async (name, options) => {
    const given = readOptions('backup option', options, {
      signal: true,
      onProgress: true,
      isLastAttempt: true,
    });
    checkName(name);
    const aborter = new AbortController();
    const signal = AbortSignal.any([aborter.signal, ...(given.signal ? [given.signal] : [])]);
    const thrown: unknown[] = [];
    const id = this.backupCount++;
    this.backupListeners.set(id, (progress) => {
      try {
        given.onProgress?.(progress);
      } catch (error) {
        thrown.push(error);
        aborter.abort();
      }
    });
    this.checkHostWhile(() => this.backupListeners.has(id)).catch((error: unknown) => {
      if (!isRingletError(error, 'RINGLET_TIMEOUT')) return;
      thrown.push(error);
      aborter.abort();
    });
    try {
      // The path is made absolute below, because the host may have a different working directory.
      const wait = { signal, timeoutMs: BACKUP_MS_MAX };
      const request = { id, name: path.resolve(name), isLastAttempt: given.isLastAttempt ?? false };
      return await this.call('backUp', request, wait);
    } catch (error) {
      throw thrown.length > 0 ? thrown[0] : error;
    } finally {
      this.backupListeners.delete(id);
    }
  };

  /** Rejects if the host stops responding during a call that can take any time. */
  private async checkHostWhile(isRunning: () => boolean): Promise<void> {
    for (;;) {
      await hostTime.sleep(this.wait.timeoutMs / 4, true);
      if (!isRunning()) return;
      await this.diskDelayMs(0 as ActorAddress);
    }
  }

  createChangeId(): number {
    return 1 + randomNumber();
  }

  freeAddresses(count: number): ActorAddress[] {
    return findFreeAddresses(this.usedAddresses, this.membership, count);
  }

  disksWith(joining: readonly NodeConfig[]): ReadonlyMap<string, string> | null {
    return disksWith(this.layout, joining);
  }

  runCommit<Result>(commit: () => Promise<Result>): Promise<Result> {
    return this.commits.run(async () => {
      try {
        await this.call('beginCommit', null);
        return await commit();
      } finally {
        // The host also ends the commit when this process disconnects.
        await this.call('endCommit', null).catch(() => {});
      }
    });
  }

  readonly addNode: HostHandle['addNode'] = (member, folder) =>
    this.call('addNode', { member, folder: folder && path.resolve(folder) });

  readonly discardNode: HostHandle['discardNode'] = (address) => this.call('discardNode', address);

  async learnRing(state: MembershipState): Promise<void> {
    // A failure must not fail the commit. The change is durable, and the nodes also report it.
    await this.call('learnRing', encodeMembershipState(state)).catch(() => {});
  }

  recordRequests(): Promise<() => Promise<void>> {
    return this.observers.recordRequests();
  }

  /** The log for this process's client, or `null` while the host does not record requests. */
  get requestLog(): RequestLog | null {
    return this.isRecording ? this.log : null;
  }

  readonly observeNetwork: HostHandle['observeNetwork'] = (filter, listener) =>
    this.observers.observeNetwork(filter, listener);

  async openClientPort(): Promise<never> {
    const problem =
      'client(): opening a port for another thread is possible only in the host process of a shared cluster';
    const advice =
      'Make this call in the process that runs the nodes, which is normally the one that opened the data directory first.';
    throw new RingletError('RINGLET_ELSEWHERE', problem, { advice });
  }
}
