/**
 * The server side of remote map access. It lets a client in another thread or process read and
 * write items through the cluster's single sequencer. New values are computed on the client, where
 * the application's callback is.
 *
 * Invariant: an unresponsive client blocks other updates of a key at most until its own update's
 * deadline, and a disconnected client does not block them at all.
 */

import { setMaxListeners } from 'node:events';
import { SILENT_HOST, SILENT_HOST_ADVICE } from '../../lib/client/request-errors.ts';
import { isBytes, MalformedError } from '../../lib/core/base/bytes.ts';
import { callName } from '../../lib/core/base/check.ts';
import { runInWindow } from '../../lib/core/base/sliding-window.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { ItemLocation } from '../../lib/maps/contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../lib/maps/contract/format/transaction-limits.ts';
import type { ChangeSource } from '../../lib/maps/contract/store/change-source.ts';
import type { OwnItems } from '../../lib/maps/contract/store/item-access.ts';
import { hostTime } from '../system/host-time.ts';
import { CacheTracker } from './cache/cache-tracker.ts';
import { StampWriter } from './cache/stamp-file.ts';
import { CallPort, type Served } from './call-port.ts';
import { ClientSessions } from './client-sessions.ts';
import { checkValid } from './formats.ts';
import { countBusyClients } from './host-share.ts';
import { type Call, invoke, listCalls, type StoreCalls } from './item-calls.ts';
import { ItemLink, type ItemMessage } from './item-link.ts';
import {
  type CallName,
  type ClientMethods,
  type ItemRequest,
  optimisticOperations,
  type ServerMethods,
} from './item-messages.ts';
import { loadService } from './load-service.ts';
import type { MessageLink } from './message-link.ts';
import { type Connection, ReceivedRequest, withKnownEntries } from './received-request.ts';
import { RemoteDecisions } from './remote-decisions.ts';

/** Runs a request in the scope of one of its client's traces. */
export type RunInTrace = <Result>(trace: number, work: () => Result) => Result;

type ExtendedCalls = { readonly [Group in keyof StoreCalls]: Partial<StoreCalls[Group]> };

export class ItemServer implements Connection {
  private readonly runInTrace: RunInTrace;
  private readonly items: OwnItems;
  private readonly link: ItemLink;
  readonly calls: CallPort<ServerMethods, ClientMethods>;
  readonly decisions: RemoteDecisions;
  readonly sessions: ClientSessions;
  private readonly watches = new Map<number, ChangeSource>();
  private readonly ephemeralItems = new Map<string, ItemLocation>();
  /** The functions that release the client's last lease on the backfill of each map. */
  private readonly leaseReleases = new Map<string, () => void>();
  private stampFile: StampWriter | null = null;
  private cache: CacheTracker | null = null;
  private isClosed = false;
  private reportedDiskMs = 0;
  /** Tells the services that this client has disconnected. */
  private readonly connection = new AbortController();
  /** The smallest difference so far between a request's arrival here and its `sentMs`. */
  private clockOffsetMs = Number.POSITIVE_INFINITY;

  /** Serves a client's map requests until its port closes. An invalid message closes the port. */
  constructor(
    port: MessageLink,
    items: OwnItems,
    partitionCount: number,
    runInTrace: RunInTrace = (_, work) => work(),
  ) {
    this.runInTrace = runInTrace;
    this.items = items;
    this.sessions = new ClientSessions(items.isolation);
    setMaxListeners(0, this.connection.signal);
    this.link = new ItemLink(port, partitionCount);
    const extended = this.extendedCalls();
    const served = listCalls().map((call) => [call.name, this.dispatchOf(call, extended)] as const);
    this.calls = new CallPort<ServerMethods, ClientMethods>(this.link, {
      ...Object.fromEntries(served),
      watch: async (request) => {
        const { watch, wanted } = request.body;
        this.endWatch(watch);
        const { settings } = new ReceivedRequest(this, request, request.timeoutMs, null);
        this.watches.set(watch, items.watch(wanted, settings));
      },
      takeChanges: async (watch) => (await this.watches.get(watch)?.take()) ?? null,
      endWatch: async (watch) => this.endWatch(watch),
      createStampFile: async () => this.createStampFile(),
      ping: async () => {},
      reportBusy: () => {
        this.reportSlowDisks();
        return countBusyClients(items, this.connection);
      },
      startCache: async (isFileOpen) => this.startCache(isFileOpen),
    });
    this.decisions = new RemoteDecisions(this.calls);
    port.on('message', (batch: unknown) => {
      try {
        checkValid(isBytes(batch), 'batch');
        this.cache?.clearIfCollectedEarly(hostTime.wallMs);
        this.link.receive(batch as Uint8Array, this.receive);
        this.decisions.endChains();
      } catch {
        port.close();
      }
    });
    port.once('close', () => this.onDisconnected());
  }

  private readonly receive = (message: ItemMessage): void => {
    if (!('id' in message)) throw new MalformedError('A client cannot send cache updates');
    this.calls.receive(message);
  };

  /** Invalidates all items that the client has cached. */
  clearCache(): void {
    this.cache?.clear();
  }

  /**
   * Invalidates the client's cache permanently, and sends the pending responses. Call this before
   * the nodes stop.
   */
  close(): void {
    this.isClosed = true;
    this.cache?.close();
    this.stampFile?.close();
    this.cache = null;
    this.stampFile = null;
    this.link.flush();
  }

  private onDisconnected(): void {
    this.close();
    this.calls.close();
    this.connection.abort();
    this.sessions.close();
    for (const watch of this.watches.values()) watch.close();
    for (const location of this.ephemeralItems.values()) this.items.deleteEphemeral(location);
    for (const release of this.leaseReleases.values()) release();
  }

  /** Returns the function that serves a call. It rejects a late request, and reports whether writes are in doubt. */
  private dispatchOf(call: Call, extended: ExtendedCalls): Served<ServerMethods>[CallName] {
    const own = (extended[call.group] as Record<string, (...given: unknown[]) => Promise<unknown>>)[
      call.method
    ];
    const respond = (result: unknown) => ({ result, isSettled: this.items.isSettled });
    const run = (request: ItemRequest<readonly unknown[]>, signal: AbortSignal | null) => {
      const timeoutMs = call.isOneWay ? request.timeoutMs : this.remainingMs(request);
      const received = new ReceivedRequest(this, request, timeoutMs, signal);
      const given = call.parameters.map(({ receive }, at) => receive(request.body[at], received));
      if (call.method !== 'change') this.decisions.endChainsOf(received.written);
      return (own === undefined ? invoke(this.items, call, given) : own(...given)).then(respond);
    };
    return (request, signal) =>
      request.trace === 0
        ? run(request, signal)
        : this.runInTrace(request.trace, () => run(request, signal));
  }

  /**
   * Returns the timeout of a request, reduced by its delay. A request can be late because this
   * thread was busy or its process was suspended. Its client has then timed it out, and others may
   * have written to the same items since.
   *
   * The clocks of two threads have different origins, so the delay is measured relative to the
   * fastest request so far.
   *
   * @throws {RingletError} RINGLET_TIMEOUT if no time remains
   */
  private remainingMs({ operation, sentMs, timeoutMs }: ItemRequest): number {
    const passedMs = hostTime.nowMs - sentMs;
    this.clockOffsetMs = Math.min(this.clockOffsetMs, passedMs);
    const leftMs = timeoutMs - (passedMs - this.clockOffsetMs);
    if (leftMs > 0) return leftMs;
    const problem = `${callName(operation)}: ${SILENT_HOST}`;
    throw new RingletError('RINGLET_TIMEOUT', problem, {
      definite: true,
      advice: SILENT_HOST_ADVICE,
    });
  }

  private reportSlowDisks(): void {
    const delayMs = this.items.slowDiskMs();
    if (delayMs !== this.reportedDiskMs) this.calls.notify('reportSlowDisks', delayMs);
    this.reportedDiskMs = delayMs;
  }

  private createStampFile(): string | null {
    if (this.isClosed) return null;
    this.stampFile ??= StampWriter.create();
    return this.stampFile?.id ?? null;
  }

  private startCache(isFileOpen: boolean): void {
    const { stampFile, items, link } = this;
    if (stampFile === null || this.cache !== null) return;
    if (isFileOpen) {
      stampFile.unlink();
      this.cache = new CacheTracker(items.cacheSupport(), stampFile, (update) =>
        link.postLater(update),
      );
    } else {
      stampFile.close();
      this.stampFile = null;
    }
  }

  /** Returns the calls that also concern the client's cache, sessions or connection. */
  private extendedCalls(): ExtendedCalls {
    const { items, sessions } = this;
    return {
      items: {
        read: (location, settings) =>
          this.cache?.read(location, () => items.read(location, settings)) ??
          items.read(location, settings),
        set: (operation, location, ...rest) => {
          this.cache?.onWrite(location);
          return items.set(operation, location, ...rest);
        },
        change: (operation, locations, ...rest) => {
          if (optimisticOperations.has(operation)) this.cache?.onRequest(locations[0]!);
          return items.change(operation, locations, ...rest);
        },
        setEphemeral: (location, isEphemeral, settings) => {
          if (isEphemeral) this.ephemeralItems.set(location.recordKey, location);
          else this.ephemeralItems.delete(location.recordKey);
          return items.setEphemeral(location, isEphemeral, settings);
        },
        callService: async ({ name }, request, settings) =>
          items.callService(await loadService(name), request, {
            ...settings,
            signal: this.connection.signal,
          }),
      },
      indexes: {
        leaseFill: async (map, own, settings) => {
          const lease = await items.indexes.leaseFill!(map, own, settings);
          const release = () => void items.indexes.releaseFill!(map, lease.id, settings);
          if (this.isClosed) release();
          else if (lease.id !== 0) this.leaseReleases.set(map, release);
          return lease;
        },
      },
      isolation: {
        ...sessions.methods,
        readMany: async (locations, settings) => {
          const found = await items.isolation.readMany(locations, settings);
          if (found !== null) for (const location of locations) this.cache?.onRead(location);
          return found;
        },
        commit: async (session, given, expiring, settings) => {
          const writes = [...given];
          if (writes.some(({ next }) => next.indexer !== undefined)) {
            await runInWindow(writes.keys(), { countMax: GROUP_COUNT_MAX }, async (at) => {
              writes[at] = await withKnownEntries(items, writes[at]!, settings);
            });
          }
          return sessions.methods.commit(session, writes, expiring, settings);
        },
      },
    };
  }

  private endWatch(watch: number): void {
    this.watches.get(watch)?.close();
    this.watches.delete(watch);
  }
}
