/** The Keys panel's adapter for a map, whatever the type of its keys. */
import { bytesOfText } from '../../../core/base/bytes.ts';
import { hasRoundedPart } from '../../../core/base/item-key.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { SAMPLE_COUNT } from '../../../core/base/value-encoding.ts';
import { isRingletError, problemOf, reworded } from '../../../core/errors.ts';
import {
  findKeyMismatch,
  findKeyType,
  type KeyType,
  type KnownKeys,
  partTypesOf,
  setTypeAdvice,
} from '../../../maps/api/internal.ts';
import type { ClusterMap, ListedItem } from '../../../simulator.ts';
import { indexConditionsOf, TYPE_ADVICE } from '../../index-input.ts';
import { checkEncoding } from './encoding-check.ts';
import {
  type ItemSummary,
  type KeyTypes,
  UNREADABLE_NOTE,
  type WantedByIndex,
} from './item-view.ts';
import {
  invalidInput,
  PAGE_COUNT,
  type ReadMode,
  type Store,
  stale,
  takePage,
  unlessChanged,
} from './store.ts';
import { bytesOfValue, keyOfJson, readOnlyReasonOf, summarize, valueTextOf } from './value-text.ts';

const KEY_NAMES = ['Key or group', 'Key in group'];

/**
 * Creates the adapter for a map.
 *
 * @param open Opens the map with the `bytes` codec.
 */
export function openMapStore(
  open: (keyType: KeyType) => ClusterMap<Uint8Array, MapKey>,
  copy?: ReadMode,
): Store {
  const map = open('any');

  const findKeys = (): Promise<KnownKeys> =>
    findKeyType(map, { copy: 'any' }).catch((error: unknown) => {
      if (!isRingletError(error)) throw error;
      throw reworded(
        error,
        `The key type of the map cannot be determined now. ${problemOf(error)}`,
      );
    });

  /** Rejects a new key that the application could not list, or that the browser may have rounded. */
  async function checkNewKey(key: MapKey): Promise<void> {
    const problem = hasRoundedPart(key)
      ? 'The key has an integer beyond ±(2^53 - 1), which has probably been rounded'
      : findKeyMismatch(map, await findKeys(), key);
    if (problem !== null) throw invalidInput(problem, UNREADABLE_NOTE);
  }

  /**
   * Lists the keys and groups that start with the first filter. If both filters are set, lists the
   * keys in that group that start with the second. A number must match as a whole.
   */
  async function* list(
    [start = '', second = '']: readonly string[],
    types: KeyTypes,
    after: MapKey | null,
  ) {
    const options = { gt: after ?? undefined, limit: PAGE_COUNT + 1, copy };
    const isInGroup = start !== '' && second !== '';
    if (types === null || start === '') {
      const range = isInGroup ? { group: start, prefix: second } : { prefix: start };
      return yield* map.items({ ...range, ...options });
    }
    const parts = (isInGroup ? [start, second] : [start]).map((text, at) =>
      types[at] === 'number' ? Number(text) : types[at] === 'bytes' ? bytesOfText(text) : text,
    );
    if (parts.length > types.length || parts.some(Number.isNaN)) return;
    const last = parts.at(-1)!;
    const prefix = typeof last === 'number' ? [last] : last;
    const range = isInGroup ? { group: parts[0], prefix } : { prefix };
    yield* open((types.length > 1 ? types : types[0]) as KeyType).items({ ...range, ...options });
  }

  const sample = () => map.values({ limit: SAMPLE_COUNT, copy: 'any' });

  const summaryOf = ({ key, value, expiresMs }: ListedItem<Uint8Array, MapKey>) =>
    summarize(key, value, expiresMs);

  /**
   * Lists the items that have a given value in an index.
   * @param after The position of a condition, followed by a colon and the cursor of its query.
   */
  async function listByIndex({ name, value }: WantedByIndex, after: unknown) {
    const [, first = 0, from = after] = /^(\d+):(.*)$/.exec(String(after)) ?? [];
    const items: ItemSummary[] = [];
    setTypeAdvice(map, TYPE_ADVICE);
    for (const [at, condition] of indexConditionsOf(value).entries()) {
      if (at < Number(first)) continue;
      const cursor = at === Number(first) ? (from as string | null) : null;
      const page = await map.page({ index: name, ...condition, limit: PAGE_COUNT, copy, cursor });
      items.push(...page.items.map(summaryOf));
      if (page.cursor !== null) return { items, next: `${at}:${page.cursor}`, keyNames: KEY_NAMES };
    }
    return { items, next: null, keyNames: KEY_NAMES };
  }

  return {
    async list(filter, after, index) {
      // Without a quorum, finding the key type can take a timeout, so only a filter waits for it.
      const types = copy === undefined || filter[0] ? partTypesOf(await findKeys()) : null;
      const page =
        index === undefined
          ? await takePage(
              list(filter, types, after === null ? null : keyOfJson(after)),
              summaryOf,
              KEY_NAMES,
            )
          : await listByIndex(index, after);
      // Index names need a quorum read, so they are omitted when reading from a single replica.
      const indexes = copy === undefined ? await map.indexNames() : [];
      const keyNames = types?.length === 1 ? ['Key'] : page.keyNames;
      return {
        ...page,
        keyNames,
        exactParts: types?.map((type) => type === 'number') ?? [],
        indexes,
      };
    },
    keyTypes: async () => partTypesOf(await findKeys()),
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
    async save(json, { version, value: text, ttlMs, isConfirmed }) {
      const key = keyOfJson(json);
      if (version === null) {
        const value = bytesOfValue(text);
        if (!isConfirmed) await checkNewKey(key).then(() => checkEncoding(value, [], sample));
        if (!(await map.add(key, value, { ttlMs }))) throw stale('exists');
        return;
      }
      const { value: old } = await map.entry(key);
      if (old === undefined) throw stale('deleted');
      const value = bytesOfValue(text, [old]);
      if (!isConfirmed) await checkEncoding(value, [old], sample);
      await unlessChanged(map.set(key, value, { ifVersion: version, ttlMs }));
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
