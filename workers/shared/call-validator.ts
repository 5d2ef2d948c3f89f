/**
 * Validates the calls and frames of client processes before they reach the map sequencer, the host
 * or a thread. Those components trust their input, so a malformed message could crash the host
 * process.
 */

import { keyAfterPrefix } from '../../lib/api/bucket/scan.ts';
import type { IndexAccess } from '../../lib/api/map/index/index-access.ts';
import {
  type ActorAddress,
  ADDRESS_MAX,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  MAP_START,
} from '../../lib/core/base/address.ts';
import { MalformedError } from '../../lib/core/base/bytes.ts';
import { resolveCommand } from '../../lib/core/network/resolve-command.ts';
import { FrameReader } from '../../lib/core/protocol/frame.ts';
import {
  type Message,
  MessageKind,
  messageTraits,
  requesterOf,
} from '../../lib/core/protocol/messages.ts';
import type { HostHandle } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import type { CallMessage } from '../transport/call-port.ts';
import type { ClientMethods, ItemMethods, WatchMethods } from '../transport/item-messages.ts';
import { BATCH_COUNT_MAX } from '../transport/read-batches.ts';
import {
  both,
  bytes,
  either,
  flag,
  integer,
  listOf,
  nonNegative,
  oneOf,
  type Schema,
  struct,
  text,
  tuple,
} from './schemas.ts';

/**
 * The maximum number of calls in flight from one client process. A correct client waits for at most
 * half as many (`clientCountMax`). The other half leaves room for calls that it has abandoned.
 */
const CALL_COUNT_MAX = 1024 * 1024;

const REPLICA_COUNT_MAX = 16;

/**
 * The end of the key range of the map sequencer's internal records (transaction intents and index
 * lists). All index entries sort after it.
 */
const INDEXED_END = keyAfterPrefix(INDEXED_PREFIX);

const SKEW_MS_MAX = 2 ** 53;

const replicaCount = integer(0, REPLICA_COUNT_MAX);

/**
 * Matches the record keys of maps and their indexes. Client processes must not access the
 * sequencer's internal records.
 */
const recordKey: Schema = (value) =>
  typeof value === 'string' && value >= MAP_START && (value < INTENT_PREFIX || value > INDEXED_END);

const sentValue = struct({
  value: either(oneOf(null), bytes),
  ttlMs: nonNegative,
  expiresMs: nonNegative,
  indexer: either(oneOf(undefined), integer()),
});

/** The schemas of the client's responses to calls from the host, by method. */
const responseSchemas: Readonly<Record<keyof ClientMethods, Schema>> = {
  decide: listOf(either(oneOf(null), sentValue)),
  readIndexed: either(oneOf(null), listOf(listOf(text))),
  endReads: oneOf(null),
};

export class CallValidator {
  private readonly requests: Readonly<Record<keyof (ItemMethods & WatchMethods), Schema>>;
  /** The schemas of the responses that the client has yet to send, by call ID. */
  private readonly expectedResponses = new Map<number, Schema>();
  private callCount = 0;

  constructor(partitionCount: number) {
    this.requests = requestSchemas(partitionCount);
  }

  /**
   * Tracks a message that the host sends to the client, in order to validate the responses and
   * count the calls in flight.
   */
  onSent(message: CallMessage): void {
    if (message.type === 'call') {
      this.expectedResponses.set(
        message.id,
        responseSchemas[message.method as keyof ClientMethods],
      );
    } else if (message.type === 'abandon') this.expectedResponses.delete(message.id);
    else this.callCount--;
  }

  /**
   * Validates a message from the client.
   *
   * @throws {MalformedError} if the message is invalid, or exceeds the limit of calls in flight
   */
  check(message: CallMessage): void {
    const { type, id } = message;
    if (!Number.isSafeInteger(id)) throw new MalformedError('Invalid call id');
    if (type === 'answer') {
      // Responses to abandoned calls have no schema. They need no validation, because nothing reads
      // them.
      if (this.expectedResponses.get(id)?.(message.value) === false)
        throw new MalformedError('Invalid response');
    } else if (type === 'call') {
      const { method, request } = message;
      const schema = Object.hasOwn(this.requests, method)
        ? this.requests[method as keyof ItemMethods]
        : null;
      if (schema?.(request) !== true) throw new MalformedError('Invalid request');
      if (++this.callCount > CALL_COUNT_MAX)
        throw new MalformedError('Too many requests in flight');
    } else if (type !== 'failure' && type !== 'abandon')
      throw new MalformedError('Unknown message type');
    if (type === 'answer' || type === 'failure') this.expectedResponses.delete(id);
  }
}

function requestSchemas(partitionCount: number): CallValidator['requests'] {
  const partition = integer(0, partitionCount - 1);
  const location = struct({ partition, recordKey });
  const settings = {
    operation: text,
    replication: struct({
      n: replicaCount,
      r: replicaCount,
      w: replicaCount,
      pr: replicaCount,
      pw: replicaCount,
      strict: flag,
    }),
    timeoutMs: nonNegative,
    sentMs: either(oneOf(undefined), nonNegative),
    coordinator: either(oneOf(undefined), text),
  };
  const general = struct({ ...settings, locations: listOf(location) });
  const ofItems = struct({ ...settings, locations: listOf(location, 1) });
  const wanted = struct({
    from: recordKey,
    to: text,
    partition: either(oneOf(null), partition),
    isInitial: flag,
    isLatestOnly: flag,
  });
  const index = struct({ name: text, fields: listOf(text, 1), codec: text });
  const fill = struct({ ids: listOf(integer()), unknownCount: integer() });
  const indexCalls: Readonly<Record<keyof IndexAccess, Schema>> = {
    define: tuple(text, listOf(index)),
    drop: tuple(text, text),
    forget: tuple(text, integer()),
    beginFill: tuple(text),
    endFill: tuple(text, fill),
    fill: tuple(location),
    check: tuple(location, location),
  };
  const indexNames = Object.keys(indexCalls);
  const withIndexer = struct({ indexer: integer() });
  const alone = struct({ indexer: oneOf(null) });
  return {
    read: ofItems,
    readMany: both(
      ofItems,
      struct({
        batch: integer(),
        locations: (list) => (list as unknown[]).length <= BATCH_COUNT_MAX,
      }),
    ),
    set: both(ofItems, struct({ next: sentValue })),
    setMany: both(
      ofItems,
      struct({ next: listOf(sentValue), firstIndex: integer() }),
      (request) => {
        const { locations, next } = request as Readonly<Record<string, readonly unknown[]>>;
        return locations!.length === next!.length;
      },
    ),
    change: both(ofItems, struct({ change: integer() })),
    ready: general,
    tie: both(ofItems, struct({ isTied: flag })),
    index: both(general, struct({ method: oneOf(...indexNames) }), (request) => {
      const { method, parameters } = request as { method: keyof IndexAccess; parameters: unknown };
      const hasIndexer = method === 'fill' || method === 'check';
      return indexCalls[method](parameters) && (hasIndexer ? withIndexer : alone)(request);
    }),
    watch: both(general, struct({ watch: integer(), wanted })),
    takeChanges: integer(),
    endWatch: integer(),
  };
}

/**
 * Validates a frame from a client process. Threads trust all frames, as they normally come from
 * their own process.
 *
 * @throws {MalformedError} if the frame contains anything but requests from this client
 */
export function checkClientFrame(frame: Uint8Array, client: ActorAddress): void {
  new FrameReader(frame).deliver({
    deliver(source, _target, message) {
      if (source !== client || !isRequest(message) || requesterOf(source, message) !== client) {
        throw new MalformedError('The message is not a request from this client');
      }
    },
    malformed() {
      throw new MalformedError('Malformed message');
    },
  });
}

function isRequest({ kind }: Message): boolean {
  return kind === MessageKind.RoutedRequest || messageTraits[kind].source === 'client';
}

// Matches the address of a node.

const node = integer(0, ADDRESS_MAX);
const partition = integer();
const skewMs: Schema = (value) => typeof value === 'number' && Math.abs(value) <= SKEW_MS_MAX;

const parameterSchemas = {
  killNode: tuple(node),
  restartNode: tuple(node),
  wipeNode: tuple(node),
  pauseNode: tuple(node),
  resumeNode: tuple(node),
  skewClock: tuple(node, skewMs),
  applyNetwork: tuple((value) => typeof value === 'object' && value !== null),
  networkCounters: tuple(),
  networkFaults: tuple(),
  stats: tuple(),
  diskReport: tuple(),
  listRecords: tuple(node, oneOf('records', 'hints'), partition, either(oneOf(null), text)),
  readHint: tuple(node, partition, text),
  ringReports: tuple(),
  pauseTransfers: tuple(flag),
  controlTransfer: tuple(node, partition, oneOf('pause', 'resume', 'switch', 'cancel')),
} satisfies Partial<Record<keyof HostHandle, Schema>>;

/** The host methods that a client process may call. Their parameters and results are plain data. */
export type ForwardedMethod = keyof typeof parameterSchemas;

/**
 * Validates a client process's call of a host method.
 *
 * @throws {MalformedError} if the method or its parameters are not allowed; also as
 * `resolveCommand`
 */
export function checkForwardedCall(
  method: ForwardedMethod,
  parameters: readonly unknown[],
  host: Pick<ThreadHost, 'nodes'>,
): void {
  const schema = Object.hasOwn(parameterSchemas, method) ? parameterSchemas[method] : null;
  if (schema?.(parameters) !== true)
    throw new MalformedError(`Invalid call of the host method ${method}`);
  if (method !== 'applyNetwork') return;
  const addresses = host.nodes.map(({ address }) => address);
  resolveCommand(parameters[0] as Parameters<typeof resolveCommand>[0], 1 + Math.max(...addresses));
}
