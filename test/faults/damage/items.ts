/** The items of the fault matrix. An item's ID and version determine its key and its value. */
import { type RecordKey, splitRecordKey } from '../../../lib/core/base/address.ts';
import { decodeWrites } from '../../../lib/core/clock/intent-writes.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { findItem } from '../../../lib/maps/contract/format/item.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';

export const ids: readonly number[] = Array.from({ length: 240 }, (_, id) => id);
export const COLOR_COUNT = 8;
/** The version of an item that is deleted or was never written. */
export const ABSENT = 0;

export interface Value {
  readonly version: number;
  readonly color: number;
  readonly text: string;
}

/** Half of the keys are long, so that a few hundred items need a B-tree with three levels. */
export function keyOf(id: number): string {
  return `${id}`.padStart(3, '0').padEnd(id % 2 === 0 ? 0 : 700, '-');
}

/** Shortens the long keys in a message. */
export function withoutPadding(message: string): string {
  return message.replace(/-{9,}/g, '…');
}

export function idOf(key: string): number {
  return Number.parseInt(key, 10);
}

/** Returns a value that is stored in its key row, in the value table, or in overflow pages. */
export function itemValue(id: number, version: number): Value | undefined {
  if (version === ABSENT) return undefined;
  const mix = id + version;
  const size = mix % 37 === 0 ? 20_000 : mix % 3 === 0 ? 900 : 40;
  return { version, color: mix % COLOR_COUNT, text: ''.padEnd(size, `${id}.${version} `) };
}

/** Returns the ID of a stored item, or `null` for index entries and other internal records. */
export function storedId(recordKey: RecordKey): number | null {
  const { kind, name, key } = splitRecordKey(recordKey);
  return kind === 'map' && name === 'items' ? idOf(key) : null;
}

export function storedVersion(record: Buffer): number {
  return Number(/"version":(\d+)/.exec(record.toString('latin1'))?.[1] ?? ABSENT);
}

export interface StoredWrite {
  readonly id: number;
  readonly version: number;
  readonly partition: number;
}

/** Returns the writes of items that a record lists if it is an intent, and otherwise none. */
export function intendedWrites({ key, record }: { key: RecordKey; record: Buffer }): StoredWrite[] {
  if (splitRecordKey(key).kind !== 'transaction' || record.length === 0) return [];
  const { value } = findItem(record, false);
  return (value === null ? [] : decodeWrites(value)).flatMap(({ location, write }) => {
    const id = storedId(location.recordKey);
    const version = storedVersion(Buffer.from(write.value ?? []));
    return id === null ? [] : [{ id, version, partition: location.partition }];
  });
}

export function openCluster(options: ClusterOptions): Promise<Cluster> {
  return Cluster.open({
    threads: 0,
    warmUpMs: 0,
    ...options,
    background: {
      // Concurrent rounds slow down each other's requests, which would throttle the repairs.
      latencyMsMax: 60_000,
      // An idle node would remove the log entries and free pages that a round is about to damage.
      ...neverIdle.background,
      ...options.background,
    },
    limits: { sharedBytesMax: 2 ** 20, ...options.limits },
  });
}

export function itemsOf(cluster: Cluster) {
  return cluster.map<Value>('items', { indexes: { byColor: 'color' } });
}

export async function writeItem(cluster: Cluster, id: number, version: number): Promise<void> {
  const value = itemValue(id, version);
  if (value === undefined) await itemsOf(cluster).delete(keyOf(id));
  else await itemsOf(cluster).set(keyOf(id), value);
}
