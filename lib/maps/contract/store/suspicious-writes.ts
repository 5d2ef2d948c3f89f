/**
 * The suspicious writes that only a store can detect, because they depend on what it has stored. The store passes a
 * description to the writer's client, whose mode decides between a warning and an error.
 */
import { show } from '../../../core/base/check.ts';
import { publicKey } from '../../../core/base/key.ts';
import { type CallPolicy, reportSuspicious } from '../../../core/base/suspicious-call.ts';
import { type KeyType, showKeyType } from '../format/key-type.ts';
import { reportSharedName, type SharedName } from './queue-maps.ts';

/** A write of a key that would make the listings of its map fail. The name is encoded as in record keys. */
export interface KeyMismatch {
  readonly map: string;
  readonly written: KeyType;
  readonly expected: KeyType;
  /** True if the map records the expected type. Otherwise, that is the type of its first key. */
  readonly isRecorded: boolean;
}

export type Suspicion = SharedName | KeyMismatch;

/** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
export function reportSuspicion(policy: CallPolicy, suspicion: Suspicion): void {
  if ('queue' in suspicion) reportSharedName(policy, suspicion);
  else reportKeyMismatch(policy, suspicion);
}

function reportKeyMismatch(policy: CallPolicy, mismatch: KeyMismatch): void {
  const [written, expected] = [showKeyType(mismatch.written), showKeyType(mismatch.expected)];
  const map = show(publicKey(mismatch.map));
  const problem = `The keys of the map ${map} have \`${expected}\`, so a key with \`${written}\` makes its listings fail`;
  const conversion = mismatch.isRecorded
    ? 'To change the type, copy the items to another map, or drop() this one first.'
    : "To mix both types while you convert the map, write with `keyType: 'any'`.";
  const advice = `Open the map with \`${expected}\`, and convert the key. ${conversion}`;
  reportSuspicious(policy, 'RINGLET_KEY_MISMATCH', problem, advice);
}
