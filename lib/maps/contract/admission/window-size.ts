/** The number of places in a window (`call-window.ts`), and the number of them that a call takes. */

import type { RequestLog } from '../../../client/request-log.ts';
import type { HostTime } from '../../../core/base/time.ts';
import type { Limits } from '../../../core/config/limits.ts';
import type { Place } from './place.ts';

/** A client's part of a host that other threads and processes use too. */
export interface SharedHost {
  /** The client may use one of this many equal parts of a window. */
  readonly partCount: number;
  /** The total time for which the host has kept this client's markers waiting. */
  readonly lateMs: number;
  /** The host's `Client.slowDiskMs`, as of the last marker. */
  readonly slowDiskMs: number;
  /** Call this regularly while the client uses more than its smallest part. */
  onBusy(): void;
}

export interface WindowEnvironment {
  readonly limits: Limits;
  readonly time: HostTime;
  readonly requestTimeoutMs: number;
  readonly client: {
    readonly hasSlowLinks?: boolean;
    readonly slowDiskMs?: number;
    readonly log?: RequestLog | null;
  };
  readonly items: {
    readonly sharedHost?: SharedHost | undefined;
    readonly pollHost?: (() => boolean) | undefined;
  };
}

export interface WindowOptions {
  /** The normal size, as a fraction of `limits.clientRunningCountMax`. */
  readonly fraction: number;
  readonly sizeMax: number;
  /** True if its calls wait for fsyncs. */
  readonly awaitsDisks: boolean;
}

const WAITING_WINDOW_COUNT_MAX = 32;
/** A call that has started takes much more memory than a queued one, so each needs this much of the memory budget. */
const BUDGET_BYTES_PER_WAITING = 128 * 1024;
/** Calls on slow links or disks mostly wait for their round trips, so more of them run at once. */
const SLOW_FACTOR = 4;
/** Once an fsync takes this fraction of the timeout, the calls of a larger window would risk that timeout. */
const SLOW_DISK_FRACTION_MAX = 1 / 32;
/** A call takes one more place for this many written or read items, and for this many bytes of values. */
const WRITES_PER_PLACE = 4;
const READS_PER_PLACE = 8;
const BYTES_PER_PLACE = 64 * 1024;

export class WindowSize {
  /** The calls that have reported a wait need no place up to this total weight. */
  readonly waitingMax: number;
  private readonly environment: WindowEnvironment;
  private readonly options: WindowOptions;

  constructor(environment: WindowEnvironment, options: WindowOptions) {
    this.environment = environment;
    this.options = options;
    const { clientRunningCountMax, memoryBytesMax } = environment.limits;
    this.waitingMax = Math.min(
      WAITING_WINDOW_COUNT_MAX * clientRunningCountMax,
      memoryBytesMax / BUDGET_BYTES_PER_WAITING,
    );
  }

  get current(): number {
    return this.sizeFor(this.hasSlowDisks);
  }

  get withFastDisks(): number {
    return this.sizeFor(false);
  }

  weightOf({ call, bytes }: Place): number {
    const { kind, isWrite, items } = call;
    const itemsPerPlace = isWrite ? WRITES_PER_PLACE : READS_PER_PLACE;
    const extra =
      (kind === 'step' ? 0 : Math.floor(items.length / itemsPerPlace)) +
      Math.floor(bytes / BYTES_PER_PLACE);
    return extra === 0 ? 1 : Math.min(1 + extra, Math.ceil(this.current / 4));
  }

  private sizeFor(hasSlowDisks: boolean): number {
    const { limits, client, items } = this.environment;
    const factor = client.hasSlowLinks || hasSlowDisks ? SLOW_FACTOR : this.options.fraction;
    const total = limits.clientRunningCountMax * factor;
    return Math.min(this.options.sizeMax, Math.ceil(total / (items.sharedHost?.partCount ?? 1)));
  }

  private get hasSlowDisks(): boolean {
    if (!this.options.awaitsDisks) return false;
    const { client, items, requestTimeoutMs } = this.environment;
    const delayMs = items.sharedHost?.slowDiskMs ?? client.slowDiskMs ?? 0;
    return delayMs > 0 && delayMs <= SLOW_DISK_FRACTION_MAX * requestTimeoutMs;
  }
}
