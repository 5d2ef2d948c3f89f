/**
 * The suspicious writes that only a store can detect, because they depend on what it has stored. The store passes a
 * description to the writer's client, whose mode decides between a warning and an error.
 */
import { showKey } from '../../../client/bucket/value-format.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { publicKey } from '../../../core/base/key.ts';
import { type CallPolicy, reportSuspicious } from '../../../core/base/suspicious-call.ts';
import { type KeyType, keyTypeOf, showKeyType } from '../format/key-type.ts';
import { reportSharedName, type SharedName } from './queue-maps.ts';

/** A write of a key that would make the listings of its map fail. The name is encoded as in record keys. */
export interface KeyMismatch {
  readonly map: string;
  readonly key: RecordKey;
  readonly expected: KeyType;
  /** True if the map records the expected type. Otherwise, that is the type of one of its keys. */
  readonly isRecorded: boolean;
}

export type Suspicion = SharedName | KeyMismatch;

/** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
export function reportSuspicion(policy: CallPolicy, suspicion: Suspicion): void {
  if ('queue' in suspicion) reportSharedName(policy, suspicion);
  else reportKeyMismatch(policy, suspicion);
}

/** Only the error names the key, because each distinct warning is emitted once. */
function reportKeyMismatch(policy: CallPolicy, mismatch: KeyMismatch): void {
  const { expected, isRecorded } = mismatch;
  const key = publicItemKey(splitRecordKey(mismatch.key).key);
  const keys = `The keys of the map ${show(publicKey(mismatch.map))} have ${isRecorded ? `\`${showKeyType(expected)}\`` : `the type ${nameOfType(expected)}`}`;
  const conversion = isRecorded
    ? 'To change the type, copy the items to another map, or drop this one first, even if it is empty.'
    : "To mix both types while you convert the map, write with `keyType: 'any'`.";
  const advice = `Write keys of the map's type. ${conversion}`;
  const type = nameOfType(keyTypeOf(key));
  const problem =
    policy.strictMode === true
      ? `${keys}, so the ${type} key ${showKey(key)} would make its listings fail`
      : `${keys}, so a ${type} key makes its listings fail. The key is stored nevertheless. To find and delete it, use the REPL, or open the map with \`keyType: 'any'\``;
  reportSuspicious(policy, 'RINGLET_KEY_MISMATCH', problem, advice);
}

function nameOfType(keyType: KeyType): string {
  return typeof keyType === 'string' ? keyType : `[${keyType.join(', ')}]`;
}
