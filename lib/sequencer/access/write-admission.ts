/**
 * Admission control for bursts of map writes under a small memory budget. A write that the sequencer
 * has started takes several KiB, even in the client's queue. Once enough writes are running to fill
 * the send window, further calls therefore wait here, where they hold little more than their arguments.
 *
 * Invariants:
 * 1. Writes start in the order in which they were made. A read starts after the earlier writes of its
 *    key, and a scan after all earlier writes, as they do without admission control.
 * 2. Only unconditional writes occupy the window, and each key counts once. A change that waits for
 *    its caller, or a key with many waiters, therefore does not block other keys.
 */
import type { RequestSettings } from '../../api/client/client.ts';
import { queueFullError, queueTimeoutError } from '../../api/client/request-errors.ts';
import { QUEUED_TIMEOUTS_MAX } from '../../api/client/request-queue.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import { resumeIn, type Scope } from '../../core/base/steps.ts';
import type { Timing } from '../../core/base/time.ts';
import type { Limits } from '../../core/config/limits.ts';
import { abortError, isRingletError, type RingletError } from '../../core/errors.ts';
import { type Linked, RequestList } from '../../core/runtime/request-list.ts';
import type { ItemLocation } from '../../map-contract/format/item.ts';
import type { ItemAccess } from '../../map-contract/store/item-access.ts';

type OrderedMethods = Pick<ItemAccess, 'set' | 'setMany' | 'change' | 'read' | 'ready'>;

interface AdmissionOptions {
  readonly limits: Limits;
  readonly time: Pick<Timing, 'nowMs'>;
  readonly traceScope?: Scope<unknown>;
}

interface WaitingCall extends Linked<WaitingCall> {
  readonly caller: string;
  readonly sinceMs: number;
  readonly timeoutMs: number;
  /** Removes the call from the queue, and starts it unless there is an error. */
  readonly end: (error: RingletError | null) => void;
}

export class WriteAdmission {
  private readonly items: OrderedMethods;
  private readonly options: AdmissionOptions;
  private readonly waiting = new RequestList<WaitingCall>();
  /** The number of waiting writes for each key. */
  private readonly waitingKeys = new Map<RecordKey, number>();
  /** The number of running writes, and their number for each key that is tracked. */
  private runningCount = 0;
  private readonly trackedKeys = new Map<RecordKey, number>();
  /** The size of the values of all running and waiting writes. */
  private bytes = 0;
  private storedMs = 0;
  /** The rejected calls of one burst share an error, because each error takes several KiB too. */
  private overload: { readonly caller: string; readonly result: Promise<never> } | null = null;

  constructor(items: OrderedMethods, options: AdmissionOptions) {
    this.items = items;
    this.options = options;
  }

  /** The methods of the items, with admission control. */
  readonly methods: OrderedMethods = {
    set: (caller, location, next, settings) => {
      const { clientHeldBytesMax, linkCreditBytes } = this.options.limits;
      const bytes = next.value?.length ?? 0;
      if (bytes > 0 && this.bytes > clientHeldBytesMax + linkCreditBytes)
        return this.reject(caller);
      const start = () =>
        this.track(location.recordKey, bytes, this.items.set(caller, location, next, settings));
      return this.admit(caller, settings, start, [location], bytes);
    },
    setMany: (writes, settings, firstIndex) => {
      // This call cannot wait, because the application may reuse its entries once it returns.
      this.flush();
      return this.items.setMany(writes, settings, firstIndex);
    },
    change: (caller, locations, decide, settings, scanned) => {
      const start = () => this.items.change(caller, locations, decide, settings, scanned);
      return this.admit(caller, settings, start, locations);
    },
    read: (location, settings) =>
      this.hasWaitingWrite(location)
        ? this.admit('get', settings, () => this.items.read(location, settings))
        : this.items.read(location, settings),
    ready: (settings) =>
      this.waiting.count > 0
        ? this.admit('scan', settings, () => this.items.ready(settings))
        : this.items.ready(settings),
  };

  get hasWaitingCalls(): boolean {
    return this.waiting.count > 0;
  }

  /** Starts all waiting calls, regardless of the window. */
  flush(): void {
    while (this.waiting.first !== null) this.waiting.first.end(null);
  }

  private hasWaitingWrite({ recordKey }: ItemLocation): boolean {
    return this.waiting.count > 0 && this.waitingKeys.has(recordKey);
  }

  private get hasRoom(): boolean {
    return this.trackedKeys.size < this.options.limits.clientSentCountMax;
  }

  private admit<Result>(
    caller: string,
    { signal, timeoutMs }: RequestSettings,
    start: () => Promise<Result>,
    written: readonly ItemLocation[] = [],
    bytes = 0,
  ): Promise<Result> {
    if ((this.waiting.count === 0 && this.hasRoom) || signal?.aborted === true) return start();
    const { limits, time, traceScope } = this.options;
    const queuedCount = this.waiting.count + this.trackedKeys.size;
    if (queuedCount >= limits.clientHeldCountMax) return this.reject(caller);
    const { promise, resolve } = Promise.withResolvers<Result>();
    const resume = traceScope && resumeIn(traceScope);
    const onAbort = signal && (() => end(abortError(callName(caller), signal, true)));
    const end = (error: RingletError | null): void => {
      this.waiting.remove(call);
      for (const { recordKey } of written) addCount(this.waitingKeys, recordKey, -1);
      this.bytes -= bytes;
      signal?.removeEventListener('abort', onAbort!);
      if (error !== null) resolve(Promise.reject(error));
      else if (resume === undefined) resolve(start());
      else resume(() => resolve(start()));
    };
    const call = { caller, sinceMs: time.nowMs, timeoutMs, end, previous: null, next: null };
    this.waiting.add(call);
    for (const { recordKey } of written) addCount(this.waitingKeys, recordKey, 1);
    this.bytes += bytes;
    signal?.addEventListener('abort', onAbort!);
    return promise;
  }

  private reject(caller: string): Promise<never> {
    if (this.overload?.caller !== caller) {
      const error = queueFullError({ caller }, this.runningCount + this.waiting.count);
      this.overload = { caller, result: Promise.reject(error) };
    }
    return this.overload.result;
  }

  private async track(key: RecordKey, bytes: number, write: Promise<number>): Promise<number> {
    const { trackedKeys, options } = this;
    // Keys are tracked only beyond the send window, so ordinary loads do not pay for the map.
    const isTracked = ++this.runningCount > options.limits.clientSentCountMax;
    if (isTracked) addCount(trackedKeys, key, 1);
    this.bytes += bytes;
    try {
      const sequenceNumber = await write;
      if (this.waiting.count > 0) this.storedMs = options.time.nowMs;
      return sequenceNumber;
    } catch (error) {
      if (isRingletError(error) && !isRingletError(error, 'RINGLET_ABORTED')) this.rejectStalled();
      throw error;
    } finally {
      this.runningCount--;
      this.bytes -= bytes;
      this.overload = null;
      if (isTracked) this.untrack(key);
    }
  }

  private untrack(key: RecordKey): void {
    addCount(this.trackedKeys, key, -1);
    while (this.waiting.first !== null && this.hasRoom) this.waiting.first.end(null);
  }

  /** Fails the calls that have seen no write succeed, which would otherwise time out one window at a time. */
  private rejectStalled(): void {
    const { nowMs } = this.options.time;
    for (let call = this.waiting.first; call !== null; call = this.waiting.first) {
      const stalledMs = nowMs - Math.max(call.sinceMs, this.storedMs);
      if (stalledMs < QUEUED_TIMEOUTS_MAX * call.timeoutMs) return;
      call.end(queueTimeoutError(call));
    }
  }
}

function addCount(counts: Map<RecordKey, number>, key: RecordKey, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
}
