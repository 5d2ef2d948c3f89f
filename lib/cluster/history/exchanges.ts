/** Pairs the recorded messages of a request with their replies. */
import type { Verdict } from '../../core/network/observers.ts';
import { MessageKind } from '../../core/protocol/messages.ts';
import type { PastRequest } from './request-history.ts';
import type { NameOf } from './request-text.ts';

/** One transmission of a message. */
export interface Transmission {
  readonly sentMs: number;
  readonly verdict: Verdict;
  /** It is infinite if the network has dropped or held the message. */
  readonly arrivedMs: number;
}

/** A message to one node, with its retransmissions and the node's replies. */
export interface Exchange {
  readonly type: 'read' | 'write' | 'hint' | 'repair' | 'forward';
  /** The sender, or `null` for a write that the client has sent directly. */
  readonly from: string | null;
  readonly to: string;
  readonly isHandoff: boolean;
  readonly sent: Transmission[];
  readonly replies: (Transmission & { readonly status: string })[];
}

const GOOD_STATUSES = ['stored', 'superseded', 'found', 'missing', 'read'];

export function isGood({ status }: { readonly status: string }): boolean {
  return GOOD_STATUSES.includes(status);
}

/** Returns the time at which the first successful reply arrived, which is infinite if none did. */
export function completedMsOf({ replies }: Exchange): number {
  return Math.min(...replies.filter(isGood).map(({ arrivedMs }) => arrivedMs));
}

export function exchangesOf(request: PastRequest, nameOf: NameOf): Exchange[] {
  const exchanges = new Map<string, Exchange>();
  const messages = request.messages.filter(({ verdict }) => verdict.type !== 'duplicate');
  for (const { source, target, kind, timeMs, verdict, traced } of messages) {
    const { requestId, hintFor, isHandoff, status } = traced!;
    if (status !== null) continue;
    const name = `${source} ${target} ${requestId}`;
    const writeType = requestId < 0 ? 'repair' : hintFor === null ? 'write' : 'hint';
    const otherType = kind === MessageKind.RoutedRequest ? 'forward' : 'read';
    const exchange: Exchange = exchanges.get(name) ?? {
      type: kind === MessageKind.ReplicaPut ? writeType : otherType,
      ...{ from: nameOf(source), to: nameOf(target), sent: [], replies: [] },
      isHandoff,
    };
    exchange.sent.push(transmissionOf(timeMs, verdict));
    exchanges.set(name, exchange);
  }
  // Threads report their messages separately, so a reply can be recorded before its request.
  for (const { source, target, timeMs, verdict, traced } of messages) {
    const { requestId, status } = traced!;
    if (status === null) continue;
    const exchange = exchanges.get(`${target} ${source} ${requestId}`);
    exchange?.replies.push({ ...transmissionOf(timeMs, verdict), status });
  }
  const direct = request.replies.map(
    ([node, status, atMs]): Exchange => ({
      ...{ type: 'write', from: null, to: nameOf(node), isHandoff: false },
      sent: [transmissionOf(request.startMs)],
      replies: status === 'lost' ? [] : [{ ...transmissionOf(atMs), status }],
    }),
  );
  return [...direct, ...exchanges.values()];
}

function transmissionOf(sentMs: number, verdict: Verdict = { type: 'deliver' }): Transmission {
  if (verdict.type === 'deliver') return { sentMs, verdict, arrivedMs: sentMs };
  const delayMs = verdict.type === 'delay' ? verdict.delayMs : Number.POSITIVE_INFINITY;
  return { sentMs, verdict, arrivedMs: sentMs + delayMs };
}
