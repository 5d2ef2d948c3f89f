/**
 * The replication factor and the quorums (N, R, W), with their defaults and validation.
 */

import { checkBoolean, checkInteger, readOptions } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { type Given, pathsOf } from './option-group.ts';

/**
 * The replication factor (N) and the read and write quorums (R and W).
 *
 * With `strict` and R + W > N, a read sees the last acknowledged write, unless a node has lost its
 * files. Without `strict`, quorums are sloppy: fallback nodes stand in for unreachable replica
 * nodes, and a read can miss the writes that they hold (Dynamo §4.6).
 *
 * R and W do not grow with N. Write `{ n: 5, r: 3, w: 3 }`, not `{ n: 5 }`, or reads can be stale.
 */
export interface Replication {
  /**
   * The replication factor (N): the number of nodes that store each key, from 1 to 16. If you set
   * it above 3, also raise `r` and `w` to a majority of N. N may exceed the number of nodes: every
   * node then stores a replica, and nodes that join later receive the remaining ones.
   *
   * @default 3, or the number of nodes if there are fewer
   */
  readonly n: number;
  /**
   * The read quorum (R): the number of replicas that must respond to a read, from 1 to N. A lower
   * value makes reads faster, and a higher value makes stale reads less likely.
   *
   * @default 2, or N if that is smaller
   */
  readonly r: number;
  /**
   * The write quorum (W): the number of nodes that must store a write before it is acknowledged,
   * from 1 to N. The `durability` option determines whether that includes an fsync.
   *
   * @default 2, or N if that is smaller
   */
  readonly w: number;
  /**
   * The primary read quorum: how many of the R responses must come from the key's own replica nodes
   * rather than fallback nodes, from 0 to R.
   *
   * @default 0
   */
  readonly pr: number;
  /**
   * The primary write quorum: how many of the W acknowledgments must come from the key's own
   * replica nodes rather than fallback nodes, from 0 to W.
   *
   * @default 0
   */
  readonly pw: number;
  /**
   * The durable write quorum: how many of the W nodes must fsync a write before it is acknowledged,
   * from 1 to W. It applies only with `durability: 'full'`. The other nodes fsync shortly
   * afterward, so a lower value makes writes faster. After a power loss, an acknowledged write
   * survives on at least DW nodes, and the others recover it from them.
   *
   * @default W
   */
  readonly dw?: number;
  /**
   * Whether to use strict quorums, in which only the key's own replica nodes count. With `false`,
   * quorums are sloppy: fallback nodes stand in for unreachable replica nodes, so requests keep
   * succeeding when more nodes are down.
   *
   * @default false
   */
  readonly strict: boolean;
}

/** The maximum replication factor (N). */
export const REPLICATION_FACTOR_MAX = 16;

const replicationOptionNames = {
  n: true,
  r: true,
  w: true,
  pr: true,
  pw: true,
  dw: true,
  strict: true,
} as const;

/** The full paths of the replication options, which errors suggest for a misplaced option. */
export const replicationPaths = pathsOf('replication', replicationOptionNames);

/** Returns the paper's N=3, R=2 and W=2 (Dynamo §6), reduced if the cluster has fewer nodes. */
export function defaultReplication(nodeCount: number): Replication {
  const n = Math.min(3, nodeCount);
  const quorum = Math.min(2, n);
  return { n, r: quorum, w: quorum, pr: 0, pw: 0, strict: false };
}

/**
 * Validates replication options and applies the defaults. The default R and W are capped at N, and
 * the default PR and PW at R and W.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_N, RINGLET_QUORUM_IMPOSSIBLE
 */
export function resolveReplication(
  replication: Given<Replication>,
  defaults: Replication,
): Replication {
  const given = readOptions('replication option', replication, replicationOptionNames);
  const n = checkReplicaCount('n', given.n === undefined ? defaults.n : given.n);
  const r = checkReplicaCount('r', given.r === undefined ? Math.min(defaults.r, n) : given.r);
  const w = checkReplicaCount('w', given.w === undefined ? Math.min(defaults.w, n) : given.w);
  if (r > n) throw impossibleQuorum('r', r, 'n', n);
  if (w > n) throw impossibleQuorum('w', w, 'n', n);
  const pr = checkPrimaries('pr', given.pr === undefined ? Math.min(defaults.pr, r) : given.pr);
  const pw = checkPrimaries('pw', given.pw === undefined ? Math.min(defaults.pw, w) : given.pw);
  if (pr > r) throw impossibleQuorum('pr', pr, 'r', r);
  if (pw > w) throw impossibleQuorum('pw', pw, 'w', w);
  const dw = resolveDurableQuorum(given.dw, w, defaults);
  const strict = checkBoolean(
    'strict',
    given.strict === undefined ? defaults.strict : given.strict,
  );
  return Object.freeze({ n, r, w, pr, pw, dw, strict });
}

/**
 * Validates the durable write quorum (DW), or applies its default. If `defaults` has DW = W, an
 * omitted DW equals `w`. If `defaults` has a lower DW, that value is used, capped at `w`.
 */
function resolveDurableQuorum(value: number | undefined, w: number, defaults: Replication): number {
  const { dw = defaults.w } = defaults;
  if (value === undefined) return dw === defaults.w ? w : Math.min(dw, w);
  const synced = checkReplicaCount('dw', value);
  if (synced > w) throw impossibleQuorum('dw', synced, 'w', w);
  return synced;
}

const quorumTerms = {
  n: 'replication factor',
  r: 'read quorum',
  w: 'write quorum',
  pr: 'primary read quorum',
  pw: 'primary write quorum',
  dw: 'durable write quorum',
} as const;

type QuorumName = keyof typeof quorumTerms;

function impossibleQuorum(
  name: QuorumName,
  value: number,
  bound: QuorumName,
  max: number,
): RingletError {
  const problem = `The ${quorumTerms[name]} ${name}=${value} is greater than the ${quorumTerms[bound]} ${bound}=${max}`;
  return new RingletError('RINGLET_QUORUM_IMPOSSIBLE', problem, {
    advice: `Set \`${name}\` to at most ${max}.`,
  });
}

function checkPrimaries(name: string, value: unknown): number {
  return checkInteger(name, value, 0, REPLICATION_FACTOR_MAX, 'RINGLET_OPTION_N');
}

function checkReplicaCount(name: string, value: unknown): number {
  return checkInteger(name, value, 1, REPLICATION_FACTOR_MAX, 'RINGLET_OPTION_N');
}
