/**
 * Generates the code that is equivalent to editing an item in the web UI: Ringlet API calls for
 * buckets and maps, an AWS SDK call for tables, and commands for Redis.
 *
 * Invariant: the code makes the same write as the web UI, except that long values are truncated.
 */
import { isJson } from '../../../core/base/json-editing.ts';
import { isPlainJson } from '../../../core/base/json-form.ts';
import { findExceededLimit } from '../../../core/base/json-limits.ts';
import { quoted } from '../code-text.ts';
import type { ItemKeyJson, StoreName, ValueText } from './item-view.ts';
import { compactJson, isJsonDocument } from './json-layout.ts';

export interface ItemChange {
  readonly store: StoreName;
  readonly key: ItemKeyJson;
  /** The new value, or `null` to delete the item. */
  readonly value: ValueText | null;
  readonly isNew: boolean;
  /** The item's TTL in milliseconds, or `null` if it never expires. */
  readonly ttlMs: number | null;
  /** True if the item has an expiry, which a compare-and-set would keep by default. */
  readonly isExpiring?: boolean;
}

const SHOWN_LENGTH_MAX = 400;

export function codeOfChange(change: ItemChange): string {
  switch (change.store.kind) {
    case 'bucket':
      return codeOfBucket(change);
    case 'map':
      return codeOfMap(change);
    case 'table':
      return codeOfTable(change);
    case 'redis':
      return codeOfRedis(change);
  }
}

function ttlCode({ ttlMs, isExpiring = false }: ItemChange): string {
  return ttlMs === null && !isExpiring ? '' : `, ttlMs: ${ttlMs ?? Number.POSITIVE_INFINITY}`;
}

function codeOfBucket(change: ItemChange): string {
  const { store, key, value } = change;
  const name = quoted(store.name);
  const [codec, literal] = value === null ? ['bytes', ''] : codecFor(value);
  const write = value === null ? `delete(${keyCode(key)}` : `put(${keyCode(key)}, ${literal}`;
  const ttl = value === null ? '' : ttlCode(change);
  return `const bucket = cluster.bucket(${name}, { codec: ${codec} });
const { context } = await bucket.get(${keyCode(key)});
await bucket.${write}, { ifContext: context${ttl} });`;
}

function codeOfMap(change: ItemChange): string {
  const { store, key, value, isNew } = change;
  const name = quoted(store.name);
  const keyType = keyTypeCode(key);
  if (value === null)
    return `await cluster.map(${name}${keyType && `, { ${keyType} }`}).delete(${keyCode(key)});`;
  const [codec, literal] = codecFor(value);
  const map = `cluster.map(${name}, { codec: ${codec}${keyType && `, ${keyType}`} })`;
  const ttl = ttlCode(change);
  if (isNew)
    return `await ${map}.add(${keyCode(key)}, ${literal}${ttl && `, {${ttl.slice(1)} }`});`;
  return `const map = ${map};
const { version } = await map.entry(${keyCode(key)});
await map.set(${keyCode(key)}, ${literal}, { ifVersion: version${ttl} });`;
}

function codecFor({ format, text }: ValueText): readonly [codec: string, literal: string] {
  // An object literal would lose the tags of dates and Buffers, and the spelling of numbers.
  if (format === 'json' && isJson(text) && !isPlainJson(compactJson(text)))
    return ['string', quoted(compact(text))];
  if (format === 'json') return ['json()', compact(text)];
  if (format === 'text') return ['string', quoted(shortened(text))];
  return ['bytes', bytesCode(shortened(text))];
}

function codeOfTable({ store, key, value }: ItemChange): string {
  const table = `TableName: ${quoted(store.name)}`;
  if (value === null) {
    const names = withBytes(JSON.stringify(key));
    return `await client.send(new DeleteItemCommand({ ${table}, Key: ${names} }));`;
  }
  const [command, item] =
    value.format === 'json'
      ? ['PutCommand', compact(value.text)]
      : ['PutItemCommand', withBytes(compact(value.text))];
  return `await client.send(new ${command}({ ${table}, Item: ${item} }));`;
}

/**
 * Wraps binary attributes in `Buffer.from`, because DynamoDB JSON uses Base64 but the SDK expects
 * bytes. String contents cannot match, since their quotes are escaped.
 */
function withBytes(attributes: string): string {
  return attributes
    .replace(/\{"B":("[^"]*")\}/g, `{"B":Buffer.from($1, 'base64')}`)
    .replace(/\{"BS":(\["[^\]]*\])\}/g, `{"BS":$1.map((item) => Buffer.from(item, 'base64'))}`);
}

function codeOfRedis({ store, ...change }: ItemChange): string {
  const database = /\d+$/.exec(store.name)?.[0];
  const code = commandsFor(change);
  return database === undefined ? code : `SELECT ${database}\n${code}`;
}

function commandsFor({ key, value, isNew, ttlMs }: Omit<ItemChange, 'store'>): string {
  const name = redisWord(key);
  if (value === null) return `DEL ${name}`;
  if (value.format === 'hash') {
    const fields = Object.entries(Object(parsed(value.text)))
      .flat()
      .map(redisWord);
    const expiry = ttlMs === null ? '' : `\nPEXPIRE ${name} ${ttlMs}`;
    return `${isNew ? '' : `DEL ${name}\n`}HSET ${name} ${shortened(fields.join(' '))}${expiry}`;
  }
  const text = value.format === 'json' ? compact(value.text) : shortened(value.text);
  const word = redisWord(value.format === 'base64' ? { base64: text } : text);
  return `SET ${name} ${word}${ttlMs === null ? '' : ` PX ${ttlMs}`}${isNew ? ' NX' : ''}`;
}

/** Formats a string, or bytes given as `{"base64": "…"}`, as an argument for redis-cli. */
function redisWord(word: unknown): string {
  const base64 = Object(word).base64;
  const text = base64 === undefined ? String(word) : binaryOf(String(base64));
  if (/^[\w:.-]+$/.test(text)) return text;
  const escaped = Array.from(text, (character) => {
    if (character === '"' || character === '\\') return `\\${character}`;
    const isPlain = character >= ' ' && (base64 === undefined || character <= '~');
    return isPlain ? character : `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
  return `"${escaped.join('')}"`;
}

/** Decodes Base64. Invalid input yields an empty string, because the user may still be typing. */
function binaryOf(base64: string): string {
  try {
    return atob(base64);
  } catch {
    return '';
  }
}

/** Returns the option that a key needs, or the empty string if it needs none. */
function keyTypeCode(key: ItemKeyJson): string {
  const types = [key].flat().map((part) => (typeof part === 'object' ? 'bytes' : typeof part));
  if (types.length <= 2 && !types.includes('number')) return '';
  return `keyType: ${keyCode(Array.isArray(key) ? types : types[0])}`;
}

function keyCode(key: ItemKeyJson): string {
  if (typeof key === 'number') return String(key);
  if (typeof key === 'string') return quoted(key);
  if (Array.isArray(key)) return `[${key.map(keyCode).join(', ')}]`;
  return bytesCode(String(Object(key).base64));
}

function bytesCode(base64: string): string {
  return `Buffer.from(${quoted(base64)}, 'base64')`;
}

/**
 * Returns JSON on one line. Invalid JSON is returned unchanged, because the user may still be
 * typing.
 */
function compact(text: string): string {
  return shortened(isJsonDocument(text) && isJson(text) ? compactJson(text) : text);
}

function parsed(text: string): unknown {
  if (findExceededLimit(text) !== null) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function shortened(text: string): string {
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)}…`;
}
