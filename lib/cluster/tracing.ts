/**
 * `cluster.trace`: records the messages and cache hits of traced requests. Tracing costs nothing while
 * it is off, because the client adds a trace ID only to traced requests, and links report only messages
 * with one.
 *
 * Invariant: a traced request takes the same path as any other, unless the trace has `useCoordinators`.
 */

import type {
  CachedRead,
  Client,
  ClientTracer,
  DirectRead,
  EndListener,
} from '../client/client.ts';
import type { ClientOperation, Reply } from '../client/client-link.ts';
import {
  type ActorAddress,
  type RecordKey,
  type RequestId,
  splitRecordKey,
} from '../core/base/address.ts';
import {
  checkBoolean,
  checkFunction,
  checkNumber,
  checkSignal,
  readOptions,
} from '../core/base/check.ts';
import type { HostTime } from '../core/base/time.ts';
import {
  countWork,
  currentMeter,
  emptyWorkCounts,
  type WorkMeter,
} from '../core/base/work-counts.ts';
import { RingletError } from '../core/errors.ts';
import type { VerdictEvent } from '../core/network/observers.ts';
import { describeKey } from '../core/protocol/describe.ts';
import {
  isTraceable,
  type Message,
  MessageKind,
  tracedRequest,
} from '../core/protocol/messages.ts';
import { traceIdOfRequest } from '../core/protocol/trace-ids.ts';
import type { ClusterHost } from '../core/runtime/host.ts';
import { CACHE_HIT, Trace, type TraceSpan } from './trace.ts';
import { createSpans, type Observation } from './trace-spans.ts';

/** Options for `cluster.trace`. */
export interface TraceOptions {
  /**
   * How long to keep recording after the function returns, in milliseconds from 0 to 3600000. This
   * captures replica writes, read repairs and hints that are still in flight. The trace ends
   * earlier once nothing is in flight.
   *
   * @default 1000
   */
  readonly waitMs?: number | undefined;
  /**
   * Called with the spans recorded so far when the function returns, and again whenever they
   * change. If the callback throws, the trace fails with that error.
   */
  readonly onProgress?: ((spans: readonly TraceSpan[]) => void) | undefined;
  /** Stops waiting for messages in flight. The trace contains what was recorded until then. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Sends the function's reads to coordinators, instead of serving them from caches or directly from the
   * replica nodes. The trace then shows a quorum at work, but more messages than the reads normally need.
   *
   * @default false
   */
  readonly useCoordinators?: boolean | undefined;
}

const optionNames = {
  waitMs: true,
  onProgress: true,
  signal: true,
  useCoordinators: true,
} as const;

/**
 * Tracks which trace the running code belongs to, across `await`. `AsyncLocalStorage` implements
 * it.
 */
export interface TraceScope {
  run<T>(recorder: TraceRecorder, work: () => T): T;
  getStore(): TraceRecorder | undefined;
  /** Stops tracking the async context, so that no running code belongs to a trace. */
  disable(): void;
}

/**
 * Adds the requests of a map sequencer in another process to a trace. It resolves to a function that
 * stops the recording, or to `null` if the sequencer runs in this process.
 */
export type TraceSequencer = (recorder: TraceRecorder) => Promise<(() => Promise<void>) | null>;

export interface TracingOptions {
  readonly traceSequencer?: TraceSequencer | undefined;
  readonly client: Pick<Client, 'trace'>;
  readonly host: Pick<ClusterHost<unknown>, 'observeNetwork'>;
  readonly time: HostTime;
  readonly scope: TraceScope;
  readonly nameOf: (node: ActorAddress) => string;
}

/** The options for waiting for spans that finish after the traced function. */
interface LateWait {
  readonly waitMs: number;
  readonly onProgress: TraceOptions['onProgress'];
  readonly signal: AbortSignal | null;
}

const WAIT_MS = 1000;
const WAIT_MS_MAX = 3_600_000;
/** The interval at which a trace checks whether any of its messages are still in flight. */
const POLL_MS = 40;
/**
 * The maximum number of client and network events that a trace records, which bounds its memory.
 * Each span is built from two or three events.
 */
const OBSERVATION_COUNT_MAX = 3000;

/** Collects the client and network events of one trace. */
export class TraceRecorder {
  readonly observations: Observation[] = [];
  omittedCount = 0;
  readonly useCoordinators: boolean;

  constructor(useCoordinators: boolean) {
    this.useCoordinators = useCoordinators;
  }

  get isFull(): boolean {
    return this.observations.length >= OBSERVATION_COUNT_MAX;
  }

  add(observation: Observation): void {
    if (this.isFull) this.omittedCount++;
    else this.observations.push(observation);
  }
}

interface RecordedRequest {
  readonly requestId: RequestId;
  /** A shared commit belongs to the traces of all its changes. */
  readonly recorders: readonly TraceRecorder[];
  isSent: boolean;
}

/** Traces the requests of one client. */
export class Tracing implements ClientTracer {
  private readonly options: TracingOptions;
  private readonly recorders = new Set<TraceRecorder>();
  /** The traced requests, by trace ID. */
  private readonly requests = new Map<number, RecordedRequest>();
  /**
   * Resolves to a function that stops observing the links. It is `null` while no trace is active.
   */
  private observation: Promise<() => Promise<void>> | null = null;
  private isClosed = false;

  constructor(options: TracingOptions) {
    this.options = options;
  }

  /** Implements `cluster.trace`. */
  async trace<T>(work: () => T | Promise<T>, options: TraceOptions): Promise<Trace<T>> {
    const given = readOptions('trace option', options, optionNames);
    const { waitMs = WAIT_MS, onProgress, useCoordinators = false } = given;
    checkNumber('waitMs', waitMs, 0, WAIT_MS_MAX);
    const signal = checkSignal(given.signal);
    if (onProgress !== undefined) checkFunction('onProgress', onProgress);
    checkFunction('trace', work);
    const recorder = new TraceRecorder(checkBoolean('useCoordinators', useCoordinators));
    const counts = emptyWorkCounts();
    let meter: WorkMeter | undefined;
    const metered = () => {
      meter = currentMeter();
      return work();
    };
    const { scope, traceSequencer } = this.options;
    const stopRemote = traceSequencer && (await traceSequencer(recorder));
    try {
      await this.begin(recorder);
      const [outcome] = await Promise.allSettled([
        scope.run(recorder, () => countWork(counts, metered)),
      ]);
      const spans = await this.waitForLateSpans(recorder, { waitMs, onProgress, signal });
      return new Trace(outcome, spans, recorder.omittedCount, counts, meter?.queuedMs);
    } finally {
      await this.end(recorder);
      if (stopRemote) await stopRemote();
    }
  }

  /**
   * Makes active traces stop waiting for messages in flight when the cluster shuts down, since
   * their polling timers would keep the process alive.
   */
  close(): void {
    this.isClosed = true;
  }

  /** Starts recording the requests in a recorder's scope. Call {@link end} even if this fails. */
  async begin(recorder: TraceRecorder): Promise<void> {
    const { host, client } = this.options;
    this.recorders.add(recorder);
    const filter = { sources: null, targets: null, kinds: null, isTraced: true };
    this.observation ??= host.observeNetwork(filter, (event) => this.onVerdict(event));
    await this.observation;
    client.trace(this);
  }

  async end(recorder: TraceRecorder): Promise<void> {
    this.recorders.delete(recorder);
    for (const [traceId, request] of this.requests) {
      if (!request.recorders.some((one) => this.recorders.has(one))) this.requests.delete(traceId);
    }
    if (this.recorders.size > 0) return;
    const { client, scope } = this.options;
    const { observation } = this;
    this.observation = null;
    client.trace(null);
    scope.disable();
    // Errors are ignored, because a cluster that has been closed has no observer to remove.
    await observation?.then((end) => end()).catch(() => {});
  }

  /**
   * Waits until no span is open and a polling interval passes without new observations, but for at
   * most `waitMs`.
   */
  private async waitForLateSpans(
    recorder: TraceRecorder,
    { waitMs, onProgress, signal }: LateWait,
  ): Promise<TraceSpan[]> {
    const { time, nameOf } = this.options;
    const endMs = time.nowMs + waitMs;
    for (;;) {
      const { length } = recorder.observations;
      const { spans, isOpen } = createSpans(recorder.observations, nameOf);
      onProgress?.(spans);
      do {
        if (time.nowMs >= endMs || signal?.aborted || this.isClosed) return spans;
        await time.sleep(Math.min(POLL_MS, endMs - time.nowMs));
        if (recorder.observations.length === length && !isOpen) return spans;
      } while (recorder.observations.length === length);
    }
  }

  get needsCoordinators(): boolean {
    return this.recordersOf().some(({ useCoordinators }) => useCoordinators);
  }

  currentTraces(): readonly unknown[] {
    const recorder = this.options.scope.getStore();
    return recorder === undefined ? [] : [recorder];
  }

  /** Omits the traces that have ended, and those of other tracers that share the scope. */
  private recordersOf(traces = this.currentTraces()): TraceRecorder[] {
    return (traces as readonly TraceRecorder[]).filter((trace) => this.recorders.has(trace));
  }

  onAsked(
    requestId: RequestId,
    operation: ClientOperation,
    traces: readonly unknown[] | undefined,
    repeatedId?: RequestId,
  ): void {
    if (operation === 'repair' || operation === 'change') return;
    const recorders =
      repeatedId === undefined ? this.recordersOf(traces) : this.requestOf(repeatedId)?.recorders;
    if (recorders === undefined || recorders.length === 0) return;
    this.requests.set(traceIdOfRequest(requestId), { requestId, recorders, isSent: false });
  }

  onSend(target: ActorAddress, message: Message): Message {
    // Another tracer has already added the trace ID if it shares a commit with this one.
    const sent = message.kind === MessageKind.TracedRequest ? message.request : message;
    if (!isTraceable(sent)) return message;
    const { requestId } = sent;
    const request = this.requestOf(requestId);
    if (request === undefined) return message;
    const isRecorded = request.recorders.some(({ isFull }) => !isFull);
    const isScan = sent.kind === MessageKind.ClientScan;
    const about = isScan ? describePartitions(sent.wanted.partitions) : describeKey(sent.key);
    const operation = isScan ? 'scan' : sent.kind === MessageKind.ClientGet ? 'get' : 'put';
    const { nowMs: timeMs } = this.options.time;
    record(request.recorders, { type: 'sent', timeMs, requestId, operation, target, about });
    if (!isRecorded) return message;
    request.isSent = true;
    return tracedRequest({ traceId: traceIdOfRequest(requestId), request: sent });
  }

  onDirectWrite(requestId: RequestId, key: RecordKey, owners: readonly ActorAddress[]): void {
    const request = this.requestOf(requestId);
    if (request === undefined) return;
    request.isSent = true;
    const { nowMs: timeMs } = this.options.time;
    const about = describeKey(key);
    record(request.recorders, { type: 'direct-write', timeMs, requestId, owners, about });
  }

  onDirectReply(requestId: RequestId, node: ActorAddress, status: string): void {
    const request = this.requestOf(requestId);
    if (request === undefined) return;
    const { nowMs: timeMs } = this.options.time;
    record(request.recorders, { type: 'direct-reply', timeMs, requestId, node, status });
  }

  onDirectRead(
    trace: unknown,
    { operation, key, keyCount, latencyMs, delayMs, nodes }: DirectRead,
  ): void {
    const timeMs = this.options.time.nowMs - latencyMs;
    const about = operation === 'get' ? describeKeys(key, keyCount) : describeRange(key);
    record(this.recordersOf([trace]), {
      type: 'direct-read',
      timeMs,
      operation,
      about,
      latencyMs: latencyMs + delayMs,
      nodes,
    });
  }

  onCachedRead({ operation, key, rowCount, owners = [] }: CachedRead): void {
    const recorders = this.recordersOf();
    if (recorders.length === 0) return;
    const { nowMs: timeMs } = this.options.time;
    const about = operation === 'get' ? describeKeys(key, rowCount) : describeRange(key);
    record(recorders, { type: 'cached-read', timeMs, operation, about, owners });
  }

  readonly onEnded: EndListener = (operation, _latencyMs, hasFailed, requestId, end) => {
    if (operation === 'repair' || operation === 'change') return;
    const { nowMs: timeMs } = this.options.time;
    const status = describeEnd(end);
    const request = this.requestOf(requestId);
    if (request?.isSent === true)
      record(request.recorders, { type: 'ended', timeMs, requestId, status, hasFailed });
    else if (request !== undefined || requestId === 0)
      record(request?.recorders ?? this.recordersOf(), {
        type: 'refused',
        timeMs,
        operation,
        status,
      });
  };

  private requestOf(requestId: RequestId): RecordedRequest | undefined {
    const request = this.requests.get(traceIdOfRequest(requestId));
    return request?.requestId === requestId ? request : undefined;
  }

  private onVerdict(event: VerdictEvent): void {
    if (event.traced !== undefined)
      record(this.requests.get(event.traced.traceId)?.recorders ?? [], event);
  }
}

function record(recorders: readonly TraceRecorder[], observation: Observation): void {
  for (const recorder of recorders) recorder.add(observation);
}

function describeKeys(first: RecordKey, count: number): string {
  return count > 1 ? `${describeKey(first)} and ${count - 1} more` : describeKey(first);
}

/** Names the bucket, map or index in which a range starts. */
function describeRange(from: RecordKey): string {
  const { length } = splitRecordKey(from).key;
  return describeKey(from.slice(0, from.length - length) as RecordKey).replace(/(\/|, )$/, '');
}

function describeEnd(end: Reply | RingletError | null): string {
  if (end === null) return CACHE_HIT;
  if (end instanceof RingletError) return end.code;
  if (!('status' in end)) return 'done';
  return 'needed' in end ? `${end.status}, ${end.received} of ${end.needed}` : end.status;
}

function describePartitions(partitions: readonly number[]): string {
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${partitions.join(', ')}`;
}
