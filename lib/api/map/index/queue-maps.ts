/**
 * Keeps job queues and the application's maps apart, although they share one namespace. The stored
 * definition of a queue's index reserves the names of its four maps, for every process.
 *
 * - A queue cannot declare that index if one of its maps already holds the application's items.
 * - Once the index exists, the four maps accept only the queue's records. They are recognized by
 *   their fields, so that imports, migrations and `queue.jobs.set()` can write them too.
 *
 * Reads and deletes are not restricted. Releases up to 0.6.0 let the application write to a queue's
 * maps, so an item that is not a record of the queue stays writable until it is deleted.
 */
import { mapPrefix, type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import { formatItemKey, textOf } from '../../../core/base/json-form.ts';
import { publicItemKey, publicKey } from '../../../core/base/key.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import { keyAfterPrefix } from '../../bucket/scan.ts';
import type { ItemReader } from '../item-reads.ts';
import { isQueueIndex, QUEUE_INDEX } from './internal-indexes.ts';
import type { MapIndex } from './map-index.ts';

/**
 * Besides its main map, a queue has three maps whose names are the queue's name plus a suffix. They
 * hold dead jobs (`dead`), completed jobs (`done`), and leases and limiters (`held`). Each suffix has
 * six bytes, because the longest queue name leaves only that much of a map name's 64 bytes.
 */
export const DEAD_SUFFIX = ': dead';
export const DONE_SUFFIX = ': done';
export const HELD_SUFFIX = ': held';
export const QUEUE_SUFFIXES: readonly string[] = [DEAD_SUFFIX, DONE_SUFFIX, HELD_SUFFIX];
const SUFFIX_LENGTH = DEAD_SUFFIX.length;
const NAME_BYTES_MAX = 64;
const COLON = 0x3a;

/** The number of items of each map that a new queue examines. */
const SAMPLE_COUNT = 16;

/** Returns the name of a map without its queue suffix, or `null` if it has none. */
export function withoutQueueSuffix(map: string): string | null {
  const end = map.length - SUFFIX_LENGTH;
  if (end < 1 || map.charCodeAt(end) !== COLON) return null;
  return QUEUE_SUFFIXES.includes(map.slice(end)) ? map.slice(0, end) : null;
}

/** True if a value has the fields of a job in any state. */
export function hasJobFields(value: unknown): boolean {
  return hasPendingOrDeadFields(value) || hasDoneFields(value);
}

function hasPendingOrDeadFields(value: unknown): boolean {
  const { state, dueMs, attempts } = Object(value) as Record<string, unknown>;
  const hasState = state === 'waiting' || state === 'running' || state === 'dead';
  return hasState && typeof dueMs === 'number' && typeof attempts === 'number';
}

function hasDoneFields(value: unknown): boolean {
  const { doneMs, attempts } = Object(value) as Record<string, unknown>;
  return typeof doneMs === 'number' && typeof attempts === 'number';
}

/** Parses a stored JSON value without restoring dates and buffers. Other bytes give `undefined`. */
export function parseRecord(value: Uint8Array): unknown {
  try {
    return JSON.parse(textOf(value) ?? '');
  } catch {
    return undefined;
  }
}

/** True if a value has the fields of the records that `queue` stores in `map`. */
function isQueueRecord(queue: string, map: string, value: Uint8Array): boolean {
  const record = parseRecord(value);
  const suffix = map.slice(queue.length);
  if (suffix === HELD_SUFFIX) return ['holders', 'leaseMs'].some((name) => name in Object(record));
  return suffix === DONE_SUFFIX ? hasDoneFields(record) : hasPendingOrDeadFields(record);
}

/**
 * Checks a write to one of a queue's maps. Names are given as they are encoded in record keys.
 *
 * @param old The value that the write replaces, or `null` if the item does not exist.
 * @throws {RingletError} RINGLET_VALUE_TYPE if the write would add an item of the application
 */
export function checkQueueWrite(
  queue: string,
  map: string,
  value: Uint8Array | null,
  old: Uint8Array | null,
): void {
  if (value === null || isQueueRecord(queue, map, value)) return;
  if (old !== null && !isQueueRecord(queue, map, old)) return;
  const problem = `Cannot write to the map ${quote(map)}, because it belongs to the job queue ${quote(queue)}`;
  const advice = `Use another name for the map or the queue. If the queue is no longer used, release its name with map(${quote(queue)}).removeIndex("${QUEUE_INDEX.name}").`;
  throw new RingletError('RINGLET_VALUE_TYPE', problem, { advice });
}

/** The operations on index definitions with which a queue reserves its name. */
export interface QueueDeclaration {
  readonly reader: ItemReader;
  indexesOf(map: string): Promise<readonly MapIndex[]>;
  /** Declares the queue's index, and returns all indexes of its map. */
  declare(): Promise<readonly MapIndex[]>;
  /** Removes the queue's index again. */
  revoke(): Promise<unknown>;
}

/**
 * Declares the index of a queue unless it exists, and returns all indexes of the queue's map.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if one of the queue's maps is already in use
 */
export async function declareQueue(
  queue: string,
  { reader, indexesOf, declare, revoke }: QueueDeclaration,
): Promise<readonly MapIndex[]> {
  const present = await indexesOf(queue);
  if (present.some(isQueueIndex)) return present;
  const neighbors = [withoutQueueSuffix(queue) ?? [], mapsOfQueue(queue).slice(1)].flat();
  for (const other of neighbors) {
    if ((await indexesOf(other)).some(isQueueIndex))
      throw nameInUse(queue, `it would share a map with the job queue ${quote(other)}`);
  }
  const before = await sampleQueue(reader, queue, SAMPLE_COUNT);
  // A queue with jobs exists already. It lacks its index after an upgrade or after corruption.
  if (before.hasRecords) return declare();
  if (before.foreignKey !== null) throw mapInUse(queue, before.foreignKey);
  const indexes = await declare();
  // The application may have written its first item concurrently.
  const after = await sampleQueue(reader, queue, SAMPLE_COUNT);
  if (after.hasRecords || after.foreignKey === null) return indexes;
  await revoke();
  throw mapInUse(queue, after.foreignKey);
}

interface QueueSample {
  /** True if an item is a record of the queue. */
  hasRecords: boolean;
  /** The key of the first item that is not, if there is one. */
  foreignKey: RecordKey | null;
}

/** Examines up to `limit` items in each map of a queue. It skips a map with corrupt items. */
export async function sampleQueue(
  reader: ItemReader,
  queue: string,
  limit: number,
): Promise<QueueSample> {
  const sample: QueueSample = { hasRecords: false, foreignKey: null };
  const examine = async (map: string) => {
    const from = mapPrefix(map) as RecordKey;
    const to = keyAfterPrefix(from) as RecordKey;
    try {
      for await (const batch of reader.list({ from, to, order: 'ascending', limit })) {
        for (const { key, item } of batch) {
          if (item.value === null) continue;
          if (isQueueRecord(queue, map, item.value)) sample.hasRecords = true;
          else sample.foreignKey ??= key;
        }
      }
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
  };
  await Promise.all(mapsOfQueue(queue).map(examine));
  return sample;
}

function mapsOfQueue(queue: string): string[] {
  const names = ['', ...QUEUE_SUFFIXES].map((suffix) => queue + suffix);
  return names.filter(({ length }) => length <= NAME_BYTES_MAX);
}

function mapInUse(queue: string, item: RecordKey): RingletError {
  const { name, key } = splitRecordKey(item);
  const shown = formatItemKey(publicItemKey(key));
  return nameInUse(queue, `the map ${quote(name)} holds other data, such as the item ${shown}`);
}

function nameInUse(queue: string, reason: string): RingletError {
  const problem = `Cannot create the job queue ${quote(queue)}, because ${reason}`;
  const advice = 'Give the queue another name. Queues and maps share one namespace.';
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

function quote(map: string): string {
  return show(publicKey(map));
}
