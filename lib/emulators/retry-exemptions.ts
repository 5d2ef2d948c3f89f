/** Tracks the requests that an injected fault has failed, so that their retries can succeed. */
import { hostTime } from '../../workers/system/host-time.ts';
import type { Sender } from './sender.ts';

/** The maximum number of exemptions that are kept. The oldest are evicted first. */
const COUNT_MAX = 10_000;

/**
 * The maximum number of failed requests that may be awaiting their retry. SDKs have a retry quota,
 * so with more, some requests would fail permanently.
 */
const AWAITED_COUNT_MAX = 20;
/** How long a retry is awaited. SDKs back off for up to a second, and longer on a busy machine. */
const AWAITED_MS = 10_000;

/**
 * Implements `retriesSucceed`: after a fault is injected into a request, its retry is exempt from
 * faults. An SDK sends the same invocation id with every attempt, which distinguishes a retry from
 * other requests for the item. Until the retry arrives, the next request for the item is exempt
 * too.
 */
export class RetryExemptions {
  private readonly names = new Set<string>();
  /**
   * The invocation ids of the requests whose retry has not arrived yet, with the time of the failed
   * attempt.
   */
  private readonly awaited = new Map<string, number>();

  /**
   * Exempts the retry of a request that has failed.
   * @param name The request's operation and item.
   * @param sender The request's sender if its SDK retries automatically, or `null` if the
   * application must retry.
   */
  add(name: string, sender: Sender | null = null): void {
    const invocation = sender?.invocation;
    // The next request with the same operation and item is exempt from faults in any case, because
    // the application may retry with a new SDK invocation id.
    this.names.add(name);
    if (invocation != null) {
      this.names.add(invocation);
      this.awaited.set(invocation, hostTime.wallMs);
    }
    for (const oldest of this.names) {
      if (this.names.size <= COUNT_MAX) break;
      this.names.delete(oldest);
    }
  }

  /**
   * Returns true if a request is exempt, and consumes the exemption of its item. An invocation id
   * stays exempt for all of its retries.
   */
  take(name: string, sender: Sender | null = null): boolean {
    const invocation = sender?.invocation;
    if (invocation != null && this.names.has(invocation)) {
      this.awaited.delete(invocation);
      this.names.delete(name);
      return true;
    }
    return this.names.delete(name);
  }

  /** True if so many retries are outstanding that no further request may be failed now. */
  get isFull(): boolean {
    if (this.awaited.size < AWAITED_COUNT_MAX) return false;
    const sinceMs = hostTime.wallMs - AWAITED_MS;
    for (const [name, timeMs] of this.awaited) if (timeMs < sinceMs) this.awaited.delete(name);
    return this.awaited.size >= AWAITED_COUNT_MAX;
  }

  clear(): void {
    this.names.clear();
    this.awaited.clear();
  }
}
