/**
 * `cluster.trace`: records the messages of traced requests. Tracing costs nothing while it is off,
 * because the client adds a trace ID only to traced requests, and links report only messages with
 * one.
 */
import type { ActorAddress, RecordKey, RequestId } from '../../core/base/address.ts';
import { checkFunction, checkNumber, checkSignal, readOptions } from '../../core/base/check.ts';
import type { HostTime } from '../../core/base/time.ts';
import { RingletError } from '../../core/errors.ts';
import type { VerdictEvent } from '../../core/network/observers.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import {
  isTraceable,
  type Message,
  MessageKind,
  tracedRequest,
} from '../../core/protocol/messages.ts';
import { traceIdOfRequest } from '../../core/protocol/trace-ids.ts';
import type { ClusterHost } from '../../core/runtime/host.ts';
import type { Client, ClientTracer, EndListener } from '../client/client.ts';
import type { ClientOperation, Reply } from '../client/client-link.ts';
import { Trace, type TraceSpan } from './trace.ts';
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
}

const optionNames = { waitMs: true, onProgress: true, signal: true } as const;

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
  readonly recorder: TraceRecorder;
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
    const { waitMs = WAIT_MS, onProgress } = given;
    checkNumber('waitMs', waitMs, 0, WAIT_MS_MAX);
    const signal = checkSignal(given.signal);
    if (onProgress !== undefined) checkFunction('onProgress', onProgress);
    checkFunction('trace', work);
    const recorder = new TraceRecorder();
    const { scope, traceSequencer } = this.options;
    const stopRemote = traceSequencer && (await traceSequencer(recorder));
    try {
      await this.begin(recorder);
      const [outcome] = await Promise.allSettled([scope.run(recorder, async () => work())]);
      const spans = await this.waitForLateSpans(recorder, { waitMs, onProgress, signal });
      return new Trace(outcome, spans, recorder.omittedCount);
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
      if (request.recorder === recorder) this.requests.delete(traceId);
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

  /** The recorder of the running code, unless it belongs to another tracer that shares the scope. */
  private get currentRecorder(): TraceRecorder | undefined {
    const recorder = this.options.scope.getStore();
    return recorder !== undefined && this.recorders.has(recorder) ? recorder : undefined;
  }

  onAsked(requestId: RequestId, operation: ClientOperation, repeatedId?: RequestId): void {
    if (operation === 'repair' || operation === 'change') return;
    const recorder =
      repeatedId === undefined ? this.currentRecorder : this.requestOf(repeatedId)?.recorder;
    if (recorder === undefined) return;
    this.requests.set(traceIdOfRequest(requestId), { requestId, recorder, isSent: false });
  }

  onSend(target: ActorAddress, message: Message): Message {
    if (!isTraceable(message)) return message;
    const { requestId } = message;
    const request = this.requestOf(requestId);
    if (request === undefined) return message;
    const { recorder } = request;
    if (recorder.isFull) {
      recorder.omittedCount++;
      return message;
    }
    const traceId = traceIdOfRequest(requestId);
    request.isSent = true;
    const isScan = message.kind === MessageKind.ClientScan;
    const about = isScan ? describePartitions(message.wanted.partitions) : describeKey(message.key);
    const operation = isScan ? 'scan' : message.kind === MessageKind.ClientGet ? 'get' : 'put';
    const { nowMs: timeMs } = this.options.time;
    recorder.add({ type: 'sent', timeMs, requestId, operation, target, about });
    return tracedRequest({ traceId, request: message });
  }

  onDirectWrite(requestId: RequestId, key: RecordKey, owners: readonly ActorAddress[]): void {
    const request = this.requestOf(requestId);
    if (request === undefined) return;
    request.isSent = true;
    const { nowMs: timeMs } = this.options.time;
    request.recorder.add({
      type: 'direct-write',
      timeMs,
      requestId,
      owners,
      about: describeKey(key),
    });
  }

  onDirectReply(requestId: RequestId, node: ActorAddress, status: string): void {
    const { nowMs: timeMs } = this.options.time;
    this.requestOf(requestId)?.recorder.add({
      type: 'direct-reply',
      timeMs,
      requestId,
      node,
      status,
    });
  }

  onCachedRead(key: RecordKey): void {
    const { time } = this.options;
    this.currentRecorder?.add({ type: 'cached-read', timeMs: time.nowMs, about: describeKey(key) });
  }

  readonly onEnded: EndListener = (operation, _latencyMs, hasFailed, requestId, end) => {
    const { time } = this.options;
    const { nowMs: timeMs } = time;
    const status = describeEnd(end);
    const request = this.requestOf(requestId);
    if (request?.isSent === true) {
      request.recorder.add({ type: 'ended', timeMs, requestId, status, hasFailed });
    } else if (request !== undefined && operation !== 'repair' && operation !== 'change') {
      request.recorder.add({ type: 'refused', timeMs, operation, status });
    } else if (requestId === 0 && operation !== 'repair' && operation !== 'change') {
      this.currentRecorder?.add({ type: 'refused', timeMs, operation, status });
    }
  };

  private requestOf(requestId: RequestId): RecordedRequest | undefined {
    const request = this.requests.get(traceIdOfRequest(requestId));
    return request?.requestId === requestId ? request : undefined;
  }

  private onVerdict(event: VerdictEvent): void {
    if (event.traced !== undefined) this.requests.get(event.traced.traceId)?.recorder.add(event);
  }
}

function describeEnd(end: Reply | RingletError | null): string {
  if (end === null) return 'read directly';
  if (end instanceof RingletError) return end.code;
  if (!('status' in end)) return 'done';
  return 'needed' in end ? `${end.status}, ${end.received} of ${end.needed}` : end.status;
}

function describePartitions(partitions: readonly number[]): string {
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${partitions.join(', ')}`;
}
