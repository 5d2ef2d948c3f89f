/**
 * Session guarantees for buckets. A session remembers what one user has read and written, so that
 * later reads never return older data, whichever coordinator serves them.
 *
 * For each key, a session guarantees read-your-writes, monotonic reads, monotonic writes and
 * writes-follow-reads. A request that cannot meet these guarantees fails with a typed error. Writes
 * that failed with an indefinite error are not covered, because their dots are unknown. One
 * violation goes undetected: if all replicas of a write are permanently lost and tombstones of its
 * partition have been garbage collected, the key reads as deleted.
 *
 * Invariants, for each key:
 * 1. `required` only grows, unless the key was deleted and all members have garbage collected its
 *    history.
 * 2. `seen` covers the versions that the application has read or replaced, and is the context of
 *    the next write. `required` also covers the session's own writes. Their dots must not enter a
 *    context, because they would cover versions that the session never saw.
 * 3. A session tracks at most `limits.sessionKeyCountMax` keys, and never evicts one.
 */
import type { RecordKey } from '../core/base/address.ts';
import { decodeBase64Url, encodeBase64Url } from '../core/base/base64url.ts';
import { ByteReader, ByteWriter, MalformedError } from '../core/base/bytes.ts';
import { inspect } from '../core/base/console.ts';
import { hashBytes, hashKey, type KeyHash } from '../core/base/hash.ts';
import {
  descends,
  EMPTY_VECTOR,
  joinVectors,
  readVector,
  VECTOR_COUNT_MAX,
  type VersionVector,
  type VersionVectorEntry,
  writeVector,
} from '../core/clock/version-vector.ts';
import type { Limits } from '../core/config/limits.ts';
import { RingletError } from '../core/errors.ts';
import type { Ring } from '../core/ring/ring.ts';

/** The internal cluster settings that a session needs. Applications do not use this type. */
interface SessionOptions {
  readonly ring: Pick<Ring, 'hashSeed'>;
  readonly limits: Pick<Limits, 'sessionKeyCountMax' | 'keyBytesMax'>;
}

/** A session's internal record of the versions of one key that it has read or written. */
export class SessionKey {
  /** The writes that every read of the key in this session must include. */
  required: VersionVector;
  /** The context of the next write, if the application passes none. */
  seen: VersionVector;
  /** The number of pending requests for the key. */
  requestCount = 0;

  constructor(required: VersionVector, seen: VersionVector) {
    this.required = required;
    this.seen = seen;
  }

  get isEmpty(): boolean {
    return this.required.length === 0;
  }

  /**
   * True if the key has siblings that the session has not seen, because it wrote without reading.
   */
  get hasUnseen(): boolean {
    return !descends(this.seen, this.required);
  }

  /**
   * Records that a read of the key returned the version vector `vector`.
   *
   * @param required The writes that the session required the read to include when it started.
   */
  onRead(vector: VersionVector, required: VersionVector): void {
    // If the read lacks a write that the session required, the key's history was garbage collected.
    // The session then forgets that history too. The exception is a session that has seen newer
    // writes since the read started, because later reads must still include those writes.
    const isGone = !descends(vector, required) && required === this.required;
    this.seen = isGone ? vector : joinVectors(this.seen, vector);
    this.required = isGone ? vector : joinVectors(this.required, vector);
  }

  /**
   * Records a successful write in the session.
   *
   * @param written The context that the write was sent with.
   * @param after The key's new context, or `null` if the key has siblings that the writer has not
   * seen.
   * @param dot The write's dot, which is used only if `after` is `null`.
   */
  onWritten(written: VersionVector, after: VersionVector | null, dot: VersionVectorEntry | null) {
    const known = after ?? joinVectors(written, dot === null ? EMPTY_VECTOR : [dot]);
    this.required = joinVectors(this.required, known);
    this.seen = joinVectors(this.seen, after ?? written);
  }
}

const VERSION = 1;
const CHECKSUM_SIZE = 4;
const CHECKSUM_SEED = 0x73657373;
/**
 * Upper bounds for the size in a token of one version vector entry, and of a key's overhead besides
 * its name and vectors.
 */
const VECTOR_ENTRY_BYTES_MAX = 16;
const KEY_EXTRA_BYTES_MAX = 128;
/** An upper bound for the number of base64url characters per byte. */
const BASE64_FACTOR = 1.5;

/**
 * Tracks what one user has read and written in buckets, to guarantee read-your-writes, monotonic
 * reads, monotonic writes and writes-follow-reads for each key. Create one with
 * `cluster.session()`, and pass it to requests as the `session` option.
 */
export class Session {
  private readonly options: SessionOptions;
  private readonly scope: KeyHash;
  private readonly keys = new Map<RecordKey, SessionKey>();

  /** For internal use. Applications create a session with `cluster.session()`. */
  constructor(options: SessionOptions) {
    this.options = options;
    this.scope = scopeOf(options);
  }

  /**
   * For internal use. Applications resume a session with `cluster.session(token)`.
   *
   * @param token The token of an earlier session, or `undefined` for a new one.
   * @throws {RingletError} RINGLET_SESSION_INVALID
   */
  static from(token: string | undefined, options: SessionOptions): Session {
    const session = new Session(options);
    if (token !== undefined) session.readToken(token);
    return session;
  }

  /** The number of keys that the session tracks, up to `limits.sessionKeyCountMax`. */
  get keyCount(): number {
    return this.keys.size;
  }

  /**
   * Forgets all tracked keys to make room for others. Later reads may then return older values than
   * earlier reads did.
   */
  clear(): void {
    this.keys.clear();
  }

  /**
   * The session's state as an opaque string, which grows with the number of keys. Pass it to
   * `cluster.session(token)` to resume the session, even in another thread or process.
   */
  get token(): string {
    const writer = new ByteWriter();
    const known = [...this.keys].filter(([, { isEmpty }]) => !isEmpty);
    writer.uint32(0);
    writer.uint8(VERSION);
    writer.uint32(this.scope.high);
    writer.uint32(this.scope.low);
    writer.varint(known.length);
    for (const [key, { required, seen, hasUnseen }] of known) {
      writer.binaryString(key);
      writeVector(writer, checked(required));
      writer.uint8(hasUnseen ? 1 : 0);
      if (hasUnseen) writeVector(writer, checked(seen));
    }
    writer.patchUint32(0, hashBytes(writer.peek(), CHECKSUM_SEED, CHECKSUM_SIZE));
    return encodeBase64Url(writer.peek());
  }

  /** Returns the summary that `console.log()` prints for the session. */
  [inspect](): string {
    return `Session(${this.keyCount} ${this.keyCount === 1 ? 'key' : 'keys'})`;
  }

  private readToken(token: unknown): void {
    if (typeof token !== 'string') throw invalid(`got ${typeof token}, expected a string`);
    const lengthMax = tokenLengthMax(this.options);
    if (token.length > lengthMax) {
      throw invalid(`it is ${token.length} bytes long, but the limit is ${lengthMax}`);
    }
    const bytes = decodeBase64Url(token);
    if (bytes === null) throw invalid('it is not base64url text, so Ringlet did not create it');
    try {
      this.readKeys(new ByteReader(bytes));
    } catch (error) {
      if (error instanceof MalformedError) throw invalid(`it is corrupt (${error.message})`);
      throw error;
    }
  }

  private readKeys(reader: ByteReader): void {
    if (reader.uint32() !== hashBytes(reader.bytes, CHECKSUM_SEED, CHECKSUM_SIZE)) {
      throw new MalformedError('wrong checksum');
    }
    if (reader.uint8() !== VERSION) throw new MalformedError('unknown version');
    const high = reader.uint32();
    const low = reader.uint32();
    if (high !== this.scope.high || low !== this.scope.low) {
      throw invalid('it belongs to another cluster');
    }
    const count = reader.varint();
    const { sessionKeyCountMax } = this.options.limits;
    if (count > sessionKeyCountMax) {
      throw invalid(`it tracks ${count} keys, but the limit is ${sessionKeyCountMax}`);
    }
    for (let index = 0; index < count; index++) {
      const key = reader.binaryString() as RecordKey;
      const required = readVector(reader);
      const seen = reader.uint8() === 0 ? required : readVector(reader);
      this.keys.set(key, new SessionKey(required, seen));
    }
    if (!reader.isAtEnd) throw new MalformedError('unexpected trailing bytes');
  }

  // ---------------------------------------------------- Internal methods for bucket requests

  /**
   * For internal use. Returns whether this session can be used with the cluster that `ring`
   * describes.
   */
  isOf(ring: SessionOptions['ring']): boolean {
    if (ring === this.options.ring) return true;
    const { high, low } = scopeOf({ ring });
    return high === this.scope.high && low === this.scope.low;
  }

  /**
   * For internal use. Marks the start of a request for a key. The caller must call {@link end}
   * afterward.
   *
   * @throws {RingletError} RINGLET_SESSION_FULL, RINGLET_CONTEXT_TOO_LARGE
   */
  begin(key: RecordKey): SessionKey {
    const known = this.keys.get(key) ?? this.add(key);
    checked(known.required);
    known.requestCount++;
    return known;
  }

  private add(key: RecordKey): SessionKey {
    const { sessionKeyCountMax } = this.options.limits;
    if (this.keys.size >= sessionKeyCountMax) {
      throw new RingletError(
        'RINGLET_SESSION_FULL',
        `The session already tracks ${this.keys.size} keys, and \`limits.sessionKeyCountMax\` is ${sessionKeyCountMax}`,
        {
          advice:
            'Call session.clear() or start a new session. Use one session per user, not one for the whole application.',
        },
      );
    }
    const added = new SessionKey(EMPTY_VECTOR, EMPTY_VECTOR);
    this.keys.set(key, added);
    return added;
  }

  /**
   * For internal use. Marks the end of a request that `begin` started. The session forgets the key
   * if it has never read or written a value for it.
   */
  end(key: RecordKey, known: SessionKey): void {
    known.requestCount--;
    if (known.requestCount === 0 && known.isEmpty && this.keys.get(key) === known) {
      this.keys.delete(key);
    }
  }
}

/**
 * Returns the context of a write in a session, which combines the application's context with the
 * versions that the session has seen.
 *
 * @throws {RingletError} RINGLET_CONFLICT if the session's last write has siblings that it has not
 * read, RINGLET_CONTEXT_TOO_LARGE
 */
export function sessionContext(known: SessionKey, given: VersionVector): VersionVector {
  const context = joinVectors(given, known.seen);
  if (!descends(context, known.required)) {
    const problem =
      "The key has siblings (concurrent values) besides this session's last write, and the session has not read them";
    throw new RingletError('RINGLET_CONFLICT', problem, {
      advice: 'Read the key with this session, then write it again.',
    });
  }
  return checked(context);
}

/**
 * Rejects a version vector that concurrent requests have grown beyond what a record or message can
 * hold.
 */
function checked(vector: VersionVector): VersionVector {
  if (vector.length <= VECTOR_COUNT_MAX) return vector;
  const problem = `The session has seen more than ${VECTOR_COUNT_MAX} writers of one key, which is more than a context can hold`;
  throw new RingletError('RINGLET_CONTEXT_TOO_LARGE', problem, {
    advice: 'Call session.clear() or start a new session, then read the key again.',
  });
}

function scopeOf({ ring }: Pick<SessionOptions, 'ring'>): KeyHash {
  return hashKey('session', ring.hashSeed);
}

/** Returns the maximum length of the token of a session with these limits. */
function tokenLengthMax({ limits }: SessionOptions): number {
  const vectorBytes = VECTOR_COUNT_MAX * VECTOR_ENTRY_BYTES_MAX;
  const keyBytes = limits.keyBytesMax + 2 * vectorBytes + KEY_EXTRA_BYTES_MAX;
  return Math.ceil(BASE64_FACTOR * limits.sessionKeyCountMax * keyBytes) + KEY_EXTRA_BYTES_MAX;
}

function invalid(message: string): RingletError {
  return new RingletError('RINGLET_SESSION_INVALID', `Invalid session token: ${message}`, {
    advice:
      'Pass an unmodified `session.token` from this cluster, or omit the token to start a new session.',
  });
}
