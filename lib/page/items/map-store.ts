/** The items of a map, by themselves and in groups. */
import { isBytes } from '../../core/base/bytes.ts';
import { parseIndexValue } from '../../core/base/json-form.ts';
import type { GroupedKey, ItemKey } from '../../core/base/key.ts';
import type { ClusterMap, ListedItem } from '../../simulator.ts';
import type { WantedByIndex } from './item-view.ts';
import { PAGE_COUNT, type ShownCopy, type Store, stale, takePage, unlessChanged } from './store.ts';
import { bytesOfValue, keyOfJson, lockOf, summarize, valueTextOf } from './value-text.ts';

const KEY_NAMES = ['Key or group', 'Key in group'];

/** @param map It has the codec `bytes`. */
export function openMapStore(map: ClusterMap<Uint8Array>, copy?: ShownCopy): Store {
  /** Lists a group, or all that begins with a text: keys, and groups with what is in them. */
  function list([start = '', second = '']: readonly string[], after: ItemKey | null) {
    const limit = PAGE_COUNT + 1;
    if (start === '' || second === '') {
      return map.items({ prefix: start || undefined, gt: after ?? undefined, limit, copy });
    }
    const gt = after !== null && isGrouped(after) ? after[1] : undefined;
    return map.items({ group: start, prefix: second, gt, limit, copy });
  }

  const summaryOf = ({ key, value, expiresMs }: ListedItem<Uint8Array>) =>
    summarize(key, value, expiresMs);

  /** Lists the items that have a value in an index. Here `after` is the previous page's cursor. */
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
      // The names of indexes are read from most copies.
      return { ...page, indexes: copy === undefined ? await map.indexNames() : [] };
    },
    async read(json) {
      const key = keyOfJson(json);
      const { value, version, expiresMs = null } = await map.entry(key, { copy });
      if (value === undefined) return null;
      return {
        ...summarize(key, value, expiresMs),
        values: [valueTextOf(value)],
        lock: lockOf(value),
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
