/**
 * Builds the errors of a client's requests from a node's reply, or from the state of the client or
 * the ring.
 *
 * Invariant: an error is definite only if the operation was not applied and never will be.
 */

import {
  INDEXED_END,
  INTENT_PREFIX,
  isBucketKey,
  isIndexKey,
  type RecordKey,
} from '../core/base/address.ts';
import { callName, show } from '../core/base/check.ts';
import { MAJORITY } from '../core/base/quorum-size.ts';
import { suggestion } from '../core/base/suggestion.ts';
import { zoneShares } from '../core/config/local-quorums.ts';
import { nodesAt } from '../core/config/location.ts';
import { currentQuorums, type Replication } from '../core/config/replication.ts';
import { zonesOf } from '../core/config/zones.ts';
import { type ErrorCode, RingletError, withCaller } from '../core/errors.ts';
import { describeKey } from '../core/protocol/describe.ts';
import type {
  ClientGetReply,
  ClientPutReply,
  ClientScanReply,
  GetStatus,
  PutStatus,
} from '../core/protocol/messages.ts';
import type { Ring } from '../core/ring/ring.ts';
import type { ClientOperation } from './client-link.ts';

/** The fields of a request that its error message uses. */
interface FailedRequest {
  readonly caller: string;
  /** The key, or the first key of a scan. `null` for repairs and ring changes. */
  readonly subject: RecordKey | null;
  readonly operation: ClientOperation;
  readonly settings: {
    readonly replication?: Replication;
    readonly coordinatorId?: string | undefined;
  };
}

/** Advice for a request that got too few responses before its timeout. */
export const TIMEOUT_ADVICE =
  'Check `cluster.stats()` for slow or unreachable nodes, or increase `timeoutMs`.';

/** The problem and the advice for a call of another thread or process to which the host has not responded. */
export const SILENT_HOST =
  'timed out because the process or thread that hosts the cluster did not respond';
export const SILENT_HOST_ADVICE =
  'Check whether that host is suspended or its event loop is blocked, or increase `timeoutMs`.';

/** Advice for a request that the client has no room to queue. */
const BACKPRESSURE_ADVICE = 'Await earlier requests before you start more, then retry.';

const OVERLOAD_ADVICE = 'Reduce the number of concurrent requests, and retry with backoff.';

const MOVED: Problem = [
  'RINGLET_UNAVAILABLE',
  'no node accepted the request, because a ring change is moving its partition',
  'Retry after a short delay.',
];

/** Only buckets have quorums that the application can lower. A map always needs a majority. */
function quorumAdvice({ operation, subject }: FailedRequest, isAnyDown = false): string {
  const quorum = operation === 'put' ? 'write quorum `w`' : 'read quorum `r`';
  const lower = subject !== null && isBucketKey(subject) ? `, or lower the ${quorum}` : '';
  const remedy = isAnyDown
    ? 'Restart the nodes that are down or heal the network'
    : 'Check `cluster.stats()` for nodes that are down, slow or unreachable';
  return `${remedy}${lower}. Nodes can take a moment to reconnect, so retry with backoff.`;
}

/**
 * Returns the error for a request without enough live nodes, or whose requested coordinator is down
 * or unknown.
 *
 * @param upCount The number of members that are up.
 */
export function unavailableError(
  request: FailedRequest,
  { members }: Ring,
  upCount: number,
): RingletError {
  const call = callName(request.caller);
  const { coordinatorId } = request.settings;
  if (coordinatorId === undefined) {
    const counts = `${upCount} of ${members.length}`;
    const problem = `${call}: too few nodes are up (${counts}), and the request needs ${needOf(request, members)}`;
    const advice = quorumAdvice(request, upCount < members.length);
    return new RingletError('RINGLET_UNAVAILABLE', problem, { advice });
  }
  const ids = members.map((member) => member.id);
  const name = show(coordinatorId);
  if (nodesAt(coordinatorId, members).length > 0) {
    const kind = ids.includes(coordinatorId) ? 'node' : 'zone';
    const problem = `${call}: the requested coordinator, ${kind} ${name}, is down`;
    const advice = `Restart that ${kind}, or omit \`coordinator\` to use any node that is up.`;
    return new RingletError('RINGLET_UNAVAILABLE', problem, { advice });
  }
  const problem = `${call}: the requested coordinator, node ${name}, is not in this cluster`;
  const advice = suggestion(coordinatorId, ids) || 'Pass one of the IDs in `cluster.nodeIds`.';
  return new RingletError('RINGLET_NODE_UNKNOWN', problem, { advice });
}

/** Returns the error for a call that was made after the cluster was closed. */
export function closedError(caller: string): RingletError {
  return new RingletError('RINGLET_CLOSED', `${callName(caller)}: the cluster is closed`, {
    advice: 'Await all requests before you call close(), or open the cluster again.',
  });
}

/** Returns the error for a request that was pending when the cluster was closed. */
export function interruptedError(
  { caller }: Pick<FailedRequest, 'caller'>,
  definite: boolean,
): RingletError {
  const problem = `${callName(caller)}: the cluster was closed before the request finished`;
  const advice = 'Await all requests before you call close().';
  return new RingletError('RINGLET_INTERRUPTED', problem, { definite, advice });
}

export function queueFullError(
  { caller }: Pick<FailedRequest, 'caller'>,
  pendingCount: number,
): RingletError {
  const problem = `${callName(caller)}: the client's request queue is full, with ${pendingCount} requests pending (\`limits.clientHeldCountMax\`, \`limits.clientHeldBytesMax\`)`;
  return new RingletError('RINGLET_OVERLOADED', problem, { advice: BACKPRESSURE_ADVICE });
}

export function budgetError(caller: string): RingletError {
  const problem = `${callName(caller)}: the client's request queue is full, because its unfinished calls have reached their share of \`limits.memoryBytesMax\``;
  return new RingletError('RINGLET_OVERLOADED', problem, { advice: BACKPRESSURE_ADVICE });
}

export function pendingLimitError({ caller }: FailedRequest, pendingCount: number): RingletError {
  const problem = `${callName(caller)}: the client already has ${pendingCount} pending requests, which is the limit (\`limits.clientCountMax\`)`;
  return new RingletError('RINGLET_OVERLOADED', problem, { advice: BACKPRESSURE_ADVICE });
}

export function queueTimeoutError({ caller }: Pick<FailedRequest, 'caller'>): RingletError {
  const problem = `${callName(caller)}: timed out in the client's queue before it was sent, because the nodes are busy or unresponsive`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice: TIMEOUT_ADVICE });
}

export function predecessorTimeoutError({ caller }: Pick<FailedRequest, 'caller'>): RingletError {
  const problem = `${callName(caller)}: timed out before it was sent, while it waited for an earlier call of this client on the same items`;
  const advice = 'Await the earlier call first, or increase `timeoutMs`.';
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
}

/** Returns the error for a request in flight to which `nodes` did not respond before its deadline. */
export function timeoutError(
  { caller }: FailedRequest,
  nodes: string,
  definite: boolean,
): RingletError {
  const problem = `${callName(caller)}: timed out with no response from ${nodes}`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite, advice: TIMEOUT_ADVICE });
}

/** Returns the error for a request that depended on a node that has stopped. */
export function stoppedError(
  { caller }: FailedRequest,
  node: string,
  definite: boolean,
): RingletError {
  const problem = `${callName(caller)}: ${node} stopped while the request was in flight`;
  const advice = definite
    ? 'Retry the request.'
    : 'See `cluster.events.recent` for why it stopped.';
  return new RingletError('RINGLET_NODE_STOPPED', problem, { definite, advice });
}

/** Describes the nodes that must be up for a request. */
export function needOf(
  { operation, subject, settings: { replication } }: FailedRequest,
  members: Ring['members'],
): string {
  if (operation === 'change') return 'at least one node';
  if (replication === undefined) return 'a replica node of the partition';
  const { n, r, w, pr, pw, strict } = currentQuorums(replication, members);
  const [count, primaryCount] = operation === 'put' ? [w, pw] : [r, pr];
  if (replication.local === true) {
    const isMajority = (operation === 'put' ? replication.w : replication.r) === MAJORITY;
    const shares = isMajority && zonesOf(members).size > 0 ? zoneShares(n, members) : null;
    const need = shares?.min === shares?.max ? count : 'a majority';
    return `${need} of ${operation === 'scan' ? "each partition's" : "the key's"} replica nodes in the local zone`;
  }
  if (strict) {
    const owner = operation === 'scan' ? 'each partition' : recordNameOf(subject);
    return `${count} of ${owner}'s ${n} replica nodes`;
  }
  const primaries =
    primaryCount > 0 ? `, including ${primaryCount} of the key's replica nodes` : '';
  return `${count} ${count === 1 ? 'node' : 'nodes'}${primaries}`;
}

/** A map call also needs records that are on other nodes than its item. */
function recordNameOf(key: FailedRequest['subject']): string {
  if (key === null) return 'the item';
  if (isBucketKey(key)) return 'the key';
  if (key.startsWith(INTENT_PREFIX)) return 'a metadata record';
  if (!isIndexKey(key)) return 'the item';
  return key < INDEXED_END ? 'a metadata record' : 'an index entry';
}

/** A read can fail although an intact replica exists, so the steps that lose nothing come first. */
const CORRUPT_ADVICE =
  'Make sure that all nodes are up, run `cluster.repair()`, and retry. If the read still fails, restore a backup, or run `ringlet recover` to review and accept the loss.';

const LOST_RANGE: Problem = [
  'RINGLET_RECORD_CORRUPT',
  'some keys in the range may have been lost to corruption',
  CORRUPT_ADVICE,
];

/** Returns the error for a read or scan that failed with this status. */
export function readError(
  request: FailedRequest,
  status: Exclude<GetStatus, 'found' | 'missing'>,
  { needed, received }: ClientGetReply | ClientScanReply,
): RingletError {
  const count = `${received} of ${needed} required replicas responded`;
  // Listings and job queues also read single keys, so the caller may not know which one failed.
  const key = request.subject === null ? 'the key' : describeKey(request.subject);
  const problems: Record<typeof status, Problem> = {
    timeout: ['RINGLET_TIMEOUT', `timed out after ${count}`, TIMEOUT_ADVICE],
    'quorum-unmet': [
      'RINGLET_QUORUM_UNMET',
      received < needed
        ? `only ${count}`
        : 'the replicas that responded may lack the latest write, and the others did not respond',
      quorumAdvice(request),
    ],
    unavailable: [
      'RINGLET_UNAVAILABLE',
      `too few nodes are reachable for a read quorum of ${needed}`,
      quorumAdvice(request),
    ],
    corrupt:
      request.operation === 'scan'
        ? LOST_RANGE
        : [
            'RINGLET_RECORD_CORRUPT',
            received < needed
              ? `only ${count} with intact data, and ${key} is corrupt on the others`
              : `the latest write of ${key} may have been lost to corruption`,
            `${CORRUPT_ADVICE} Writing or deleting the key also ends the error, but discards any value that could be recovered.`,
          ],
    overloaded: ['RINGLET_OVERLOADED', 'the nodes are overloaded', OVERLOAD_ADVICE],
    moved: MOVED,
    behind: [
      'RINGLET_SESSION_BEHIND',
      'no reachable node has the version that this session has already seen',
      'Retry when the other nodes are back, or read without the session to accept a stale value.',
    ],
  };
  const [code, problem, advice] = problems[status];
  return new RingletError(code, `${callName(request.caller)}: ${problem}`, {
    definite: true,
    advice,
  });
}

const FULL_DISK_ADVICE =
  'Free some disk space, then retry. Most reads still work, and nodes accept writes again automatically.';

/** Returns the error for a write that failed with this status. */
export function putError(
  request: FailedRequest,
  status: Exclude<PutStatus, 'stored'>,
  { needed, received, status: replied }: ClientPutReply,
): RingletError {
  const count = `${received} of ${needed} required replicas acknowledged the write`;
  const problems: Record<typeof status, Problem> = {
    timeout: ['RINGLET_TIMEOUT', `timed out after ${count}`, TIMEOUT_ADVICE],
    'quorum-unmet': ['RINGLET_QUORUM_UNMET', `only ${count}`, quorumAdvice(request)],
    unavailable: [
      'RINGLET_UNAVAILABLE',
      `too few nodes are reachable for a write quorum of ${needed}`,
      quorumAdvice(request),
    ],
    'unknown-dot': [
      'RINGLET_CONTEXT_UNKNOWN_DOT',
      'the `context` option refers to an earlier write that the coordinator node has no record of, possibly because the node lost data',
      'Read the key again, then retry the write based on that read.',
    ],
    'too-many-siblings': [
      'RINGLET_TOO_MANY_SIBLINGS',
      'the key already has the maximum number of siblings (`limits.siblingCountMax`), or its siblings would exceed 512 MiB in total',
      'Replace the siblings with set(). To avoid new ones, pass a `context` to put(), or open the bucket with `lastWriterWins`.',
    ],
    'replicas-full': [
      'RINGLET_QUORUM_UNMET',
      `only ${count}, and a disk is full`,
      FULL_DISK_ADVICE,
    ],
    'disk-full': ['RINGLET_DISK_FULL', "the coordinator node's disk is full", FULL_DISK_ADVICE],
    overloaded: ['RINGLET_OVERLOADED', 'the coordinator node is overloaded', OVERLOAD_ADVICE],
    moved: MOVED,
  };
  const [code, problem, advice] = problems[status];
  const message = `${callName(request.caller)}: ${problem}`;
  if (status === 'disk-full' || (replied !== 'disk-full' && replied !== 'replicas-full'))
    return new RingletError(code, message, { advice });
  // The write may be stored on some node, so the definite RINGLET_DISK_FULL is only its cause.
  const options = { advice: FULL_DISK_ADVICE };
  const cause = new RingletError('RINGLET_DISK_FULL', "A replica node's disk is full", options);
  return new RingletError(code, message, { ...options, cause });
}

type Problem = readonly [code: ErrorCode, problem: string, advice: string];

/**
 * Rejects with an error whose stack trace includes the application's call. V8 can add the caller's
 * async frames only once the caller awaits this promise. That takes two microtasks, so this
 * function waits for two before it throws.
 */
export async function rejected(error: unknown): Promise<never> {
  await null;
  await null;
  throw withCaller(error);
}
