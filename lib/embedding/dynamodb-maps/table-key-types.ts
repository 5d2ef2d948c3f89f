/**
 * Runs the guard of key types (`key-type-guard.ts`) on a table. The type is part of a map's catalog record, which
 * every write needs anyway. Other processes learn of a new type when their cache of that record expires.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { flatten } from '../../core/base/batches.ts';
import type { CallPolicy } from '../../core/base/suspicious-call.ts';
import { asDefinite } from '../../core/errors.ts';
import { signatureOf } from '../../maps/contract/format/key-type.ts';
import type { NewValue } from '../../maps/contract/store/item-change.ts';
import type { ItemReader } from '../../maps/contract/store/item-reads.ts';
import { KeyTypeGuard } from '../../maps/contract/store/key-type-guard.ts';
import { reportSuspicion } from '../../maps/contract/store/suspicious-writes.ts';
import { type MapCatalog, withKeyType } from './map-catalog.ts';
import type { Call } from './table-requests.ts';

/** @throws {RingletError} Always definite. */
export type KeyCheck = (key: RecordKey, next: NewValue, call: Call) => Promise<void>;

export function keyCheckOf(
  catalog: MapCatalog,
  readerOf: () => ItemReader,
  policy: CallPolicy,
): KeyCheck {
  const guard = new KeyTypeGuard<Call>({
    time: hostTime,
    known: (name) =>
      signatureOf(catalog.recent(name, Number.NEGATIVE_INFINITY)?.map.keyType) ?? null,
    refresh: (name, call) => catalog.read(name, call),
    replace: (name, { old, next }, call) =>
      catalog.change(name, call, (map) =>
        withKeyType(map, old) === map ? withKeyType(map, next) : map,
      ),
    keys: (scan) => flatten(readerOf().keys(scan)),
  });
  return async (key, next, call) => {
    const { kind, name } = splitRecordKey(key);
    if (next.value === null || kind !== 'map') return;
    try {
      await catalog.prepare(name, Number.isFinite(Math.min(next.ttlMs, next.expiresMs)), call);
      if (guard.concerns(key, next))
        await guard.check(key, next, call, (mismatch) => reportSuspicion(policy, mismatch));
    } catch (error) {
      throw asDefinite(error);
    }
  };
}
