/**
 * Converts between the keys of a map and the words of the REPL. A word such as `7` is a number or a string,
 * depending on the map.
 *
 * Invariant: such a word is never used as a key without evidence of its type.
 */

import { isJson } from '../../core/base/json-editing.ts';
import { formatItemKey, parseItemKey } from '../../core/base/json-form.ts';
import { checkJsonLimits } from '../../core/base/json-limits.ts';
import { findJsonLoss } from '../../core/base/json-loss.ts';
import type { KeyPart, MapKey } from '../../core/base/key.ts';
import { asSentence, isRingletError, problemOf, quote } from '../../core/errors.ts';
import type { ClusterMap } from '../../index.ts';
import { environmentOf, type KnownKeys, recordedKeyTypeOf } from '../../maps/api/internal.ts';
import { InputError } from '../../terminal/exit.ts';

/** The timeout is short, because a lookup delays each command in an outage. */
export const LOOKUP_TIMEOUT_MS = 1000;

const NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;

/** Whether the last successful scan of a map without a record found a number, by client and map name. */
const scanned = new WeakMap<object, Map<string, boolean>>();

export class MapKeys {
  private readonly map: ClusterMap<Uint8Array, MapKey>;
  private readonly scanned: Map<string, boolean>;
  private prepared: { readonly word: string; readonly key: MapKey } | null = null;

  /** @param map A map that was opened with `keyType: 'any'` and without a location. */
  constructor(map: ClusterMap<Uint8Array, MapKey>) {
    const client = environmentOf(map);
    this.map = map;
    this.scanned = scanned.get(client) ?? new Map();
    scanned.set(client, this.scanned);
  }

  /** Makes the requests that the next {@link keyOf} of a word would make. */
  async prepare(word: string): Promise<void> {
    this.prepared = null;
    this.prepared = { word, key: await this.keyOf(word) };
  }

  /** @throws {InputError} if the word is invalid, or its type is unknown */
  async keyOf(word: string): Promise<MapKey> {
    const { prepared } = this;
    this.prepared = null;
    if (prepared?.word === word) return prepared.key;
    if (!isNumber(word)) return itemOfName(word);
    return (await this.hasNumbers(word)) ? exactNumberOf(word) : word;
  }

  /** Returns the groups that a word can stand for. */
  async groupsOf(word: string): Promise<readonly KeyPart[]> {
    if (!isNumber(word)) return [word];
    const recorded = await recordedKeyTypeOf(this.map);
    if (recorded === null) return [word, Number(word)];
    return [recorded.startsWith('number,') ? exactNumberOf(word) : word];
  }

  /** Parses a prefix. A JSON array has the leading parts of tuples, unless a string key starts with it. */
  async prefixOf(text: string): Promise<string | readonly KeyPart[]> {
    if (isNumber(text) && (await recordedKeyTypeOf(this.map))?.startsWith('number'))
      return [exactNumberOf(text)];
    const parts: unknown[] = text.startsWith('[') && isJson(text) ? JSON.parse(text) : [];
    if (typeof parts[0] !== 'number' && (typeof parts[0] !== 'string' || parts[0] === ''))
      return text;
    const isTuple =
      (await recordedKeyTypeOf(this.map)) !== null ||
      (await this.map.first({ prefix: text })) === undefined;
    return isTuple ? (parts as KeyPart[]) : text;
  }

  /** Keeps what another lookup has found, for the commands during a later outage. */
  remember(known: KnownKeys): void {
    if (known.kind === 'sampled' || known.kind === 'empty')
      this.scanned.set(this.map.name, 'key' in known && typeof known.key === 'number');
  }

  /** Without a record, a map has numbers as keys if it has at least one. */
  private async hasNumbers(word: string): Promise<boolean> {
    const { map, scanned } = this;
    const options = { copy: 'any', timeoutMs: LOOKUP_TIMEOUT_MS } as const;
    const recorded = await recordedKeyTypeOf(map, options).catch(() => null);
    if (recorded !== null) return recorded === 'number';
    try {
      const numbers = { gte: Number.NEGATIVE_INFINITY, lte: Number.POSITIVE_INFINITY };
      const first = await map.first({ ...numbers, ...options });
      scanned.set(map.name, typeof first?.key === 'number');
      return scanned.get(map.name)!;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      // The scan needs every partition, whereas the command may need only one.
      const exists = (key: MapKey) => map.has(key, options).catch(() => false);
      const [isNumberKey, isStringKey] = await Promise.all([exists(Number(word)), exists(word)]);
      if (isNumberKey || isStringKey) return isNumberKey;
      if (scanned.has(map.name)) return scanned.get(map.name)!;
      throw new InputError(
        `The key type of the map ${quote(map.name)} cannot be determined now, so \`${word}\` could be a number or a string. ${asSentence(problemOf(error))} Retry after the outage, or write '"${word}"' for the string.`,
      );
    }
  }
}

/** Returns the keys that a word can stand for in any map. */
export function possibleKeysOf(word: string): readonly MapKey[] {
  return isNumber(word) ? [word, Number(word)] : [itemOfName(word)];
}

function isNumber(word: string): boolean {
  return NUMBER.test(word) && Number.isFinite(Number(word));
}

function exactNumberOf(word: string): number {
  checkExact(word.replace(/^(-?)0+(?=\d)/, '$1'));
  return Number(word);
}

/** Rejects JSON whose numbers would be rounded, because they would then name another item. */
function checkExact(json: string): void {
  const loss = findJsonLoss(json);
  if (loss !== null)
    throw new InputError(`The key \`${json}\` cannot be used without loss: ${loss}`);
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

/** Parses a key in the format of {@link nameOfItem}. */
function itemOfName(name: string): MapKey {
  if (!/^[[{"]/.test(name)) return name;
  try {
    checkJsonLimits('The key', name);
    const key = parseItemKey(JSON.parse(name));
    checkExact(name);
    return key;
  } catch (error) {
    if (error instanceof InputError) throw error;
    throw new InputError(
      `The key \`${name}\` starts like JSON but is not a valid JSON key. Check for a missing quote or bracket, and put single quotes around a key that contains spaces.`,
    );
  }
}
