/**
 * Context tokens: the opaque strings in which an application passes a causal context from a get to
 * a put (Dynamo §4.4).
 *
 * The key's hash binds a token to its key and cluster. The token also identifies the replica node
 * that responded to the read first (Dynamo §5). Its checksum detects corruption, but does not
 * protect against forgery.
 *
 * The format is base64url without padding, of: checksum (4 bytes), version (1), coordinator (2),
 * key hash (8), version vector. The checksum's seed is constant, so that a corrupt token can be
 * distinguished from a token for another key.
 */

import type { ActorAddress } from '../base/address.ts';
import { decodeBase64Url, encodeBase64Url } from '../base/base64url.ts';
import { ByteReader, ByteWriter, MalformedError } from '../base/bytes.ts';
import { hashBytes, type KeyHash } from '../base/hash.ts';
import { RingletError } from '../errors.ts';
import { readVector, type VersionVector, writeVector } from './version-vector.ts';

interface ContextToken {
  readonly vector: VersionVector;
  /** The replica node that responded to the read first, which coordinates the next write. */
  readonly preferred: ActorAddress;
}

const VERSION = 1;
const CHECKSUM_SIZE = 4;
const CHECKSUM_SEED = 0x746f6b65;

const READ_AGAIN = 'Read this key again with get(), and pass the new context.';

const writer = new ByteWriter();

/** Encodes the context token that a get returns for the key with this hash. */
export function encodeContextToken(token: ContextToken & { readonly keyHash: KeyHash }): string {
  writer.reset();
  writer.uint32(0);
  writer.uint8(VERSION);
  writer.uint16(token.preferred);
  writer.uint32(token.keyHash.high);
  writer.uint32(token.keyHash.low);
  writeVector(writer, token.vector);
  writer.patchUint32(0, hashBytes(writer.peek(), CHECKSUM_SEED, CHECKSUM_SIZE));
  return encodeBase64Url(writer.peek());
}

/**
 * Decodes and validates a context token from the application.
 * @param bytesMax Longer tokens are rejected without being decoded.
 * @throws {RingletError} RINGLET_CONTEXT_INVALID if the token is corrupt or not a token,
 * RINGLET_CONTEXT_MISMATCH if it belongs to another key or cluster, or RINGLET_CONTEXT_TOO_LARGE.
 */
export function decodeContextToken(
  token: unknown,
  keyHash: KeyHash,
  bytesMax: number,
): ContextToken {
  if (typeof token !== 'string') throw invalid(`got ${typeof token}, expected a string`);
  if (token.length > bytesMax) {
    throw new RingletError(
      'RINGLET_CONTEXT_TOO_LARGE',
      `The context is ${token.length} bytes long, but \`limits.contextBytesMax\` is ${bytesMax}`,
      { advice: READ_AGAIN },
    );
  }
  const bytes = decodeBase64Url(token);
  if (bytes === null) throw invalid('it is not base64url text, so Ringlet did not create it');
  try {
    return readToken(new ByteReader(bytes), keyHash);
  } catch (error) {
    if (error instanceof MalformedError) throw invalid(`it is corrupt (${error.message})`);
    throw error;
  }
}

/** Returns the vector of a token that a request has just returned, whatever its key. */
export function vectorOfToken(token: string): VersionVector {
  return readToken(new ByteReader(decodeBase64Url(token)!), null).vector;
}

function readToken(reader: ByteReader, keyHash: KeyHash | null): ContextToken {
  if (reader.uint32() !== hashBytes(reader.bytes, CHECKSUM_SEED, CHECKSUM_SIZE)) {
    throw new MalformedError('wrong checksum');
  }
  if (reader.uint8() !== VERSION) throw new MalformedError('unknown version');
  const preferred = reader.uint16() as ActorAddress;
  const high = reader.uint32();
  const low = reader.uint32();
  const vector = readVector(reader);
  if (!reader.isAtEnd) throw new MalformedError('unexpected trailing bytes');
  if (keyHash !== null && (high !== keyHash.high || low !== keyHash.low)) {
    throw new RingletError(
      'RINGLET_CONTEXT_MISMATCH',
      'The context belongs to another key, bucket or cluster',
      { advice: READ_AGAIN },
    );
  }
  return { vector, preferred };
}

function invalid(message: string): RingletError {
  return new RingletError('RINGLET_CONTEXT_INVALID', `Invalid context: ${message}`, {
    advice: 'Pass the `context` that get() returned for this key, unmodified.',
  });
}
