/**
 * Checks the calls and frames of another process, before the keeper, the host or a thread gets them: a mistake there would end the
 * process that runs the nodes.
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
import { isNumber, isWhole } from '../../lib/core/base/check.ts';
import { resolveCommand } from '../../lib/core/network/resolve-command.ts';
import { FrameReader } from '../../lib/core/protocol/frame.ts';
import {
  askerOf,
  type Message,
  MessageKind,
  messageTraits,
} from '../../lib/core/protocol/messages.ts';
import type { HostHandle } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import type { CallMessage } from '../transport/call-port.ts';
import type { ClientMethods, ItemMethods, WatchMethods } from '../transport/item-messages.ts';
import { BATCH_COUNT_MAX } from '../transport/read-batches.ts';

/**
 * Calls of a process that have no answer yet. A sound one waits for half as many at most (`clientCountMax`); the others
 * may have been given up.
 */
const CALL_COUNT_MAX = 1024 * 1024;

const REPLICA_COUNT_MAX = 16;

/** Before the entries of all indexes. */
const INDEXED_END = keyAfterPrefix(INDEXED_PREFIX);

const SKEW_MS_MAX = 2 ** 53;

/** True for a value of the shape. Data of another shape is refused before anybody uses it. */
type Schema = (value: unknown) => boolean;

const text: Schema = (value) => typeof value === 'string';
const flag: Schema = (value) => typeof value === 'boolean';
const bytes: Schema = (value) => value instanceof Uint8Array;

/** 0 or more, and perhaps without end. */
export const nonNegative: Schema = (value) => isNumber(value, 0, Number.POSITIVE_INFINITY);

function integer(min = 0, max = Number.MAX_SAFE_INTEGER): Schema {
  return (value) => isWhole(value, min, max);
}

function oneOf(...values: readonly unknown[]): Schema {
  return (value) => values.includes(value);
}

function either(...schemas: readonly Schema[]): Schema {
  return (value) => schemas.some((schema) => schema(value));
}

function listOf(schema: Schema, countMin = 0): Schema {
  return (value) => {
    if (!Array.isArray(value) || value.length < countMin) return false;
    // A list may have holes, which its own methods would pass over.
    for (let index = 0; index < value.length; index++) if (!schema(value[index])) return false;
    return true;
  };
}

/** A list with these members and no others. */
function tuple(...schemas: readonly Schema[]): Schema {
  return (value) =>
    Array.isArray(value) &&
    value.length === schemas.length &&
    schemas.every((schema, index) => schema(value[index]));
}

/** It may have more members. */
function struct(members: Readonly<Record<string, Schema>>): Schema {
  const schemas = Object.entries(members);
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    schemas.every(([name, schema]) => schema((value as Readonly<Record<string, unknown>>)[name]));
}

const replicaCount = integer(0, REPLICA_COUNT_MAX);

/** The keys of maps, and those of their indexes. No other process touches the keeper's own records. */
const recordKey: Schema = (value) =>
  typeof value === 'string' && value >= MAP_START && (value < INTENT_PREFIX || value > INDEXED_END);

const sentValue = struct({
  value: either(oneOf(null), bytes),
  ttlMs: nonNegative,
  expiresMs: nonNegative,
  indexer: either(oneOf(undefined), integer()),
});

/** What the client answers when it is asked. */
const responseSchemas: Readonly<Record<keyof ClientMethods, Schema>> = {
  decide: listOf(either(oneOf(null), sentValue)),
  readIndexed: either(oneOf(null), listOf(listOf(text))),
  endReads: oneOf(null),
};

export class CallValidator {
  private readonly requests: Readonly<Record<keyof (ItemMethods & WatchMethods), Schema>>;
  /** The shapes of answers that the client owes, by the ids of the calls. */
  private readonly expectedResponses = new Map<number, Schema>();
  private callCount = 0;

  constructor(partitionCount: number) {
    this.requests = requestSchemas(partitionCount);
  }

  /** Notes what the client is sent. */
  onSent(message: CallMessage): void {
    if (message.type === 'call') {
      this.expectedResponses.set(
        message.id,
        responseSchemas[message.method as keyof ClientMethods],
      );
    } else if (message.type === 'abandon') this.expectedResponses.delete(message.id);
    else this.callCount--;
  }

  /** @throws {MalformedError} if the message of the client is none, or one too many */
  check(message: CallMessage): void {
    const { type, id } = message;
    if (!Number.isSafeInteger(id)) throw new MalformedError('Invalid call id');
    if (type === 'answer') {
      // The others were given up. Nobody looks at their answers.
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

function both(...schemas: readonly Schema[]): Schema {
  return (value) => schemas.every((schema) => schema(value));
}

// Frames of other processes, which are input from outside: a thread takes those of its own process as they are.

/** @throws {MalformedError} if the frame has anything but requests of this client */
export function checkClientFrame(frame: Uint8Array, client: ActorAddress): void {
  new FrameReader(frame).deliver({
    deliver(source, _target, message) {
      if (source !== client || !isRequest(message) || askerOf(source, message) !== client) {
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

// Calls of the host that come from another process, with what each of them takes.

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
  stats: tuple(),
  diskReport: tuple(),
  listRecords: tuple(node, oneOf('records', 'hints'), partition, either(oneOf(null), text)),
  ringReports: tuple(),
  pauseTransfers: tuple(flag),
  controlTransfer: tuple(node, partition, oneOf('pause', 'resume', 'switch', 'cancel')),
} satisfies Partial<Record<keyof HostHandle, Schema>>;

/** The methods that another process may call: plain data in, plain data out. */
export type ForwardedMethod = keyof typeof parameterSchemas;

/** @throws {MalformedError} unless the method may be called with these parameters; as `resolveCommand` */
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
