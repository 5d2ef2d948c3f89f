/**
 * A client of a simulated cluster, whose requests are promises and are recorded for forks. The
 * record has bytes and numbers, and no function of the application, so a replay runs none of the
 * application's code.
 *
 * Invariants:
 * 1. A caller belongs to the world in which it has made its request. When the request is replayed in
 *    a fork it runs there too, and its end is told to nobody.
 * 2. Callers go on between two steps of the world. What they do in the middle of one, a fork could not
 *    do at the same place.
 */

import type {
  Client,
  ClientPutResult,
  ClientRepairResult,
  GetResult,
  ScanResult,
} from '../api/client/client.ts';
import { NOT_SENT } from '../api/client/request.ts';
import { queueMicrotask } from '../core/base/time.ts';
import type { RingletError } from '../core/errors.ts';
import type { Ring } from '../core/ring/ring.ts';
import type { ActionTarget, RecordedWorld } from './recorded-world.ts';
import type { RequestChecker, TrackedRequest } from './request-checker.ts';

/** Begins a request at a client. */
type Start<Result> = (
  client: Client,
  signal: AbortSignal | null,
  onDone: (result: Result) => void,
  onFailed: (error: RingletError) => void,
) => void;

/** Begins a request in one of the worlds. */
type StartAt = (target: ActionTarget, signal: AbortSignal | null, onEnd: () => void) => void;

interface RecordedClientOptions {
  readonly recorded: RecordedWorld;
  /** The number of the world's client, from 0. */
  readonly index: number;
  /** The option of the bucket that makes the requests. */
  readonly lastWriterWins: boolean;
  /** Called when a request has ended, so that its caller can go on. */
  readonly onEnded: () => void;
  readonly requestChecker: RequestChecker | null;
}

/** A client whose requests are recorded. Its members work as those of a {@link Client}. */
export class RecordedClient {
  private readonly recorded: RecordedWorld;
  private readonly index: number;
  private readonly options: RecordedClientOptions;

  constructor(options: RecordedClientOptions) {
    this.options = options;
    this.recorded = options.recorded;
    this.index = options.index;
  }

  get ring(): Ring {
    return this.client.ring;
  }

  get outageCount(): number {
    return this.client.outageCount;
  }

  private get client(): Client {
    return this.recorded.world.clients[this.index]!;
  }

  readonly get: Client['get'] = (...args) =>
    new Promise((resolve, reject) => this.startGet(...args, resolve, reject));

  readonly startGet: Client['startGet'] = (partition, key, fanout, settings, onDone, onFailed) => {
    const { requestChecker, lastWriterWins } = this.options;
    const tracked = requestChecker?.beginGet(this.index, partition, key, settings, lastWriterWins);
    const start: Start<GetResult> = (client, signal, onDone, onFailed) =>
      client.startGet(partition, key, fanout, { ...settings, signal }, onDone, onFailed);
    this.request(settings.signal, tracked, start, onDone, onFailed);
  };

  readonly put: Client['put'] = (...args) =>
    new Promise((resolve, reject) => void this.startPut(...args, resolve, reject));

  /** As {@link Client.startPut}, but the id of the request is not known. */
  readonly startPut: Client['startPut'] = (partition, key, write, settings, onDone, onFailed) => {
    const { requestChecker } = this.options;
    const tracked = requestChecker?.beginPut(this.index, partition, key, write, settings);
    const start: Start<ClientPutResult> = (client, signal, onDone, onFailed) => {
      const settled = { ...settings, signal };
      const requestId = client.startPut(partition, key, write, settled, onDone, onFailed);
      tracked?.onSent(client.address, requestId);
    };
    this.request(settings.signal, tracked, start, onDone, onFailed);
    return NOT_SENT;
  };

  readonly scan: Client['scan'] = (...args) =>
    new Promise((resolve, reject) => this.startScan(...args, resolve, reject));

  readonly startScan: Client['startScan'] = (wanted, settings, onDone, onFailed) => {
    const start: Start<ScanResult> = (client, signal, onDone, onFailed) =>
      client.startScan(wanted, { ...settings, signal }, onDone, onFailed);
    this.request(settings.signal, undefined, start, onDone, onFailed);
  };

  readonly startRepair: Client['startRepair'] = (repair, onDone, onFailed) => {
    const start: Start<ClientRepairResult> = (client, signal, onDone, onFailed) =>
      client.startRepair({ ...repair, signal }, onDone, onFailed);
    this.request(repair.signal, undefined, start, onDone, onFailed);
  };

  private request<Result>(
    signal: AbortSignal | null,
    tracked: TrackedRequest<Result> | undefined,
    start: Start<Result>,
    resolve: (result: Result) => void,
    reject: (error: RingletError) => void,
  ): void {
    const onDone = (result: Result): void => {
      tracked?.onDone(result);
      queueMicrotask(() => resolve(result));
    };
    const onFailed = (error: RingletError): void => {
      tracked?.onFailed(error);
      queueMicrotask(() => reject(error));
    };
    const startAt: StartAt = (target, ownSignal, onEnd) => {
      const end = <Value>(notify: (value: Value) => void) => {
        return (value: Value): void => {
          onEnd();
          if (target !== this.recorded.target) return;
          notify(value);
          this.options.onEnded();
        };
      };
      start(target.world.clients[this.index]!, ownSignal, end(onDone), end(onFailed));
    };
    if (signal === null) this.recorded.act((target) => startAt(target, null, () => {}));
    else this.startWithSignal(signal, startAt);
  }

  /**
   * An abort must be replayed at the same instant too. So it is recorded as an action, and each
   * world has a signal of its own.
   */
  private startWithSignal(signal: AbortSignal, startAt: StartAt): void {
    const { recorded } = this;
    const request = {};
    const abort = (): void => {
      recorded.act(({ aborts }) => aborts.get(request)?.abort(signal.reason));
    };
    const isAborted = signal.aborted;
    signal.addEventListener('abort', abort);
    recorded.act((target) => {
      const controller = new AbortController();
      if (isAborted) controller.abort(signal.reason);
      target.aborts.set(request, controller);
      startAt(target, controller.signal, () => {
        target.aborts.delete(request);
        if (target === recorded.target) signal.removeEventListener('abort', abort);
      });
    });
  }
}
