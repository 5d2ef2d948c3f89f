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

const COPY_COUNT_MAX = 16;

/** Before the entries of all indexes. */
const INDEXED_END = keyAfterPrefix(INDEXED_PREFIX);

const SKEW_MS_MAX = 2 ** 53;

/** True for a value of the shape. Data of another shape is refused before anybody uses it. */
type Shape = (value: unknown) => boolean;

const text: Shape = (value) => typeof value === 'string';
const flag: Shape = (value) => typeof value === 'boolean';
const bytes: Shape = (value) => value instanceof Uint8Array;

/** 0 or more, and perhaps without end. */
export const amount: Shape = (value) => isNumber(value, 0, Number.POSITIVE_INFINITY);

function whole(min = 0, max = Number.MAX_SAFE_INTEGER): Shape {
  return (value) => isWhole(value, min, max);
}

function oneOf(...values: readonly unknown[]): Shape {
  return (value) => values.includes(value);
}

function either(...shapes: readonly Shape[]): Shape {
  return (value) => shapes.some((shape) => shape(value));
}

function listOf(shape: Shape, countMin = 0): Shape {
  return (value) => {
    if (!Array.isArray(value) || value.length < countMin) return false;
    // A list may have holes, which its own methods would pass over.
    for (let index = 0; index < value.length; index++) if (!shape(value[index])) return false;
    return true;
  };
}

/** A list with these members and no others. */
function tuple(...shapes: readonly Shape[]): Shape {
  return (value) =>
    Array.isArray(value) &&
    value.length === shapes.length &&
    shapes.every((shape, index) => shape(value[index]));
}

/** It may have more members. */
function struct(members: Readonly<Record<string, Shape>>): Shape {
  const shapes = Object.entries(members);
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    shapes.every(([name, shape]) => shape((value as Readonly<Record<string, unknown>>)[name]));
}

const copies = whole(0, COPY_COUNT_MAX);

/** The keys of maps, and those of their indexes. No other process touches the keeper's own records. */
const recordKey: Shape = (value) =>
  typeof value === 'string' && value >= MAP_START && (value < INTENT_PREFIX || value > INDEXED_END);

const sentValue = struct({
  value: either(oneOf(null), bytes),
  ttlMs: amount,
  expiresMs: amount,
  indexer: either(oneOf(undefined), whole()),
});

/** What the client answers when it is asked. */
const answerShapes: Readonly<Record<keyof ClientMethods, Shape>> = {
  decide: listOf(either(oneOf(null), sentValue)),
  readIndexed: either(oneOf(null), listOf(listOf(text))),
  endReads: oneOf(null),
};

export class CallGate {
  private readonly requests: Readonly<Record<keyof (ItemMethods & WatchMethods), Shape>>;
  /** The shapes of answers that the client owes, by the ids of the calls. */
  private readonly owed = new Map<number, Shape>();
  private callCount = 0;

  constructor(partitionCount: number) {
    this.requests = requestShapes(partitionCount);
  }

  /** Notes what the client is sent. */
  onSent(message: CallMessage): void {
    if (message.type === 'call') {
      this.owed.set(message.id, answerShapes[message.method as keyof ClientMethods]);
    } else if (message.type === 'abandon') this.owed.delete(message.id);
    else this.callCount--;
  }

  /** @throws {MalformedError} if the message of the client is none, or one too many */
  check(message: CallMessage): void {
    const { type, id } = message;
    if (!Number.isSafeInteger(id)) throw new MalformedError('Invalid call id');
    if (type === 'answer') {
      // The others were given up. Nobody looks at their answers.
      if (this.owed.get(id)?.(message.value) === false)
        throw new MalformedError('Invalid response');
    } else if (type === 'call') {
      const { method, request } = message;
      const shape = Object.hasOwn(this.requests, method)
        ? this.requests[method as keyof ItemMethods]
        : null;
      if (shape?.(request) !== true) throw new MalformedError('Invalid request');
      if (++this.callCount > CALL_COUNT_MAX)
        throw new MalformedError('Too many requests in flight');
    } else if (type !== 'failure' && type !== 'abandon')
      throw new MalformedError('Unknown message type');
    if (type === 'answer' || type === 'failure') this.owed.delete(id);
  }
}

function requestShapes(partitionCount: number): CallGate['requests'] {
  const partition = whole(0, partitionCount - 1);
  const location = struct({ partition, recordKey });
  const settings = {
    operation: text,
    replication: struct({ n: copies, r: copies, w: copies, pr: copies, pw: copies, strict: flag }),
    timeoutMs: amount,
    sentMs: either(oneOf(undefined), amount),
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
  const fill = struct({ ids: listOf(whole()), unknownCount: whole() });
  const indexCalls: Readonly<Record<keyof IndexAccess, Shape>> = {
    define: tuple(text, listOf(index)),
    drop: tuple(text, text),
    forget: tuple(text, whole()),
    beginFill: tuple(text),
    endFill: tuple(text, fill),
    fill: tuple(location),
    check: tuple(location, location),
  };
  const indexNames = Object.keys(indexCalls);
  const withIndexer = struct({ indexer: whole() });
  const alone = struct({ indexer: oneOf(null) });
  return {
    read: ofItems,
    readMany: both(
      ofItems,
      struct({
        batch: whole(),
        locations: (list) => (list as unknown[]).length <= BATCH_COUNT_MAX,
      }),
    ),
    set: both(ofItems, struct({ next: sentValue })),
    setMany: both(ofItems, struct({ next: listOf(sentValue), firstIndex: whole() }), (request) => {
      const { locations, next } = request as Readonly<Record<string, readonly unknown[]>>;
      return locations!.length === next!.length;
    }),
    change: both(ofItems, struct({ change: whole() })),
    ready: general,
    tie: both(ofItems, struct({ isTied: flag })),
    index: both(general, struct({ method: oneOf(...indexNames) }), (request) => {
      const { method, parameters } = request as { method: keyof IndexAccess; parameters: unknown };
      const hasIndexer = method === 'fill' || method === 'check';
      return indexCalls[method](parameters) && (hasIndexer ? withIndexer : alone)(request);
    }),
    watch: both(general, struct({ watch: whole(), wanted })),
    takeChanges: whole(),
    endWatch: whole(),
  };
}

function both(...shapes: readonly Shape[]): Shape {
  return (value) => shapes.every((shape) => shape(value));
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

const node = whole(0, ADDRESS_MAX);
const partition = whole();
const skewMs: Shape = (value) => typeof value === 'number' && Math.abs(value) <= SKEW_MS_MAX;

const parameterShapes = {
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
} satisfies Partial<Record<keyof HostHandle, Shape>>;

/** The methods that another process may call: plain data in, plain data out. */
export type ForwardedMethod = keyof typeof parameterShapes;

/** @throws {MalformedError} unless the method may be called with these parameters; as `resolveCommand` */
export function checkForwardedCall(
  method: ForwardedMethod,
  parameters: readonly unknown[],
  host: Pick<ThreadHost, 'nodes'>,
): void {
  const shape = Object.hasOwn(parameterShapes, method) ? parameterShapes[method] : null;
  if (shape?.(parameters) !== true)
    throw new MalformedError(`Invalid call of the host method ${method}`);
  if (method !== 'applyNetwork') return;
  const addresses = host.nodes.map(({ address }) => address);
  resolveCommand(parameters[0] as Parameters<typeof resolveCommand>[0], 1 + Math.max(...addresses));
}
