/**
 * The reads and writes of a bucket, after their arguments have been validated. This file decides
 * which writes read first, which context a write carries, and what a session records.
 *
 * A write takes these steps:
 * 1. `Bucket` validates the arguments, encodes the value and computes the key's partition.
 * 2. {@link BucketRequests} reads the key if necessary, and determines which versions to replace.
 * 3. `ClientRequests.open` selects a coordinator, applies backpressure, and adds the message to the
 *    next frame for the coordinator's thread.
 * 4. `ClientRequests.receive` handles the reply.
 *
 * | write | replaces | reads first | waits for earlier sets, deletes and updates |
 * | --- | --- | --- | --- |
 * | `put` | the versions in its context | with `ifContext` | no |
 * | `set` | all versions | yes | yes |
 * | `delete` | the versions in its context, or else those it reads | without a context | yes |
 * | `update` | the versions it reads | yes | yes |
 *
 * In last-writer-wins mode, the only difference is that nodes keep just the newest value.
 */

import type { Client, ClientPutResult, ClientWrite, GetResult } from '../client/client.ts';
import { rejected } from '../client/request-errors.ts';
import { type Session, type SessionKey, sessionContext } from '../client/session.ts';
import type { WriteQueue } from '../client/write-queue.ts';
import type { ActorAddress, RecordKey } from '../core/base/address.ts';
import { inspect } from '../core/base/console.ts';
import type { HostTime } from '../core/base/time.ts';
import { expiryOfRecord } from '../core/clock/sibling-cursor.ts';
import { NO_EXPIRY, vectorOf } from '../core/clock/version-set.ts';
import { descends, EMPTY_VECTOR, type VersionVector } from '../core/clock/version-vector.ts';
import { isRingletError, RingletError } from '../core/errors.ts';
import { type PutResult, tokenOf } from './entry.ts';
import type { Located } from './format.ts';
import { type IntactReplicasEnvironment, readIntactReplicas } from './intact-replicas.ts';
import type { Settings } from './options.ts';
import type { ReplicationCheck } from './replication-check.ts';

export interface RequestEnvironment extends IntactReplicasEnvironment {
  readonly client: Pick<Client, 'ring' | 'get' | 'startGet' | 'startPut'> &
    Partial<Pick<Client, 'readCounts'>>;
  readonly time: HostTime;
  readonly queue: WriteQueue;
}

/** The versions of a key that a writer has read, from its context token. */
export interface SeenContext {
  readonly vector: VersionVector;
  /** The node that should coordinate the next write, or `null` if nothing was read. */
  readonly preferred: ActorAddress | null;
}

/** A value to write to a key, or a tombstone. */
interface KeyWrite {
  readonly located: Located;
  /** The encoded value, which must not be modified afterward, or `null` for a tombstone. */
  readonly value: Uint8Array | null;
  /** The value's time to live in milliseconds, counted from when the write is sent. */
  readonly ttlMs: number;
  /** The expiry time that the value takes over from the one that it replaces. It overrides the TTL. */
  readonly keptMs?: number | undefined;
}

/** A write whose arguments have been validated. */
export interface CheckedWrite extends KeyWrite {
  /** The caller's context, or `null` if none was given. */
  readonly seen: SeenContext | null;
  /**
   * True for a conditional write. It fails if the key has changed since the caller read the context
   * {@link seen}.
   */
  readonly isConditional: boolean;
  /** True for a conditional write for which neither the call nor the bucket gives a TTL. */
  readonly keepsExpiry: boolean;
}

const NO_CONTEXT: SeenContext = Object.freeze({ vector: EMPTY_VECTOR, preferred: null });

export class BucketRequests {
  private readonly environment: RequestEnvironment;
  private readonly lastWriterWins: boolean;
  /** It is `null` if the application has confirmed a change of the cluster's N. */
  readonly replicationCheck: ReplicationCheck | null;
  /**
   * The last acknowledged write without a context. If the next one has the same key, it goes to the
   * same coordinator, because a lagging replica would accept it beyond `limits.siblingCountMax`.
   */
  private lastBlindWrite: { key: RecordKey; coordinator: ActorAddress } | null = null;

  constructor(
    environment: RequestEnvironment,
    lastWriterWins: boolean,
    replicationCheck: ReplicationCheck | null,
  ) {
    this.replicationCheck = replicationCheck;
    this.environment = environment;
    this.lastWriterWins = lastWriterWins;
  }

  /**
   * Reads a key.
   *
   * @param view Converts the record into the caller's result. If it throws, the session does not
   * record the read.
   */
  read<Seen>(
    located: Located,
    fanout: 'quorum' | 'all',
    settings: Settings,
    view: (result: GetResult) => Seen,
  ): Promise<Seen> {
    const { session } = settings;
    if (session !== null) return this.readInSession(session, located, fanout, settings, view);
    const { client } = this.environment;
    return new Promise((resolve) => {
      const fail = (error: unknown) => resolve(rejected(error));
      const end = (result: GetResult) => {
        settings.meter?.addRows(1);
        // A read that is part of a write names that write as its caller.
        if (settings.caller === undefined)
          client.readCounts?.add(result.isCached, result.record === null);
        try {
          this.replicationCheck?.checkRecord(result.record, settings);
          resolve(view(result));
        } catch (error) {
          fail(error);
        }
      };
      const { partition, recordKey } = located;
      const checking = this.replicationCheck?.beforeRead(settings);
      if (checking)
        checking
          .then(() => client.startGet(partition, recordKey, fanout, settings, end, fail))
          .catch(fail);
      else client.startGet(partition, recordKey, fanout, settings, end, fail);
    });
  }

  private async readInSession<Seen>(
    session: Session,
    located: Located,
    fanout: 'quorum' | 'all',
    settings: Settings,
    view: (result: GetResult) => Seen,
  ): Promise<Seen> {
    const { recordKey } = located;
    const known = session.begin(recordKey);
    const { required } = known;
    try {
      const bound = { ...settings, required, session: null };
      return await this.read(located, fanout, bound, (result) => {
        const seen = view(result);
        // The session records the read only after `view` has succeeded, because the application
        // never sees a value that cannot be decoded.
        known.onRead(vectorOf(result.record), required);
        return seen;
      });
    } finally {
      session.end(recordKey, known);
    }
  }

  // ----------------------------------------------------------------- Writing and deleting keys

  put(write: CheckedWrite, settings: Settings): Promise<PutResult> {
    if (write.isConditional) return this.readThenWrite(write, settings);
    return this.write(write, write.seen ?? NO_CONTEXT, settings);
  }

  set(write: CheckedWrite, settings: Settings): Promise<PutResult> {
    return this.inOrder('set', write, settings, (settings) =>
      this.readThenWrite(write, settings, true),
    );
  }

  delete(write: CheckedWrite, settings: Settings): Promise<PutResult> {
    return this.inOrder('delete', write, settings, (settings) =>
      write.seen === null ? this.readThenWrite(write, settings) : this.put(write, settings),
    );
  }

  /** Runs a request after this client's earlier requests for the same key have finished. */
  inOrder<Result>(
    operation: string,
    { located, value }: Pick<KeyWrite, 'located' | 'value'>,
    settings: Settings,
    request: (settings: Settings) => Promise<Result>,
  ): Promise<Result> {
    const { timeoutMs, countsWaiting = false, signal } = settings;
    const bytes = value === null ? 0 : value.length;
    const waiting = { operation, timeoutMs, countsWaiting, signal, bytes };
    return this.environment.queue.run(located.recordKey, waiting, (leftMs) =>
      request({ ...settings, timeoutMs: leftMs, caller: operation }),
    );
  }

  /**
   * Reads the key and then writes it. The write uses the caller's context if there is one, and
   * otherwise the context of the read.
   */
  private async readThenWrite(
    write: CheckedWrite,
    settings: Settings,
    isReplacing = false,
  ): Promise<PutResult> {
    const { located, seen, isConditional } = write;
    const endMs = this.environment.time.nowMs + settings.timeoutMs;
    const first = { ...settings, caller: `${settings.caller ?? 'put'}, while reading the key` };
    let keptMs: number | undefined;
    const reading = this.read<SeenContext>(located, 'quorum', first, ({ record, preferred }) => {
      const vector = vectorOf(record);
      if (isConditional) checkCurrent(seen!.vector, vector);
      const expiresMs = write.keepsExpiry && record !== null ? expiryOfRecord(record) : 0;
      if (expiresMs > this.environment.time.wallMs) keptMs = expiresMs;
      return { vector, preferred };
    });
    const found = isConditional
      ? await reading
      : await reading.catch((error) => {
          // The nodes may store outdated versions of a lost key, which no read returns.
          isReplacing = true;
          return this.contextOfCorruptKey(error, located, first, endMs);
        });
    const own = keptMs === undefined ? write : { ...write, keptMs };
    return this.write(own, seen ?? found, settings, isReplacing);
  }

  private async contextOfCorruptKey(
    error: unknown,
    located: Located,
    settings: Settings,
    endMs: number,
  ): Promise<SeenContext> {
    const copies = await readIntactReplicas(error, this.environment, located, settings, endMs);
    return { vector: vectorOf(copies.record), preferred: copies.preferred };
  }

  /**
   * Writes to W nodes.
   *
   * @param seen The versions that the write replaces.
   * @param isReplacing True to also replace any other versions that the coordinator has.
   */
  write(
    write: KeyWrite,
    seen: SeenContext,
    settings: Settings,
    isReplacing = false,
  ): Promise<PutResult> {
    const { session } = settings;
    return session === null
      ? this.send(write, seen, settings, isReplacing, null)
      : this.writeInSession(session, write, seen, settings, isReplacing);
  }

  /** Writes in a session, so the write also replaces the versions that the session has seen. */
  private async writeInSession(
    session: Session,
    write: KeyWrite,
    { vector, preferred }: SeenContext,
    settings: Settings,
    isReplacing: boolean,
  ): Promise<PutResult> {
    const { recordKey } = write.located;
    const known = session.begin(recordKey);
    try {
      const all = { vector: sessionContext(known, vector), preferred };
      return await this.send(write, all, settings, isReplacing, known);
    } finally {
      session.end(recordKey, known);
    }
  }

  /**
   * Sends a write to its coordinator. Every bucket write goes through this method.
   *
   * @param known The session's state for the key, which is updated if the write succeeds.
   */
  private send(
    { located, value, ttlMs, keptMs }: KeyWrite,
    { vector, preferred }: SeenContext,
    settings: Settings,
    isReplacing: boolean,
    known: SessionKey | null,
  ): Promise<PutResult> {
    const { client, time } = this.environment;
    const key = located.recordKey;
    const isBlind = preferred === null && !this.lastWriterWins;
    const previous = this.lastBlindWrite?.key === key ? this.lastBlindWrite.coordinator : null;
    const sent: ClientWrite = {
      value,
      context: vector,
      // Writes that replace all versions go through the same node, so that they create no siblings.
      preferred: isReplacing ? 'first' : (preferred ?? previous),
      lastWriterWins: this.lastWriterWins,
      // The client computes the expiry time as an integer, so every resend carries the same one.
      expiresMs: keptMs ?? (ttlMs === NO_EXPIRY ? NO_EXPIRY : Math.ceil(time.wallMs + ttlMs)),
      isReplacing,
    };
    return new Promise((resolve) => {
      const end = (result: ClientPutResult) => {
        settings.meter?.addWrite(value, settings.replication.n);
        if (isBlind) this.lastBlindWrite = { key, coordinator: result.coordinator };
        known?.onWritten(vector, result.context, result.dot);
        resolve(new StoredPut(result, located));
      };
      const fail = (error: unknown) => resolve(rejected(error));
      if (value === null && !sent.lastWriterWins)
        this.sendTombstone(located, sent, settings, end, fail);
      else client.startPut(located.partition, key, sent, settings, end, fail);
    });
  }

  /**
   * Sends a tombstone, and repeats it if its coordinator stops. A duplicate is harmless, because it
   * replaces only the versions in the same context. In last-writer-wins mode it would replace any value.
   */
  private sendTombstone(
    located: Located,
    tombstone: ClientWrite,
    settings: Settings,
    onDone: (result: ClientPutResult) => void,
    onFailed: (error: unknown) => void,
  ): void {
    const { client, time } = this.environment;
    const endMs = time.nowMs + settings.timeoutMs;
    client.startPut(located.partition, located.recordKey, tombstone, settings, onDone, (error) => {
      const timeoutMs = endMs - time.nowMs;
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED') || timeoutMs < 1) return onFailed(error);
      // The first attempt may be stored, so a definite error must not replace its indefinite one.
      const rest = { ...settings, timeoutMs, countsWaiting: true };
      this.sendTombstone(located, tombstone, rest, onDone, () => onFailed(error));
    });
  }
}

/**
 * Checks the `ifContext` condition of a write against the key's current version vector.
 *
 * @throws {RingletError} RINGLET_CONTEXT_STALE if `found` includes a write that `given` does not
 */
function checkCurrent(given: VersionVector, found: VersionVector): void {
  if (descends(given, found)) return;
  throw new RingletError(
    'RINGLET_CONTEXT_STALE',
    'The key was modified after the read that returned `ifContext`',
    { advice: 'Read the key again, and retry with the new context if the write still applies.' },
  );
}

// ------------------------------------------------- Write results with lazily encoded contexts

/**
 * Returns the context token of a write's result. This function gives the shared `context` getter
 * access to the private members of `StoredPut`, so it is assigned inside that class.
 */
let contextOfPut: (put: StoredPut) => string | undefined;

const putContext = {
  get(this: StoredPut): string | undefined {
    return contextOfPut(this);
  },
  enumerable: true,
} as const;

/** The result of a write. Its lazy `context` is an own property, so `{ ...result }` includes it. */
export class StoredPut implements PutResult {
  declare readonly context: string | undefined;
  readonly #result: ClientPutResult;
  readonly #located: Located;

  constructor(result: ClientPutResult, located: Located) {
    this.#result = result;
    this.#located = located;
    Object.defineProperty(this, 'context', putContext);
  }

  static {
    contextOfPut = (put) => {
      const { context, coordinator } = put.#result;
      return context === null ? undefined : tokenOf(context, coordinator, put.#located.hash);
    };
  }

  [inspect](): PutResult {
    return { context: this.context };
  }
}
