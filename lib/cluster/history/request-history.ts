/**
 * Keeps the latest requests of each key, with the messages that the nodes exchanged for them.
 *
 * Invariant: the number of requests is bounded for each key and in total. The keys that were used least
 * recently are forgotten first.
 */
import type { LoggedRequest } from '../../client/logged-request.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import type { VerdictEvent } from '../../core/network/observers.ts';

export interface PastRequest extends LoggedRequest {
  /** Counts the requests of one key from 1, in the order in which they have finished. */
  readonly number: number;
  /** Replaces the type and the number in conclusions. */
  readonly label?: string;
  /** The times of these messages are Unix times. Hints and repairs add to them after the request has finished. */
  readonly messages: readonly VerdictEvent[];
}

/** A key's versions at one time, as a request or an inspection of the stores has found them. */
export type KeyState = Pick<LoggedRequest, 'key' | 'startMs' | 'endMs' | 'siblings'>;

/** The period in which the log has dropped some requests of one type for a map or bucket. */
export interface Gap {
  readonly type: LoggedRequest['type'];
  readonly fromMs: number;
  readonly lastMs: number;
}

/** What is recorded about one key, and what is known to be missing. */
export interface KeyHistory {
  readonly requests: readonly PastRequest[];
  /** The requests that have not finished. They have no number, and their `endMs` is infinite. */
  readonly inFlight: readonly PastRequest[];
  readonly gaps: readonly Gap[];
  /** True if the history had forgotten some keys before the first of these requests. */
  readonly mayBeForgotten: boolean;
}

export interface HistoryLimits {
  readonly perKeyMax: number;
  readonly countMax: number;
}

/** A node that gets no reply can repeat a message for minutes. */
const MESSAGE_COUNT_MAX = 64;

/** The clocks of threads and processes differ by less than this. */
export const CLOCK_ERROR_MS = 5;

export class RequestHistory {
  readonly byKey = new Map<RecordKey, PastRequest[]>();
  private readonly limits: HistoryLimits;
  private readonly messagesByTrace = new Map<number, VerdictEvent[]>();
  private readonly gaps = new Map<string, Gap>();
  private count = 0;
  /** The time at which the history first forgot a key. */
  private forgottenMs = Number.POSITIVE_INFINITY;

  constructor(limits: HistoryLimits) {
    this.limits = limits;
  }

  add(request: LoggedRequest): void {
    if (request.isDropped) {
      this.addGap(request);
      return;
    }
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
      this.forgottenMs = Math.min(this.forgottenMs, request.endMs);
      // Forgetting many keys at once is cheaper, because a map's iterator skips its deleted entries one by one.
      if (this.count < 0.9 * limits.countMax) break;
    }
  }

  /** @param inFlight The unfinished requests of all keys. */
  of(key: RecordKey, inFlight: Iterable<LoggedRequest> = []): KeyHistory {
    const requests = [...(this.byKey.get(key) ?? [])];
    const messagesOf = ({ traceId, startMs }: LoggedRequest): VerdictEvent[] =>
      (this.messagesByTrace.get(traceId ?? -1) ?? []).filter(
        ({ timeMs }) => timeMs >= startMs - CLOCK_ERROR_MS,
      );
    const unfinished = { number: 0, endMs: Number.POSITIVE_INFINITY };
    return {
      requests,
      inFlight: [...inFlight]
        .filter((one) => one.key === key)
        .map((one) => ({ ...one, ...unfinished, messages: messagesOf(one) })),
      gaps: (['write', 'read'] as const).flatMap((type) => this.gaps.get(gapKey(type, key)) ?? []),
      mayBeForgotten: this.forgottenMs < (requests[0]?.endMs ?? Number.POSITIVE_INFINITY),
    };
  }

  private addGap({ key, type, startMs }: LoggedRequest): void {
    const { gaps, limits } = this;
    const name = gapKey(type, key);
    const fromMs = gaps.get(name)?.fromMs ?? startMs;
    gaps.delete(name);
    gaps.set(name, { type, fromMs, lastMs: startMs });
    if (gaps.size > limits.countMax) gaps.delete(gaps.keys().next().value!);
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

function gapKey(type: Gap['type'], key: RecordKey): string {
  const { kind, name } = splitRecordKey(key);
  return `${type} ${kind} ${name}`;
}
