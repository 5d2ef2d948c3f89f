/** Explains a stale read: it finds the nodes whose replies made up the result, and why each of them lacked the write. */
import type { Conclusion, KeyEvidence } from './evidence.ts';
import { completedMsOf, exchangesOf, isGood } from './exchanges.ts';
import { describeSpans, type FaultSpan } from './fault-spans.ts';
import {
  coordinatorOf,
  faultsIn,
  missingTraces,
  nodeFaults,
  type Obstacle,
  obstacleOf,
} from './obstacles.ts';
import { CLOCK_ERROR_MS, type PastRequest } from './request-history.ts';
import { capitalized, describeNodes, labelOf, subjectOf } from './request-text.ts';
import { includes, missedWriteOf } from './versions.ts';

/** Why a node did not have a write. */
export interface Absence extends Obstacle {
  readonly reason: 'undelivered' | 'erased' | 'no replica' | 'vanished' | 'unknown';
}

/** Nodes keep the record of a delete for at least this long, unless their background work is much faster than usual. */
const REMOVAL_MS_MIN = 1000;

export function staleRead(read: PastRequest, evidence: KeyEvidence): Conclusion | null {
  const write = read.type === 'read' ? missedWriteOf(read, evidence.requests) : undefined;
  if (write === undefined) return null;
  const { text, faults } = whyMissed(read, write, evidence);
  return { kind: 'stale-read', text, requests: [read, write], faults };
}

/** Returns the sentences that say why a read did not return an earlier write. */
export function whyMissed(
  read: PastRequest,
  write: PastRequest,
  evidence: KeyEvidence,
): Pick<Conclusion, 'text' | 'faults'> {
  const sources = sourcesOf(read, evidence);
  const absences = sources.map((node) => absenceOf(evidence, write, node, read));
  const has = (reason: Absence['reason']) => absences.some((one) => one.reason === reason);
  // If a node has lost the write for no recorded reason, no fault explains the result.
  const faults = has('vanished') ? [] : faultsIn(absences);
  const [r, w] = [read.quorum, write.quorum];
  const isSmall = r !== null && w !== null && r.size + w.size <= r.n;
  const quorum = isSmall ? [`${r.zone === null ? '' : 'the local '}R was ${r.size}`] : [];
  const causes = [
    ...(has('undelivered') ? quorum : []),
    ...(has('no replica') ? ['a fallback node counted toward its quorum'] : []),
    ...(faults.length > 0 ? [describeSpans(faults)] : []),
    ...(absences.some((one) => one.reason === 'undelivered' && one.faults.length === 0)
      ? ['the write was still on its way']
      : []),
  ];
  const isUnknown = causes.length === 0 || has('vanished');
  // Nodes remove a deleted key after a while, and the history can lack that delete.
  const mayBeDeleted = read.siblings!.length === 0 && read.startMs - write.endMs > REMOVAL_MS_MIN;
  const sentences = [
    `${subjectOf(read)} missed ${labelOf(write)}${isUnknown ? '. The cause is unknown' : `: ${causes.join(', and ')}`}`,
    sources.length === 0
      ? 'The nodes that served it were not recorded'
      : `The read used ${describeNodes(sources)}${isUnknown && isSmall ? `, because ${quorum}` : ''}`,
    ...absences.map(({ observed }) => capitalized(observed)),
    ...(isUnknown && mayBeDeleted ? ['A delete that was not recorded would have this result'] : []),
  ];
  const missing = isUnknown || has('unknown') ? missingTraces([write, read]) : '';
  return { text: `${sentences.join('. ')}.${missing}`, faults };
}

/** Returns the nodes whose replies are known to be in the result of a read. */
function sourcesOf(read: PastRequest, { nameOf }: KeyEvidence): string[] {
  const coordinator = coordinatorOf(read, nameOf);
  const isReplica = read.replicas.some((node) => nameOf(node) === coordinator);
  const remote = exchangesOf(read, nameOf)
    .filter((one) => one.type === 'read' && completedMsOf(one) <= read.endMs + CLOCK_ERROR_MS)
    .sort((a, b) => completedMsOf(a) - completedMsOf(b));
  const nodes = new Set([
    ...(read.responder === null ? [] : [nameOf(read.responder)]),
    ...(isReplica ? [coordinator!] : []),
    ...remote.map(({ to }) => to),
  ]);
  return [...nodes].slice(0, read.replyCount ?? 1);
}

/** Returns the reason for which a node did not have a write when it served a later request. */
export function absenceOf(
  evidence: KeyEvidence,
  write: PastRequest,
  node: string,
  later: PastRequest,
): Absence {
  const { nameOf } = evidence;
  const asked = exchangesOf(later, nameOf).find(({ to, type }) => to === node && type === 'read');
  const atMs = asked?.replies[0]?.sentMs ?? later.startMs;
  const isAmong = ({ replicas }: PastRequest) => replicas.some((one) => nameOf(one) === node);
  if (later.replicas.length > 0 && !isAmong(later) && !isAmong(write))
    return fallbackOf(evidence, write, node, later);
  const wasStored = hasStored(evidence, write, node, atMs);
  const obstacle = wasStored ? null : obstacleOf(evidence, write, node, atMs);
  const period = { fromMs: write.endMs, toMs: atMs };
  const faults = nodeFaults(evidence, node, ['data loss'], period).filter(
    ({ startMs }) => startMs >= write.startMs,
  );
  if (obstacle !== null) return undeliveredOrErased(write, obstacle, faults);
  const stored = wasStored ? `node ${node} had stored the write` : '';
  if (faults.length > 0) {
    const observed = `${stored ? `${stored}, and` : `node ${node}`} was ${faults[0]!.state} after it`;
    return { node, reason: 'erased', observed, faults };
  }
  if (wasStored)
    return { node, reason: 'vanished', observed: `${stored}, but no longer returned it`, faults };
  const observed =
    write.replicas.length > 0 && !isAmong(write)
      ? `node ${node} was not a replica node of the key at the time of the write`
      : `the records do not show why node ${node} lacked the write`;
  return { node, reason: 'unknown', observed, faults };
}

/**
 * Returns why a node lacks a write whose own message has met an obstacle. If the node has lost data since then, the
 * obstacle does not prove that the write never arrived, because a repair may have delivered it.
 */
function undeliveredOrErased(
  write: PastRequest,
  obstacle: Obstacle,
  losses: readonly FaultSpan[],
): Absence {
  const { node } = obstacle;
  const loss = losses.at(-1);
  if (loss === undefined) {
    const observed = `${labelOf(write)} had not reached node ${node}: ${obstacle.observed}`;
    return { ...obstacle, reason: 'undelivered', observed };
  }
  // A wipe removes every key, so a fault that ended before it has no effect. Corruption can spare the key.
  const lasting = obstacle.faults.filter(
    ({ endMs }) => loss.state !== 'wiped' || endMs > loss.startMs,
  );
  const observed = `node ${node} was ${loss.state} after ${labelOf(write)}. It is unknown whether it had the write by then: ${obstacle.observed}, but anti-entropy is not recorded`;
  return { node, reason: 'erased', observed, faults: [...lasting, ...losses] };
}

/** A fallback node has no write of its own, so the question is why the request did not use the replica nodes. */
function fallbackOf(
  evidence: KeyEvidence,
  write: PastRequest,
  node: string,
  later: PastRequest,
): Absence {
  const obstacles = write.replicas.flatMap(
    (replica) => obstacleOf(evidence, later, evidence.nameOf(replica), later.endMs) ?? [],
  );
  const nodes = obstacles.map((one) => one.node);
  const detail =
    nodes.length === 0 ? '' : `, and ${labelOf(later)} got no reply from ${describeNodes(nodes)}`;
  const observed = `node ${node} stores no replica of the key${detail}`;
  return { node, reason: 'no replica', observed, faults: faultsIn(obstacles) };
}

/** True if the node has coordinated or acknowledged the write, or has returned it to a read, before a time. */
function hasStored(
  { requests, nameOf }: KeyEvidence,
  write: PastRequest,
  node: string,
  beforeMs: number,
): boolean {
  const hasAcknowledged = exchangesOf(write, nameOf).some(
    ({ type, to, replies }) =>
      type === 'write' &&
      to === node &&
      replies.some((reply) => isGood(reply) && reply.sentMs < beforeMs),
  );
  const isReplica = write.replicas.some((one) => nameOf(one) === node);
  const hasReturned = requests.some(
    (read) =>
      read.replyCount === 1 &&
      nameOf(read.responder!) === node &&
      read.endMs < beforeMs &&
      includes(read.vector, write),
  );
  return hasAcknowledged || hasReturned || (isReplica && coordinatorOf(write, nameOf) === node);
}
