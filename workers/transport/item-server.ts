/**
 * The server side of remote map access. It lets a client in another thread or process read and
 * write items through the cluster's single sequencer. New values are computed on the client, where
 * the application's callback is.
 *
 * Invariant: an unresponsive client blocks other updates of a key at most until its own update's
 * deadline, and a disconnected client does not block them at all.
 */

import { setMaxListeners } from 'node:events';
import type { RequestSettings } from '../../lib/api/client/client.ts';
import { closedError } from '../../lib/api/client/request-errors.ts';
import { isBytes, MalformedError } from '../../lib/core/base/bytes.ts';
import { callName } from '../../lib/core/base/check.ts';
import { encodeWrites } from '../../lib/core/clock/intent-writes.ts';
import { EMPTY_VECTOR } from '../../lib/core/clock/version-vector.ts';
import { abortError, RingletError } from '../../lib/core/errors.ts';
import type { Item, ItemLocation } from '../../lib/map-contract/format/item.ts';
import type { Indexer } from '../../lib/map-contract/format/value-indexer.ts';
import type { ChangeSource } from '../../lib/map-contract/store/change-source.ts';
import type { OwnItems } from '../../lib/map-contract/store/item-access.ts';
import type { Decide, Decision, NewValue } from '../../lib/map-contract/store/item-change.ts';
import { serviceCodec } from '../../lib/map-contract/store/services.ts';
import { hostTime } from '../system/host-time.ts';
import { CacheTracker } from './cache/cache-tracker.ts';
import { StampWriter } from './cache/stamp-file.ts';
import { CallPort } from './call-port.ts';
import { checkValid } from './formats.ts';
import { ItemLink, type ItemMessage } from './item-link.ts';
import {
  type ClientMethods,
  type IndexCall,
  type IsolationCall,
  type ItemRequest,
  type ItemResponse,
  type ManyValues,
  optimisticOperations,
  type Proposal,
  type SentDecision,
  type SentValue,
  type ServerMethods,
  type ServiceCall,
} from './item-messages.ts';
import { loadService } from './load-service.ts';
import type { MessageLink } from './message-link.ts';
import type { AbandonReason, CallWait } from './pending-calls.ts';
import { RemoteDecisions } from './remote-decisions.ts';
import { IsolationServer } from './remote-isolation.ts';

/** Runs a request in the scope of one of its client's traces. */
export type RunInTrace = <Result>(trace: number, work: () => Result) => Result;

export class ItemServer {
  private readonly runInTrace: RunInTrace;
  private readonly items: OwnItems;
  private readonly link: ItemLink;
  private readonly calls: CallPort<ServerMethods, ClientMethods>;
  private readonly decisions: RemoteDecisions;
  private readonly isolation: IsolationServer;
  private readonly watches = new Map<number, ChangeSource>();
  private readonly ephemeralItems = new Map<string, ItemLocation>();
  private stampFile: StampWriter | null = null;
  private cache: CacheTracker | null = null;
  private isClosed = false;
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
    this.isolation = new IsolationServer(items.isolation);
    setMaxListeners(0, this.connection.signal);
    this.link = new ItemLink(port, partitionCount);
    const callIsolation = this.withDeadline((request: ItemRequest<IsolationCall>, settings) =>
      this.isolation.call(request, settings),
    );
    this.calls = new CallPort<ServerMethods, ClientMethods>(this.link, {
      read: this.withDeadline((request, settings) => this.read(request, settings)),
      set: this.withDeadline((request, settings) => this.set(request, settings)),
      setMany: this.withDeadline((request, settings) => this.setMany(request, settings)),
      change: this.withDeadline((request, settings) => this.change(request, settings)),
      ready: this.withDeadline((_, settings) => items.ready(settings)),
      unappliedWrites: this.withDeadline((_, settings) =>
        items.unappliedWrites(settings).then(encodeWrites),
      ),
      index: this.withDeadline((request, settings) => this.callIndexes(request, settings)),
      // A session must end even if its client has stopped waiting for the response.
      isolation: (request, signal) =>
        callIsolation(
          request.body.method === 'close'
            ? { ...request, timeoutMs: Number.POSITIVE_INFINITY }
            : request,
          signal,
        ),
      setEphemeral: this.withDeadline((request, settings) => this.setEphemeral(request, settings)),
      callService: this.withDeadline((request, settings) => this.callService(request, settings)),
      watch: async (request) => {
        const { watch, wanted } = request.body;
        this.endWatch(watch);
        this.watches.set(
          watch,
          items.watch(wanted, this.settingsOf(request, request.timeoutMs, null)),
        );
      },
      takeChanges: async (watch) => (await this.watches.get(watch)?.take()) ?? null,
      endWatch: async (watch) => this.endWatch(watch),
      createStampFile: async () => this.createStampFile(),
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
    this.isolation.close();
    for (const watch of this.watches.values()) watch.close();
    for (const location of this.ephemeralItems.values()) this.items.deleteEphemeral(location);
  }

  /**
   * Wraps a method so that it rejects late requests, and reports whether in-doubt writes have been
   * resolved.
   */
  private withDeadline<Body, Result>(
    work: (request: ItemRequest<Body>, settings: RequestSettings) => Promise<Result>,
  ): (request: ItemRequest<Body>, signal: AbortSignal | null) => Promise<ItemResponse<Result>> {
    const respond = (result: Result) => ({ result, isSettled: this.items.isSettled });
    const run = (request: ItemRequest<Body>, signal: AbortSignal | null) =>
      work(request, this.settingsOf(request, this.remainingMs(request), signal)).then(respond);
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
    const problem = `${callName(operation)}: the request timed out before the thread that opened the cluster could process it`;
    const advice = 'Retry, raise `timeoutMs`, or avoid blocking the event loop of that thread.';
    throw new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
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

  private read(
    { locations, body: isBatched }: ItemRequest<boolean>,
    settings: RequestSettings,
  ): Promise<Item> {
    const location = locations[0]!;
    // The client abandons the read at its deadline, so it must not stay in a queue for longer.
    const read = () => this.items.read(location, { ...settings, countsWaiting: true, isBatched });
    return this.cache === null ? read() : this.cache.read(location, read);
  }

  private set(request: ItemRequest<SentValue>, settings: RequestSettings): Promise<number> {
    const { operation, locations, body } = request;
    const next = this.newValueOf(body, request, settings);
    this.cache?.onWrite(locations[0]!);
    this.decisions.endChainsOf(request);
    return this.items.set(operation, locations[0]!, next, settings);
  }

  private setMany(request: ItemRequest<ManyValues>, settings: RequestSettings): Promise<void> {
    const { next, firstIndex } = request.body;
    const writes = request.locations.map((location, index) => ({
      location,
      next: this.newValueOf(next[index]!, request, settings),
    }));
    this.decisions.endChainsOf(request);
    return this.items.setMany(writes, settings, firstIndex);
  }

  private change(
    request: ItemRequest<Proposal | null>,
    settings: RequestSettings,
  ): Promise<readonly number[]> {
    const { operation, locations } = request;
    if (optimisticOperations.has(operation)) this.cache?.onRequest(locations[0]!);
    const endMs = hostTime.nowMs + settings.timeoutMs;
    const decisionOf = (sent: SentDecision): Decision => {
      checkValid(sent.length === locations.length, 'number of values');
      return sent.map((next) => next && this.newValueOf(next, request, settings));
    };
    const change = this.decisions.add(request);
    const waitOf = () => callbackWait(operation, endMs - hostTime.nowMs, settings.signal);
    const decide: Decide = (items: readonly Item[]) => {
      const sent = this.decisions.decide(change, items, waitOf);
      return 'then' in sent ? sent.then(decisionOf) : decisionOf(sent);
    };
    if (request.snapshot === 0) return this.items.change(operation, locations, decide, settings);
    const snapshot = this.isolation.own(request.snapshot);
    return this.items.change(operation, locations, decide, { ...settings, snapshot });
  }

  private callIndexes(
    request: ItemRequest<IndexCall>,
    settings: RequestSettings,
  ): Promise<unknown> {
    const { method, parameters, indexer } = request.body;
    const own = indexer === null ? [] : [this.indexerOf(indexer, request, settings)];
    const call = this.items.indexes[method] as (...given: unknown[]) => Promise<unknown>;
    return call(...parameters, ...own, settings);
  }

  private async setEphemeral(
    { locations, body: isEphemeral }: ItemRequest<boolean>,
    settings: RequestSettings,
  ): Promise<number> {
    const location = locations[0]!;
    if (isEphemeral) this.ephemeralItems.set(location.recordKey, location);
    else this.ephemeralItems.delete(location.recordKey);
    return (await this.items.setEphemeral(location, isEphemeral, settings)).term;
  }

  private async callService(
    { body }: ItemRequest<ServiceCall>,
    settings: RequestSettings,
  ): Promise<Uint8Array> {
    const service = await loadService(body.service);
    const request = serviceCodec.decode(body.bytes);
    const { signal } = this.connection;
    return serviceCodec.encode(
      await this.items.callService(service, request, { ...settings, signal }),
    );
  }

  private endWatch(watch: number): void {
    this.watches.get(watch)?.close();
    this.watches.delete(watch);
  }

  private newValueOf(sent: SentValue, request: ItemRequest, settings: RequestSettings): NewValue {
    const { value, ttlMs, expiresMs, isNew, ifConfirmed } = sent;
    const indexer =
      sent.indexer === undefined ? undefined : this.indexerOf(sent.indexer, request, settings);
    return { value, ttlMs, expiresMs, indexer, isNew, ifConfirmed };
  }

  private settingsOf(
    { operation, replication, coordinator, clientLocation, callbacks, constraints }: ItemRequest,
    timeoutMs: number,
    signal: AbortSignal | null,
  ): RequestSettings {
    return {
      replication,
      timeoutMs,
      signal,
      required: EMPTY_VECTOR,
      coordinatorId: coordinator,
      location: clientLocation,
      constraints: constraints.map(({ map, index }, at) => ({
        map,
        index,
        onMissing: (cause) =>
          this.calls.call(
            'reportMissing',
            { callbacks, at, cause },
            callbackWait(operation, timeoutMs, signal),
          ),
      })),
      onSharedName: (shared) =>
        this.calls.call('reportSharedName', shared, callbackWait(operation, timeoutMs, signal)),
    };
  }

  /** Creates a proxy for one of the client's indexer functions, with the request's timeout. */
  private indexerOf(
    indexer: number,
    { operation, callbacks }: ItemRequest,
    { timeoutMs, signal }: RequestSettings,
  ): Indexer {
    return (value, indexes) => {
      const wait = callbackWait(operation, timeoutMs, signal);
      return this.calls.call('readIndexed', { callbacks, indexer, value, indexes }, wait);
    };
  }
}

/** Returns the timeout and errors for the sequencer's call to one of the client's callbacks. */
function callbackWait(operation: string, timeoutMs: number, signal: AbortSignal | null): CallWait {
  const errorOf = (end: AbandonReason) => {
    if (end === 'aborted') return abortError(callName(operation), signal!, true);
    if (end === 'closed') return closedError(operation);
    const problem = `${callName(operation)}: the request timed out while waiting for your callback to return the new value`;
    const advice =
      "Retry, raise `timeoutMs`, or avoid slow callbacks and other work that blocks the client's event loop.";
    return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
  };
  return { timeoutMs, signal, errorOf, isInBackground: true, isCancelable: false };
}
