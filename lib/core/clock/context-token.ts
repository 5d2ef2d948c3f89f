/**
 * Context tokens: the opaque strings in which an application carries a context from a get to a put
 * (Dynamo §4.4).
 *
 * A token is bound to its key and cluster by the key's hash, and names the replica that answered
 * the read fastest (Dynamo §5). Its checksum finds damage, but does not protect against forgery.
 *
 * Layout, base64url without padding: checksum (4 bytes), version (1), coordinator (2), key hash
 * (8), vector. The checksum's seed is constant, so that damage and a token of another key are told
 * apart.
 */

import type { ActorAddress } from '../base/address.ts';
import { decodeBase64Url, encodeBase64Url } from '../base/base64url.ts';
import { ByteReader, ByteWriter, MalformedError } from '../base/bytes.ts';
import { hashBytes, type KeyHash } from '../base/hash.ts';
import { RingletError } from '../errors.ts';
import { readVector, type VersionVector, writeVector } from './version-vector.ts';

interface ContextToken {
  readonly vector: VersionVector;
  /** The replica that answered the read fastest takes the next write. */
  readonly preferred: ActorAddress;
}

const VERSION = 1;
const CHECKSUM_SIZE = 4;
const CHECKSUM_SEED = 0x746f6b65;

const READ_AGAIN = 'Read this key again with get(), and pass the new context.';

const writer = new ByteWriter();

/** Makes the token that a get of the key with this hash returns. */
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
 * Reads a token that came back from the application.
 *
 * @param bytesMax Longer tokens are refused unread.
 * @throws {RingletError} RINGLET_CONTEXT_INVALID if the token is damaged or is none,
 * RINGLET_CONTEXT_MISMATCH if it belongs to another key or cluster, RINGLET_CONTEXT_TOO_LARGE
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

function readToken(reader: ByteReader, keyHash: KeyHash): ContextToken {
  if (reader.uint32() !== hashBytes(reader.bytes, CHECKSUM_SEED, CHECKSUM_SIZE)) {
    throw new MalformedError('wrong checksum');
  }
  if (reader.uint8() !== VERSION) throw new MalformedError('unknown version');
  const preferred = reader.uint16() as ActorAddress;
  const high = reader.uint32();
  const low = reader.uint32();
  const vector = readVector(reader);
  if (!reader.isAtEnd) throw new MalformedError('unexpected trailing bytes');
  if (high !== keyHash.high || low !== keyHash.low) {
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
