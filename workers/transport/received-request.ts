/** One request of a remote client, with the proxies through which the sequencer calls that client's functions. */
import type { CallOrigin, WaitCause } from '../../lib/client/call-origin.ts';
import type { RequestSettings } from '../../lib/client/request.ts';
import { closedError } from '../../lib/client/request-errors.ts';
import type { PartitionId } from '../../lib/core/base/address.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { callName } from '../../lib/core/base/check.ts';
import { EMPTY_VECTOR } from '../../lib/core/clock/version-vector.ts';
import { abortError, RingletError } from '../../lib/core/errors.ts';
import type { ItemLocation } from '../../lib/maps/contract/format/item.ts';
import type { Indexer } from '../../lib/maps/contract/format/value-indexer.ts';
import type { ItemAccess } from '../../lib/maps/contract/store/item-access.ts';
import type { Decide, Decision, NewValue } from '../../lib/maps/contract/store/item-change.ts';
import type { PlannedWrite } from '../../lib/maps/contract/store/many-writes.ts';
import { hostTime } from '../system/host-time.ts';
import type { CallPort } from './call-port.ts';
import type { ClientSessions } from './client-sessions.ts';
import { checkValid } from './formats.ts';
import type { Receiver } from './item-calls.ts';
import type {
  ClientMethods,
  ItemRequest,
  Proposal,
  SentDecision,
  SentValue,
  ServerMethods,
} from './item-messages.ts';
import type { AbandonReason, CallWait } from './pending-calls.ts';
import type { RemoteDecisions } from './remote-decisions.ts';

/** The state that all requests of one client share. */
export interface Connection {
  readonly calls: CallPort<ServerMethods, ClientMethods>;
  readonly decisions: RemoteDecisions;
  readonly sessions: ClientSessions;
}

export class ReceivedRequest implements Receiver, CallOrigin {
  readonly settings: RequestSettings;
  readonly operation: string;
  written: readonly ItemLocation[] = [];
  private readonly connection: Connection;
  private readonly request: ItemRequest;
  /** The causes of waiting that the client knows. */
  private reported: Set<WaitCause> | null = null;

  constructor(
    connection: Connection,
    request: ItemRequest,
    timeoutMs: number,
    signal: AbortSignal | null,
  ) {
    const { calls } = connection;
    const { operation, replication, callbacks, constraints, isBatched } = request;
    this.connection = connection;
    this.request = request;
    this.operation = operation;
    this.settings = {
      replication,
      timeoutMs,
      signal,
      required: EMPTY_VECTOR,
      enclosing: request.enclosing || undefined,
      coordinatorId: request.coordinator,
      location: request.clientLocation,
      isBatched,
      origin: request.hasOrigin ? this : undefined,
      followsWrites: request.followsWrites,
      // The client abandons a read at its deadline, so it must not stay in a queue for longer.
      countsWaiting: operation === 'get',
      constraints: constraints.map(({ map, index }, at) => ({
        map,
        index,
        onMissing: (cause) => calls.call('reportMissing', { callbacks, at, cause }, this.waitOf()),
      })),
    };
  }

  get client(): object {
    return this.connection;
  }

  onWait(cause: WaitCause): void {
    this.reported ??= new Set();
    if (this.reported.has(cause)) return;
    this.reported.add(cause);
    this.connection.calls.notify('reportWait', { callbacks: this.request.callbacks, cause });
  }

  onAvailable(partition: PartitionId): void {
    if (this.reported?.delete(partition) !== true) return;
    const { callbacks } = this.request;
    this.connection.calls.notify('reportAvailable', { callbacks, partition });
  }

  sessionOf(sent: number): number {
    return this.connection.sessions.own(sent);
  }

  indexerOf(indexer: number): Indexer {
    const { callbacks } = this.request;
    return (value, indexes) =>
      this.connection.calls.call(
        'readIndexed',
        { callbacks, indexer, value, indexes },
        this.waitOf(),
      );
  }

  newValueOf({
    value,
    ttlMs,
    expiresMs,
    indexer: sent,
    keyType,
    isNew,
    ifConfirmed,
  }: SentValue): NewValue {
    const indexer = sent === undefined ? undefined : this.indexerOf(sent);
    return { value, ttlMs, expiresMs, indexer, keyType, isNew, ifConfirmed };
  }

  decideOf(proposal: Proposal | null): Decide {
    const { decisions } = this.connection;
    const endMs = hostTime.nowMs + this.settings.timeoutMs;
    const decisionOf = (sent: SentDecision): Decision => {
      checkValid(sent.length === this.written.length, 'number of values');
      return sent.map((next) => next && this.newValueOf(next));
    };
    const change = decisions.add(this.request, this.written, proposal);
    return (items) => {
      const sent = decisions.decide(change, items, () => this.waitOf(endMs - hostTime.nowMs));
      return 'then' in sent ? sent.then(decisionOf) : decisionOf(sent);
    };
  }

  private waitOf(timeoutMs = this.settings.timeoutMs): CallWait {
    return callbackWait(this.operation, timeoutMs, this.settings.signal);
  }
}

/**
 * Asks a client with its own codec for the index entries of a write, so that the commit need not do so while it
 * holds its locks. The commit asks again only if the item or the indexes change in between.
 */
export async function withKnownEntries(
  items: ItemAccess,
  write: PlannedWrite,
  settings: RequestSettings,
): Promise<PlannedWrite> {
  const { location, next } = write;
  const { indexer } = next;
  const indexes = items.knownIndexes?.(location.recordKey);
  if (indexer === undefined || !indexes?.length) return write;
  const old = await items.read(location, { ...settings, isBatched: true });
  const values = [next.value, old.value].filter((value) => value !== null);
  const entries = await Promise.allSettled(values.map((value) => indexer(value, indexes)));
  const known: Indexer = (value, wanted) => {
    const found =
      wanted === indexes ? entries[values.findIndex((one) => equalBytes(one, value))] : undefined;
    return found?.status === 'fulfilled' ? found.value : indexer(value, wanted);
  };
  return { location, next: { ...next, indexer: known } };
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
