/**
 * Pagination cursors. A cursor is the position of a page's last item, encoded as base64url. It refers
 * to no state in any process, so it stays valid across restarts.
 *
 * | bytes | contents |
 * | --- | --- |
 * | 1 | the format: 1 for ascending order, 2 for descending order |
 * | 4 | a hash of the collection |
 * | 4 | a hash of the selection |
 * | any | the position |
 * | 4 | a checksum of all preceding bytes |
 *
 * Invariant: a cursor only narrows the range that the caller asked for. The checksum detects
 * accidents, not forgery, but even a forged cursor cannot reach items outside that range.
 */
import { RingletError } from '../errors.ts';
import type { KeyOrder } from './address.ts';
import { decodeBase64Url, encodeBase64Url } from './base64url.ts';
import { binaryStringOf, bytesOfText, writeBinaryString } from './bytes.ts';
import { show } from './check.ts';
import { hashBytes, hashString } from './hash.ts';

/** The listing that a cursor belongs to. */
export interface CursorScope {
  readonly kind: 'map' | 'bucket' | 'queue';
  readonly name: string;
  /** A binary string that identifies the listed part of the collection, such as a group. */
  readonly selection: string;
  readonly order: KeyOrder;
  /** The maximum length in bytes of an item's sort key, which a cursor stores as its position. */
  readonly positionBytesMax: number;
}

const formatOf: Readonly<Record<KeyOrder, number>> = { ascending: 1, descending: 2 };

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

/** @param position A binary string. */
export function encodeCursor(scope: CursorScope, position: string): string {
  const end = POSITION_OFFSET + position.length;
  const bytes = new Uint8Array(end + CHECKSUM_BYTES);
  const view = new DataView(bytes.buffer);
  bytes[0] = formatOf[scope.order];
  view.setUint32(COLLECTION_OFFSET, collectionHashOf(scope));
  view.setUint32(SELECTION_OFFSET, hashString(scope.selection, HASH_SEED));
  writeBinaryString(bytes, POSITION_OFFSET, position);
  view.setUint32(end, hashBytes(bytes, HASH_SEED, 0, end));
  return encodeBase64Url(bytes);
}

/**
 * Returns the position that a cursor holds.
 *
 * @throws {RingletError} RINGLET_CURSOR_INVALID unless {@link encodeCursor} returned it for this scope
 */
export function decodeCursor(scope: CursorScope, cursor: unknown): string {
  if (typeof cursor !== 'string') throw malformed(`got ${show(cursor)}, expected a string`);
  const bytesMax = POSITION_OFFSET + scope.positionBytesMax + CHECKSUM_BYTES;
  if (cursor.length > Math.ceil((bytesMax * 4) / 3)) {
    throw malformed(`it has ${cursor.length} characters, which is more than any cursor has`);
  }
  const bytes = decodeBase64Url(cursor) ?? new Uint8Array(0);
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
