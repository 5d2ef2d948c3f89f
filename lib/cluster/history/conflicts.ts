/** Explains concurrent writes, which become siblings or are lost to last-writer-wins. */
import { shortList } from '../../core/base/short-list.ts';
import { wallMsOfTimestamp } from '../../core/clock/hybrid-clock.ts';
import type { DottedSibling } from '../../core/clock/version-set.ts';
import { counterOf, type VersionVector } from '../../core/clock/version-vector.ts';
import type { Conclusion, KeyEvidence } from './evidence.ts';
import { describeSpans } from './fault-spans.ts';
import { coordinatorOf, describeObstacle, nodeFaults } from './obstacles.ts';
import { CLOCK_ERROR_MS, type KeyState, type PastRequest } from './request-history.ts';
import { capitalized, describeValue, labelOf, subjectOf } from './request-text.ts';
import { type Absence, absenceOf, whyMissed } from './stale-reads.ts';
import {
  has,
  includes,
  isAcknowledged,
  isValueOfFailed,
  liveSiblingsOf,
  winnerOver,
} from './versions.ts';

/** Some sentences, each after a space, with the requests and faults that they name. */
type Reason = Omit<Conclusion, 'kind'>;

const NO_REASON: Reason = { text: '', requests: [], faults: [] };

export function siblings(read: PastRequest, evidence: KeyEvidence): Conclusion | null {
  const values = liveSiblingsOf(read, read.endMs);
  if (read.type !== 'read' || values.length < 2) return null;
  const origin = originOf(values, read, evidence);
  const next = evidence.requests.find(
    (write) =>
      isAcknowledged(write) && values.every((one) => includes(write.seen, { siblings: [one] })),
  );
  const end = next
    ? ` ${subjectOf(next)} replaced them with ${describeValue(next, next.siblings![0]!)}.`
    : '';
  return {
    kind: 'siblings',
    text: `${subjectOf(read)} returned ${origin.text}${end}`,
    requests: [read, ...origin.requests, ...(next ? [next] : [])],
    faults: origin.faults,
  };
}

/**
 * Explains the siblings that the nodes store, whether or not a read has returned them.
 *
 * @param others The other conclusions. If one of them explains the same siblings, the result is `null`.
 */
export function storedSiblings(
  evidence: KeyEvidence & { readonly stored: KeyState },
  others: readonly Conclusion[],
): Conclusion | null {
  const { stored } = evidence;
  const values = liveSiblingsOf(stored, stored.endMs);
  const isExplained = others.some(
    ({ kind, requests: [read] }) => kind === 'siblings' && values.every((one) => has(read!, one)),
  );
  if (values.length < 2 || isExplained) return null;
  const origin = originOf(values, stored, evidence);
  return { ...origin, kind: 'siblings', text: `The key has ${origin.text}` };
}

/** Counts and lists siblings, and says which writes have created them, or that those were not recorded. */
function originOf(
  values: readonly DottedSibling[],
  state: KeyState,
  evidence: KeyEvidence,
): Reason {
  const list = (some: readonly DottedSibling[]): string =>
    shortList(
      some.map((one) => describeValue(state, one)),
      ' and ',
    );
  const { requests } = evidence;
  const writerOf = (version: DottedSibling): PastRequest | undefined => {
    const failed = requests.filter(
      (write) => write.startMs < state.endMs && isValueOfFailed(write, version, requests),
    );
    // A failed write is recognized only by its value, which must therefore be unambiguous.
    const isCertain =
      failed.length === 1 &&
      values.filter((one) => isValueOfFailed(failed[0]!, one, requests)).length === 1;
    return isCertain ? failed[0] : requests.find((one) => isAcknowledged(one) && has(one, version));
  };
  const writers = values.map(writerOf);
  const writes = requests.filter((write) => writers.includes(write));
  const start = `${values.length} siblings, ${list(values)}`;
  const labels = shortList(writes.map(labelOf), ' and ');
  const unknown = values.filter((_, index) => writers[index] === undefined);
  if (unknown.length > 0) {
    const known = writes.length === 0 ? '' : `, among others by ${labels}`;
    const subject =
      unknown.length > 1 ? `writes of ${list(unknown)} were` : `write of ${list(unknown)} was`;
    const text = `${start}. They were written concurrently${known}. The ${subject} not recorded as acknowledged, so the cause is unknown.`;
    return { text, requests: writes, faults: [] };
  }
  const last = writes.slice(-2) as [PastRequest, PastRequest];
  const reason = last.every(isAcknowledged) ? whyUnseen(...last, evidence) : NO_REASON;
  return {
    text: `${start}: ${labels} were concurrent, because none had a context that included another one.${reason.text}`,
    requests: [...writes, ...reason.requests],
    faults: reason.faults,
  };
}

/** Says why the context of a write did not include another write. A fault matters only if it made a read stale. */
function whyUnseen(other: PastRequest, write: PastRequest, evidence: KeyEvidence): Reason {
  const isEmpty = write.seen.length === 0;
  const base = evidence.requests.findLast(
    (one) =>
      one.type === 'read' &&
      one.siblings !== null &&
      one.location === write.location &&
      one.endMs < write.startMs + CLOCK_ERROR_MS &&
      one.startMs < write.startMs &&
      isSameVector(one.vector, write.seen),
  );
  const subject = subjectOf(write);
  if (base !== undefined && base.startMs > other.endMs) {
    const { text, faults } = whyMissed(base, other, evidence);
    const context = ` ${subject} had the context that ${labelOf(base)} had returned.`;
    return { text: `${context} ${text}`, requests: [base], faults };
  }
  if (isEmpty) return { ...NO_REASON, text: ` ${subject} had an empty context, or none.` };
  if (base === undefined)
    return { ...NO_REASON, text: ` No recorded read returned the context of ${labelOf(write)}.` };
  const text = ` ${subject} had the context of ${labelOf(base)}, which started before ${labelOf(other)} was acknowledged.`;
  return { ...NO_REASON, text, requests: [base] };
}

function isSameVector(a: VersionVector, b: VersionVector): boolean {
  return a.length === b.length && a.every(({ actor, counter }) => counterOf(b, actor) === counter);
}

export function lostToLaterWriter(lost: PastRequest, evidence: KeyEvidence): Conclusion | null {
  const winner = winnerOver(
    lost,
    evidence.requests,
    (later) => undelivered(lost, later, evidence) !== null,
  );
  if (winner === undefined) return null;
  const isEarlier = winner.endMs < lost.startMs;
  const [first, second] = isEarlier ? [winner, lost] : [lost, winner];
  const reasons = [
    ...(winner.startMs < lost.startMs ? skewsOf(winner, lost, evidence) : []),
    first.endMs >= second.startMs
      ? { ...NO_REASON, text: ' Both were in flight at the same time.' }
      : !isEarlier && winner.seen.length > 0
        ? whyUnseen(lost, winner, evidence)
        : whyUnaware(first, second, evidence),
  ];
  const order = isEarlier ? ', although it had finished earlier' : '';
  const detail = reasons.map(({ text }) => text).join('') || ' The cause is unknown.';
  return {
    kind: 'last-writer-wins',
    text: `${subjectOf(lost)} was lost to last-writer-wins: ${labelOf(winner)} had not seen it, and won by its timestamp${order}.${detail}`,
    requests: [lost, winner, ...reasons.flatMap(({ requests }) => requests)],
    faults: reasons.flatMap(({ faults }) => faults),
  };
}

/** Returns what kept a write from the coordinator of a later one, or `null` if nothing is recorded. */
function undelivered(
  write: PastRequest,
  later: PastRequest,
  evidence: KeyEvidence,
): Absence | null {
  const node = coordinatorOf(later, evidence.nameOf);
  const absence = node === null ? null : absenceOf(evidence, write, node, later);
  const isCut = absence?.reason === 'no replica' && absence.faults.length > 0;
  if (absence?.reason !== 'undelivered' && !isCut) return null;
  // Anti-entropy is not recorded, so the write may have arrived since the fault was removed.
  const { faults } = absence!;
  return faults.length === 0 || faults.some(({ endMs }) => endMs > later.startMs) ? absence : null;
}

function whyUnaware(write: PastRequest, later: PastRequest, evidence: KeyEvidence): Reason {
  const absence = undelivered(write, later, evidence);
  if (absence === null) return NO_REASON;
  const text = ` Node ${absence.node} coordinated ${labelOf(later)}. ${capitalized(describeObstacle(absence))}.`;
  return { text, requests: [], faults: absence.faults };
}

/** Reports a winner whose timestamp was ahead of the true time, and a loser whose timestamp was behind it. */
function skewsOf(winner: PastRequest, lost: PastRequest, evidence: KeyEvidence): Reason[] {
  return [winner, lost].flatMap((write) => {
    const stampMs = wallMsOfTimestamp(write.siblings![0]!.counter);
    const sign = write === winner ? 1 : -1;
    const errorMs = write === winner ? stampMs - write.endMs : write.startMs - stampMs;
    if (errorMs <= CLOCK_ERROR_MS) return [];
    const node = coordinatorOf(write, evidence.nameOf) ?? '';
    const period = { fromMs: write.startMs, toMs: write.endMs };
    const faults = nodeFaults(evidence, node, ['skew'], period).filter(
      ({ ms }) => 2 * sign * ms! >= errorMs,
    );
    const cause =
      faults.length > 0
        ? `, because the clock of ${describeSpans(faults)}`
        : `. No recorded clock skew of its coordinator ${node} explains that, but a node's clock also follows the timestamps that it receives`;
    const text = ` The timestamp of ${labelOf(write)} was ${Math.round(errorMs)} ms too ${sign > 0 ? 'high' : 'low'}${cause}.`;
    return { text, requests: [], faults };
  });
}
