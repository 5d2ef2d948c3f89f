/** Adapts a map to the bucket-like interface through which the REPL reads and writes. */

import { indexConditionsOf } from '../../core/base/index-input.ts';
import { isJson } from '../../core/base/json-editing.ts';
import { formatItemKey, parseItemKey } from '../../core/base/json-form.ts';
import { checkJsonLimits } from '../../core/base/json-limits.ts';
import type { KeyPart, MapKey } from '../../core/base/key.ts';
import { reportSuspicious } from '../../core/base/suspicious-call.ts';
import { type Encoding, inferEncoding, SAMPLE_COUNT } from '../../core/base/value-encoding.ts';
import { isRingletError, quote } from '../../core/errors.ts';
import type { ClusterMap, IndexQuery } from '../../index.ts';
import {
  environmentOf,
  findKeyMismatch,
  sampleKey,
  setTypeAdvice,
} from '../../maps/api/internal.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Entries } from './command.ts';
import { checkReadable, keepTypes, shownValue, storedTextOf } from './map-values.ts';

/** The timeout of a sample after one has failed. It is short, because it delays each write in an outage. */
const RESAMPLE_TIMEOUT_MS = 1000;

const NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;

/**
 * Wraps a map for the REPL.
 * @param map A map that was opened with the `bytes` codec and `keyType: 'any'`.
 */
export function mapEntries(map: ClusterMap<Uint8Array, MapKey>): Entries {
  let sample: Promise<Encoding | null> | null = null;
  let existingKey: MapKey | null | undefined;
  let timeoutMs: number | undefined;
  const detectEncoding = (): Promise<Encoding | null> => {
    sample ??= sampleEncoding(map, timeoutMs).then(async (encoding) => {
      if (encoding !== null) existingKey = await sampleKey(map, { timeoutMs: RESAMPLE_TIMEOUT_MS });
      return encoding;
    });
    return sample;
  };
  /** If the map cannot be sampled, this write assumes JSON, and the next one samples it again. */
  const write = async (key: MapKey, text: string, options?: Parameters<typeof map.set>[2]) => {
    const encoding = await detectEncoding();
    if (encoding === null) {
      sample = null;
      timeoutMs = RESAMPLE_TIMEOUT_MS;
    }
    const isPlain = encoding !== null && encoding !== 'json' && encoding !== 'literal';
    const { time } = environmentOf(map);
    const problem = findKeyMismatch(existingKey, key);
    if (problem !== null) {
      const advice = "Delete the key, unless the application opens the map with `keyType: 'any'`.";
      reportSuspicious(time, 'RINGLET_ENCODING_MISMATCH', problem, advice);
    }
    const read = async () => [await map.get(key)];
    const stored = await keepTypes(storedTextOf(text, isPlain), read, time);
    checkReadable(encoding ?? 'json', stored, time);
    const context = await map.set(key, Buffer.from(stored), options);
    if (encoding === null && !isJson(text)) {
      process.emitWarning(
        `The map ${quote(map.name)} could not be scanned to detect its codec, so the value of ${nameOfItem(key)} was stored as a JSON string, with quotes. If the map uses another codec, set the value again after the outage.`,
        { code: 'RINGLET_CODEC_UNKNOWN' },
      );
    }
    return { context };
  };
  /** Returns the queries that together find a typed value, which can stand for several types. */
  const queriesOf = (index: string, value: string | undefined): IndexQuery[] => {
    setTypeAdvice(map, 'Write the value as JSON, such as 5, "5" or "2026-01-31T12:00:00Z".');
    if (value === undefined) return [{ index }];
    return indexConditionsOf(value).map((conditions) => ({ index, ...conditions }));
  };
  return {
    normalize: (text) => shownValue(Buffer.from(storedTextOf(text, false))),
    prepareWrites: detectEncoding,
    async get(name) {
      const { value, version } = await map.entry(await keyInMap(map, name));
      return { siblings: value === undefined ? [] : [shownValue(value)], context: version };
    },
    async set(name, text) {
      return write(await keyInMap(map, name), text);
    },
    /**
     * Writes with compare-and-set. A map has no siblings, so the write is rejected if it would
     * replace a value that this session has not read. The item keeps its expiry.
     */
    async put(name, text, { context }) {
      const key = await keyInMap(map, name);
      const { value: present, version, expiresMs } = await map.entry(key);
      if (context === undefined && present !== undefined) {
        throw new InputError(
          'The key has a value that this session has not read. Read it with `get` before you `put`, or overwrite it with `set`.',
        );
      }
      return write(key, text, { ifVersion: context ?? version, expiresMs });
    },
    async delete(name) {
      await map.delete(await keyInMap(map, name));
    },
    async *keys(options) {
      const prefix = await prefixOf(map, options.prefix);
      for await (const key of map.keys({ ...options, prefix })) yield nameOfItem(key);
    },
    async *find(index, value, limit) {
      for (const query of queriesOf(index, value))
        for await (const key of map.keys({ ...query, limit })) yield nameOfItem(key);
    },
    async *findItems(index, value, limit) {
      for (const query of queriesOf(index, value)) {
        for await (const [key, stored] of map.entries({ ...query, limit }))
          yield { key: nameOfItem(key), value: shownValue(stored) };
      }
    },
    async countFound(index, value) {
      let count = 0;
      for (const query of queriesOf(index, value)) count += await map.count(query);
      return count;
    },
    indexNames: () => map.indexNames(),
    async count(range) {
      if ('prefix' in range) return map.count({ prefix: await prefixOf(map, range.prefix) });
      const count = await map.count(range);
      return count === 0 && NUMBER.test(range.group)
        ? map.count({ group: Number(range.group) })
        : count;
    },
    async drop() {
      const indexes = (await map.indexNames()).length;
      return { items: await map.drop(), indexes };
    },
    async *watch(text) {
      // The watch must start before the next command, so only an array can wait for a lookup.
      const prefix = text.startsWith('[') ? await prefixOf(map, text) : text;
      for await (const { key, value } of map.watch({ prefix, latestOnly: true })) {
        yield { key: nameOfItem(key), value: value === undefined ? null : shownValue(value) };
      }
    },
  };
}

/** Returns the encoding of a map, which is JSON if it is empty, or `null` if the items cannot be read. */
async function sampleEncoding(
  map: ClusterMap<Uint8Array, MapKey>,
  timeoutMs: number | undefined,
): Promise<Encoding | null> {
  try {
    return (await inferEncoding(map.values({ limit: SAMPLE_COUNT, timeoutMs }))) ?? 'json';
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return null;
  }
}

/**
 * Formats a key as one word: either its plain text, or JSON as in an export, such as
 * `7` for a number and `["ann",7]` for a key in a group.
 */
export function nameOfItem(key: MapKey): string {
  if (typeof key === 'string' && !/^[[{"]|\s/.test(key)) return key;
  const escaped = (space: string) => `\\u${space.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return formatItemKey(key).replace(/\s/g, escaped);
}

/** Works like {@link itemOfName}, but a word such as `7` is a number if the map has a number as a key. */
export async function keyInMap<T>(map: ClusterMap<T, MapKey>, name: string): Promise<MapKey> {
  const number = Number(name);
  if (!NUMBER.test(name) || !Number.isFinite(number)) return itemOfName(name);
  const numbers = { gte: Number.NEGATIVE_INFINITY, lte: Number.POSITIVE_INFINITY };
  try {
    const first = await map.first({ ...numbers, copy: 'any', timeoutMs: RESAMPLE_TIMEOUT_MS });
    return typeof first?.key === 'number' ? number : name;
  } catch (error) {
    // The scan needs every partition, whereas the command may need only one.
    if (!isRingletError(error)) throw error;
    return name;
  }
}

/** Parses a prefix. A JSON array has the leading parts of tuples, unless a string key starts with it. */
async function prefixOf(
  map: ClusterMap<Uint8Array, MapKey>,
  text: string,
): Promise<string | readonly KeyPart[]> {
  const parts: unknown[] = text.startsWith('[') && isJson(text) ? JSON.parse(text) : [];
  const isPart = (part: unknown) =>
    typeof part === 'number' || (typeof part === 'string' && part !== '');
  const isTuple = isPart(parts[0]) && (await map.first({ prefix: text })) === undefined;
  return isTuple ? (parts as KeyPart[]) : text;
}

/** Parses a key in the format of {@link nameOfItem}. */
export function itemOfName(name: string): MapKey {
  if (!/^[[{"]/.test(name)) return name;
  try {
    checkJsonLimits('The key', name);
    return parseItemKey(JSON.parse(name));
  } catch {
    throw new InputError(
      `The key \`${name}\` starts like JSON but is not a valid JSON key. Check for a missing quote or bracket, and put single quotes around a key that contains spaces.`,
    );
  }
}
