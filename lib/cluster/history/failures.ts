/** Explains a failed request or call: which nodes did not serve it and why, and whether a write was applied anyway. */
import { VALUE_BYTES_MAX } from '../../client/request-log.ts';
import { shortList } from '../../core/base/short-list.ts';
import type { DottedSibling } from '../../core/clock/version-set.ts';
import { nodesAt } from '../../core/config/location.ts';
import { asSentence } from '../../core/errors.ts';
import type { Conclusion, KeyEvidence } from './evidence.ts';
import { exchangesOf } from './exchanges.ts';
import { describeSpans } from './fault-spans.ts';
import {
  barriersOf,
  coordinatorOf,
  faultsIn,
  LOG_DELAY_MS,
  missingTraces,
  nodeFaults,
  type Obstacle,
  obstacleOf,
  stallsOf,
} from './obstacles.ts';
import { CLOCK_ERROR_MS, type PastRequest } from './request-history.ts';
import { capitalized, describeValue, isOfMap, labelOf, subjectOf } from './request-text.ts';
import { isValueOfFailed } from './versions.ts';

/** The errors that say that nodes did not serve a request. Any other error states its own cause. */
const OUTAGE_CODES =
  /^RINGLET_(TIMEOUT|UNAVAILABLE|QUORUM_UNMET|NODE_STOPPED|SESSION_BEHIND|RECORD_CORRUPT)$/;

/** If an error counts some replicas that have responded, the coordinator has replied with that count. */
const REPLY_COUNT = /\b[1-9]\d* of \d+ required replicas/;

export function failure(request: PastRequest, evidence: KeyEvidence): Conclusion | null {
  const { type, error } = request;
  // The sequencer can repeat a request, so only a map's call tells what its caller has seen.
  if (error === null || (isOfMap(request) && !request.isCall)) return null;
  const attempts = request.isCall ? attemptsOf(request, evidence) : [request];
  const isOutage = OUTAGE_CODES.test(error.code);
  const obstacles = isOutage ? obstaclesOf(request, attempts, evidence) : [];
  const faults = faultsIn(obstacles);
  const observed = [...new Set(obstacles.map((one) => one.observed))].filter(Boolean);
  const detail =
    observed.length > 0
      ? ` ${capitalized(shortList(observed, ', and '))}.`
      : isOutage && obstacles.length === 0
        ? ` The cause is unknown, because no recorded message or reply links a fault to the failure.${missingTraces(attempts)}`
        : '';
  const problem = asSentence(capitalized(error.problem.replace(/^\w+\(\): /, '')));
  const start = `${subjectOf(request)} failed${faults.length > 0 ? ` while ${describeSpans(faults)}` : ''}. ${problem}${detail}`;
  const { text, requests } =
    type === 'read'
      ? { text: '', requests: [] }
      : error.definite
        ? { text: ' It was not applied.', requests: [] }
        : request.isCall
          ? outcomeOfCall(request, attempts, evidence)
          : outcomeOfWrite(request, evidence);
  return { kind: 'failure', text: start + text, requests: [request, ...requests], faults };
}

/** Returns the requests with which the sequencer may have served a failed call. One that succeeded in time did not. */
function attemptsOf(call: PastRequest, { requests, inFlight = [] }: KeyEvidence): PastRequest[] {
  return [...requests, ...inFlight].filter(
    ({ isCall, startMs, endMs, error }) =>
      !isCall &&
      startMs >= call.startMs - CLOCK_ERROR_MS &&
      startMs <= call.endMs &&
      endMs >= (error === null ? call.endMs - 1 : call.startMs),
  );
}

/** Returns the obstacles of a failed request, but only if they suffice to make it fail. */
function obstaclesOf(
  failed: PastRequest,
  attempts: readonly PastRequest[],
  evidence: KeyEvidence,
): Obstacle[] {
  for (const attempt of attempts.filter(({ quorum }) => quorum !== null).reverse()) {
    const obstacles = obstaclesOfSent(attempt, failed, evidence);
    if (obstacles.length > 0) return obstacles;
  }
  return attempts.some(({ quorum }) => quorum !== null) ? [] : obstaclesOfUnsent(failed, evidence);
}

function obstaclesOfSent(
  request: PastRequest,
  { endMs, error }: PastRequest,
  evidence: KeyEvidence,
): Obstacle[] {
  const { nameOf, members = [] } = evidence;
  const { size, zone, isStrict } = request.quorum!;
  const period = { fromMs: request.startMs, toMs: Math.min(endMs, request.endMs) };
  const coordinator = coordinatorOf(request, nameOf);
  const exchanges = exchangesOf(request, nameOf).filter(({ sent }) => sent[0]!.sentMs <= endMs);
  const stalled = (node: string): Obstacle[] => {
    const faults = stallsOf(evidence, node, period);
    return faults.length === 0 ? [] : [{ node, observed: `node ${node} had not replied`, faults }];
  };
  // The client can learn that a node has stopped before the host logs it.
  if (error!.code === 'RINGLET_NODE_STOPPED') period.toMs += LOG_DELAY_MS;
  const hasReplied = REPLY_COUNT.test(request.error?.problem ?? '');
  const own = coordinator === null || hasReplied ? [] : stalled(coordinator);
  const isStopped = faultsIn(own).some(({ effects }) => !effects.includes('slow disk'));
  const hasSent = exchanges.some(({ from }) => from === coordinator);
  const replicas = request.replicas.map(nameOf);
  const local = zone === null ? replicas : nodesAt(zone, members).map(({ id }) => id);
  const voters = replicas.filter((node) => local.includes(node));
  if (isStopped) {
    // A client without a location can choose another coordinator, unless too few replica nodes are left.
    const stopped = voters.filter((node) => node !== coordinator).flatMap(stalled);
    const runningCount = voters.filter((node) => node !== coordinator).length - stopped.length;
    return request.location === null && runningCount < size ? [...own, ...stopped] : own;
  }
  const others = exchanges
    .filter(({ type }) => !isStrict || type === 'forward')
    .map(({ to }) => to);
  const obstacles = [...new Set([...voters, ...others])].flatMap((node) => {
    if (node === coordinator) return own;
    const obstacle = obstacleOf(evidence, request, node, period.toMs);
    if (obstacle !== null) return obstacle;
    // A direct write records only its replies, and a node with a slow disk sends nothing until it has synced.
    const isAwaited = coordinator === null || (!hasSent && own.length > 0);
    return isAwaited && !exchanges.some(({ to }) => to === node) ? stalled(node) : [];
  });
  // A read asks only some nodes at first, and can time out before it asks the others.
  const isAsked = (node: string): boolean =>
    !hasSent || node === coordinator || exchanges.some(({ to }) => to === node);
  const leftCount = voters.filter(
    (node) => isAsked(node) && !obstacles.some((one) => one.node === node),
  ).length;
  const isUnforwarded = obstacles.some(({ node }) =>
    exchanges.some(({ type, to }) => type === 'forward' && to === node),
  );
  // Other quorums than the recorded one can be short, such as that of the primary replicas.
  const isReported = error!.code !== 'RINGLET_TIMEOUT';
  return leftCount < size || isUnforwarded || isReported ? obstacles : own;
}

/** Returns the faults that kept a client from sending a request. Its error says that too few nodes could serve it. */
function obstaclesOfUnsent(request: PastRequest, evidence: KeyEvidence): Obstacle[] {
  const { nameOf, members = [] } = evidence;
  const period = { fromMs: request.startMs, toMs: request.endMs };
  const replicas =
    request.replicas.length > 0 ? request.replicas.map(nameOf) : (evidence.replicas ?? []);
  const named = /requested coordinator, \w+ "(.*)", is down/.exec(request.error!.problem)?.[1];
  const place = named ?? request.location;
  const here = place === null ? [] : nodesAt(place, members).map(({ id }) => id);
  const stopped = here.map((node) => ({
    ...{ node, observed: '' },
    faults: nodeFaults(evidence, node, ['down', 'frozen'], period),
  }));
  if (here.length > 0 && stopped.every(({ faults }) => faults.length > 0)) return stopped;
  const isTimeout = request.error!.code === 'RINGLET_TIMEOUT';
  const origins = here.length > 0 ? here : replicas;
  const byOrigin = origins.map((origin) =>
    replicas.flatMap((node): Obstacle[] => {
      const barriers = barriersOf(evidence, origin, node, period);
      const faults =
        barriers.length > 0 || !isTimeout ? barriers : stallsOf(evidence, node, period);
      return faults.length === 0 ? [] : [{ node, observed: '', faults }];
    }),
  );
  // The client chooses the best origin. After a timeout, only the lack of a majority is a certain cause.
  const [best = []] = byOrigin.sort((a, b) => a.length - b.length);
  return (isTimeout || isOfMap(request)) && 2 * best.length < replicas.length ? [] : best;
}

type Outcome = Pick<Conclusion, 'text' | 'requests'>;

const WAS_UNKNOWN = ' Its outcome was unknown to the caller, but';

function outcomeOfWrite(write: PastRequest, { requests, stored }: KeyEvidence): Outcome {
  const own = write.siblings![0]!.value;
  const isOwn = (version: DottedSibling): boolean => isValueOfFailed(write, version, requests);
  const value =
    own !== null && own.length >= VALUE_BYTES_MAX
      ? `a new value with the same first ${VALUE_BYTES_MAX} bytes`
      : 'its value';
  const witness = readsAfter(write, requests).find((read) => read.siblings!.some(isOwn));
  if (witness === undefined) {
    const text =
      own !== null && stored?.siblings?.some(isOwn)
        ? `${WAS_UNKNOWN} a node stores ${value}.`
        : ' It is unknown whether it was applied, because no recorded read shows its effect.';
    return { text, requests: [] };
  }
  const effect = own === null ? 'found the key deleted' : `returned ${value}`;
  return { text: `${WAS_UNKNOWN} ${labelOf(witness)} ${effect}.`, requests: [witness] };
}

function outcomeOfCall(
  call: PastRequest,
  attempts: readonly PastRequest[],
  { requests }: KeyEvidence,
): Outcome {
  const writes = attempts.filter(({ type, caller }) => type === 'write' && caller === call.caller);
  const shown = (request: PastRequest): string =>
    request.siblings!.length === 0 ? 'no value' : describeValue(request, request.siblings!.at(-1)!);
  const values = new Set(writes.map(shown));
  if (values.size === 1) {
    const [value] = values;
    const witness = requests.find(
      (one) =>
        one.error === null &&
        one.endMs >= call.endMs - 1 &&
        one.siblings?.some(({ counter }) =>
          writes.some((own) => own.siblings![0]!.counter === counter),
        ),
    );
    if (witness !== undefined) {
      const verb = witness.type === 'read' ? 'returned' : 'stored';
      const text = `${WAS_UNKNOWN} ${labelOf(witness)} later ${verb} the value ${value}, which ${call.caller}() had sent during that call.`;
      return { text, requests: [witness] };
    }
  }
  const later = requests.find(
    (one) => one.startMs > call.endMs && one.error === null && one.siblings !== null,
  );
  const reason =
    values.size === 1
      ? `no recorded reply confirms the write of ${[...values][0]}`
      : 'the history does not record which value the call had';
  const next = later
    ? ` Afterward, ${labelOf(later)} ${later.type === 'read' ? 'returned' : 'stored'} ${shown(later)}.`
    : '';
  return {
    text: ` It is unknown whether it was applied, because ${reason}.${next}`,
    requests: later ? [later] : [],
  };
}

function readsAfter(write: PastRequest, requests: readonly PastRequest[]): PastRequest[] {
  return requests.filter(
    ({ type, endMs, siblings }) => type === 'read' && endMs >= write.startMs && siblings !== null,
  );
}
