/** The Keys panel's adapter for a map, with both plain and grouped keys. */
import { isBytes } from '../../../core/base/bytes.ts';
import { parseIndexValue } from '../../../core/base/json-form.ts';
import type { GroupedKey, ItemKey } from '../../../core/base/key.ts';
import type { ClusterMap, ListedItem } from '../../../simulator.ts';
import type { WantedByIndex } from './item-view.ts';
import { PAGE_COUNT, type ReadMode, type Store, stale, takePage, unlessChanged } from './store.ts';
import { bytesOfValue, keyOfJson, readOnlyReasonOf, summarize, valueTextOf } from './value-text.ts';

const KEY_NAMES = ['Key or group', 'Key in group'];

/** Creates the adapter for a map, which must be opened with the `bytes` codec. */
export function openMapStore(map: ClusterMap<Uint8Array>, copy?: ReadMode): Store {
  /**
   * Lists the keys and groups that start with the first filter. If both filters are set, lists the
   * keys in that group that start with the second.
   */
  function list([start = '', second = '']: readonly string[], after: ItemKey | null) {
    const limit = PAGE_COUNT + 1;
    if (start === '' || second === '') {
      return map.items({ prefix: start, gt: after ?? undefined, limit, copy });
    }
    const gt = after !== null && isGrouped(after) ? after[1] : undefined;
    return map.items({ group: start, prefix: second, gt, limit, copy });
  }

  const summaryOf = ({ key, value, expiresMs }: ListedItem<Uint8Array>) =>
    summarize(key, value, expiresMs);

  /** Lists the items that have a given value in an index. `after` is the previous page's cursor. */
  async function listByIndex({ name, value }: WantedByIndex, after: unknown) {
    const query = { index: name, equals: parseIndexValue(value), limit: PAGE_COUNT, copy };
    const { items, cursor } = await map.page({ ...query, cursor: after as string | null });
    return { items: items.map(summaryOf), next: cursor, keyNames: KEY_NAMES };
  }

  return {
    async list(filter, after, index) {
      const page =
        index === undefined
          ? await takePage(
              list(filter, after === null ? null : keyOfJson(after)),
              summaryOf,
              KEY_NAMES,
            )
          : await listByIndex(index, after);
      // Index names need a quorum read, so they are omitted when reading from a single replica.
      return { ...page, indexes: copy === undefined ? await map.indexNames() : [] };
    },
    async read(json) {
      const key = keyOfJson(json);
      const { value, version, expiresMs = null } = await map.entry(key, { copy });
      if (value === undefined) return null;
      return {
        ...summarize(key, value, expiresMs),
        values: [valueTextOf(value)],
        lock: readOnlyReasonOf(value),
        version,
      };
    },
    async save(json, { version, value: text, ttlMs }) {
      const key = keyOfJson(json);
      const value = bytesOfValue(text);
      if (version === null) {
        if (!(await map.add(key, value, { ttlMs }))) throw stale('exists');
        return;
      }
      const { value: old, expiresMs } = await map.entry(key);
      if (old === undefined) throw stale('deleted');
      const keptMs = ttlMs === undefined ? expiresMs : undefined;
      await unlessChanged(map.set(key, value, { ifVersion: version, ttlMs, expiresMs: keptMs }));
    },
    async remove(json, version) {
      const key = keyOfJson(json);
      const { value, expiresMs } = await map.entry(key);
      if (value === undefined) throw stale('deleted');
      await unlessChanged(map.delete(key, { ifVersion: version }));
      return async () => {
        if (!(await map.add(key, value, { expiresMs }))) throw stale('exists');
      };
    },
  };
}

function isGrouped(key: ItemKey): key is GroupedKey {
  return typeof key !== 'string' && !isBytes(key);
}
