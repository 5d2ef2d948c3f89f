/**
 * The errors of a client's requests, made from a node's reply or from the state of the ring.
 *
 * Invariant: an error is definite only if the operation was not applied and never will be.
 */
import { show } from '../base/check.ts';
import { suggestion } from '../base/suggestion.ts';
import type { Replication } from '../config.ts';
import { type ErrorCode, RingletError } from '../errors.ts';
import type {
  ClientGetReply,
  ClientPutReply,
  ClientScanReply,
  GetStatus,
  PutStatus,
} from '../protocol/messages.ts';
import type { Ring } from '../ring/ring.ts';
import type { ClientOperation } from './client-link.ts';

/** A request that no node can be found for. */
interface Unavailable {
  readonly caller: string;
  readonly operation: ClientOperation;
  readonly settings: {
    readonly replication?: Replication;
    readonly coordinatorId?: string | undefined;
  };
}

/**
 * The error of a request for which too few nodes are up, or for a named node that is down or
 * unknown.
 *
 * @param upCount Members that are up.
 */
export function unavailableError(
  { caller, operation, settings }: Unavailable,
  { members }: Ring,
  upCount: number,
): RingletError {
  const { replication, coordinatorId } = settings;
  if (coordinatorId === undefined) {
    const counts = `${upCount} of ${members.length} nodes`;
    const problem = `${caller}: ${needOf(operation, replication)} too few are up (${counts})`;
    return new RingletError('RINGLET_UNAVAILABLE', problem);
  }
  const ids = members.map((member) => member.id);
  const name = show(coordinatorId);
  if (ids.includes(coordinatorId)) {
    const problem = `${caller}: node ${name}, which was named to take it, is down`;
    return new RingletError('RINGLET_UNAVAILABLE', problem);
  }
  const problem = `${caller}: there is no node ${name}${suggestion(coordinatorId, ids)}`;
  return new RingletError('RINGLET_NODE_UNKNOWN', problem);
}

/** Describes the replies that an operation needs and did not get. */
function needOf(operation: ClientOperation, replication: Replication | undefined): string {
  if (operation === 'change') return 'needs a member, and';
  if (replication === undefined) return 'needs an owner of the partition, and';
  const { n, r, w, pr, pw, strict } = replication;
  const [count, primaryCount] = operation === 'put' ? [w, pw] : [r, pr];
  const primaries = primaryCount > 0 ? `, ${primaryCount} of them owners` : '';
  const nodes = strict ? `of the key's ${n} owners` : `nodes${primaries}`;
  return `needs ${count} ${nodes}, and`;
}

/** The error of a read or scan whose reply has this status. */
export function readError(
  caller: string,
  status: Exclude<GetStatus, 'found' | 'missing'>,
  { needed, received }: ClientGetReply | ClientScanReply,
): RingletError {
  const count = `${received} of ${needed} required replicas answered`;
  const behind = 'the nodes that can be reached do not hold what the session has seen';
  const problems: Problems<typeof status> = {
    timeout: ['RINGLET_TIMEOUT', `${count} in time`],
    'quorum-unmet': ['RINGLET_QUORUM_UNMET', count],
    unavailable: ['RINGLET_UNAVAILABLE', `too few nodes are up for ${needed} replies`],
    corrupt: ['RINGLET_RECORD_CORRUPT', `${count}, others hold a damaged record`],
    overloaded: ['RINGLET_OVERLOADED', 'the nodes are overloaded'],
    moved: ['RINGLET_UNAVAILABLE', 'no node takes it while the ring changes'],
    behind: ['RINGLET_SESSION_BEHIND', behind],
  };
  const [code, problem] = problems[status];
  return new RingletError(code, `${caller}: ${problem}`, { definite: true });
}

/** The error of a write whose reply has this status. */
export function putError(
  caller: string,
  status: Exclude<PutStatus, 'stored'>,
  { needed, received }: ClientPutReply,
): RingletError {
  const count = `${received} of ${needed} required replicas stored it`;
  const unknown = 'the context names a write that no node can have made';
  const problems: Problems<typeof status> = {
    timeout: ['RINGLET_TIMEOUT', `${count} in time`],
    'quorum-unmet': ['RINGLET_QUORUM_UNMET', count],
    unavailable: ['RINGLET_UNAVAILABLE', `too few nodes are up for ${needed} copies`],
    'unknown-dot': ['RINGLET_CONTEXT_UNKNOWN_DOT', unknown],
    'too-many-siblings': ['RINGLET_TOO_MANY_SIBLINGS', 'the key has as many siblings as it may'],
    'disk-full': ['RINGLET_DISK_FULL', "the coordinator's disk is full"],
    overloaded: ['RINGLET_OVERLOADED', 'the node is overloaded'],
    moved: ['RINGLET_UNAVAILABLE', 'no node takes it while the ring changes'],
  };
  const [code, problem] = problems[status];
  return new RingletError(code, `${caller}: ${problem}`);
}

type Problems<Status extends string> = Readonly<Record<Status, readonly [ErrorCode, string]>>;
