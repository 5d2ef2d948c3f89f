/**
 * The server side of remote map access. It lets a client in another thread or process read and
 * write items through the cluster's single sequencer. New values are computed on the client, where
 * the application's callback is.
 *
 * Invariant: an unresponsive client blocks other updates of a key at most until its own update's
 * deadline, and a disconnected client does not block them at all.
 */

import type { RequestSettings } from '../../lib/api/client/client.ts';
import type { Indexer } from '../../lib/api/map/index/item-indexes.ts';
import type { OwnItems } from '../../lib/api/map/item-access.ts';
import type { Decide, NewValue } from '../../lib/api/map/item-change.ts';
import type { ItemLocation } from '../../lib/api/map/item-requests.ts';
import type { ChangeSource } from '../../lib/api/map/watch/change-source.ts';
import { withOwnBuffer } from '../../lib/core/base/bytes.ts';
import { callName } from '../../lib/core/base/check.ts';
import { EMPTY_VECTOR } from '../../lib/core/clock/version-vector.ts';
import { abortError, RingletError } from '../../lib/core/errors.ts';
import { hostTime } from '../system/host-time.ts';
import { type CallMessage, CallPort } from './call-port.ts';
import {
  type ChangeRequest,
  type ClientMethods,
  type IndexRequest,
  type ItemMethods,
  type ItemRequest,
  type ItemResponse,
  type ReadManyRequest,
  type ReadResults,
  type SentValue,
  type SetManyRequest,
  type SetRequest,
  sendable,
  type TieRequest,
  type WatchMethods,
} from './item-messages.ts';
import type { MessageLink } from './message-link.ts';
import type { AbandonReason, CallWait } from './pending-calls.ts';
import { gatherReads } from './read-batches.ts';

/**
 * Rejects requests that arrive after their deadlines, because this thread was busy or its process
 * was suspended. Their clients have timed them out, and others may have written to the same items
 * since.
 *
 * The clocks of two threads have different origins, so a request's delay is measured relative to
 * the fastest request so far.
 */
class Deadlines {
  private clockOffsetMs = Number.POSITIVE_INFINITY;

  /**
   * Returns the request with its timeout reduced by its delay.
   *
   * @throws {RingletError} RINGLET_TIMEOUT if no time remains
   */
  check<Request extends ItemRequest>(request: Request): Request {
    const { operation, sentMs, timeoutMs } = request;
    if (sentMs === undefined) return request;
    const passedMs = hostTime.nowMs - sentMs;
    this.clockOffsetMs = Math.min(this.clockOffsetMs, passedMs);
    const leftMs = timeoutMs - (passedMs - this.clockOffsetMs);
    if (leftMs > 0) return { ...request, timeoutMs: leftMs };
    const problem = `${callName(operation)}: the request timed out before the thread that opened the cluster could process it`;
    const advice = 'Retry, raise `timeoutMs`, or avoid blocking the event loop of that thread.';
    throw new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
  }
}

/** Serves a client's map requests until its port closes. */
export function serveItems(port: MessageLink, items: OwnItems): void {
  const watches = new Map<number, ChangeSource>();
  const tied = new Map<string, ItemLocation>();
  /**
   * Creates a proxy for one of the client's indexer functions, with the same timeout as its
   * request.
   */
  const indexerOf =
    (indexer: number, request: ItemRequest, signal: AbortSignal): Indexer =>
    (value, indexes) => {
      const asked = { indexer, value: withOwnBuffer(value), indexes };
      return calls.call('readIndexed', asked, waitOf(request, signal));
    };
  const receivedValue = (
    { indexer, ...next }: SentValue,
    request: ItemRequest,
    signal: AbortSignal,
  ): NewValue =>
    indexer === undefined ? next : { ...next, indexer: indexerOf(indexer, request, signal) };
  const deadlines = new Deadlines();
  /**
   * Wraps a method so that it rejects late requests, and reports whether in-doubt writes have been
   * resolved.
   */
  const withDeadline =
    <Request extends ItemRequest, Result>(
      work: (request: Request, signal: AbortSignal) => Promise<Result>,
    ) =>
    async (request: Request, signal: AbortSignal): Promise<ItemResponse<Result>> => ({
      result: await work(deadlines.check(request), signal),
      isSettled: items.isSettled,
    });
  const calls: CallPort<ItemMethods & WatchMethods, ClientMethods> = new CallPort(port, {
    read: withDeadline((request: ItemRequest, signal) =>
      items.read(request.locations[0]!, settingsOf(request, signal)).then(sendable),
    ),
    readMany: withDeadline((request: ReadManyRequest, signal) => {
      const { locations, batch } = request;
      // Reads change nothing and expire at their deadline, so they do not need the abort signal.
      const settings = settingsOf(request, null);
      const reads = locations.map((location) => items.read(location, settings));
      const wait = { ...waitOf(request, signal), signal: null };
      const sendEarly = (ends: ReadResults) =>
        void calls.call('endReads', { batch, ends }, wait).catch(() => {});
      return gatherReads(reads, sendEarly);
    }),
    set: withDeadline((request: SetRequest, signal) => {
      const { operation, locations } = request;
      const next = receivedValue(request.next, request, signal);
      return items.set(operation, locations[0]!, next, settingsOf(request, signal));
    }),
    setMany: withDeadline((request: SetManyRequest, signal) => {
      const { locations, next, firstIndex } = request;
      const writes = locations.map((location, index) => ({
        location,
        next: receivedValue(next[index]!, request, signal),
      }));
      return items.setMany(writes, settingsOf(request, signal), firstIndex);
    }),
    change: withDeadline((request: ChangeRequest, signal) => {
      const { operation, locations, change } = request;
      const endMs = hostTime.nowMs + request.timeoutMs;
      const decide: Decide = async (found) => {
        const asked = { change, items: found.map(sendable) };
        const wait = waitOf({ operation, timeoutMs: endMs - hostTime.nowMs }, signal);
        const decided = await calls.call('decide', asked, wait);
        return decided.map((next) => next && receivedValue(next, request, signal));
      };
      return items.change(operation, locations, decide, settingsOf(request, signal));
    }),
    ready: withDeadline((request: ItemRequest, signal) => items.ready(settingsOf(request, signal))),
    index: withDeadline((request: IndexRequest, signal) => {
      const { method, parameters, indexer } = request;
      const own = indexer === null ? [] : [indexerOf(indexer, request, signal)];
      const call = items.indexes[method] as (...given: unknown[]) => Promise<unknown>;
      return call(...parameters, ...own, settingsOf(request, signal));
    }),
    tie: withDeadline(async (request: TieRequest, signal) => {
      const { isTied } = request;
      const location = request.locations[0]!;
      if (isTied) tied.set(location.recordKey, location);
      else tied.delete(location.recordKey);
      return (await items.setEphemeral(location, isTied, settingsOf(request, signal))).term;
    }),
    watch: async ({ watch, wanted, ...request }) => {
      watches.set(watch, items.watch(wanted, settingsOf(request, null)));
    },
    takeChanges: async (watch) => (await watches.get(watch)?.take()) ?? null,
    endWatch: async (watch) => {
      watches.get(watch)?.close();
      watches.delete(watch);
    },
  });
  port.on('message', (message: CallMessage) => calls.receive(message));
  port.once('close', () => {
    calls.close();
    for (const watch of watches.values()) watch.close();
    for (const location of tied.values()) items.deleteEphemeral(location);
  });
}

/** Returns the timeout and errors for the sequencer's call to one of the client's callbacks. */
function waitOf(
  { operation, timeoutMs }: Pick<ItemRequest, 'operation' | 'timeoutMs'>,
  signal: AbortSignal,
): CallWait {
  const errorOf = (end: AbandonReason) => {
    if (end !== 'late') return abortError(callName(operation), signal, true);
    const problem = `${callName(operation)}: the request timed out while waiting for your callback to return the new value`;
    const advice =
      "Retry, raise `timeoutMs`, or avoid slow callbacks and other work that blocks the client's event loop.";
    return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
  };
  return { timeoutMs, signal, errorOf, isInBackground: true };
}

function settingsOf(
  { replication, timeoutMs, coordinator }: ItemRequest,
  signal: AbortSignal | null,
): RequestSettings {
  return { replication, timeoutMs, coordinatorId: coordinator, required: EMPTY_VECTOR, signal };
}
