/**
 * Keeps the latest requests of each key, with the messages that the nodes exchanged for them.
 *
 * Invariant: the number of requests is bounded for each key and in total. The keys that were used least
 * recently are forgotten first.
 */
import type { LoggedRequest } from '../../client/logged-request.ts';
import type { RecordKey } from '../../core/base/address.ts';
import type { VerdictEvent } from '../../core/network/observers.ts';

export interface PastRequest extends LoggedRequest {
  /** Counts the requests of one key from 1, in the order in which they have finished. */
  readonly number: number;
  /** Replaces the type and the number in conclusions. */
  readonly label?: string;
  /** The times of these messages are Unix times. Hints and repairs add to them after the request has finished. */
  readonly messages: readonly VerdictEvent[];
}

export interface HistoryLimits {
  readonly perKeyMax: number;
  readonly countMax: number;
}

/** A node that gets no reply can repeat a message for minutes. */
const MESSAGE_COUNT_MAX = 64;

/** The clocks of threads and processes differ by less than this. */
const CLOCK_ERROR_MS = 5;

export class RequestHistory {
  readonly byKey = new Map<RecordKey, PastRequest[]>();
  private readonly limits: HistoryLimits;
  private readonly messagesByTrace = new Map<number, VerdictEvent[]>();
  private count = 0;

  constructor(limits: HistoryLimits) {
    this.limits = limits;
  }

  add(request: LoggedRequest): void {
    const { byKey, limits } = this;
    const requests = byKey.get(request.key) ?? [];
    const number = (requests.at(-1)?.number ?? 0) + 1;
    requests.push({ ...request, number, messages: this.claimMessages(request) });
    byKey.delete(request.key);
    byKey.set(request.key, requests);
    if (requests.length > limits.perKeyMax) requests.shift();
    else this.count += 1;
    for (const [key, { length }] of this.count > limits.countMax ? byKey : []) {
      byKey.delete(key);
      this.count -= length;
      // Forgetting many keys at once is cheaper, because a map's iterator skips its deleted entries one by one.
      if (this.count < 0.9 * limits.countMax) break;
    }
  }

  addMessage(message: VerdictEvent): void {
    const { traceId } = message.traced!;
    const messages = this.messagesByTrace.get(traceId) ?? this.setMessages(traceId, []);
    if (messages.length < MESSAGE_COUNT_MAX) messages.push(message);
  }

  /** Trace IDs are reused, so the messages from before a request's start stay with an earlier request. */
  private claimMessages({ traceId, startMs }: LoggedRequest): VerdictEvent[] {
    if (traceId === null) return [];
    const all = this.messagesByTrace.get(traceId) ?? [];
    const first = 1 + all.findLastIndex(({ timeMs }) => timeMs < startMs - CLOCK_ERROR_MS);
    return this.setMessages(traceId, all.splice(first));
  }

  private setMessages(traceId: number, messages: VerdictEvent[]): VerdictEvent[] {
    const { messagesByTrace, limits } = this;
    messagesByTrace.delete(traceId);
    messagesByTrace.set(traceId, messages);
    if (messagesByTrace.size <= limits.countMax) return messages;
    for (const old of [...messagesByTrace.keys()].slice(0, limits.countMax / 10))
      messagesByTrace.delete(old);
    return messages;
  }
}
