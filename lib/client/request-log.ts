/**
 * Records the outcome of a client's reads and writes of single keys, from which `explain` draws its conclusions.
 * A client has no log unless a tool has asked its host for one.
 *
 * Invariant: a recorded request takes the same path as any other. Without `isTraced`, its messages are the same too.
 */
import { type ActorAddress, type RecordKey, splitRecordKey } from '../core/base/address.ts';
import { copyBytes, MalformedError } from '../core/base/bytes.ts';
import { type Clocks, preciseWallMsOf } from '../core/base/time.ts';
import { type DottedSibling, decodeVersionSet, NO_EXPIRY } from '../core/clock/version-set.ts';
import {
  counterOf,
  EMPTY_VECTOR,
  nodeOfActor,
  type VersionVectorEntry,
} from '../core/clock/version-vector.ts';
import { isRingletError, problemOf, type RingletError } from '../core/errors.ts';
import { type Message, MessageKind, tracedRequest } from '../core/protocol/messages.ts';
import { traceIdOfRequest } from '../core/protocol/trace-ids.ts';
import type { LoggedRequest } from './logged-request.ts';
import type {
  ClientPutResult,
  ClientWrite,
  GetRequest,
  GetResult,
  PutRequest,
  RequestSettings,
  SequencedWrite,
} from './request.ts';

export interface RequestLogOptions {
  /** Whether nodes report their messages for the recorded requests, which they then do not batch. */
  readonly isTraced: boolean;
  /** The number of requests that are recorded in one second. One map or bucket gets only a part of them. */
  readonly perSecondMax: number;
}

interface FailedCall {
  readonly caller: string;
  readonly isWrite: boolean;
  readonly settings: RequestSettings;
  readonly items: readonly { readonly recordKey: RecordKey }[];
}

export const VALUE_BYTES_MAX = 96;

/** A load on one map or bucket leaves room for the requests of the others. */
const NAME_SHARE_MAX = 1 / 2;

/** Separates the events of one instant, as in virtual time. */
const TICK_MS = 0.001;

/** A key, with the replica nodes that it has now. */
interface Target {
  readonly key: RecordKey;
  readonly replicas: readonly ActorAddress[];
}

type Callbacks<Result> = [
  settings: RequestSettings,
  onDone: (result: Result) => void,
  onFailed: (error: RingletError) => void,
];

export class RequestLog {
  readonly inFlight = new Set<LoggedRequest>();
  private readonly time: Clocks;
  private readonly options: RequestLogOptions;
  private readonly onEnded: (request: LoggedRequest) => void;
  private readonly countsByName = new Map<string, number>();
  /** The types and names of which this second has dropped a request. */
  private readonly dropped = new Set<string>();
  private second = 0;
  private count = 0;
  private lastMs = 0;

  constructor(time: Clocks, options: RequestLogOptions, onEnded: (request: LoggedRequest) => void) {
    this.time = time;
    this.options = options;
    this.onEnded = onEnded;
  }

  /** Returns the arguments with which to start a read. */
  read({ key, replicas }: Target, ...given: Callbacks<GetResult>): Callbacks<GetResult> {
    return this.follow(this.begin('read', key, given[0], replicas), given, (logged, result) => {
      Object.assign(logged, contentOf(result.record), { isCached: result.isCached === true });
      logged.responder = result.preferred;
      logged.replyCount = result.replicaCount ?? null;
    });
  }

  /** Returns the arguments with which to start a write. */
  write(
    { key, replicas }: Target,
    write: ClientWrite | SequencedWrite,
    ...given: Callbacks<ClientPutResult>
  ): Callbacks<ClientPutResult> {
    const begun = this.begin('write', key, given[0], replicas);
    if (begun === null) return given;
    if ('record' in write)
      return this.follow(Object.assign(begun, contentOf(write.record)), given, () => {});
    const { value, context, lastWriterWins, expiresMs = NO_EXPIRY } = write;
    const sibling = shortened({ actor: 0, counter: 0, value, expiresMs } as DottedSibling);
    Object.assign(begun, { siblings: [sibling], vector: context, seen: context, lastWriterWins });
    return this.follow(begun, given, (logged, result) => {
      logged.siblings = [{ ...sibling, ...(result.dot ?? dotIn(result, write)) }];
      logged.vector = result.context ?? context;
    });
  }

  /** Records a read that the sequencer has served from its cache. */
  addCached(key: RecordKey, settings: Partial<RequestSettings>): void {
    const logged = this.begin('read', key, settings);
    if (logged !== null) this.end(Object.assign(logged, { isCached: true }), null);
  }

  /** Records a failed call of a map. Its requests, if it had any, can still succeed. */
  addFailedCall(call: FailedCall, latencyMs: number, error: unknown): void {
    if (!isRingletError(error)) return;
    for (const { recordKey } of call.items) {
      const logged = this.begin(call.isWrite ? 'write' : 'read', recordKey, {
        ...call.settings,
        caller: call.caller,
      });
      if (logged === null) continue;
      this.end(Object.assign(logged, { isCall: true, startMs: logged.startMs - latencyMs }), error);
    }
  }

  /** Notes an attempt of a request, and returns the message to send. `coordinator` is `null` for a direct write. */
  onSend(
    request: GetRequest | PutRequest,
    coordinator: ActorAddress | null,
    message: Message,
  ): Message {
    const logged = request.settings.logged!;
    const { partition, replicationFactor: n, isStrict, zone } = request;
    const size = request.kind === MessageKind.ClientGet ? request.readQuorum : request.writeQuorum;
    logged.quorum = { partition, n, size, isStrict, zone };
    logged.coordinator = coordinator;
    if (!this.options.isTraced || coordinator === null) return message;
    logged.traceId = traceIdOfRequest(request.requestId);
    return tracedRequest({ traceId: logged.traceId, request });
  }

  /** Notes a node's reply to a write that needed no coordinator. */
  onReply({ logged }: Partial<RequestSettings>, node: ActorAddress, status: string): void {
    logged?.replies.push([node, status, preciseWallMsOf(this.time)]);
  }

  private begin(
    type: LoggedRequest['type'],
    key: RecordKey,
    { location, caller }: Partial<RequestSettings>,
    replicas: readonly ActorAddress[] = [],
  ): LoggedRequest | null {
    const { kind, name } = splitRecordKey(key);
    if (kind !== 'bucket' && kind !== 'map') return null;
    const second = Math.floor(this.time.nowMs / 1000);
    if (second !== this.second) {
      [this.second, this.count] = [second, 0];
      this.countsByName.clear();
      this.dropped.clear();
    }
    const { perSecondMax } = this.options;
    const count = this.countsByName.get(name) ?? 0;
    const isDropped = this.count >= perSecondMax || count >= NAME_SHARE_MAX * perSecondMax;
    if (isDropped && this.dropped.has(`${type} ${kind} ${name}`)) return null;
    const logged: LoggedRequest = {
      ...{ key, type, startMs: this.now(), endMs: 0, location: location ?? null },
      ...{ caller: caller ?? null, quorum: null, coordinator: null, traceId: null, replies: [] },
      ...{ error: null, isCached: false, isCall: false, siblings: null, lastWriterWins: false },
      ...{ vector: EMPTY_VECTOR, seen: EMPTY_VECTOR },
      ...{ replicas, responder: null, replyCount: null, isDropped },
    };
    if (isDropped) {
      this.dropped.add(`${type} ${kind} ${name}`);
      this.end(logged, null);
      return null;
    }
    this.count += 1;
    this.countsByName.set(name, count + 1);
    return logged;
  }

  private follow<Result>(
    logged: LoggedRequest | null,
    given: Callbacks<Result>,
    addResult: (logged: LoggedRequest, result: Result) => void,
  ): Callbacks<Result> {
    if (logged === null) return given;
    const [settings, onDone, onFailed] = given;
    this.inFlight.add(logged);
    return [
      { ...settings, logged },
      (result) => {
        addResult(logged, result);
        this.end(logged, null);
        onDone(result);
      },
      (error) => {
        this.end(logged, error);
        onFailed(error);
      },
    ];
  }

  private end(logged: LoggedRequest, error: RingletError | null): void {
    this.inFlight.delete(logged);
    logged.endMs = this.now();
    logged.error = error && {
      code: error.code,
      problem: problemOf(error),
      definite: error.definite,
    };
    this.onEnded(logged);
  }

  private now(): number {
    this.lastMs = Math.max(preciseWallMsOf(this.time), this.lastMs + TICK_MS);
    return this.lastMs;
  }
}

/** Returns what a record holds. A malformed record is left for its reader to report. */
export function contentOf(record: Uint8Array | null): Partial<LoggedRequest> {
  if (record === null) return { siblings: [] };
  try {
    const { siblings, vector, lastWriterWins } = decodeVersionSet(record);
    return { siblings: siblings.map(shortened), vector, lastWriterWins };
  } catch (error) {
    if (error instanceof MalformedError) return {};
    throw error;
  }
}

/** Finds a write's dot among the entries that it has added to its context. Its coordinator has normally chosen it. */
function dotIn(
  { context, coordinator }: ClientPutResult,
  write: ClientWrite,
): VersionVectorEntry | undefined {
  const added = (context ?? []).filter(
    ({ actor, counter }) => counter > counterOf(write.context, actor),
  );
  if (write.lastWriterWins) return added.sort((a, b) => b.counter - a.counter)[0];
  const own =
    added.length > 1 ? added.filter(({ actor }) => nodeOfActor(actor) === coordinator) : added;
  return own.length === 1 ? own[0] : undefined;
}

function shortened(sibling: DottedSibling): DottedSibling {
  const { value } = sibling;
  return { ...sibling, value: value && copyBytes(value.subarray(0, VALUE_BYTES_MAX)) };
}
