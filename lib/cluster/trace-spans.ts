/** Builds the spans of a trace from the events that the client and the links recorded. */

import type { NodeOutcome } from '../client/client-link.ts';
import type { ActorAddress, RequestId } from '../core/base/address.ts';
import type { Verdict, VerdictEvent } from '../core/network/observers.ts';
import { MessageKind } from '../core/protocol/messages.ts';
import { traceIdOfRequest } from '../core/protocol/trace-ids.ts';
import type { TracedMessage } from '../core/protocol/traced-message.ts';
import { CACHE_HIT, type TraceSpan, type TraceSpanType } from './trace.ts';

type TracedOperation = 'get' | 'put' | 'scan';

/** An event of a request, as recorded by its client. */
type ClientObservation =
  | {
      readonly type: 'sent';
      readonly timeMs: number;
      readonly requestId: RequestId;
      readonly operation: TracedOperation;
      /** The coordinator, or `null` for a direct write. */
      readonly target: ActorAddress | null;
      readonly about: string;
    }
  | {
      readonly type: 'direct-write';
      readonly timeMs: number;
      readonly requestId: RequestId;
      readonly owners: readonly ActorAddress[];
      readonly about: string;
    }
  | {
      readonly type: 'direct-reply';
      readonly timeMs: number;
      readonly requestId: RequestId;
      readonly node: ActorAddress;
      readonly status: string;
    }
  | {
      readonly type: 'direct-read';
      readonly timeMs: number;
      readonly operation: TracedOperation;
      readonly about: string;
      readonly latencyMs: number;
      readonly nodes: readonly NodeOutcome[];
    }
  | {
      readonly type: 'cached-read';
      readonly timeMs: number;
      readonly operation: TracedOperation;
      readonly about: string;
      readonly owners: readonly ActorAddress[];
    }
  | {
      readonly type: 'ended';
      readonly timeMs: number;
      readonly requestId: RequestId;
      readonly status: string;
      readonly hasFailed: boolean;
    }
  | {
      readonly type: 'refused';
      readonly timeMs: number;
      readonly operation: TracedOperation;
      readonly status: string;
    };

/**
 * An event of a traced request: either a step that the client recorded, or what the network did
 * with one of the request's messages.
 */
export type Observation = ClientObservation | (VerdictEvent & { readonly type?: never });

type ObservationOf<Type> = Extract<ClientObservation, { readonly type: Type }>;

/** A span under construction. */
interface SpanDraft {
  readonly type: TraceSpanType;
  readonly traceId: number;
  readonly parent: SpanDraft | null;
  readonly source: ActorAddress | null;
  readonly target: ActorAddress | null;
  readonly hintFor: ActorAddress | null;
  readonly about: string;
  readonly startMs: number;
  endMs: number | null;
  status: string;
  hasFailed: boolean;
  /** True if the span is unfinished, because a response or a hinted handoff may still follow. */
  isOpen: boolean;
}

/** The reply statuses that count as success. */
const goodAnswers: readonly string[] = ['stored', 'found', 'missing', 'read'];

const NO_ANSWER = 'no answer';

/** The default values of a span's optional fields. */
const noDetails: Pick<SpanDraft, 'parent' | 'source' | 'target' | 'hintFor' | 'about' | 'endMs'> = {
  parent: null,
  source: null,
  target: null,
  hintFor: null,
  about: '',
  endMs: null,
};

/**
 * Builds spans from observations, which may be in any order.
 *
 * @returns the spans, and `isOpen`, which is true if more observations are expected
 */
export function createSpans(
  observations: readonly Observation[],
  nameOf: (node: ActorAddress) => string,
): { spans: TraceSpan[]; isOpen: boolean } {
  const drafts = new SpanBuilder();
  for (const observation of observations.toSorted((a, b) => a.timeMs - b.timeMs))
    drafts.add(observation);
  const all = drafts.all.toSorted((a, b) => a.startMs - b.startMs);
  const ids = new Map(all.map((draft, id) => [draft, id]));
  const spans = all.map((draft, id) => ({
    id,
    parent: draft.parent === null ? null : ids.get(draft.parent)!,
    type: draft.type,
    from: draft.source === null ? null : nameOf(draft.source),
    to: draft.target === null ? null : nameOf(draft.target),
    about: draft.hintFor === null ? draft.about : nameOf(draft.hintFor),
    startMs: draft.startMs,
    endMs: draft.endMs,
    status: draft.status,
    hasFailed: draft.hasFailed,
  }));
  return { spans, isOpen: all.some(({ isOpen }) => isOpen) };
}

class SpanBuilder {
  readonly all: SpanDraft[] = [];
  /** The root span of each client request, by trace ID. */
  private readonly requests = new Map<number, SpanDraft>();
  /** The spans of requests to replicas, keyed by sender, receiver and request ID. */
  private readonly asked = new Map<string, SpanDraft>();

  add(observation: Observation): void {
    if (observation.type === 'sent') this.addRequest(observation);
    else if (observation.type === 'direct-write') this.addDirectWrite(observation);
    else if (observation.type === 'direct-reply') this.addDirectReply(observation);
    else if (observation.type === 'direct-read') this.addDirectRead(observation);
    else if (observation.type === 'cached-read') this.addCachedRead(observation);
    else if (observation.type === 'ended') this.endRequest(observation);
    else if (observation.type === 'refused') this.addRefused(observation);
    else if (observation.traced !== undefined && observation.verdict.type !== 'duplicate') {
      const { traced } = observation;
      if (traced.status === null) this.addQuestion(observation, traced);
      else this.addAnswer(observation, traced.requestId, traced.status);
    }
  }

  private addRequest({ requestId, operation, target, about, timeMs }: ObservationOf<'sent'>): void {
    const traceId = traceIdOfRequest(requestId);
    const parent = this.requests.get(traceId) ?? null;
    const isFirst = parent === null;
    const draft = this.push({
      type: operation,
      traceId,
      parent,
      target,
      about,
      startMs: timeMs,
      status: isFirst ? NO_ANSWER : 'hedged',
      hasFailed: isFirst,
      isOpen: isFirst,
    });
    if (isFirst) this.requests.set(traceId, draft);
  }

  private addDirectWrite({
    requestId,
    owners,
    about,
    timeMs,
  }: ObservationOf<'direct-write'>): void {
    this.addRequest({ type: 'sent', timeMs, requestId, operation: 'put', target: null, about });
    const traceId = traceIdOfRequest(requestId);
    const parent = this.requests.get(traceId)!;
    for (const target of owners) {
      const draft = this.push({
        type: 'copy',
        traceId,
        parent,
        target,
        startMs: timeMs,
        status: NO_ANSWER,
        hasFailed: true,
        isOpen: true,
      });
      this.asked.set(`client ${target} ${requestId}`, draft);
    }
  }

  private addDirectReply({ requestId, node, status, timeMs }: ObservationOf<'direct-reply'>): void {
    const draft = this.asked.get(`client ${node} ${requestId}`);
    if (draft === undefined) return;
    draft.isOpen = false;
    if (status === 'lost') return;
    // A replica that already has a newer write of the item has not failed.
    const hasFailed = status !== 'stored' && status !== 'superseded';
    Object.assign(draft, { endMs: timeMs, status, hasFailed });
  }

  private addDirectRead(read: ObservationOf<'direct-read'>): void {
    const { operation, about, timeMs: startMs, nodes } = read;
    const readCount = nodes.filter(({ status }) => status === 'read').length;
    const ended = { traceId: -1, startMs, isOpen: false };
    const parent = this.push({
      ...ended,
      type: operation,
      about,
      endMs: startMs + read.latencyMs,
      status: `read, ${readCount} of ${nodes.length}`,
      hasFailed: readCount === 0,
    });
    for (const { node, status, latencyMs } of nodes) {
      this.push({
        ...ended,
        type: 'read',
        parent,
        target: node,
        endMs: status === null ? null : startMs + latencyMs,
        status: status ?? NO_ANSWER,
        hasFailed: status !== 'read',
      });
    }
  }

  private addCachedRead({ operation, about, owners, timeMs }: ObservationOf<'cached-read'>): void {
    const ended = { traceId: -1, startMs: timeMs, endMs: timeMs, hasFailed: false, isOpen: false };
    const parent = this.push({ ...ended, type: operation, about, status: CACHE_HIT });
    for (const target of owners)
      this.push({ ...ended, type: 'read', parent, target, status: 'cached' });
  }

  private endRequest({ requestId, timeMs, status, hasFailed }: ObservationOf<'ended'>): void {
    const draft = this.requests.get(traceIdOfRequest(requestId));
    if (draft === undefined) return;
    Object.assign(draft, { endMs: timeMs, status, hasFailed, isOpen: false });
  }

  private addRefused({ operation, timeMs, status }: ObservationOf<'refused'>): void {
    this.push({
      type: operation,
      traceId: -1,
      startMs: timeMs,
      status,
      hasFailed: true,
      isOpen: false,
    });
  }

  private addQuestion(event: VerdictEvent, traced: TracedMessage): void {
    const { source, target, timeMs, verdict } = event;
    const { traceId, requestId, hintFor } = traced;
    const name = `${source} ${target} ${requestId}`;
    const problem = describeVerdict(verdict);
    // Two kinds of message expect no reply: read repairs, which have negative IDs, and forwarded
    // requests, whose reply goes directly to the client.
    const isSilent = requestId < 0 || event.kind === MessageKind.RoutedRequest;
    const status = problem ?? (isSilent ? 'sent' : NO_ANSWER);
    const known = this.asked.get(name);
    if (known !== undefined) {
      // The message already has a span, because it was resent or a link released it after holding
      // it.
      if (known.endMs === null) known.status = status;
      return;
    }
    const { type, parent } = this.parentOf(event, traced);
    const asked = this.push({
      type,
      traceId,
      parent,
      source,
      target,
      hintFor,
      startMs: timeMs,
      status,
      hasFailed: !isSilent || problem !== null,
      isOpen: !isSilent,
    });
    this.asked.set(name, asked);
  }

  /** Determines the span type of a message between nodes, and the span that caused it. */
  private parentOf(
    { source, target, kind }: VerdictEvent,
    { traceId, requestId, hintFor, isHandoff }: TracedMessage,
  ): Pick<SpanDraft, 'type' | 'parent'> {
    const own = this.all.filter((draft) => draft.traceId === traceId);
    const coordinator = own.findLast(
      (draft) => (draft.source === null || draft.type === 'forward') && draft.target === source,
    );
    const parent = coordinator ?? this.requests.get(traceId) ?? null;
    if (kind === MessageKind.RoutedRequest) return { type: 'forward', parent };
    if (kind !== MessageKind.ReplicaPut) return { type: 'read', parent };
    if (requestId < 0) return { type: 'repair', parent };
    if (isHandoff) {
      // The parent of a handoff is the span that stored the hint. There is none if the coordinator
      // was not a replica node and stored the hint itself.
      const hint = own.find((draft) => draft.target === source && draft.hintFor === target);
      return { type: 'handoff', parent: hint ?? parent };
    }
    return { type: hintFor === null ? 'copy' : 'hint', parent };
  }

  private addAnswer(
    { source, target, timeMs, verdict }: VerdictEvent,
    requestId: RequestId,
    status: string,
  ): void {
    const draft = this.asked.get(`${target} ${source} ${requestId}`);
    if (draft === undefined || draft.endMs !== null) return;
    const problem = describeVerdict(verdict);
    if (problem !== null) {
      draft.status = `${status}, answer ${problem}`;
      return;
    }
    draft.endMs = timeMs + (verdict.type === 'delay' ? verdict.delayMs : 0);
    draft.status = status;
    draft.hasFailed = !goodAnswers.includes(status);
    // The span of a hint stays open until the hint is handed off.
    draft.isOpen = draft.type === 'hint' && status === 'stored';
    if (draft.type === 'handoff' && draft.parent !== null && status === 'stored') {
      draft.parent.isOpen = false;
    }
  }

  private push(draft: Partial<typeof noDetails> & Omit<SpanDraft, keyof typeof noDetails>) {
    const made: SpanDraft = { ...noDetails, ...draft };
    this.all.push(made);
    return made;
  }
}

/** Describes the fault that kept a message from arriving, or returns `null` if there was none. */
function describeVerdict(verdict: Verdict): string | null {
  if (verdict.type === 'drop') return `dropped: ${verdict.reason}`;
  return verdict.type === 'hold' ? 'held' : null;
}
