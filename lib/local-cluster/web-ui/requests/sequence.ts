/**
 * Converts a request's trace into the model of a sequence diagram: the nodes that took part, and
 * their requests and responses in time order.
 */
import type { TraceSpan } from '../../../simulator.ts';

/** A message between two lifelines, where `null` stands for the client. */
export interface SequenceStep {
  readonly from: string | null;
  /** The recipient, which equals `from` if the message reached no node. */
  readonly to: string | null;
  /** The time since the start of the request. */
  readonly atMs: number;
  readonly text: string;
  readonly isResponse: boolean;
  readonly hasFailed: boolean;
}

/**
 * A hint that the node `holder` stores for the replica node `owner`. `fromStep` and `toStep` are
 * indexes into the diagram's steps.
 */
export interface StoredHint {
  readonly holder: string;
  readonly owner: string;
  readonly fromStep: number;
  /** The step at which the hint was handed off, or `null` if it has not been yet. */
  readonly toStep: number | null;
}

export interface Sequence {
  /** The lifelines: first the client, then the nodes in order of appearance. */
  readonly lines: readonly (string | null)[];
  readonly steps: readonly SequenceStep[];
  readonly hints: readonly StoredHint[];
}

interface Draft extends SequenceStep {
  readonly span: TraceSpan;
}

export function createSequence(spans: readonly TraceSpan[]): Sequence {
  const firstMs = spans[0]?.startMs ?? 0;
  const all = spans.flatMap((span) => stepsOf(span, firstMs)).sort((a, b) => a.atMs - b.atMs);
  const drafts = joinRepeated(all);
  const stepOf = (span: TraceSpan | undefined, isResponse: boolean) =>
    drafts.findIndex((draft) => draft.span === span && draft.isResponse === isResponse);
  const hints = spans
    .filter(({ type, status }) => type === 'hint' && status === 'stored')
    .map((hint): StoredHint => {
      const isHandoff = ({ type, parent, status }: TraceSpan) =>
        type === 'handoff' && parent === hint.id && status === 'stored';
      const toStep = stepOf(spans.find(isHandoff), true);
      return {
        holder: hint.to!,
        owner: hint.about,
        fromStep: stepOf(hint, true),
        toStep: toStep === -1 ? null : toStep,
      };
    });
  const named = drafts.flatMap(({ from, to, span }) =>
    span.type === 'hint' ? [from, to, span.about] : [from, to],
  );
  const steps = drafts.map(({ span: _, ...step }) => step);
  return { lines: [...new Set([null, ...named])], steps, hints };
}

/**
 * Collapses identical lost requests into their first step, with a count. A node that gets no
 * response may retry for minutes.
 */
function joinRepeated(drafts: readonly Draft[]): Draft[] {
  const isLost = ({ hasFailed, isResponse }: Draft) => hasFailed && !isResponse;
  const describe = ({ from, to, text }: Draft) => JSON.stringify([from, to, text]);
  const lost = Map.groupBy(drafts.filter(isLost), describe);
  return drafts.flatMap((draft) => {
    const same = isLost(draft) ? lost.get(describe(draft))! : [draft];
    if (same[0] !== draft) return [];
    return same.length === 1 ? draft : { ...draft, text: `${draft.text}, ${same.length} times` };
  });
}

function stepsOf(span: TraceSpan, firstMs: number): Draft[] {
  const { type, from, about, startMs, endMs, status, hasFailed } = span;
  const to = span.to ?? from;
  const text = type === 'hint' ? `hint for ${about}` : words[type];
  const request = {
    span,
    from,
    to,
    atMs: startMs - firstMs,
    text,
    isResponse: false,
    hasFailed: false,
  };
  if (endMs === null) {
    // This trace span has neither ended nor failed, so it is drawn as a request without a response.
    // That is normal for a read repair. It is also normal for a client's retry, because the trace
    // records a response only for the first attempt.
    if (!hasFailed) return [request];
    return [{ ...request, text: `${text}: ${status.replace('dropped: ', '')}`, hasFailed }];
  }
  // A failed client request may have timed out without any response from a node, so the failure is
  // drawn on the client's own lifeline.
  const response = { ...request, from: hasFailed && from === null ? from : to, to: from };
  return [
    request,
    { ...response, atMs: endMs - firstMs, text: status, isResponse: true, hasFailed },
  ];
}

const words = {
  get: 'read',
  put: 'write',
  scan: 'scan',
  read: 'read',
  copy: 'replicate',
  handoff: 'handoff',
  repair: 'read repair',
  forward: 'forward',
} as const;
