/**
 * How a bucket reads and writes a key, once the arguments were checked: which writes read first,
 * which context a write is sent with, and what a session learns from it.
 *
 * The way of a write:
 * 1. `Bucket` checks the arguments, encodes the value and finds the key's partition.
 * 2. {@link BucketRequests} reads the key if it must, and says what the write replaces.
 * 3. `ClientRequests.open` chooses an owner of the key, waits for room, and adds the message to the
 *    next frame for the owner's thread.
 * 4. `ClientRequests.receive` gets the answer.
 *
 * | write | replaces | reads first | waits for earlier sets, deletes and updates |
 * | --- | --- | --- | --- |
 * | `put` | what its context has seen | with `ifContext` | no |
 * | `set` | whatever is there | yes | yes |
 * | `delete` | what its context has seen; without one, what it reads | without a context | yes |
 * | `update` | what it reads | yes | yes |
 *
 * Where the last writer wins, the nodes keep the newest value alone. All else is the same.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { inspect } from '../../core/base/console.ts';
import type { HostTime } from '../../core/base/time.ts';
import { NO_EXPIRY, vectorOf } from '../../core/clock/version-set.ts';
import { descends, NOTHING, type VersionVector } from '../../core/clock/version-vector.ts';
import { RingletError, withCaller } from '../../core/errors.ts';
import type { Client, ClientPutResult, ClientWrite, GetResult } from '../client/client.ts';
import { type Session, type SessionKey, sessionContext } from '../client/session.ts';
import type { WriteQueue } from '../client/write-queue.ts';
import { readSoundCopies, type SoundCopiesEnvironment } from './damaged-key.ts';
import { type PutResult, tokenOf } from './entry.ts';
import type { Located } from './format.ts';
import type { Settings } from './options.ts';

export interface RequestEnvironment extends SoundCopiesEnvironment {
  readonly client: Pick<Client, 'get' | 'startGet' | 'startPut'>;
  readonly time: HostTime;
  readonly queue: WriteQueue;
}

/** The versions of a key that a writer has read, from its context token. */
export interface SeenContext {
  readonly vector: VersionVector;
  /** The node that the next write should go to; `null` if nothing was read. */
  readonly preferred: ActorAddress | null;
}

/** A value to write to a key, or a tombstone. */
interface KeyWrite {
  readonly located: Located;
  /** `null` for a tombstone. Nobody changes the bytes any more. */
  readonly value: Uint8Array | null;
  /** Milliseconds from the moment when the write is sent until the value expires. */
  readonly ttlMs: number;
}

/** A write whose arguments were checked. */
export interface CheckedWrite extends KeyWrite {
  /** `null` if the caller gave no context. */
  readonly seen: SeenContext | null;
  /** The write fails if the key was written after the read that {@link seen} is of. */
  readonly isConditional: boolean;
}

const NO_CONTEXT: SeenContext = Object.freeze({ vector: NOTHING, preferred: null });

export class BucketRequests {
  private readonly environment: RequestEnvironment;
  private readonly lastWriterWins: boolean;

  constructor(environment: RequestEnvironment, lastWriterWins: boolean) {
    this.environment = environment;
    this.lastWriterWins = lastWriterWins;
  }

  /**
   * Reads a key.
   *
   * @param view Makes what the application gets. If it throws, a session does not count the read.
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
        try {
          resolve(view(result));
        } catch (error) {
          fail(error);
        }
      };
      client.startGet(located.partition, located.recordKey, fanout, settings, end, fail);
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
        // Only after `view`: the application has not seen a value that cannot be decoded.
        known.onRead(vectorOf(result.record), required);
        return seen;
      });
    } finally {
      session.end(recordKey, known);
    }
  }

  // ------------------------------------------------------------------------------------- writes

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

  /** Makes a request after all earlier requests of this client for the same key have ended. */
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

  /** Writes with the context of the caller, or else with that of a read. */
  private async readThenWrite(
    write: CheckedWrite,
    settings: Settings,
    isReplacing = false,
  ): Promise<PutResult> {
    const { located, seen, isConditional } = write;
    const endMs = this.environment.time.nowMs + settings.timeoutMs;
    const first = { ...settings, caller: `${settings.caller ?? 'put'}, while reading the key` };
    const reading = this.read<SeenContext>(located, 'quorum', first, ({ record, preferred }) => {
      const vector = vectorOf(record);
      if (isConditional) checkCurrent(seen!.vector, vector);
      return { vector, preferred };
    });
    const found = isConditional
      ? await reading
      : await reading.catch((error) => this.contextOfDamaged(error, located, first, endMs));
    return this.write(write, seen ?? found, settings, isReplacing);
  }

  private async contextOfDamaged(
    error: unknown,
    located: Located,
    settings: Settings,
    endMs: number,
  ): Promise<SeenContext> {
    const copies = await readSoundCopies(error, this.environment, located, settings, endMs);
    return { vector: vectorOf(copies.record), preferred: copies.preferred };
  }

  /**
   * Writes to W nodes.
   *
   * @param seen The write replaces this.
   * @param isReplacing The write also replaces what its coordinator has besides.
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

  /** Also replaces what the session has seen. */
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
   * All writes of buckets end here.
   *
   * @param known What a session knows of the key. It learns of the write.
   */
  private send(
    { located, value, ttlMs }: KeyWrite,
    { vector, preferred }: SeenContext,
    settings: Settings,
    isReplacing: boolean,
    known: SessionKey | null,
  ): Promise<PutResult> {
    const { client, time } = this.environment;
    const sent: ClientWrite = {
      value,
      context: vector,
      // Writes that replace everything meet at one node, so that they leave no siblings.
      preferred: isReplacing ? 'first' : preferred,
      lastWriterWins: this.lastWriterWins,
      // A whole number, and the same in every copy that is sent.
      expiresMs: ttlMs === NO_EXPIRY ? NO_EXPIRY : Math.ceil(time.wallMs + ttlMs),
      isReplacing,
    };
    return new Promise((resolve) => {
      const end = (result: ClientPutResult) => {
        known?.onWritten(vector, result.context, result.dot);
        resolve(new StoredPut(result, located));
      };
      const fail = (error: unknown) => resolve(rejected(error));
      client.startPut(located.partition, located.recordKey, sent, settings, end, fail);
    });
  }
}

/**
 * Fails with an error whose stack names the code that awaits the request. An error that is made at once
 * would not: its caller awaits this promise only after two ticks, and from then on the engine adds
 * that code to the stack.
 */
export async function rejected(error: unknown): Promise<never> {
  await null;
  await null;
  throw withCaller(error);
}

/** @throws {RingletError} RINGLET_CONTEXT_STALE if `found` has a write that `given` has not seen */
function checkCurrent(given: VersionVector, found: VersionVector): void {
  if (descends(given, found)) return;
  throw new RingletError(
    'RINGLET_CONTEXT_STALE',
    'The key was modified after the read that returned `ifContext`',
    { advice: 'Read the key again, and retry with the new context if the write still applies.' },
  );
}

// ------------------------------------------------------------------------------------- results

/** Reads private members for a getter that all results share: see `lib/api/bucket/entry.ts`. */
let contextOfPut: (put: StoredPut) => string | undefined;

const putContext = {
  get(this: StoredPut): string | undefined {
    return contextOfPut(this);
  },
  enumerable: true,
} as const;

/** `context` is an own property, so that copies such as `{ ...result }` have it too. */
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
