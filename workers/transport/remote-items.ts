/**
 * The client side of map access from another thread or process. In the cluster's process, plain
 * reads can go directly to the nodes. Everything else goes through the cluster's single sequencer
 * (`item-server.ts`), which calls back for new values because the application's callback is here.
 *
 * Invariant: a call that has failed with a definite error is never executed later.
 */

import type { Client, RequestSettings } from '../../lib/api/client/client.ts';
import { closedError } from '../../lib/api/client/request-errors.ts';
import type { IndexAccess } from '../../lib/api/map/index/index-access.ts';
import type { Indexer, ItemEntries } from '../../lib/api/map/index/item-indexes.ts';
import type { MapIndex } from '../../lib/api/map/index/map-index.ts';
import { findItem, type Item, itemAt } from '../../lib/api/map/item.ts';
import type { ItemAccess } from '../../lib/api/map/item-access.ts';
import type { Decide, NewValue } from '../../lib/api/map/item-change.ts';
import type { ItemLocation } from '../../lib/api/map/item-requests.ts';
import type { PlannedWrite } from '../../lib/api/map/many-writes.ts';
import { mayHaveKey } from '../../lib/api/map/shared-key-map.ts';
import { callName } from '../../lib/core/base/check.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import { abortError, RingletError, withCaller } from '../../lib/core/errors.ts';
import { hostTime } from '../system/host-time.ts';
import { type CallMessage, CallPort } from './call-port.ts';
import {
  type ClientMethods,
  type ItemMethods,
  type ItemRequest,
  type ItemResponse,
  type SentValue,
  sendable,
  type WatchMethods,
} from './item-messages.ts';
import type { MessageLink } from './message-link.ts';
import type { AbandonReason, CallWait } from './pending-calls.ts';
import { ReadBatches } from './read-batches.ts';

interface RemoteItemsOptions {
  /** The client's side of the port to the host's thread. */
  readonly port: Pick<MessageLink, 'postMessage'>;
  readonly client: Pick<Client, 'get'>;
  readonly limits: Pick<Limits, 'clientCountMax' | 'clientHeldBytesMax'>;
  /**
   * A shared-memory filter of the keys with unfinished writes. It is `null` in another process,
   * where all reads go through the sequencer.
   */
  readonly unfinishedKeys: Int32Array | null;
  /**
   * True if the sequencer is in another process and accepts batched reads.
   *
   * @default false
   */
  readonly takesBatches?: boolean;
}

/** An update that is in flight. */
interface Change {
  readonly decide: Decide;
  readonly indexers: RequestIndexers;
  /** True once the callback has returned a new value, which the sequencer may write. */
  mayWrite: boolean;
  /** The error that the application's callback threw, or `null` if it has not thrown. */
  thrown: { readonly error: unknown } | null;
}

/** The sentinel error of a watch call that ended because the client or the cluster closed. */
const CLOSED = new Error('closed');
const HOUR_MS = 3_600_000;
/** The wait settings for watch calls, which never time out. Their timer is renewed every hour. */
const ENDLESS: CallWait = {
  timeoutMs: HOUR_MS,
  signal: null,
  errorOf: () => CLOSED,
  leftMs: () => HOUR_MS,
};

/** The limits on the number of writes and on their value bytes in one message of `map.setMany`. */
const PART_COUNT_MAX = 1024;
const PART_BYTES_MAX = 1024 * 1024;

/**
 * The extra time that the client waits after a deadline, so that the sequencer's own timeout
 * response can arrive.
 */
const GRACE_MS = 100;

export class RemoteItems implements ItemAccess {
  private readonly options: RemoteItemsOptions;
  private readonly calls: CallPort<ClientMethods, ItemMethods & WatchMethods>;
  private readonly changes = new Map<number, Change>();
  private readonly indexers = new SharedIndexers();
  private lastChange = 0;
  private lastWatch = 0;
  /** The total size of the values in single writes that are in flight. */
  private sentBytes = 0;
  /**
   * True once the in-doubt writes of an earlier process are resolved. Until then, direct reads from
   * nodes may miss them.
   */
  private isSettled = false;
  private isClosed = false;
  private callCount = 0;
  private readonly batches = new ReadBatches({
    isBusy: () => this.callCount > 0,
    readOne: (location, settings) =>
      this.callSequencer('read', requestOf('get', [location], settings), settings),
    readMany: (batch, locations, settings) =>
      this.callSequencer('readMany', { ...requestOf('get', locations, settings), batch }, settings),
  });

  constructor(options: RemoteItemsOptions) {
    this.options = options;
    this.calls = new CallPort(options.port, {
      decide: ({ change, items }) => this.decide(this.changes.get(change), items),
      readIndexed: ({ indexer, value, indexes }) => this.indexers.read(indexer, value, indexes),
      endReads: async ({ batch, ends }) => {
        this.batches.end(batch, ends);
        return null;
      },
    });
  }

  /**
   * The number of requests that are waiting for the sequencer. Watch calls wait indefinitely and
   * are not counted.
   */
  get inFlightCount(): number {
    return this.callCount + this.batches.count;
  }

  async read(location: ItemLocation, settings: RequestSettings): Promise<Item> {
    if (this.options.takesBatches === true && settings.signal === null) {
      try {
        this.checkMayCall('get', 0, null);
        return await this.batches.read(location, settings);
      } catch (error) {
        throw withCaller(error);
      }
    }
    const endMs = hostTime.nowMs + settings.timeoutMs;
    const found = await this.readDirectly(location, settings);
    if (found !== null) return found;
    const timeoutMs = Math.max(1, endMs - hostTime.nowMs);
    return this.callSequencer(
      'read',
      requestOf('get', [location], { ...settings, timeoutMs }),
      settings,
    );
  }

  /**
   * Tries a quorum read from the nodes, and returns `null` if the read must go through the
   * sequencer instead.
   */
  private async readDirectly(
    { partition, recordKey }: ItemLocation,
    settings: RequestSettings,
  ): Promise<Item | null> {
    const { client, unfinishedKeys } = this.options;
    if (!this.isSettled || unfinishedKeys === null || mayHaveKey(unfinishedKeys, recordKey)) {
      return null;
    }
    try {
      const { record, isAgreed } = await client.get(partition, recordKey, 'quorum', settings);
      if (!isAgreed) return null;
      return itemAt(findItem(record, isAgreed), hostTime.wallMs);
    } catch (error) {
      throw withCaller(error);
    }
  }

  readonly set: ItemAccess['set'] = async (operation, location, next, settings) => {
    const bytes = next.value?.length ?? 0;
    this.sentBytes += bytes;
    const indexers = this.indexers.open();
    try {
      const request = { ...requestOf(operation, [location], settings), next: indexers.send(next) };
      return await this.callSequencer('set', request, settings, () => true, bytes);
    } finally {
      indexers.close();
      this.sentBytes -= bytes;
    }
  };

  /** Sends the writes in consecutive messages. The writes within one message run concurrently. */
  readonly setMany: ItemAccess['setMany'] = async (writes, settings, firstIndex = 0) => {
    let index = firstIndex;
    const indexers = this.indexers.open();
    try {
      for (const part of partsOf(writes)) {
        const locations = part.map(({ location }) => location);
        const next = part.map((write) => indexers.send(write.next));
        const request = { ...requestOf('setMany', locations, settings), next, firstIndex: index };
        index += part.length;
        await this.callSequencer('setMany', request, settings, () => true, bytesOf(part));
      }
    } finally {
      indexers.close();
    }
  };

  readonly change: ItemAccess['change'] = async (operation, locations, decide, settings) => {
    const id = ++this.lastChange;
    const indexers = this.indexers.open();
    const change: Change = { decide, indexers, mayWrite: false, thrown: null };
    this.changes.set(id, change);
    try {
      const request = { ...requestOf(operation, locations, settings), change: id };
      return await this.callSequencer('change', request, settings, () => change.mayWrite);
    } catch (error) {
      throw change.thrown === null ? error : change.thrown.error;
    } finally {
      this.changes.delete(id);
      indexers.close();
    }
  };

  /**
   * Runs the application's callback for an update. If the callback throws, the sequencer receives
   * the error and writes nothing.
   */
  private async decide(
    change: Change | undefined,
    items: readonly Item[],
  ): Promise<readonly (SentValue | null)[]> {
    // The update has already been canceled. The empty result is harmless, because the sequencer
    // receives the cancellation first.
    if (change === undefined) return [];
    try {
      const decision = await change.decide(items);
      change.mayWrite = decision.some((next) => next !== null);
      return decision.map((next) => next && change.indexers.send(next));
    } catch (error) {
      change.thrown = { error };
      throw error;
    }
  }

  async ready(settings: RequestSettings): Promise<boolean> {
    return this.isSettled || this.callSequencer('ready', requestOf('scan', [], settings), settings);
  }

  readonly indexes: IndexAccess = {
    define: (map, wanted, settings) => this.callIndexes('define', [map, wanted], settings),
    drop: (map, name, settings) => this.callIndexes('drop', [map, name], settings),
    forget: (map, id, settings) => this.callIndexes('forget', [map, id], settings),
    beginFill: (map, settings) => this.callIndexes('beginFill', [map], settings),
    endFill: (map, fill, settings) => this.callIndexes('endFill', [map, fill], settings),
    fill: (item, indexer, settings) => this.callIndexes('fill', [plain(item)], settings, indexer),
    check: (item, entry, indexer, settings) =>
      this.callIndexes('check', [plain(item), plain(entry)], settings, indexer),
  };

  private async callIndexes<Result>(
    method: keyof IndexAccess,
    parameters: readonly unknown[],
    settings: RequestSettings,
    indexer?: Indexer,
  ): Promise<Result> {
    const indexers = this.indexers.open();
    const number = indexer === undefined ? null : indexers.numberOf(indexer);
    const request = { ...requestOf('map', [], settings), method, parameters, indexer: number };
    try {
      return (await this.callSequencer('index', request, settings)) as Result;
    } finally {
      indexers.close();
    }
  }

  /**
   * Starts a watch. The sequencer's thread collects the changes, and this client long-polls for
   * them.
   */
  readonly watch: ItemAccess['watch'] = (wanted, settings) => {
    const watch = ++this.lastWatch;
    const request = { ...requestOf('watch', [], settings), watch, wanted };
    const begun = this.calls.call('watch', request, ENDLESS);
    begun.catch(() => {});
    return {
      take: async () => {
        try {
          await begun;
          return await this.calls.call('takeChanges', watch, ENDLESS);
        } catch (error) {
          if (error === CLOSED) return null;
          throw withCaller(error);
        }
      },
      close: () => void this.calls.call('endWatch', watch, ENDLESS).catch(() => {}),
    };
  };

  readonly setEphemeral: ItemAccess['setEphemeral'] = async (location, isTied, settings) => {
    const term = await this.callSequencer(
      'tie',
      { ...requestOf('map', [location], settings), isTied },
      settings,
    );
    return { term, isBeside: this.options.unfinishedKeys !== null };
  };

  /** Handles a message from the sequencer's thread. */
  receive(message: CallMessage): void {
    this.calls.receive(message);
  }

  /** Rejects all calls in flight and all future calls. */
  close(): void {
    this.batches.send();
    this.isClosed = true;
    this.calls.close();
  }

  /**
   * Calls a method of the sequencer and returns its result.
   *
   * @param mayWrite Returns true if the sequencer may write for this request, so that a failure is
   * not definite.
   * @param bytes The size of the values in the request.
   */
  private async callSequencer<Method extends keyof ItemMethods>(
    method: Method,
    request: Parameters<ItemMethods[Method]>[0],
    { signal }: RequestSettings,
    mayWrite: () => boolean = () => false,
    bytes = 0,
  ): Promise<ResultOf<Method>> {
    const { operation } = request;
    const errorOf = (end: AbandonReason) => {
      const definite = !mayWrite();
      if (end === 'aborted') return abortError(callName(operation), signal!, definite);
      const [code, problem, advice] = failures[end];
      return new RingletError(code, `${callName(operation)}: ${problem}`, { definite, advice });
    };
    this.batches.send();
    this.callCount++;
    try {
      this.checkMayCall(operation, bytes, signal);
      const wait = { timeoutMs: request.timeoutMs + GRACE_MS, signal, errorOf };
      const response = (await this.calls.call(method, request, wait)) as ItemResponse<
        ResultOf<Method>
      >;
      this.isSettled ||= response.isSettled;
      return response.result;
    } catch (error) {
      throw withCaller(error);
    } finally {
      this.callCount--;
    }
  }

  /** Throws a definite error if the client is closed or overloaded, or if the signal is aborted. */
  private checkMayCall(operation: string, bytes: number, signal: AbortSignal | null): void {
    if (this.isClosed) throw closedError(operation);
    if (signal?.aborted === true) throw abortError(callName(operation), signal, true);
    const { clientCountMax, clientHeldBytesMax } = this.options.limits;
    const pendingCount = this.calls.pendingCount + this.batches.count;
    // A single value is always allowed, regardless of its size.
    const isFull = bytes > 0 && this.sentBytes > bytes && this.sentBytes > clientHeldBytesMax;
    if (!isFull && pendingCount < clientCountMax) return;
    const limit = isFull
      ? `clientHeldBytesMax (${clientHeldBytesMax})`
      : `clientCountMax (${clientCountMax})`;
    const problem = `${callName(operation)}: this client has ${pendingCount} requests in flight and has reached the limit ${limit}`;
    throw new RingletError('RINGLET_OVERLOADED', problem, {
      advice: 'Send fewer requests at a time, and retry with backoff.',
    });
  }
}

/** Splits writes into messages. It consumes the iterable lazily, one message at a time. */
export function* partsOf(writes: Iterable<PlannedWrite>): Generator<PlannedWrite[], void, void> {
  let part: PlannedWrite[] = [];
  let bytes = 0;
  for (const write of writes) {
    part.push(write);
    bytes += write.next.value?.length ?? 0;
    if (part.length < PART_COUNT_MAX && bytes < PART_BYTES_MAX) continue;
    yield part;
    part = [];
    bytes = 0;
  }
  if (part.length > 0) yield part;
}

function bytesOf(part: readonly PlannedWrite[]): number {
  return part.reduce((sum, { next }) => sum + (next.value?.length ?? 0), 0);
}

type ResultOf<Method extends keyof ItemMethods> = Awaited<
  ReturnType<ItemMethods[Method]>
>['result'];

/**
 * The code, message and advice of the errors for requests that get no response from the sequencer.
 */
const failures = {
  late: [
    'RINGLET_TIMEOUT',
    'the request timed out because the thread that opened the cluster did not respond',
    'Raise `timeoutMs`, or avoid blocking the event loop of that thread.',
  ],
  closed: [
    'RINGLET_INTERRUPTED',
    'the cluster or this client was closed while the request was in flight',
    'Await pending calls before you call close().',
  ],
} as const;

function requestOf(
  operation: string,
  locations: readonly ItemLocation[],
  { replication, timeoutMs, coordinatorId: coordinator }: RequestSettings,
): ItemRequest {
  const sentMs = hostTime.nowMs;
  return {
    operation,
    locations: locations.map(plain),
    replication,
    timeoutMs,
    sentMs,
    coordinator,
  };
}

/**
 * Strips a location down to its two fields, because a message would carry any additional properties
 * too.
 */
function plain({ partition, recordKey }: ItemLocation): ItemLocation {
  return { partition, recordKey };
}

/** The indexer functions that the sequencer may call back during one request. */
interface RequestIndexers {
  send(next: NewValue): SentValue;
  numberOf(indexer: Indexer): number;
  /** Unregisters the request's indexer functions. Call this when the request has completed. */
  close(): void;
}

/**
 * A registry of indexer functions, with which the cluster's thread extracts index entries from the
 * values that a remote client writes. Only the client has the codec for those values.
 */
class SharedIndexers {
  private readonly indexers = new Map<number, Indexer>();
  private lastNumber = 0;

  open(): RequestIndexers {
    const numbers = new Map<Indexer, number>();
    const numberOf = (indexer: Indexer) => {
      const known = numbers.get(indexer);
      if (known !== undefined) return known;
      const number = ++this.lastNumber;
      numbers.set(indexer, number);
      this.indexers.set(number, indexer);
      return number;
    };
    return {
      numberOf,
      send: ({ value, ttlMs, expiresMs, indexer }) => ({
        ...sendable({ value, ttlMs, expiresMs }),
        indexer: indexer && numberOf(indexer),
      }),
      close: () => {
        for (const number of numbers.values()) this.indexers.delete(number);
      },
    };
  }

  /**
   * Runs an indexer for the sequencer. If its request has already completed, the result is empty
   * and unused.
   */
  async read(
    number: number,
    value: Uint8Array,
    indexes: readonly MapIndex[],
  ): Promise<ItemEntries | null> {
    const indexer = this.indexers.get(number);
    return indexer === undefined ? indexes.map(() => []) : indexer(value, indexes);
  }
}
