/**
 * The options of buckets and of their requests. `readOptions` rejects any name that is not in the
 * tables at the end of this file.
 */

import type { RequestSettings } from '../client/client.ts';
import { checkCoordinator } from '../client/request.ts';
import { Session } from '../client/session.ts';
import { checkSignal, invalidOption } from '../core/base/check.ts';
import type { Codec } from '../core/base/codec.ts';
import type { Key } from '../core/base/key.ts';
import { currentMeter } from '../core/base/work-counts.ts';
import { EMPTY_VECTOR } from '../core/clock/version-vector.ts';
import { checkTimeout } from '../core/config/durations.ts';
import type { Given } from '../core/config/option-group.ts';
import { type Replication, resolveReplication } from '../core/config/replication.ts';
import { RingletError } from '../core/errors.ts';
import type { Ring } from '../core/ring/ring.ts';

/**
 * A function that merges two or more siblings (concurrent values) of a key into one value. It must
 * be synchronous, and its result must not depend on the order of the siblings.
 */
export type Resolver<T> = (siblings: readonly T[], key: Key) => T;

/** The options of `cluster.bucket()`. */
export interface BucketOptions<T> {
  /** The codec that serializes the bucket's values, such as `json()` or `string`. @default bytes */
  readonly codec?: Codec<T> | undefined;
  /**
   * The replication factor and quorums of this bucket.
   *
   * With a greater N than the cluster's, R and W default to a majority. If keys were written with a lower N, a read that
   * could miss them fails with RINGLET_SUSPICIOUS_CALL until you [add their replicas](buckets.md#raise-the-replication-factor).
   *
   * @default the cluster's `replication`
   */
  readonly replication?: Given<Replication> | undefined;
  /**
   * Whether to keep only the newest value, according to the nodes' clocks, instead of keeping
   * siblings. All but one of several concurrent writes are lost, and a node whose clock runs ahead
   * wins.
   *
   * @default false
   */
  readonly lastWriterWins?: boolean | undefined;
  /**
   * The default time to live (TTL) of values in milliseconds, counted from their last write. It
   * ranges from 1 ms to 20 years, or is `Infinity` for no expiry.
   *
   * Reads treat an expired value as missing, and its replicas are removed later. Expiry uses the
   * system clock, so changing the clock makes values expire earlier or later.
   *
   * @default Infinity
   */
  readonly ttlMs?: number | undefined;
  /**
   * A function that merges siblings (concurrent values) into one value when a key is read.
   * `resolvers` provides functions for common cases. Without a resolver, reading `entry.value`
   * throws RINGLET_CONFLICT if the key has siblings.
   *
   * @default none
   */
  readonly resolve?: Resolver<T> | undefined;
  /**
   * The zone or node from which this bucket object sends its requests, or `null` for no location.
   * They reach only the nodes that this location reaches.
   *
   * @default the cluster's `location`
   */
  readonly location?: string | null | undefined;
}

/** The options that every bucket request accepts. */
export interface RequestOptions {
  /**
   * The read quorum: the number of replicas that must respond to a read, from 1 to N.
   *
   * @default the bucket's `replication.r`
   */
  readonly r?: number | undefined;
  /**
   * The write quorum: the number of nodes that must store a write before it is acknowledged, from 1
   * to N. `dw` sets how many of them must fsync it.
   *
   * @default the bucket's `replication.w`
   */
  readonly w?: number | undefined;
  /**
   * The primary read quorum: how many of the R responses must come from the key's own replica nodes
   * rather than fallback nodes, from 0 to R.
   *
   * @default the bucket's `replication.pr`
   */
  readonly pr?: number | undefined;
  /**
   * The primary write quorum: how many of the W acknowledgments must come from the key's own
   * replica nodes rather than fallback nodes, from 0 to W.
   *
   * @default the bucket's `replication.pw`
   */
  readonly pw?: number | undefined;
  /**
   * The durable write quorum: how many of the W nodes must fsync the write before it is
   * acknowledged, from 1 to W. See {@link Replication.dw}.
   *
   * @default the bucket's `replication.dw`
   */
  readonly dw?: number | undefined;
  /**
   * Whether to use a strict quorum, in which only the key's own replica nodes count and fallback
   * nodes do not.
   *
   * @default the bucket's `replication.strict`
   */
  readonly strict?: boolean | undefined;
  /**
   * Whether `r` and `w` count only the replica nodes in one zone. If this differs from the bucket's
   * setting, they default to a majority of the nodes that count. See {@link Replication.local}.
   *
   * @default the bucket's `replication.local`
   */
  readonly local?: boolean | undefined;
  /**
   * The request's timeout in milliseconds, counted from the call. A method that reads and then
   * writes gets this much time for each step.
   *
   * The default timeout starts only when the request is sent, so it does not include time spent in
   * the client's queue while the nodes are busy.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /**
   * A signal that cancels the request with RINGLET_ABORTED. If a write has already been sent, it
   * may still be applied.
   *
   * @default none
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * A session from `cluster.session()`, which gives the request read-your-writes and monotonic-read
   * guarantees.
   *
   * @default none
   */
  readonly session?: Session | undefined;
  /**
   * The ID of the node to send the request to, as if a load balancer had chosen it (Dynamo §4.5).
   * If it is one of the key's replica nodes, it coordinates the request. Otherwise, it forwards the
   * request to one. In a cluster of ten or more nodes, that can take an additional round trip, which checks
   * that the target is reachable. The name of a zone selects the first node in that zone that is up.
   *
   * No other node is tried. The request fails with RINGLET_UNAVAILABLE if this node is down or
   * cannot reach a quorum, and with RINGLET_NODE_UNKNOWN if no node has this ID. This option overrides
   * the client's `location`.
   *
   * @default the key's least busy replica node
   */
  readonly coordinator?: string | undefined;
}

/** The options of `bucket.get()`, `bucket.getMany()` and `bucket.has()`. */
export interface GetOptions extends RequestOptions {
  /**
   * How many replicas the read queries. `'quorum'` queries only as many as it needs. `'all'`
   * queries all N, so that read repair checks every replica.
   *
   * @default 'quorum'
   */
  readonly fanout?: 'quorum' | 'all' | undefined;
}

/**
 * The options that tell a bucket write which earlier read it is based on, so that it replaces the
 * values that the read returned. Pass at most one of them.
 */
export interface WriteBasis {
  /**
   * The context of the read that this write is based on. The write replaces the versions that the
   * read saw.
   *
   * Without a context, `put()` keeps existing values as siblings, and `delete()` reads the key
   * first. In a session, the write also replaces the versions that the session has seen.
   *
   * @default none
   */
  readonly context?: string | undefined;
  /**
   * A context that makes the write conditional: the write fails with RINGLET_CONTEXT_STALE if the
   * key was modified after the read that returned this context. Otherwise, it works like `context`.
   * With the context of a missing key, the write fails if the key now exists.
   *
   * The check reads the key first. With `strict` and R + W > N, it sees every write that was
   * already acknowledged. It is not an atomic compare-and-set: two concurrent conditional writes
   * can both succeed and become siblings.
   *
   * @default none
   */
  readonly ifContext?: string | undefined;
}

/** The option that sets the time to live (TTL) of a value written to a bucket. */
export interface Lifetime {
  /**
   * This value's time to live in milliseconds, or `Infinity` for no expiry. See
   * {@link BucketOptions.ttlMs}.
   *
   * @default the bucket's `ttlMs`. If it has none, `update()` and a write with `ifContext` keep the key's expiry.
   */
  readonly ttlMs?: number | undefined;
}

/** The options of `bucket.set()`. */
export interface SetOptions extends RequestOptions, Lifetime {}

/** The options of `bucket.put()`. */
export interface PutOptions extends RequestOptions, WriteBasis, Lifetime {}

/** The options of `bucket.delete()`. */
export interface DeleteOptions extends RequestOptions, WriteBasis {}

/** The options of `bucket.update()`. */
export interface UpdateOptions extends RequestOptions, Lifetime {
  /**
   * The maximum number of retries, from 0 to 1000, after a transient, definite failure such as
   * nodes being down, slow or overloaded. Each retry reads the key and calls the callback again.
   *
   * Retries use exponential backoff with jitter. All attempts together take at most twice
   * `timeoutMs`.
   *
   * @default 0
   */
  readonly retries?: number | undefined;
  /**
   * Whether the change is idempotent, meaning that applying it twice has the same effect as
   * applying it once, like adding an element to a set. If so, `retries` also covers failures whose
   * outcome is unknown.
   *
   * @default false
   */
  readonly idempotent?: boolean | undefined;
}

/** The complete settings of a request. */
export interface Settings extends RequestSettings {
  readonly session: Session | null;
}

/**
 * Validates the options of a request, and applies the defaults.
 *
 * @param given The caller's options. Unrelated ones are ignored.
 * @param defaults The settings of a request that passes no options.
 * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_DEADLINE,
 * RINGLET_QUORUM_IMPOSSIBLE, RINGLET_SESSION_INVALID
 */
export function requestSettings(given: RequestOptions, defaults: Settings, ring: Ring): Settings {
  const { r, w, pr, pw, dw, strict, timeoutMs, signal, session, coordinator } = given;
  const quorum = { r, w, pr, pw, dw, strict, local: given.local };
  const isUsual = Object.values(quorum).every((value) => value === undefined);
  if (session !== undefined) checkSession(session, ring);
  return {
    replication: isUsual
      ? defaults.replication
      : resolveReplication(quorum, defaults.replication, ring.members),
    timeoutMs: timeoutMs === undefined ? defaults.timeoutMs : checkTimeout('timeoutMs', timeoutMs),
    countsWaiting: timeoutMs !== undefined,
    signal: checkSignal(signal),
    required: EMPTY_VECTOR,
    session: session ?? null,
    coordinatorId: checkCoordinator(coordinator),
    location: coordinator === undefined ? defaults.location : undefined,
    meter: currentMeter(),
  };
}

function checkSession(session: unknown, ring: Ring): void {
  if (!(session instanceof Session)) {
    throw invalidOption('session', session, 'a Session from `cluster.session()`');
  }
  if (session.isOf(ring)) return;
  throw new RingletError('RINGLET_SESSION_INVALID', 'The session belongs to another cluster', {
    advice: 'Create the session with session() on the cluster that this bucket belongs to.',
  });
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkFanout(fanout: unknown = 'quorum'): 'quorum' | 'all' {
  if (fanout === 'quorum' || fanout === 'all') return fanout;
  throw invalidOption('fanout', fanout, "'quorum' or 'all'");
}

export const bucketOptionNames = {
  codec: true,
  replication: true,
  lastWriterWins: true,
  ttlMs: true,
  resolve: true,
  location: true,
} as const;

export const requestOptionNames = {
  r: true,
  w: true,
  pr: true,
  pw: true,
  dw: true,
  strict: true,
  local: true,
  timeoutMs: true,
  signal: true,
  session: true,
  coordinator: true,
} as const;

export const getOptionNames = { ...requestOptionNames, fanout: true } as const;

export const setOptionNames = { ...requestOptionNames, ttlMs: true } as const;

export const deleteOptionNames = { ...requestOptionNames, context: true, ifContext: true } as const;

export const putOptionNames = { ...deleteOptionNames, ttlMs: true } as const;

export const updateOptionNames = {
  ...requestOptionNames,
  ttlMs: true,
  retries: true,
  idempotent: true,
} as const;
