/**
 * Finds out what kept a node from serving a request in time. Only this file links faults to requests, except
 * for the loss of stored data and for clock skew.
 *
 * Invariant: a fault is named only if it applied to the node or link in question at that time, and produces what
 * was recorded there. A coordinator sends nothing to a node that it considers down. If no message is recorded, only
 * a fault that stops every message counts, and never loss or latency.
 */
import { nodeOfActor } from '../../core/clock/version-vector.ts';
import type { KeyEvidence } from './evidence.ts';
import {
  completedMsOf,
  type Exchange,
  exchangesOf,
  isGood,
  type Transmission,
} from './exchanges.ts';
import { describeSpans, type Effect, type FaultSpan, faultsDuring } from './fault-spans.ts';
import type { PastRequest } from './request-history.ts';
import type { NameOf } from './request-text.ts';

export interface Obstacle {
  readonly node: string;
  /** A clause that states what was recorded, such as "the message from a to b was dropped". */
  readonly observed: string;
  /** The faults that account for it. There are none for the latency between zones, for example. */
  readonly faults: readonly FaultSpan[];
}

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A fault accounts for a delay if it adds at least this fraction of it. */
const DELAY_SHARE_MIN = 1 / 2;

/** A step contributes to a timeout if it takes at least this fraction of the available time. */
const STEP_SHARE_MIN = 1 / 10;

/** A request can wait for the fsync before its own, and then for its own. */
const FSYNC_COUNT = 2;

/** Threads apply a fault up to this long before the host logs it. */
export const LOG_DELAY_MS = 50;

/** Returns the node that has coordinated a request, or `null` if none has. */
export function coordinatorOf(request: PastRequest, nameOf: NameOf): string | null {
  if (request.coordinator === null) return null;
  const forward = exchangesOf(request, nameOf).findLast(
    ({ type, sent }) =>
      type === 'forward' && sent.some(({ arrivedMs }) => arrivedMs < request.endMs),
  );
  if (forward !== undefined) return forward.to;
  // The dot of a bucket's write belongs to the node that has coordinated it.
  const [dot] = request.type === 'write' && request.lastWriterWins ? request.siblings! : [];
  return nameOf(dot?.counter ? (nodeOfActor(dot.actor) as never) : request.coordinator);
}

/** Returns the faults of a node that have one of these effects in a period. */
export function nodeFaults(
  { faults }: KeyEvidence,
  node: string,
  effects: readonly Effect[],
  { fromMs, toMs }: Period,
): FaultSpan[] {
  return faultsDuring(faults ?? [], fromMs, toMs).filter(
    (one) => one.subject === node && one.effects.some((effect) => effects.includes(effect)),
  );
}

function linkFaults(
  { faults }: KeyEvidence,
  [from, to]: readonly [string, string],
  effect: Effect,
  { fromMs, toMs }: Period,
): FaultSpan[] {
  const found = faultsDuring(faults ?? [], fromMs, toMs).filter(
    ({ effects, covers }) => effects.includes(effect) && covers?.(from, to),
  );
  // The settings of a link replace those of the whole network.
  const hasOwn = found.some(({ noun }) => noun === 'link') && effect !== 'partition';
  return hasOwn ? found.filter(({ noun }) => noun !== 'the network') : found;
}

/** Returns the faults that account for a node's lack of a reply in a period. */
export function stallsOf(evidence: KeyEvidence, node: string, period: Period): FaultSpan[] {
  const { fromMs, toMs } = period;
  // A frozen node handles its messages when it is thawed, whereas a node that stops loses them.
  const stops = nodeFaults(evidence, node, ['down', 'frozen'], period).filter(
    ({ effects, startMs, endMs }) =>
      effects.includes('down') ||
      Math.min(endMs, toMs) - Math.max(startMs, fromMs) >= DELAY_SHARE_MIN * (toMs - fromMs),
  );
  if (stops.length > 0) return stops.slice(0, 1);
  return nodeFaults(evidence, node, ['slow disk'], period).filter(
    ({ ms, endMs }) => FSYNC_COUNT * ms! >= toMs - fromMs && endMs >= toMs - LOG_DELAY_MS,
  );
}

/** Returns the faults that stop all messages between two nodes, or a node's own work if `from` is `null`. */
export function barriersOf(
  evidence: KeyEvidence,
  from: string | null,
  node: string,
  period: Period,
): FaultSpan[] {
  const stops = nodeFaults(evidence, node, ['down', 'frozen'], period);
  if (stops.length > 0 || from === null || from === node) return stops;
  const links = [[from, node] as const, [node, from] as const];
  const cuts = links.flatMap((link) => [
    ...linkFaults(evidence, link, 'partition', period),
    // A link that loses everything is a partition, and so is one that holds everything.
    ...linkFaults(evidence, link, 'loss', period).filter(({ state }) => /loss=1\b/.test(state)),
    ...linkFaults(evidence, link, 'hold', period).filter(({ noun }) => noun === 'link'),
  ]);
  return [...new Set(cuts)];
}

/** Returns what kept an exchange from completing by a deadline, or `null` if it has or the records do not say. */
export function obstacleIn(
  evidence: KeyEvidence,
  exchange: Exchange,
  deadlineMs: number,
): Obstacle | null {
  const { from, to: node } = exchange;
  const sent = exchange.sent.filter(({ sentMs }) => sentMs <= deadlineMs);
  if (sent.length === 0 || completedMsOf(exchange) <= deadlineMs) return null;
  const arrivedMs = Math.min(...sent.map((one) => one.arrivedMs));
  if (arrivedMs > deadlineMs)
    return { node, ...inTransit(evidence, 'message', [from!, node], sent) };
  if (exchange.type === 'forward' || exchange.type === 'repair') return null;
  const replies = exchange.replies.filter(({ sentMs }) => sentMs <= deadlineMs);
  const rejection = replies.find((reply) => !isGood(reply));
  if (rejection !== undefined) {
    const period = { fromMs: 0, toMs: deadlineMs };
    const damage = nodeFaults(evidence, node, ['data loss'], period).slice(-1);
    const faults = rejection.status === 'corrupt' ? damage : [];
    return { node, observed: `node ${node} replied "${rejection.status}"`, faults };
  }
  const message = sent.find((one) => one.arrivedMs === arrivedMs)!;
  const availableMs = deadlineMs - message.sentMs;
  const delivery: Step = {
    ms: arrivedMs - message.sentMs,
    describe: (ms) => `the message from ${from} to ${node} had taken ${ms} ms`,
    faults: from === null ? [] : delaysOf(evidence, [from, node], message),
  };
  const [reply] = replies.toSorted((a, b) => a.sentMs - b.sentMs);
  if (reply === undefined) {
    const faults = stallsOf(evidence, node, { fromMs: arrivedMs, toMs: deadlineMs });
    if (faults.length === 0) return null;
    const stall = { node, observed: `node ${node} had not replied`, faults };
    const isSufficient = faults.some(
      ({ effects, ms }) => !effects.includes('slow disk') || ms! >= availableMs,
    );
    return isSufficient ? stall : withSteps(stall, [delivery], availableMs);
  }
  const last = { node, ...inTransit(evidence, 'reply', [node, from!], replies) };
  // The earlier steps matter only if the reply could have arrived in time without them.
  if (reply.arrivedMs - reply.sentMs > availableMs) return last;
  const handling: Step = {
    ms: reply.sentMs - arrivedMs,
    describe: (ms) => `node ${node} had taken ${ms} ms to reply`,
    faults: stallsOf(evidence, node, { fromMs: arrivedMs, toMs: reply.sentMs }),
  };
  return withSteps(last, [delivery, handling], availableMs);
}

/** A completed part of an exchange, with its duration and the faults that account for that. */
interface Step {
  readonly ms: number;
  describe(roundedMs: number): string;
  readonly faults: readonly FaultSpan[];
}

/** Adds to an obstacle the earlier steps that have used a significant part of the available time. */
function withSteps(obstacle: Obstacle, steps: readonly Step[], availableMs: number): Obstacle {
  const slow = steps.filter(({ ms }) => ms >= STEP_SHARE_MIN * availableMs);
  if (slow.length === 0) return obstacle;
  const clauses = slow.map(({ ms, describe }) => describe(Math.round(ms)));
  return {
    node: obstacle.node,
    observed: `${obstacle.observed}, after ${clauses.join(' and ')}`,
    faults: [...slow.flatMap(({ faults }) => faults), ...obstacle.faults],
  };
}

/** Returns the faults of a link that had an effect when a message was sent. */
function faultsAt(
  evidence: KeyEvidence,
  link: readonly [string, string],
  effect: Effect,
  sentMs: number,
): FaultSpan[] {
  return linkFaults(evidence, link, effect, { fromMs: sentMs - 1, toMs: sentMs + LOG_DELAY_MS });
}

/** Returns the faults that account for the latency of a transmission. */
function delaysOf(
  evidence: KeyEvidence,
  link: readonly [string, string],
  { sentMs, arrivedMs }: Transmission,
): FaultSpan[] {
  return faultsAt(evidence, link, 'delay', sentMs).filter(
    ({ ms }) => ms! >= DELAY_SHARE_MIN * (arrivedMs - sentMs),
  );
}

/** Describes the fate of a message of which no transmission has arrived in time. */
function inTransit(
  evidence: KeyEvidence,
  noun: string,
  link: readonly [string, string],
  transmissions: readonly Transmission[],
): Omit<Obstacle, 'node'> {
  const first = transmissions.toSorted((a, b) => a.sentMs - b.sentMs)[0]!;
  const { sentMs, verdict } = first;
  const start = `the ${noun} from ${link[0]} to ${link[1]}`;
  const faultsWith = (effect: Effect): FaultSpan[] => faultsAt(evidence, link, effect, sentMs);
  if (verdict.type === 'drop')
    return { observed: `${start} was dropped`, faults: faultsWith(verdict.reason) };
  if (verdict.type !== 'delay')
    return { observed: `${start} was held`, faults: faultsWith('hold') };
  return {
    observed: `${start} was still in flight, with a latency of ${Math.round(verdict.delayMs)} ms`,
    faults: delaysOf(evidence, link, first),
  };
}

/**
 * Returns what kept a node from serving a request by a deadline, or `null` if it has served it or the records do
 * not say.
 */
export function obstacleOf(
  evidence: KeyEvidence,
  request: PastRequest,
  node: string,
  deadlineMs: number,
): Obstacle | null {
  const exchanges = exchangesOf(request, evidence.nameOf).filter(
    ({ to, type, sent }) => to === node && type !== 'repair' && sent[0]!.sentMs <= deadlineMs,
  );
  if (exchanges.some((one) => completedMsOf(one) <= deadlineMs)) return null;
  const from = coordinatorOf(request, evidence.nameOf);
  const [recorded = null] = exchanges.flatMap((one) => obstacleIn(evidence, one, deadlineMs) ?? []);
  // A hinted handoff comes later, so it does not explain why the node missed the write in the first place.
  if (exchanges.some(({ isHandoff }) => !isHandoff)) return recorded;
  // A coordinator sends its first messages at once, so a fault that began later does not explain their absence.
  const period = { fromMs: request.startMs, toMs: Math.min(request.endMs, deadlineMs) };
  const faults = barriersOf(evidence, from, node, period).filter(
    ({ startMs, endMs }) => startMs <= period.fromMs + 1 && (from !== node || endMs >= period.toMs),
  );
  const observed =
    from === null || from === node
      ? `node ${node} had not replied`
      : `node ${node} was unreachable from the coordinator ${from}`;
  return faults.length === 0 ? recorded : { node, observed, faults };
}

/** Returns the faults that have stopped or delayed a request's messages, or kept a write from a replica node. */
export function faultsHitBy(request: PastRequest, evidence: KeyEvidence): FaultSpan[] {
  const { nameOf } = evidence;
  const nodes = new Set([
    ...exchangesOf(request, nameOf).map(({ to }) => to),
    ...(request.type === 'write' ? request.replicas.map(nameOf) : []),
  ]);
  return [...nodes]
    .flatMap((node) => obstacleOf(evidence, request, node, request.endMs)?.faults ?? [])
    .filter(({ effects }) => !effects.includes('slow disk') || request.type === 'write');
}

export function faultsIn(obstacles: readonly Obstacle[]): FaultSpan[] {
  return [...new Set(obstacles.flatMap(({ faults }) => faults))];
}

/** Returns a clause with the recorded fact and its faults, as in "node a had not replied, because node a was frozen". */
export function describeObstacle({ observed, faults }: Obstacle): string {
  return faults.length === 0 ? observed : `${observed}, because ${describeSpans(faults)}`;
}

/** Returns a sentence that says which of these requests lack their messages, or an empty string. */
export function missingTraces(requests: readonly PastRequest[]): string {
  const isMissing = requests.some(
    ({ traceId, coordinator }) => traceId === null && coordinator !== null,
  );
  return isMissing ? ' The messages between the nodes were not recorded.' : '';
}
