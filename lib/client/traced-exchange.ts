/** Reports a direct read (`read-exchanges.ts`) to the traces of the calls that share it. */
import type { ActorAddress, RecordKey } from '../core/base/address.ts';
import type { NodeReadReply } from '../core/protocol/messages.ts';
import type { ClientTracer, NodeOutcome } from './client-link.ts';
import type { RequestSettings } from './request.ts';

interface TracedCaller {
  readonly settings: RequestSettings;
  /** The key of a get, or the start of a page or a count. */
  readonly key?: RecordKey;
  readonly from?: RecordKey;
}

export class TracedExchange {
  private readonly tracer: ClientTracer;
  private readonly sentMs: number;
  private readonly operation: 'get' | 'scan';
  /** The keys that each trace has requested, or the start of its range. */
  private readonly keysByTrace = new Map<unknown, RecordKey[]>();
  private readonly outcomes = new Map<ActorAddress, NodeOutcome>();

  constructor(
    tracer: ClientTracer,
    wanted: ReadonlyMap<ActorAddress, unknown>,
    callers: readonly TracedCaller[],
    sentMs: number,
  ) {
    this.tracer = tracer;
    this.sentMs = sentMs;
    this.operation = callers[0]!.key === undefined ? 'scan' : 'get';
    for (const node of wanted.keys()) this.outcomes.set(node, { node, status: null, latencyMs: 0 });
    for (const { settings, key, from } of callers) {
      for (const trace of settings.traces ?? tracer.currentTraces()) {
        if (!this.keysByTrace.has(trace)) this.keysByTrace.set(trace, []);
        this.keysByTrace.get(trace)!.push(key ?? from!);
      }
    }
  }

  onReply(node: ActorAddress, { rows }: NodeReadReply, nowMs: number): void {
    const status = rows === null ? 'overloaded' : 'read';
    this.outcomes.set(node, { node, status, latencyMs: nowMs - this.sentMs });
  }

  /** @param delayMs The time for which the client still holds the result. */
  end(nowMs: number, delayMs: number): void {
    const { operation } = this;
    const read = {
      operation,
      latencyMs: nowMs - this.sentMs,
      delayMs,
      nodes: [...this.outcomes.values()],
    };
    for (const [trace, keys] of this.keysByTrace)
      this.tracer.onDirectRead(trace, { ...read, key: keys[0]!, keyCount: keys.length });
  }
}
