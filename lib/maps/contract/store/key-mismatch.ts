/** The error for a key whose type contradicts the keys that its map has stored. */
import { showKey } from '../../../client/value-format.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { publicKey } from '../../../core/base/key.ts';
import { suspiciousCall } from '../../../core/base/suspicious-call.ts';
import type { RingletError } from '../../../core/errors.ts';
import { type KeyType, keyTypeOf, showKeyType } from '../format/key-type.ts';

/** A write of a key that would make the listings of its map fail. The name is encoded as in record keys. */
export interface KeyMismatch {
  readonly map: string;
  readonly key: RecordKey;
  readonly expected: KeyType;
  /** True if the map records the expected type. Otherwise, that is the type of one of its keys. */
  readonly isRecorded: boolean;
}

export function keyMismatchError(mismatch: KeyMismatch): RingletError {
  const { expected, isRecorded } = mismatch;
  const key = publicItemKey(splitRecordKey(mismatch.key).key);
  const keys = `The keys of the map ${show(publicKey(mismatch.map))} have ${isRecorded ? `\`${showKeyType(expected)}\`` : `the type ${nameOfType(expected)}`}`;
  const conversion = isRecorded
    ? 'To change the type, copy the items to another map, or drop this one first, even if it is empty.'
    : "To mix both types while you convert the map, write with `keyType: 'any'`.";
  const advice = `Write keys of the map's type. ${conversion}`;
  const type = nameOfType(keyTypeOf(key));
  const problem = `${keys}, so the ${type} key ${showKey(key)} would make its listings fail`;
  return suspiciousCall(problem, advice);
}

function nameOfType(keyType: KeyType): string {
  return typeof keyType === 'string' ? keyType : `[${keyType.join(', ')}]`;
}
