/**
 * Keeps the requests around the first injection of each fault in each test. A bug report lists
 * them. All other requests are dropped, so the memory use does not grow with their number.
 */
import type { RequestEvent } from './request-events.ts';

/** The number of requests that are kept before an injected fault, and from that fault onward. */
export const BEFORE_COUNT = 3;
export const AFTER_COUNT = 9;

const EVENT_COUNT_MAX = 50_000;
/** The state of finished tests is dropped when this many tests have one. */
const TEST_COUNT_MAX = 1000;

interface TestState {
  /** The latest requests that have not been kept. */
  readonly recent: RequestEvent[];
  /** The number of following requests to keep. */
  remainingCount: number;
}

export class Timelines {
  private readonly kept: RequestEvent[] = [];
  private readonly tests = new Map<string, TestState>();

  /** @param isFirstFault True if the request has a fault that is new at its call site and test. */
  add(event: RequestEvent, isFirstFault: boolean): void {
    if (this.kept.length >= EVENT_COUNT_MAX) return;
    if (this.tests.size >= TEST_COUNT_MAX) this.tests.clear();
    const state = this.tests.get(event.test) ?? { recent: [], remainingCount: 0 };
    this.tests.set(event.test, state);
    if (isFirstFault) {
      this.kept.push(...state.recent.splice(0));
      state.remainingCount = AFTER_COUNT;
    }
    if (state.remainingCount > 0) {
      state.remainingCount--;
      this.kept.push(event);
    } else if (state.recent.push(event) > BEFORE_COUNT) state.recent.shift();
  }

  /** Returns and clears the kept requests. */
  take(): RequestEvent[] {
    return this.kept.splice(0);
  }
}
