/**
 * Runs the guard of key types (`key-type-guard.ts`) on a table. The type is part of a map's catalog record, which
 * every write needs anyway. Other processes learn of a new type when their cache of that record expires.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { flatten } from '../../core/base/batches.ts';
import { asDefinite } from '../../core/errors.ts';
import { signatureOf } from '../../maps/contract/format/key-type.ts';
import type { Decision } from '../../maps/contract/store/item-change.ts';
import type { ItemReader } from '../../maps/contract/store/item-reads.ts';
import { type EndCheck, KeyTypeGuard } from '../../maps/contract/store/key-type-guard.ts';
import { type MapCatalog, withKeyType } from './map-catalog.ts';
import { type Call, callOf } from './table-requests.ts';

/** @throws {RingletError} Always definite. */
export type KeyCheck = (
  keys: readonly RecordKey[],
  decision: Decision,
  call: Call,
) => Promise<EndCheck>;

export function createKeyTypeGuard(
  catalog: MapCatalog,
  readerOf: () => ItemReader,
  settings: RequestSettings,
): KeyTypeGuard<Call> {
  return new KeyTypeGuard<Call>({
    time: hostTime,
    known: (name) =>
      signatureOf(catalog.recent(name, Number.NEGATIVE_INFINITY)?.map.keyType) ?? null,
    refresh: (name, call) => catalog.read(name, call),
    replace: (name, old, next) =>
      catalog.change(name, callOf('map', settings), (map) =>
        withKeyType(map, old) === map ? withKeyType(map, next) : map,
      ),
    keys: (scan) => flatten(readerOf().keys(scan)),
  });
}

export function keyCheckOf(guard: KeyTypeGuard<Call>, catalog: MapCatalog): KeyCheck {
  return async (keys, decision, call) => {
    const preparing = decision.map((next, at) => {
      const { kind, name } = splitRecordKey(keys[at]!);
      if (next === null || kind !== 'map') return null;
      if (next.value === null) return guard.onDelete(keys[at]!);
      return catalog.prepare(name, Number.isFinite(Math.min(next.ttlMs, next.expiresMs)), call);
    });
    try {
      await Promise.all(preparing);
      return await guard.check(keys, decision, call);
    } catch (error) {
      throw asDefinite(error);
    }
  };
}
