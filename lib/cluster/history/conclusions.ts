/**
 * Says in plain words what went wrong with a key: stale reads, siblings, writes that were lost to
 * last-writer-wins, and failed requests.
 *
 * Invariant: each statement follows from the recorded requests and faults. A cause that they do not show is
 * called unknown.
 */
import { equalBytes } from '../../core/base/bytes.ts';
import { shortList } from '../../core/base/short-list.ts';
import { asSentence } from '../../core/errors.ts';
import { describeSpans, type FaultSpan, faultsDuring } from './fault-spans.ts';
import type { PastRequest } from './request-history.ts';
import { describeValue, isOfMap, labelOf, type NameOf, spansOf } from './request-text.ts';
import {
  includes,
  isAcknowledged,
  liveSiblingsOf,
  missedWriteOf,
  mustSee,
  winnerOver,
} from './versions.ts';

export interface Conclusion {
  readonly kind: 'stale-read' | 'siblings' | 'last-writer-wins' | 'failure';
  readonly text: string;
  /** The requests that the text names. The first is its subject. */
  readonly requests: readonly PastRequest[];
}

export interface KeyEvidence {
  readonly requests: readonly PastRequest[];
  /** The faults, or `null` if they were not recorded. */
  readonly faults: readonly FaultSpan[] | null;
  readonly nameOf: NameOf;
}

/** Nodes keep the record of a delete for at least this long, unless their background work is much faster than usual. */
const REMOVAL_MS_MIN = 1000;

/** Returns the conclusions in the order of their subjects. Of several equal findings, the latest remains. */
export function conclusionsOf(evidence: KeyEvidence): Conclusion[] {
  const all = evidence.requests.flatMap((request) =>
    [staleRead, siblings, lostToLaterWriter, failure].flatMap(
      (find) => find(request, evidence) ?? [],
    ),
  );
  const causesOf = ({ kind, requests }: Conclusion): string =>
    `${kind} ${requests[0]!.caller} ${requests.slice(kind === 'stale-read' || kind === 'siblings' ? 1 : 0).map(({ number }) => number)}`;
  const latest = new Map(all.map((one) => [causesOf(one), one]));
  return all.filter((one) => latest.get(causesOf(one)) === one);
}

const subjectOf = (request: PastRequest): string =>
  labelOf(request).replace(/./, (c) => c.toUpperCase());

function staleRead(
  read: PastRequest,
  { requests, faults, nameOf }: KeyEvidence,
): Conclusion | null {
  const write = read.type === 'read' ? missedWriteOf(read, requests) : undefined;
  if (write === undefined) return null;
  const [r, w] = [read.quorum, write.quorum!];
  const asked = [
    ...(read.coordinator === null ? [] : [nameOf(read.coordinator)]),
    ...spansOf(read, nameOf).flatMap(({ type, to, hasFailed }) =>
      type === 'read' && !hasFailed ? [to!] : [],
    ),
  ];
  const active = faultsDuring(faults ?? [], write.startMs, read.endMs);
  const related = active.filter(({ nodes }) => nodes.some((node) => asked.includes(node)));
  const cause = describeSpans(related.length > 0 ? related : active);
  // Nodes remove a deleted key after a while, and the history can lack that delete.
  const mayBeDeleted = read.siblings!.length === 0 && read.startMs - write.endMs > REMOVAL_MS_MIN;
  if (mayBeDeleted && (related.length === 0 || mustSee(read, write))) {
    const text = `${subjectOf(read)} found no value, although ${labelOf(write)} had stored one. The cause is unknown. A delete may be missing from the history.`;
    return { kind: 'stale-read', text, requests: [read, write] };
  }
  const [reason, rule] =
    r === null
      ? ['it did not go through a coordinator', 'Its quorum was not recorded.']
      : r.isLocal || w.isLocal
        ? ['a quorum was local', 'A local quorum does not wait for the other zones.']
        : r.size + w.size <= r.n
          ? [
              `R was ${r.size}`,
              `With N=${r.n}, R=${r.size} and W=${w.size}, a read need not reach any replica that has the write.`,
            ]
          : mustSee(read, write)
            ? ['the quorums were strict', 'They overlap, so a replica must have lost the write.']
            : [
                'a quorum was sloppy',
                'Fallback nodes count toward a sloppy quorum, so two quorums need not overlap.',
              ];
  const unknown = faults === null || cause !== '' ? '' : ' No fault was recorded in that time.';
  const nodes =
    asked.length === 0
      ? ''
      : ` The read used ${asked.length > 1 ? 'nodes' : 'node'} ${shortList([...new Set(asked)])}.`;
  const text = `${subjectOf(read)} missed ${labelOf(write)}: ${reason}${cause && `, and ${cause}`}.${nodes} ${rule}${unknown}${mayBeDeleted ? ' A delete that is missing from the history could also explain the result.' : ''}`;
  return { kind: 'stale-read', text, requests: [read, write] };
}

function siblings(read: PastRequest, { requests, faults }: KeyEvidence): Conclusion | null {
  const values = liveSiblingsOf(read, read.endMs);
  if (read.type !== 'read' || values.length < 2) return null;
  const writes = requests.filter(
    (write) =>
      isAcknowledged(write) &&
      values.some(
        ({ actor, counter }) =>
          actor === write.siblings![0]!.actor && counter === write.siblings![0]!.counter,
      ),
  );
  const start = `${subjectOf(read)} returned ${values.length} siblings, ${shortList(
    values.map((one) => describeValue(read, one)),
    ' and ',
  )}`;
  const last = writes.at(-1);
  const blind = last?.seen.length === 0 ? ` ${subjectOf(last)} had an empty context, or none.` : '';
  const cause =
    writes.length < values.length
      ? '. They were written concurrently, but not all of their writes are recorded as acknowledged.'
      : `: ${shortList(writes.map(labelOf), ' and ')} were concurrent, because none had a context that included another one.${blind}${atThatTime(faults, writes[0]!, writes.at(-1)!)}`;
  const next = requests.find(
    (write) =>
      isAcknowledged(write) &&
      values.every((one) => includes(write.seen, { ...read, siblings: [one] })),
  );
  const end = next
    ? ` ${subjectOf(next)} replaced them with ${describeValue(next, next.siblings![0]!)}.`
    : '';
  return {
    kind: 'siblings',
    text: start + cause + end,
    requests: [read, ...writes, ...(next ? [next] : [])],
  };
}

function lostToLaterWriter(
  lost: PastRequest,
  { requests, faults }: KeyEvidence,
): Conclusion | null {
  const winner = winnerOver(
    lost,
    requests,
    ({ coordinator, startMs }) =>
      coordinator !== lost.coordinator &&
      (faults ?? []).some(
        (one) =>
          (one.noun !== 'node' || one.state === 'isolated') &&
          one.startMs <= lost.endMs &&
          one.endMs > startMs,
      ),
  );
  if (winner === undefined) return null;
  const isEarlier = winner.endMs < lost.startMs;
  const order = isEarlier ? ', although it had finished earlier' : '';
  const context = isEarlier ? atThatTime(faults, winner, lost) : atThatTime(faults, lost, winner);
  const text = `${subjectOf(lost)} was lost to last-writer-wins: ${labelOf(winner)} had not seen it, and won by its timestamp${order}.${context}`;
  return { kind: 'last-writer-wins', text, requests: [lost, winner] };
}

function failure(request: PastRequest, { requests, faults }: KeyEvidence): Conclusion | null {
  const { type, error, startMs, endMs } = request;
  // The sequencer can repeat a request, so only a map's call tells what its caller has seen.
  if (error === null || (isOfMap(request) && !request.isCall)) return null;
  const cause = describeSpans(faultsDuring(faults ?? [], startMs, endMs));
  const unknown = faults === null || cause !== '' ? '' : ' No fault was recorded in that time.';
  const start = `${subjectOf(request)} failed${cause && ` while ${cause}`}. ${asSentence(error.problem.replace(/^\w+\(\): (.)/, (_, c) => c.toUpperCase()))}${unknown}`;
  if (type === 'read' || error.definite)
    return {
      kind: 'failure',
      text: type === 'read' ? start : `${start} It was not applied.`,
      requests: [request],
    };
  const witness = requests.find((other) => isWitness(other, request, requests));
  const end =
    witness === undefined
      ? 'It is unknown whether it was applied, because no recorded request shows its value.'
      : request.isCall
        ? `Its outcome was unknown to the caller, but ${labelOf(witness)}, which started during that call, was stored.`
        : `Its outcome was unknown to the caller, but ${labelOf(witness)} returned its value.`;
  return {
    kind: 'failure',
    text: `${start} ${end}`,
    requests: witness ? [request, witness] : [request],
  };
}

/** True if a request suggests that a write with an unknown outcome was applied. */
function isWitness(
  other: PastRequest,
  write: PastRequest,
  requests: readonly PastRequest[],
): boolean {
  if (write.isCall)
    return isAcknowledged(other) && other.startMs >= write.startMs && other.startMs <= write.endMs;
  const own = write.siblings![0]!.value;
  if (own === null || other.type !== 'read' || other.endMs < write.startMs) return false;
  // An equal value proves nothing if its version existed before, or belongs to an acknowledged write.
  const known = requests
    .filter((one) => isAcknowledged(one) || one.endMs < write.startMs)
    .flatMap((one) => one.siblings ?? []);
  return (other.siblings ?? []).some(
    ({ value, actor, counter }) =>
      value !== null &&
      equalBytes(own, value) &&
      !known.some((one) => one.actor === actor && one.counter === counter),
  );
}

function atThatTime(faults: KeyEvidence['faults'], first: PastRequest, last: PastRequest): string {
  const clause = describeSpans(
    faultsDuring(faults ?? [], first.startMs, Math.max(first.endMs, last.endMs)),
  );
  return clause && ` At that time, ${clause}.`;
}
