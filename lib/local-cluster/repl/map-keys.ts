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

/** What is known about the keys of a map without a record. A map with `no-numbers` may be empty. */
type ScannedKeys = 'numbers' | 'others' | 'no-numbers';

/** The results of the last successful scans, by client and map name. */
const scanned = new WeakMap<object, Map<string, ScannedKeys>>();

export class MapKeys {
  private readonly map: ClusterMap<Uint8Array, MapKey>;
  private readonly scanned: Map<string, ScannedKeys>;
  private prepared: { readonly word: string; readonly key: MapKey } | null = null;

  /** @param map A map that was opened with `keyType: 'any'` and without a location. */
  constructor(map: ClusterMap<Uint8Array, MapKey>) {
    const client = environmentOf(map);
    this.map = map;
    this.scanned = scanned.get(client) ?? new Map();
    scanned.set(client, this.scanned);
  }

  /** Makes the requests that the next {@link keyOf} of a word would make. */
  async prepare(word: string, isWrite: boolean): Promise<void> {
    this.prepared = null;
    this.prepared = { word, key: await this.keyOf(word, isWrite) };
  }

  /** @throws {InputError} if the word is invalid, or its type is unknown */
  async keyOf(word: string, isWrite = false): Promise<MapKey> {
    const { prepared } = this;
    this.prepared = null;
    if (prepared?.word === word) return prepared.key;
    if (!isNumber(word)) return itemOfName(word);
    return (await this.hasNumbers(word, isWrite)) ? exactNumberOf(word) : word;
  }

  /** Returns the groups that a word can stand for. */
  async groupsOf(word: string): Promise<readonly KeyPart[]> {
    if (!isNumber(word)) return [word];
    const recorded = await recordedKeyTypeOf(this.map);
    if (recorded === null) return [word, Number(word)];
    return [recorded.startsWith('number,') ? exactNumberOf(word) : word];
  }

  /** Returns the keys that a prefix selects. A number must match as a whole. */
  async rangeOf(
    text: string,
  ): Promise<{ prefix: string | readonly KeyPart[] } | { gte: number; lte: number }> {
    const recorded = isNumber(text) ? await recordedKeyTypeOf(this.map) : null;
    if (!recorded?.startsWith('number')) return { prefix: await this.prefixOf(text) };
    const number = exactNumberOf(text);
    return recorded === 'number' ? { gte: number, lte: number } : { prefix: [number] };
  }

  /** Parses a prefix. A JSON array has the leading parts of tuples, unless a string key starts with it. */
  async prefixOf(text: string): Promise<string | readonly KeyPart[]> {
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
    if (known.kind === 'empty') this.scanned.set(this.map.name, 'no-numbers');
    else if (known.kind === 'sampled')
      this.scanned.set(this.map.name, typeof known.key === 'number' ? 'numbers' : 'others');
  }

  /** Notes that a map which may have been empty now has a key. */
  onWritten(key: MapKey): void {
    if (this.scanned.get(this.map.name) === 'no-numbers') this.remember({ kind: 'sampled', key });
  }

  /** Returns false in an outage that hides the record. */
  async hasNumberType(): Promise<boolean> {
    const options = { timeoutMs: LOOKUP_TIMEOUT_MS };
    return (await recordedKeyTypeOf(this.map, options).catch(() => null)) === 'number';
  }

  /** Without a record, a map has numbers as keys if it has at least one. */
  private async hasNumbers(word: string, isWrite: boolean): Promise<boolean> {
    const { map, scanned } = this;
    const options = { copy: 'any', timeoutMs: LOOKUP_TIMEOUT_MS } as const;
    const recorded = await recordedKeyTypeOf(map, options).catch(() => null);
    if (recorded !== null) return recorded === 'number';
    try {
      const numbers = { gte: Number.NEGATIVE_INFINITY, lte: Number.POSITIVE_INFINITY };
      const first = await map.first({ ...numbers, ...options });
      if (typeof first?.key === 'number') scanned.set(map.name, 'numbers');
      else if (scanned.get(map.name) !== 'others') scanned.set(map.name, 'no-numbers');
      return scanned.get(map.name) === 'numbers';
    } catch (error) {
      if (!isRingletError(error)) throw error;
      // The scan needs every partition, whereas the command may need only one.
      const exists = (key: MapKey) => map.has(key, options).catch(() => false);
      const [isNumberKey, isStringKey] = await Promise.all([exists(Number(word)), exists(word)]);
      if (isNumberKey || isStringKey) return isNumberKey;
      const last = scanned.get(map.name);
      // An application may have written the first numbers of an empty map during the outage.
      if (last !== undefined && (last !== 'no-numbers' || !isWrite)) return last === 'numbers';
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

export function isNumber(word: string): boolean {
  return NUMBER.test(word) && Number.isFinite(Number(word));
}

function exactNumberOf(word: string): number {
  checkExact(word.replace(/^(-?)0+(?=\d)/, '$1'));
  return Number(word);
}

/** Rejects JSON whose numbers would be rounded, because they would then name another item. */
function checkExact(json: string): void {
  if (findJsonLoss(json) === null) return;
  throw new InputError(
    `The key \`${json}\` cannot be used without loss, because JavaScript would round a number in it. Store such IDs in a map whose keys are strings.`,
  );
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
