/** One call of the application, as admission control sees it. */
import type { RequestSettings } from '../../api/client/request.ts';
import type { Linked } from '../../core/runtime/request-list.ts';
import type { ItemLocation } from '../format/item.ts';

/** The operations of a queue that tend to stall and to fail together, such as the writes of one partition. */
export class Flow {
  /** The number of its operations that are waiting or running. */
  count = 0;
  runningCount = 0;
  /** The number of transient failures since the last success. */
  failureCount = 0;
  /** The time of the last success, or at which the flow stopped being idle. */
  progressMs: number = Number.NEGATIVE_INFINITY;
  /** True if it makes no progress although other flows do. */
  isStalled = false;
  lastKey: string | undefined = undefined;
}

/** The calls that a running callback has made on its transaction or snapshot. */
export interface CallbackActivity {
  readonly runningCount: number;
  readonly startedCount: number;
}

const NO_ITEMS: readonly ItemLocation[] = [];

export class Operation implements Linked<Operation> {
  previous: Operation | null = null;
  next: Operation | null = null;
  readonly caller: string;
  /** After a wait, these have the timeout that remains. */
  settings: RequestSettings;
  readonly flowName: string | number;
  flow!: Flow;
  /** Its share of the window. It is 0 for a read that only waits for earlier writes. */
  weight: number;
  readonly items: readonly ItemLocation[];
  /** True if it may start before earlier operations that have none of its items. */
  mayOvertake = true;
  /** The size of its values. */
  bytes = 0;
  /** The time of the call, and later the time of the admission. */
  sinceMs = 0;
  /** Its position in the order of admission. */
  rank = 0;
  hasWaited = false;
  /** Removes it from the queue, and starts it unless there is an error. */
  leave: ((error: unknown) => void) | null = null;
  /** False while it waits for something that a smaller window would not speed up. */
  isCounted = true;
  /** False if its latency says nothing about the load. */
  isTypical = true;
  callback: CallbackActivity | null = null;
  /** True for a transaction that may have a reservation. */
  isRetry = false;
  /** The starts and ends of the callback's calls until the last check, and the time since which that is unchanged. */
  stepCount = -1;
  stepMs = 0;

  constructor(
    caller: string,
    settings: RequestSettings,
    flowName: string | number = 0,
    weight = 1,
    items: readonly ItemLocation[] = NO_ITEMS,
  ) {
    this.caller = caller;
    this.settings = settings;
    this.flowName = flowName;
    this.weight = weight;
    this.items = items;
  }
}
