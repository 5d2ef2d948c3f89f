/**
 * Collects the replicas and hints of one key from the stores of all nodes, and determines which of
 * them are stale. It sends no requests, so it triggers no read repair and works during faults.
 */

import { BucketFormat, type Located } from '../buckets/format.ts';
import type { RecordKey } from '../core/base/address.ts';
import { bytes } from '../core/base/codecs.ts';
import type { Key, MapKey } from '../core/base/key.ts';
import {
  type DottedSibling,
  decodeVersionSet,
  mergeRecords,
  replicationFactorOf,
  siblingsOf,
} from '../core/clock/version-set.ts';
import { isRingletError } from '../core/errors.ts';
import { preferenceList } from '../core/ring/preference-lists.ts';
import type { HostNode } from '../core/runtime/host.ts';
import { CORRUPT, type StoredRecord } from '../core/store/partition-store.ts';
import { versionOf } from '../maps/api/format/item-version.ts';
import { handleOf } from '../maps/api/public/cluster-map.ts';
import { findItem, itemAt } from '../maps/contract/format/item.ts';
import { hostOf, type RunningCluster } from './cluster.ts';
import { describeVersion } from './history/request-text.ts';
import { nodeNames } from './ring/ring-status.ts';

/** A key, and the map or bucket that it belongs to. */
export type InspectedKey =
  | { readonly kind: 'bucket'; readonly name: string; readonly key: Key }
  | { readonly kind: 'map'; readonly name: string; readonly key: MapKey };

/** One node's replica of a key, or its hint for that key. */
export interface KeyHolder<Value> {
  readonly node: string;
  /** A `stray` is a record on a node outside the preference list, as during a ring change. */
  readonly role: 'replica' | 'hint' | 'stray';
  /** The nodes to which a hint will be delivered. It is empty for the other roles. */
  readonly hintFor: readonly string[];
  /**
   * A record is `stale` if a running node has a write that the record lacks. The state is `unknown`
   * if the node is down.
   */
  readonly state: 'current' | 'stale' | 'missing' | 'corrupt' | 'unknown';
  /** A map item's version or a bucket key's version vector, or `null` without a readable record. */
  readonly version: string | null;
  /** The record's values. `null` stands for a deleted or expired value. */
  readonly values: readonly (Value | null)[];
}

export interface KeyReport<Value> {
  readonly partition: number;
  readonly preferenceList: readonly string[];
  /** The replicas in preference list order, followed by stray records and hints. */
  readonly holders: readonly KeyHolder<Value>[];
}

/** A record as it was read from one node. `record` is `undefined` if the node is down. */
interface Found extends Pick<KeyHolder<never>, 'node' | 'role' | 'hintFor'> {
  readonly record: StoredRecord | undefined;
}

/** The parts of an inspection that differ between maps and buckets. */
interface RecordReader {
  readonly location: Pick<Located, 'partition' | 'recordKey'>;
  /** Returns a string that is equal for two records exactly if they have the same latest writes. */
  writesOf(record: Uint8Array): string;
  contentOf(record: Uint8Array): Pick<KeyHolder<Uint8Array>, 'version' | 'values'>;
}

/**
 * @param nowMs The current Unix time, which determines whether a value has expired.
 * @throws {RingletError} if the key or the name is invalid
 */
export async function inspectKey(
  cluster: RunningCluster<unknown>,
  wanted: InspectedKey,
  nowMs: number,
): Promise<KeyReport<Uint8Array>> {
  const host = hostOf(cluster);
  const nameOf = nodeNames(host);
  const reader = readerOf(cluster, wanted, nowMs);
  const { partition } = reader.location;
  const found = await readEverywhere(cluster, reader.location);
  const merged = mergedOf(found);
  // A map or bucket can have its own replication factor, which only its records reveal.
  const n = merged === null ? cluster.config.replication.n : replicationFactorOf(merged);
  const { ring } = host.membership;
  const owners = preferenceList(ring, partition, Math.min(n, ring.members.length)).map(nameOf);
  const stored = found.filter(({ role }) => role === 'replica');
  const ordered: Found[] = [
    // A node that was removed from the host stays in the ring until the others have agreed.
    ...owners.map(
      (id): Found =>
        stored.find(({ node }) => node === id) ?? {
          node: id,
          role: 'replica',
          hintFor: [],
          record: undefined,
        },
    ),
    ...stored
      .filter(({ node, record }) => !owners.includes(node) && (record ?? null) !== null)
      .map((holder): Found => ({ ...holder, role: 'stray' })),
    ...found.filter(({ role }) => role === 'hint'),
  ];
  const holders = ordered.map(({ record, ...holder }): KeyHolder<Uint8Array> => {
    if (!(record instanceof Uint8Array)) {
      const state = record === undefined ? 'unknown' : record === CORRUPT ? 'corrupt' : 'missing';
      return { ...holder, state, version: null, values: [] };
    }
    const isCurrent = reader.writesOf(record) === reader.writesOf(merged!);
    return { ...holder, state: isCurrent ? 'current' : 'stale', ...reader.contentOf(record) };
  });
  return { partition, preferenceList: owners, holders };
}

/**
 * Returns the versions of a bucket's key that remain once the replicas and hints of all running nodes are merged.
 * They include tombstones and expired values. A map's item has no siblings, so its result is empty.
 *
 * @throws {RingletError} if the key or the name is invalid
 */
export async function storedSiblingsOf(
  cluster: RunningCluster<unknown>,
  wanted: InspectedKey,
): Promise<readonly DottedSibling[]> {
  if (wanted.kind === 'map') return [];
  const merged = mergedOf(await readEverywhere(cluster, readerOf(cluster, wanted, 0).location));
  return merged === null ? [] : siblingsOf(decodeVersionSet(merged));
}

async function readEverywhere(
  cluster: RunningCluster<unknown>,
  { partition, recordKey }: RecordReader['location'],
): Promise<Found[]> {
  const host = hostOf(cluster);
  const nameOf = nodeNames(host);
  const read = async ({ address, id: node }: HostNode): Promise<Found[]> => {
    const own = { node, role: 'replica', hintFor: [] } as const;
    if (!host.isUp(address)) return [{ ...own, record: undefined }];
    try {
      const record = await host.readRecord(address, partition, recordKey);
      const hint = await host.readHint(address, partition, recordKey);
      if (hint === null) return [{ ...own, record }];
      const hintFor = hint.targets.map(nameOf);
      return [
        { ...own, record },
        { node, role: 'hint', hintFor, record: hint.record },
      ];
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
      return [{ ...own, record: undefined }];
    }
  };
  return (await Promise.all(host.nodes.map(read))).flat();
}

function mergedOf(found: readonly Found[]): Uint8Array | null {
  const records = found.flatMap(({ record }) => (record instanceof Uint8Array ? [record] : []));
  return records.length === 0 ? null : records.reduce(mergeRecords);
}

/**
 * Returns the live values of a key on its running replica nodes. Like {@link inspectKey}, it sends no
 * requests, so it works during faults and repairs nothing.
 */
export async function storedValuesOf(
  cluster: RunningCluster<unknown>,
  wanted: InspectedKey,
  nowMs: number,
): Promise<{ readonly value: Uint8Array; readonly expiresMs: number }[]> {
  const host = hostOf(cluster);
  const { ring } = host.membership;
  const { partition, recordKey } = readerOf(cluster, wanted, nowMs).location;
  const n = Math.min(cluster.config.replication.n, ring.members.length);
  const running = preferenceList(ring, partition, n).filter((address) => host.isUp(address));
  const found = await Promise.all(
    running.map((address) => host.readRecord(address, partition, recordKey)),
  );
  const records = found.filter((record) => record instanceof Uint8Array);
  if (records.length === 0) return [];
  const merged = records.reduce(mergeRecords);
  const values =
    wanted.kind === 'map' ? [findItem(merged, false)] : siblingsOf(decodeVersionSet(merged));
  return values.flatMap(({ value, expiresMs }) =>
    value !== null && expiresMs > nowMs ? [{ value, expiresMs }] : [],
  );
}

/** @throws {RingletError} if the key or the name is invalid */
export function recordKeyOf(cluster: RunningCluster<unknown>, wanted: InspectedKey): RecordKey {
  return readerOf(cluster, wanted, 0).location.recordKey;
}

/** Returns the IDs of the nodes that store a key with the cluster's replication factor. */
export function replicaNodesOf(cluster: RunningCluster<unknown>, wanted: InspectedKey): string[] {
  const host = hostOf(cluster);
  const { ring } = host.membership;
  const n = Math.min(cluster.config.replication.n, ring.members.length);
  return preferenceList(ring, readerOf(cluster, wanted, 0).location.partition, n).map(
    nodeNames(host),
  );
}

function readerOf(
  cluster: RunningCluster<unknown>,
  wanted: InspectedKey,
  nowMs: number,
): RecordReader {
  if (wanted.kind === 'map') {
    const map = cluster.map(wanted.name, { codec: bytes, keyType: 'any' });
    const handle = handleOf(map, wanted.key);
    const { location } = handle;
    return {
      location,
      writesOf: (record) => String(findItem(record, false).sequenceNumber),
      contentOf(record) {
        const item = findItem(record, false);
        const value = handle.decode(itemAt(item, nowMs)) ?? null;
        return { version: versionOf(item.sequenceNumber), values: [value] };
      },
    };
  }
  const host = hostOf(cluster);
  const nameOf = nodeNames(host);
  const environment = { ring: host.membership.ring, limits: cluster.config.limits };
  return {
    location: new BucketFormat(wanted.name, environment).locate(wanted.key),
    writesOf: (record) =>
      siblingsOf(decodeVersionSet(record))
        .map(({ actor, counter }) => `${actor}:${counter}`)
        .join(),
    contentOf(record) {
      const set = decodeVersionSet(record);
      return {
        version: describeVersion(set.vector, nameOf),
        values: siblingsOf(set).map(({ value, expiresMs }) => (expiresMs > nowMs ? value : null)),
      };
    },
  };
}
