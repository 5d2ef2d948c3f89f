/**
 * A promise-based client of a simulated cluster that records its requests, so that forks (copies of
 * the cluster) can replay them. The recording contains only bytes and numbers, so a replay never
 * runs application code.
 *
 * Invariants:
 * 1. A caller receives a result only from the cluster in which it made the request. A fork replays
 *    the request and discards the result.
 * 2. Callers resume only between two simulation steps, because a fork could not replay an action in
 *    the middle of a step.
 */

import type { CallOrigin } from '../../client/call-origin.ts';
import type {
  Client,
  ClientPutResult,
  ClientRepairResult,
  GetResult,
  RequestSettings,
  ScanResult,
} from '../../client/client.ts';
import type { DirectCount } from '../../client/direct-counts.ts';
import type { Overlay } from '../../client/overlay.ts';
import { NOT_SENT } from '../../client/request.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { queueMicrotask } from '../../core/base/time.ts';
import type { RingletError } from '../../core/errors.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { LowFactors } from '../../core/runtime/low-factors.ts';
import type { DirectPage } from '../../core/scan/compare-rows.ts';
import type { ActionTarget, RecordedWorld } from './recorded-world.ts';
import type { RequestChecker, TrackedRequest } from './request-checker.ts';

/** The settings that differ between the original request and its replays. */
type OwnSettings = Pick<RequestSettings, 'signal' | 'origin'>;

/** Starts a request on the given client. */
type Start<Result> = (
  client: Client,
  own: OwnSettings,
  onDone: (result: Result) => void,
  onFailed: (error: RingletError) => void,
) => void;

/**
 * Starts a request in the given simulation, which is either the original or a copy that replays it.
 */
type StartAt = (target: ActionTarget, signal: AbortSignal | null, onEnd: () => void) => void;

interface RecordedClientOptions {
  readonly recorded: RecordedWorld;
  /** The zero-based index of the simulated client that sends the requests. */
  readonly index: number;
  /** True if the bucket that makes the requests uses last-writer-wins. */
  readonly lastWriterWins: boolean;
  /** Called when a request completes, so that the simulation pauses and lets the caller resume. */
  readonly onEnded: () => void;
  readonly requestChecker: RequestChecker | null;
  /** Aborts when the caller's process crashes. Its requests are then dropped without a response. */
  readonly crashSignal?: AbortSignal;
  /** True if the sequencer may serve reads from its caches, which takes no virtual time. */
  readonly allowsCaches: boolean;
  /** Returns true while the caller observes the links. A fork does not replay its observers. */
  readonly isObserved?: () => boolean;
  /** Returns the number of the caller's repairs, which the nodes see only as reads. */
  readonly repairCount?: () => number;
}

/**
 * A client that records its requests for replay. Its methods behave like those of {@link Client}.
 */
export class RecordedClient {
  readonly lowFactors: LowFactors = new LowFactors();
  /** Only the requests that pass it are recorded, because a fork has its own sequencer. */
  overlay: Overlay | null = null;
  private readonly recorded: RecordedWorld;
  private readonly index: number;
  private readonly options: RecordedClientOptions;
  private sharesItems = false;

  constructor(options: RecordedClientOptions) {
    this.options = options;
    this.recorded = options.recorded;
    this.index = options.index;
  }

  get ring(): Ring {
    return this.client.ring;
  }

  get zoneRoundTripMs(): number {
    return this.client.zoneRoundTripMs;
  }

  get log(): Client['log'] {
    return this.client.log;
  }

  get hasSlowLinks(): boolean {
    return this.client.hasSlowLinks;
  }

  get slowDiskMs(): number {
    return this.client.slowDiskMs;
  }

  get outageCount(): number {
    return this.client.outageCount;
  }

  get isAnyExcluded(): boolean {
    return this.client.isAnyExcluded;
  }

  get collectedExpiryMs(): number {
    return this.client.collectedExpiryMs;
  }

  collectedExpiryOf(key: RecordKey): number {
    return this.client.collectedExpiryOf(key);
  }

  takeCollectedExpiryMs(): number {
    return this.client.takeCollectedExpiryMs();
  }

  get repairCount(): number {
    return this.client.repairCount + (this.options.repairCount?.() ?? 0);
  }

  get readCounts(): Client['readCounts'] {
    return this.client.readCounts;
  }

  get lostKeys(): Client['lostKeys'] {
    return this.client.lostKeys;
  }

  get isObserved(): boolean {
    return this.client.isObserved || this.options.isObserved?.() === true;
  }

  private get client(): Client {
    return this.recorded.world.clients[this.index]!;
  }

  readonly mayRecall: Client['mayRecall'] = (partition, settings) =>
    this.options.allowsCaches && this.client.mayRecall(partition, settings);

  readonly mayRecallRange: Client['mayRecallRange'] = (partition, settings) =>
    this.options.allowsCaches &&
    !this.isObserved &&
    this.client.mayRecallRange(partition, settings);

  /** A cached read is recorded although it sends nothing, because the client schedules work for it. */
  readonly recall: Client['recall'] = (location, settings, onDone) => {
    if (!this.mayRecall(location.partition, settings)) return onDone(false);
    const start: Start<boolean> = (client, own, onDone) =>
      client.recall(location, { ...settings, ...own }, onDone);
    this.request({ signal: null }, undefined, start, onDone, () => {});
  };

  readonly reportCached: Client['reportCached'] = (...hits) => this.client.reportCached(...hits);

  readonly countRecalled: Client['countRecalled'] = (...hits) => {
    const { recorded, index } = this;
    const { crashSignal, onEnded } = this.options;
    const { promise, resolve } = Promise.withResolvers<void>();
    if (crashSignal?.aborted) return promise;
    return recorded.act((target) => {
      const { world } = target;
      if (world.clients[index]!.countRecalled(...hits) === null) return null;
      // The client's own promise would not pause the simulation when it resolves.
      world.at(world.nowMs, () => {
        if (target !== recorded.target || crashSignal?.aborted) return;
        resolve();
        onEnded();
      });
      return promise;
    });
  };

  readonly shareItems: Client['shareItems'] = () => {
    if (!this.sharesItems)
      this.recorded.act(({ world }) => world.clients[this.index]!.shareItems());
    this.sharesItems = true;
  };

  readonly get: Client['get'] = (...args) =>
    new Promise((resolve, reject) => this.startGet(...args, resolve, reject));

  readonly startGet: Client['startGet'] = (partition, key, fanout, settings, onDone, onFailed) => {
    if (this.overlay?.startGet(partition, key, fanout, settings, onDone, onFailed)) return;
    const { requestChecker, lastWriterWins } = this.options;
    const tracked = requestChecker?.beginGet(this.index, partition, key, settings, lastWriterWins);
    const start: Start<GetResult> = (client, own, onDone, onFailed) =>
      client.startGet(partition, key, fanout, { ...settings, ...own }, onDone, onFailed);
    this.request(settings, tracked, start, onDone, onFailed);
  };

  readonly startRange: Client['startRange'] = (wanted, settings, onDone, onFailed) => {
    if (this.overlay?.startRange(wanted, settings, onDone, onFailed)) return;
    const start: Start<DirectPage | null> = (client, own, onDone, onFailed) =>
      client.startRange(wanted, { ...settings, ...own }, onDone, onFailed);
    this.request(settings, undefined, start, onDone, onFailed);
  };

  readonly startCount: Client['startCount'] = (wanted, settings, onDone, onFailed) => {
    if (this.overlay?.startCount(wanted, settings, onDone, onFailed)) return;
    const start: Start<DirectCount> = (client, own, onDone, onFailed) =>
      client.startCount(wanted, { ...settings, ...own }, onDone, onFailed);
    this.request(settings, undefined, start, onDone, onFailed);
  };

  readonly put: Client['put'] = (...args) =>
    new Promise((resolve, reject) => void this.startPut(...args, resolve, reject));

  /** Works like {@link Client.startPut}, but does not return the request ID. */
  readonly startPut: Client['startPut'] = (partition, key, write, settings, onDone, onFailed) => {
    const { requestChecker } = this.options;
    const tracked =
      'record' in write
        ? undefined
        : requestChecker?.beginPut(this.index, partition, key, write, settings);
    const start: Start<ClientPutResult> = (client, own, onDone, onFailed) => {
      const settled = { ...settings, ...own };
      const requestId = client.startPut(partition, key, write, settled, onDone, onFailed);
      tracked?.onSent(client.address, requestId);
    };
    this.request(settings, tracked, start, onDone, onFailed);
    return NOT_SENT;
  };

  readonly lastOutageOf: Client['lastOutageOf'] = (node) => this.client.lastOutageOf(node);

  readonly isCutOff: Client['isCutOff'] = (settings) => this.client.isCutOff(settings);

  readonly minorityError: Client['minorityError'] = (...args) => this.client.minorityError(...args);

  readonly replicaHealthOf: Client['replicaHealthOf'] = (...args) =>
    this.client.replicaHealthOf(...args);

  readonly replicaCountsOf: Client['replicaCountsOf'] = (...args) =>
    this.client.replicaCountsOf(...args);

  get isAnyDown(): boolean {
    return this.client.isAnyDown;
  }

  readonly scan: Client['scan'] = (...args) =>
    new Promise((resolve, reject) => this.startScan(...args, resolve, reject));

  readonly startScan: Client['startScan'] = (wanted, settings, onDone, onFailed) => {
    if (this.overlay?.startScan(wanted, settings, onDone, onFailed)) return;
    const start: Start<ScanResult> = (client, own, onDone, onFailed) =>
      client.startScan(wanted, { ...settings, ...own }, onDone, onFailed);
    this.request(settings, undefined, start, onDone, onFailed);
  };

  readonly startRepair: Client['startRepair'] = (repair, onDone, onFailed) => {
    const start: Start<ClientRepairResult> = (client, own, onDone, onFailed) =>
      client.startRepair({ ...repair, signal: own.signal }, onDone, onFailed);
    this.request(repair, undefined, start, onDone, onFailed);
  };

  private request<Result>(
    { signal: given, origin }: OwnSettings,
    tracked: TrackedRequest<Result> | undefined,
    start: Start<Result>,
    resolve: (result: Result) => void,
    reject: (error: RingletError) => void,
  ): void {
    const { crashSignal = null } = this.options;
    if (crashSignal?.aborted) return;
    const signal =
      given && crashSignal ? AbortSignal.any([given, crashSignal]) : (given ?? crashSignal);
    const onDone = (result: Result): void => {
      tracked?.onDone(result);
      queueMicrotask(() => crashSignal?.aborted || resolve(result));
    };
    const onFailed = (error: RingletError): void => {
      tracked?.onFailed(error);
      queueMicrotask(() => crashSignal?.aborted || reject(error));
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
      const own = { signal: ownSignal, origin: origin && this.originIn(target, origin) };
      start(target.world.clients[this.index]!, own, end(onDone), end(onFailed));
    };
    if (signal === null) this.recorded.act((target) => startAt(target, null, () => {}));
    else this.startWithSignal(signal, startAt);
  }

  /** Only the original cluster reports a wait, and it then pauses so that the caller can start other calls. */
  private originIn(target: ActionTarget, origin: CallOrigin): CallOrigin {
    const report = (send: () => void): void => {
      if (target !== this.recorded.target || this.options.crashSignal?.aborted) return;
      send();
      this.options.onEnded();
    };
    return {
      client: origin.client,
      onWait: (cause) => report(() => origin.onWait(cause)),
      onAvailable: (partition) => report(() => origin.onAvailable(partition)),
    };
  }

  /**
   * Starts a request that can be aborted. A copy (fork) of the cluster must replay the abort at the
   * same instant, so the abort is recorded too, and each copy gets its own signal.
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
