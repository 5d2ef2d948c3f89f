/**
 * The entry point `ringlet/session`: a session store for `express-session` and `@fastify/session`.
 *
 * - Each session is one map item. A destroyed session is replaced with `null` for a day, and no
 *   write replaces that marker, so a request that was in flight during a logout cannot undo it.
 * - The frameworks save a session when the response is sent, which can happen in the callback of a
 *   transaction. Such a write is not rejected, because its error would come too late for the response.
 * - Neither framework appears in the type declarations. `express-session` is loaded only if it uses
 *   the store, and Fastify never is.
 */

import { EventEmitter } from 'node:events';
import type { Store } from 'express-session';
import { hostTime } from '../../workers/system/host-time.ts';
import { type CallBudget, OBJECT_FACTOR, withCallbackValues } from '../core/base/call-budget.ts';
import { invalidOption, noOptions, readOptions, show } from '../core/base/check.ts';
import { valueTooLarge } from '../core/base/codec.ts';
import { rejectRestriction } from '../core/base/ignored-arguments.ts';
import { parsePlainJson } from '../core/base/json-marks.ts';
import { requestEach } from '../core/base/lists.ts';
import { isRingletError, messageOf, RingletError } from '../core/errors.ts';
import type { ClusterMap, MapStore } from '../index.ts';
import {
  budgetOf,
  environmentOf,
  resuming,
  startSideEffect,
  startWrite,
} from '../maps/api/internal.ts';
import { foreignValuesError } from './foreign-values.ts';
import { warnOfFailedWrite } from './unreported-failures.ts';

/** A session as the store holds it: the cookie's attributes, plus your application's fields. */
export interface StoredSession {
  /** The attributes of the session cookie. */
  readonly cookie: {
    /** When the cookie expires. It is a string in a session that was read from the store. */
    readonly expires?: Date | string | null | undefined;
  };
}

/** The options of the {@link SessionStore} constructor. */
export interface SessionStoreOptions {
  /**
   * How long a session lives after its last request if its cookie has no expiry, in milliseconds.
   *
   * @default 86400000 (one day)
   */
  readonly ttlMs?: number | undefined;
}

const DAY_MS = 86_400_000;

/** The value that marks a session as destroyed. */
const DESTROYED = null;

type SessionItem = StoredSession | typeof DESTROYED;

/** Thrown by the callback of `update()` to leave the item unchanged. */
const skipWrite = new Error('The session no longer exists');

/**
 * A session store for `express-session` and `@fastify/session` that keeps its sessions in a map of
 * a cluster or DynamoDB table. A session expires together with its cookie.
 *
 * The methods report the errors of `map.get()` and `map.update()` to their callbacks, except for
 * {@link touch}. A write that fails without a callback emits the process warning `RINGLET_WRITE_FAILED`.
 *
 * @example app.use(session({ store: new SessionStore(cluster), secret, resave: false }));
 */
export class SessionStore extends EventEmitter {
  private readonly sessions: ClusterMap<SessionItem>;
  private readonly ttlMs: number;
  /** True once this store has saved a session without a cookie, which neither framework does. */
  private hasOmittedCookie = false;
  /** Added by `express-session`, to give a request a new session. */
  declare private readonly generate?: (request: object) => void;
  /** The methods that `express-session` expects its stores to inherit, once they are loaded. */
  private expressMethods: Pick<Store, 'createSession'> | undefined;

  /**
   * Creates a store that keeps its sessions in the map called `name`.
   *
   * @param store A cluster, a client or a `ringlet/dynamodb` table.
   * @param name The map's name. The default is `sessions`.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   */
  constructor(
    store: Pick<MapStore, 'map'>,
    name = 'sessions',
    options: SessionStoreOptions = noOptions,
  ) {
    super();
    if (typeof store?.map !== 'function') {
      throw invalidOption('store', store, 'an open cluster, client or table');
    }
    const { ttlMs = DAY_MS } = readOptions('session store option', options, { ttlMs: true });
    this.sessions = store.map(name, { ttlMs });
    this.ttlMs = ttlMs;
  }

  /** Reads a session. The result is `null` if it does not exist, has expired or was destroyed. */
  get<Session extends StoredSession = StoredSession>(
    id: string,
    callback: (error: unknown, session?: Session | null) => void,
  ): void {
    respond(callback, async () => {
      // The methods of `express-session` are loaded now, because Express passes the result to
      // `createSession()`, which needs them and is synchronous.
      if (this.generate !== undefined) await this.loadExpressMethods();
      return ((await this.sessions.get(id)) ?? null) as Session | null;
    });
  }

  /**
   * Saves a session as JSON. If two requests save it concurrently, the last write wins. Saving a
   * session that was destroyed within the last 24 hours succeeds but has no effect.
   */
  set(id: string, session: StoredSession, callback?: (error?: unknown) => void): void {
    respondIfRoom(budgetOf(this.sessions), callback ?? this.warnOfFailure, async () => {
      const copy = copyOf(session, this.sessions);
      this.hasOmittedCookie ||= !hasCookie(copy.data);
      await this.write(id, copy, (current) => (current === DESTROYED ? undefined : copy.data));
    });
  }

  /**
   * Atomically replaces a session if it still has the expected generation, which changes with each
   * `regenerate()` of `@fastify/session`. Otherwise, the callback receives an error with the code `ENOENT`.
   */
  compareAndSet(
    id: string,
    expectedGeneration: string,
    session: StoredSession,
    callback?: (error?: unknown) => void,
  ): void {
    const accepted = new Set([expectedGeneration]);
    respond(callback ?? this.warnOfFailure, async () => {
      const copy = copyOf(session, this.sessions);
      const { data } = copy;
      const replace = (current: SessionItem | undefined): StoredSession | undefined =>
        current && accepted.has(generationOf(current, id)) ? data : undefined;
      const isWritten = await this.write(id, copy, replace).catch((error: unknown) => {
        // The write may have been applied, so a retry can find the new generation.
        accepted.add(generationOf(data, id));
        throw error;
      });
      if (isWritten) return;
      const error = new Error('The session does not exist or has been regenerated');
      throw Object.assign(error, { code: 'ENOENT' });
    });
  }

  /**
   * Updates the cookie and the expiry of a session, and leaves its data unchanged. It has no effect
   * if the session no longer exists.
   *
   * A failure is not passed to the callback, because Express would abort a response that is
   * otherwise complete. The store emits it as a `touchError` event instead.
   */
  touch(id: string, session: StoredSession, callback?: () => void): void {
    const onDone = (error: unknown) => {
      callback?.();
      if (error !== null) this.emit('touchError', error);
    };
    respond(onDone, async () => {
      const renewed = copyOf({ cookie: session.cookie }, this.sessions);
      await this.write(id, renewed, (current) =>
        current ? { ...current, ...renewed.data } : undefined,
      );
    });
  }

  /** Destroys a session. Requests that are still in flight cannot save it again. */
  destroy(id: string, callback?: (error?: unknown) => void): void {
    respond(callback ?? this.warnOfFailure, async () => {
      const destroy = (current: SessionItem | undefined): SessionItem => {
        this.checkReplaced('SessionStore.destroy()', current);
        return DESTROYED;
      };
      try {
        await startSideEffect(() => this.sessions.update(id, destroy, { ttlMs: DAY_MS }));
      } catch (error) {
        if (isRingletError(error, 'RINGLET_VALUE_UNREADABLE'))
          throw this.foreignError('SessionStore.destroy()');
        if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
        // A logout must succeed even if the session cannot be read.
        await this.markDestroyed(id);
      }
    });
  }

  /** Reads all sessions into an array, and adds the `id` to each. It scans the whole map. */
  all<Session extends StoredSession = StoredSession>(
    callback: (error: unknown, sessions?: (Session & { id: string })[]) => void,
  ): void {
    respond(callback, async () => {
      const sessions: (Session & { id: string })[] = [];
      for await (const [id, session] of this.entries('all')) {
        sessions.push({ ...(session as Session), id });
      }
      return sessions;
    });
  }

  /** Counts the sessions. It scans the whole map. */
  length(callback: (error: unknown, count?: number) => void): void {
    respond(callback, async () => {
      let count = 0;
      for await (const _ of this.entries('length')) count++;
      return count;
    });
  }

  /**
   * Destroys all sessions. It is not atomic, so a session that is created concurrently may remain. If
   * the map holds other items too, it fails without destroying anything.
   */
  clear(callback?: (error?: unknown) => void): void {
    rejectRestriction('clear', 'destroys all sessions', [callback]);
    const clear = async (): Promise<void> => {
      const ids: string[] = [];
      for await (const [id] of this.entries('clear')) ids.push(id);
      await requestEach('sessions', ids, (id) => this.markDestroyed(id));
    };
    respond(callback ?? this.warnOfFailure, () => startWrite('SessionStore.clear()', clear));
  }

  /** Replaces the session of a request with a new one. Express calls it for `regenerate()`. */
  regenerate(request: { readonly sessionID: string }, callback: (error?: unknown) => void): void {
    this.destroy(request.sessionID, (error) => {
      this.generate?.(request);
      callback(error);
    });
  }

  /** Reads a session like {@link get}, but as a `Session` object of `express-session`. */
  load<Session extends StoredSession = StoredSession>(
    id: string,
    callback: (error: unknown, session?: Session) => void,
  ): void {
    respond(callback, async () => {
      await this.loadExpressMethods();
      const data = await this.sessions.get(id);
      if (!data) return undefined;
      return this.createSession<Session>({ sessionID: id, sessionStore: this }, data);
    });
  }

  /**
   * Converts the result of {@link get} into the `Session` object of a request. Express calls it.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if Express has not read from this store yet.
   */
  createSession<Session extends StoredSession>(request: object, data: StoredSession): Session {
    if (this.expressMethods === undefined) {
      const problem = 'createSession(): express-session has not read from this store yet';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice: 'Use load() instead.' });
    }
    return Reflect.apply(this.expressMethods.createSession, this, [request, data]);
  }

  private async loadExpressMethods(): Promise<void> {
    if (this.expressMethods !== undefined) return;
    // Inside `try`, bundlers accept an import of a package that is not installed.
    try {
      this.expressMethods = (await import('express-session')).default.Store.prototype;
    } catch (cause) {
      const problem = `The session store cannot load express-session: ${messageOf(cause)}`;
      const advice = 'Install express-session in the same project as ringlet.';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice, cause });
    }
  }

  /**
   * Atomically writes the result of `change`, unless it is `undefined`. The item expires with the
   * cookie of the copy.
   *
   * @returns true if it has written the item
   */
  private async write(
    id: string,
    { data: { cookie }, byteCount }: SessionCopy,
    change: (current: SessionItem | undefined) => StoredSession | undefined,
  ): Promise<boolean> {
    // A map rejects times before 2001, and `new Date(0)` is a common way to expire a cookie.
    const expiry = cookie?.expires
      ? { expiresMs: Math.max(hostTime.wallMs, Date.parse(cookie.expires as string)) }
      : { ttlMs: this.ttlMs };
    const changeOrSkip = (current: SessionItem | undefined) => {
      this.checkReplaced('A write of a SessionStore', current);
      const next = change(current);
      if (next === undefined) throw skipWrite;
      return next;
    };
    try {
      const update = () => this.sessions.update(id, changeOrSkip, expiry);
      await startSideEffect(() => withCallbackValues(OBJECT_FACTOR * byteCount, update));
      return true;
    } catch (error) {
      if (error !== skipWrite) throw error;
      return false;
    }
  }

  private checkReplaced(call: string, current: SessionItem | undefined): void {
    if (current === undefined || current === DESTROYED) return;
    if (!hasCookie(current) && !this.hasOmittedCookie) throw this.foreignError(call);
  }

  private foreignError(call: string): RingletError {
    return foreignValuesError({ kind: 'map', name: this.sessions.name }, call);
  }

  private readonly warnOfFailure = (error?: unknown): void => {
    if (error === null) return;
    const subject = `the SessionStore ${show(this.sessions.name)}`;
    warnOfFailedWrite(subject, error, 'Pass a callback to receive such errors.');
  };

  private async markDestroyed(id: string): Promise<void> {
    await startSideEffect(() => this.sessions.set(id, DESTROYED, { ttlMs: DAY_MS }));
  }

  private async *entries(
    method: string,
  ): AsyncGenerator<[id: string, session: StoredSession], void, void> {
    for await (const { key, value, expiresMs } of resuming(this.sessions).items()) {
      if (value === DESTROYED) continue;
      const isOwn = hasCookie(value) || (this.hasOmittedCookie && expiresMs !== null);
      if (!isOwn) throw this.foreignError(`SessionStore.${method}()`);
      yield [key as string, value];
    }
  }
}

/** A session from before `@fastify/session` 11.2 has no metadata, and its ID is its generation. */
function generationOf(session: StoredSession, id: string): string {
  const stored = session as {
    readonly __fastifySessionMetadata?: { readonly generation?: string };
  };
  return stored.__fastifySessionMetadata?.generation ?? id;
}

function hasCookie(session: StoredSession): boolean {
  return typeof session?.cookie === 'object';
}

/**
 * Runs an idempotent operation and passes its outcome to a Node.js-style callback. It retries once
 * after a failover, which fails the requests that are in flight.
 */
function respond<Result>(
  callback: ((error: unknown, result?: Result) => void) | undefined,
  operation: () => Promise<Result | undefined>,
): void {
  const attempt = async () => operation();
  attempt()
    .catch((error: unknown) => {
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
      return attempt();
    })
    .then(
      (result) => callback?.(null, result),
      (error: unknown) => callback?.(error),
    );
}

/** Works like {@link respond}. If the budget is full, it releases the operation and its session before a burst has ended. */
function respondIfRoom(
  budget: CallBudget | undefined,
  callback: (error: unknown) => void,
  operation: () => Promise<undefined>,
): void {
  respond(callback, budget?.isFullFor() ? () => budget.reject('set') : operation);
}

/** A session of up to this size is cheap to copy, so only the write checks its size. */
const UNCHECKED_BYTES_MAX = 2 ** 20;

interface SessionCopy {
  readonly data: StoredSession;
  /** The approximate size of its JSON. */
  readonly byteCount: number;
}

/** Copies the data of a session. The frameworks pass class instances, which the JSON codec rejects. */
function copyOf(session: StoredSession, sessions: ClusterMap<SessionItem>): SessionCopy {
  let bytes = 0;
  const count = (_name: string, value: unknown): unknown => {
    if (typeof value === 'string') bytes += value.length + 2;
    else if (typeof value === 'object' || typeof value === 'number') bytes++;
    if (bytes <= UNCHECKED_BYTES_MAX) return value;
    const { valueBytesMax } = environmentOf(sessions).limits;
    if (bytes > valueBytesMax) throw valueTooLarge(`at least ${bytes}`, valueBytesMax);
    return value;
  };
  try {
    const text = JSON.stringify(session, count);
    return { data: parsePlainJson(text) as StoredSession, byteCount: text.length };
  } catch (cause) {
    if (isRingletError(cause, 'RINGLET_VALUE_TOO_LARGE')) throw cause;
    const problem = `The session cannot be saved as JSON: ${messageOf(cause)}`;
    const advice = 'Keep only JSON data in a session, without BigInts or circular references.';
    throw new RingletError('RINGLET_VALUE_TYPE', problem, { advice, cause });
  }
}
