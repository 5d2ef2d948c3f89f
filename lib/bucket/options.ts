/**
 * Options of buckets and of single requests. `readOptions` refuses names that are not in the tables
 * below.
 */
import { checkSignal, invalidOption } from '../base/check.ts';
import type { Codec } from '../base/codec.ts';
import type { Key } from '../base/key.ts';
import type { RequestSettings } from '../client/client.ts';
import { Session } from '../client/session.ts';
import { NOTHING } from '../clock/version-vector.ts';
import { checkTimeout, type Given, type Replication, resolveReplication } from '../config.ts';
import { RingletError } from '../errors.ts';
import type { Ring } from '../ring/ring.ts';

/** Reconciles two or more siblings to one value. The result must not depend on their order. */
export type Resolver<T> = (siblings: readonly T[], key: Key) => T;

/** Options of `cluster.bucket`. */
export interface BucketOptions<T> {
  /** Turns values into bytes and back. @default bytes */
  readonly codec?: Codec<T> | undefined;
  /**
   * Copies and quorums of this bucket.
   *
   * If N is greater than when keys were written, reads may miss such a key until it was read once
   * with `r` set to the new N. `cluster.events` reports it.
   *
   * @default the cluster's
   */
  readonly replication?: Given<Replication> | undefined;
  /**
   * Keeps only the newest value, by the nodes' clocks, instead of siblings. Of concurrent writes
   * all but one are lost, and a node whose clock runs ahead wins.
   *
   * @default false
   */
  readonly lastWriterWins?: boolean | undefined;
  /**
   * Milliseconds until a value expires, counted from its last write. Reads then find nothing, and
   * the copies are removed later.
   *
   * Nodes use the machine's clock: if it is set ahead or back, values expire early or late by as
   * much. At least 1 ms, at most 20 years; with `Infinity` values stay until they are deleted.
   *
   * @default Infinity
   */
  readonly ttlMs?: number | undefined;
  /**
   * Reconciles siblings; `resolvers` has functions for common values.
   *
   * @default none: `value` of an entry with siblings throws
   */
  readonly resolve?: Resolver<T> | undefined;
}

/** Options of a single request. */
export interface RequestOptions {
  /** Nodes that must answer a read, from 1 to N: see {@link Replication}. @default the bucket's */
  readonly r?: number | undefined;
  /**
   * Nodes that must have a write before it is acknowledged, from 1 to N. `dw` says how many of them have
   * it durably.
   *
   * @default the bucket's
   */
  readonly w?: number | undefined;
  /** How many of the R nodes must be owners of the key, from 0 to R. @default the bucket's */
  readonly pr?: number | undefined;
  /** How many of the W nodes must be owners of the key, from 0 to W. @default the bucket's */
  readonly pw?: number | undefined;
  /**
   * How many of the W nodes must have synced the write, from 1 to W: see {@link Replication}.
   *
   * @default the bucket's
   */
  readonly dw?: number | undefined;
  /** Only owners of the key count, and no fallbacks. @default the bucket's */
  readonly strict?: boolean | undefined;
  /**
   * Milliseconds until the request fails, counted from the call. A call that reads and then writes has
   * this time for each.
   *
   * @default the cluster's `requestTimeoutMs`, counted from the moment when the request is sent: it may
   * wait before while the nodes are busy
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the request early. If a write was sent already, the error is indefinite. */
  readonly signal?: AbortSignal | undefined;
  /** The session that the request belongs to: see `cluster.session`. @default none */
  readonly session?: Session | undefined;
  /**
   * The id of the node that takes the request, as if a load balancer had chosen it (Dynamo §4.5). A
   * node that owns the key coordinates the request. Another one sends it on to an owner.
   *
   * No other node is tried: the request fails with RINGLET_UNAVAILABLE if this one is down or
   * cannot reach enough others, and with RINGLET_NODE_UNKNOWN if there is none of this id.
   *
   * @default the least busy owner of the key
   */
  readonly coordinator?: string | undefined;
}

/** Options of a single read. */
export interface GetOptions extends RequestOptions {
  /**
   * `all` asks all N replicas, so that read repair sees each of them. `quorum` asks as many as are
   * needed.
   *
   * @default 'quorum'
   */
  readonly fanout?: 'quorum' | 'all' | undefined;
}

/** The earlier state that a write is based on. Give at most one of the two. */
export interface WriteBasis {
  /**
   * The context of the read that this write is based on: the write replaces what that read saw.
   *
   * Without a context, what is there stays as a sibling. In a session the write replaces what the
   * session has seen.
   */
  readonly context?: string | undefined;
  /**
   * As `context`, but refuses the write with RINGLET_CONTEXT_STALE if the key was written since
   * that read. With the context of a key that did not exist, the write is refused if the key exists
   * now.
   *
   * The key is read first to find out. With `strict` and R + W > N this sees every write that was
   * acknowledged before. It is no compare-and-set: two such writes at the same time may both
   * succeed, and are siblings then.
   */
  readonly ifContext?: string | undefined;
}

/** How long a written value stays. */
export interface Lifetime {
  /**
   * Milliseconds until this value expires, as {@link BucketOptions.ttlMs}. `Infinity`: never.
   *
   * @default the bucket's
   */
  readonly ttlMs?: number | undefined;
}

/** Options of `bucket.set`. */
export interface SetOptions extends RequestOptions, Lifetime {}

/** Options of `bucket.put`. */
export interface PutOptions extends RequestOptions, WriteBasis, Lifetime {}

/** Options of `bucket.delete`. */
export interface DeleteOptions extends RequestOptions, WriteBasis {}

/** Options of `bucket.update`. */
export interface UpdateOptions extends RequestOptions, Lifetime {
  /**
   * How often the update is retried, from the read on, after a definite failure that may pass:
   * nodes that are down, slow or overloaded.
   *
   * Pauses between attempts are random and grow. All attempts together take at most twice
   * `timeoutMs`. From 0 to 1000.
   *
   * @default 0
   */
  readonly retries?: number | undefined;
  /**
   * Set this if applying the change twice gives the same as applying it once, as when an item is
   * added to a set. Indefinite failures are then retried too.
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
 * Checks the options of a request.
 *
 * @param given May have other options besides.
 * @param usual The settings of requests without options.
 * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_DEADLINE, RINGLET_QUORUM_IMPOSSIBLE,
 * RINGLET_SESSION_INVALID
 */
export function requestSettings(given: RequestOptions, defaults: Settings, ring: Ring): Settings {
  const { r, w, pr, pw, dw, strict, timeoutMs, signal, session, coordinator } = given;
  const quorum = { r, w, pr, pw, dw, strict };
  const isUsual = Object.values(quorum).every((value) => value === undefined);
  if (session !== undefined) checkSession(session, ring);
  return {
    replication: isUsual ? defaults.replication : resolveReplication(quorum, defaults.replication),
    timeoutMs: timeoutMs === undefined ? defaults.timeoutMs : checkTimeout('timeoutMs', timeoutMs),
    countsWaiting: timeoutMs !== undefined,
    signal: checkSignal(signal),
    required: NOTHING,
    session: session ?? null,
    coordinatorId: checkCoordinator(coordinator),
  };
}

function checkSession(session: unknown, ring: Ring): void {
  if (!(session instanceof Session)) {
    throw invalidOption('session', session, 'what `session()` gave');
  }
  if (session.isOf(ring)) return;
  throw new RingletError('RINGLET_SESSION_INVALID', 'session: it belongs to another cluster');
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkFanout(fanout: unknown = 'quorum'): 'quorum' | 'all' {
  if (fanout === 'quorum' || fanout === 'all') return fanout;
  throw invalidOption('fanout', fanout, 'quorum or all');
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkCoordinator(id: unknown): string | undefined {
  if (id === undefined || typeof id === 'string') return id;
  throw invalidOption('coordinator', id, 'the id of a node');
}

export const bucketOptionNames = {
  codec: true,
  replication: true,
  lastWriterWins: true,
  ttlMs: true,
  resolve: true,
} as const;

export const requestOptionNames = {
  r: true,
  w: true,
  pr: true,
  pw: true,
  dw: true,
  strict: true,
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
