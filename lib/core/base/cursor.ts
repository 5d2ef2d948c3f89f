/**
 * Pagination cursors. A cursor is the position at which a page has ended, encoded as base64url. It refers
 * to no state in any process, so it stays valid across restarts.
 *
 * | bytes | contents of a plain cursor |
 * | --- | --- |
 * | 1 | the format: 1 for ascending order, 2 for descending order |
 * | 4 | a hash of the collection |
 * | 4 | a hash of the selection |
 * | any | the position |
 * | 4 | a checksum of all preceding bytes |
 *
 * A position contains a key and indexed values, which the holder of the cursor may not be allowed to see. A store
 * with a key therefore returns format 3. That is the byte 3, followed by the encryption of a plain cursor, which is
 * first padded with the byte 0x80 and zeros to hide its exact length. Plain cursors are still accepted, because
 * applications have stored them. The simulators have no key, so that a seed determines their cursors.
 *
 * Invariant: a cursor only narrows the range that the caller asked for. A plain cursor can be forged, but even
 * then it cannot reach items outside that range. The results for forged positions still show roughly how many
 * rejected keys lie between them.
 */
import { RingletError } from '../errors.ts';
import type { KeyOrder } from './address.ts';
import { decodeBase64Url, encodeBase64Url } from './base64url.ts';
import { binaryStringOf, bytesOfText, writeBinaryString } from './bytes.ts';
import { show } from './check.ts';
import { hashBytes, hashString } from './hash.ts';

/** The authenticated encryption of cursors, which the host supplies. */
export interface CursorCipher {
  /** False for a table of an earlier format that this client may not write to. */
  readonly hasKey: boolean;
  /** Looks for a key that another client has stored since. */
  readonly load?: (() => Promise<void>) | undefined;
  /** @param isRepeatable True if equal inputs must give equal results. */
  encrypt(plain: Uint8Array, isRepeatable: boolean): Uint8Array;
  /** Returns `null` unless the message was encrypted with the same key. */
  decrypt(message: Uint8Array): Uint8Array | null;
}

/** The listing that a cursor belongs to. */
export interface CursorScope {
  readonly kind: 'map' | 'bucket' | 'queue';
  readonly name: string;
  /** A binary string that identifies the listed part of the collection, such as a group. */
  readonly selection: string;
  readonly order: KeyOrder;
  /** The maximum length in bytes of an item's sort key, which a cursor stores as its position. */
  readonly positionBytesMax: number;
  readonly cipher: CursorCipher | undefined;
}

const formatOf: Readonly<Record<KeyOrder, number>> = { ascending: 1, descending: 2 };

const ENCRYPTED_FORMAT = 3;
const PADDING_MARK = 0x80;
const PADDED_BYTES = 16;
/** An upper bound of what the format byte, the padding and the cipher add. */
const ENCRYPTION_BYTES_MAX = 64;

const COLLECTION_OFFSET = 1;
const SELECTION_OFFSET = 5;
const POSITION_OFFSET = 9;
const CHECKSUM_BYTES = 4;
const HASH_SEED = 0x63_75_72_73;

/**
 * For each kind of collection, the options that select which items are listed. The error for a
 * cursor of another listing names them.
 */
const selectionNames: Readonly<Record<CursorScope['kind'], string>> = {
  map: '`index`, `equals` or `group`',
  bucket: 'selection',
  queue: '`state`',
};

/**
 * @param position A binary string.
 * @param isHidden True if the caller was not given the item at this position. Each such cursor is different,
 * because a client that compares the responses to forged cursors could otherwise search for the hidden keys.
 */
export function encodeCursor(scope: CursorScope, position: string, isHidden = false): string {
  const plain = plainCursorOf(scope, position);
  if (scope.cipher?.hasKey !== true) return encodeBase64Url(plain);
  const padded = new Uint8Array(PADDED_BYTES * Math.ceil((plain.length + 1) / PADDED_BYTES));
  padded.set(plain);
  padded[plain.length] = PADDING_MARK;
  const message = scope.cipher.encrypt(padded, !isHidden);
  const bytes = new Uint8Array(1 + message.length);
  bytes[0] = ENCRYPTED_FORMAT;
  bytes.set(message, 1);
  return encodeBase64Url(bytes);
}

function plainCursorOf(scope: CursorScope, position: string): Uint8Array {
  const end = POSITION_OFFSET + position.length;
  const bytes = new Uint8Array(end + CHECKSUM_BYTES);
  const view = new DataView(bytes.buffer);
  bytes[0] = formatOf[scope.order];
  view.setUint32(COLLECTION_OFFSET, collectionHashOf(scope));
  view.setUint32(SELECTION_OFFSET, hashString(scope.selection, HASH_SEED));
  writeBinaryString(bytes, POSITION_OFFSET, position);
  view.setUint32(end, hashBytes(bytes, HASH_SEED, 0, end));
  return bytes;
}

/**
 * Returns the position that a cursor holds.
 *
 * @throws {RingletError} RINGLET_CURSOR_INVALID unless {@link encodeCursor} returned it for this scope
 */
export function decodeCursor(scope: CursorScope, cursor: unknown): string {
  if (typeof cursor !== 'string') throw malformed(`got ${show(cursor)}, expected a string`);
  const bytesMax = POSITION_OFFSET + scope.positionBytesMax + CHECKSUM_BYTES + ENCRYPTION_BYTES_MAX;
  if (cursor.length > Math.ceil((bytesMax * 4) / 3)) {
    throw malformed(`it has ${cursor.length} characters, which is more than any cursor has`);
  }
  const given = decodeBase64Url(cursor) ?? new Uint8Array(0);
  const bytes = given[0] === ENCRYPTED_FORMAT ? decrypt(scope, given) : given;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const end = bytes.length - CHECKSUM_BYTES;
  if (end <= POSITION_OFFSET || view.getUint32(end) !== hashBytes(bytes, HASH_SEED, 0, end)) {
    throw malformed('it is truncated or modified, or is not a cursor');
  }
  if (view.getUint32(COLLECTION_OFFSET) !== collectionHashOf(scope)) {
    throw foreign(`it does not belong to the ${scope.kind} ${show(scope.name)}`);
  }
  if (view.getUint32(SELECTION_OFFSET) !== hashString(scope.selection, HASH_SEED)) {
    throw foreign(`it belongs to a listing with a different ${selectionNames[scope.kind]}`);
  }
  if (bytes[0] !== formatOf[scope.order]) {
    throw foreign('it belongs to a listing in the opposite direction (`reverse`)');
  }
  return binaryStringOf(bytes.subarray(POSITION_OFFSET, end));
}

function decrypt({ cipher }: CursorScope, cursor: Uint8Array): Uint8Array {
  const padded = cipher?.decrypt(cursor.subarray(1));
  if (!padded) throw malformed('it is truncated or modified, or is from another cluster or table');
  return padded.subarray(0, padded.lastIndexOf(PADDING_MARK));
}

function collectionHashOf({ kind, name }: CursorScope): number {
  return hashBytes(bytesOfText(`${kind} ${name}`), HASH_SEED);
}

function malformed(reason: string): RingletError {
  return new RingletError('RINGLET_CURSOR_INVALID', `Invalid cursor: ${reason}`, {
    advice: 'Pass the cursor exactly as you received it, or omit it to start from the beginning.',
  });
}

function foreign(reason: string): RingletError {
  return new RingletError('RINGLET_CURSOR_INVALID', `Invalid cursor: ${reason}`, {
    advice: 'Repeat the call that returned the cursor, or omit the cursor to start over.',
  });
}
