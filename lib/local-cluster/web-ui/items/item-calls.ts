/** The calls of the Keys panel, which list stores and list, read, save and delete their items. */

import { invalidOption, show } from '../../../core/base/check.ts';
import { bytes } from '../../../core/base/codecs.ts';
import type { Clocks } from '../../../core/base/time.ts';
import { checkTtl } from '../../../core/config/durations.ts';
import { listingQuorum } from '../../../core/config/replication.ts';
import { resuming } from '../../../maps/api/internal.ts';
import type {
  Bucket,
  BucketOptions,
  BucketsOptions,
  ClusterConfig,
  ClusterMap,
  MapOptions,
} from '../../../simulator.ts';
import { isOwnBucket } from '../own-buckets.ts';
import { openBucketStore } from './bucket-store.ts';
import type {
  ItemPage,
  ItemRequest,
  ItemView,
  KeyTypes,
  ListRequest,
  ReadModeRequest,
  RemoveRequest,
  SaveRequest,
  StoreName,
} from './item-view.ts';
import { openMapStore } from './map-store.ts';
import { invalidInput, type ReadMode, type Store } from './store.ts';

export interface ItemCalls {
  /**
   * Lists all stores that have keys. The application's stores come first, and the web UI's own
   * buckets last.
   */
  listStores(request: ReadModeRequest | null): Promise<readonly StoreName[]>;
  /** Fails unless the user may add items to a map or bucket of this name. Neither has to be created first. */
  checkStore(store: StoreName): Promise<void>;
  listItems(request: ListRequest): Promise<ItemPage>;
  /** Fails if the type cannot be determined. */
  readKeyTypes(request: Pick<ItemRequest, 'store'>): Promise<KeyTypes>;
  readItem(request: ItemRequest & ReadModeRequest): Promise<ItemView | null>;
  saveItem(request: SaveRequest): Promise<void>;
  /** Deletes an item, and returns an ID with which {@link restoreItem} can undo the deletion. */
  removeItem(request: RemoveRequest): Promise<number>;
  /** Restores a deleted item. Fails if the key has been written again since. */
  restoreItem(removal: number): Promise<void>;
}

/** The subset of a real or simulated cluster that the Keys panel's calls use. */
export interface ItemTarget {
  readonly config: Pick<ClusterConfig, 'quorums' | 'replication' | 'zoneLatencyMs'>;
  readonly nodeIds: readonly string[];
  /** The current Unix time on the clock that decides expiry. Defaults to the machine's clock. */
  readonly wallMs?: number;
  buckets(options: BucketsOptions): Promise<readonly string[]>;
  maps(options: BucketsOptions): Promise<readonly string[]>;
  bucket<T>(name: string, options: BucketOptions<T>): Bucket<T>;
  map<T>(name: string, options: MapOptions<T>): ClusterMap<T>;
}

/** Access to the DynamoDB tables and Redis databases, which are stored in internal maps. */
export interface ServedStores {
  /**
   * Sorts map names into two lists. `served` has the DynamoDB tables and Redis databases that are
   * stored in internal maps. `maps` has the application's own maps.
   */
  split(
    maps: readonly string[],
    copy: ReadMode,
  ): Promise<{
    readonly served: readonly StoreName[];
    readonly maps: readonly string[];
  }>;
  open(store: StoreName, copy: ReadMode): Store;
}

const noneServed: ServedStores = {
  split: async (maps) => ({ served: [], maps }),
  open({ name }) {
    throw invalidInput(
      `Cannot open ${name}, because a simulated cluster has no DynamoDB tables or Redis databases`,
    );
  },
};

/** The number of recent deletions that can be undone. */
const REMOVAL_COUNT_MAX = 20;

const STALE_READ_NOTE =
  'This value was read from a single replica and may be stale. You can edit it when more nodes are reachable.';

export function createItemCalls(cluster: ItemTarget, time: Clocks, served = noneServed): ItemCalls {
  const { replication, zoneLatencyMs } = cluster.config;
  const allOwnersTimeoutMs = 500 + 2 * zoneLatencyMs;
  const environment = {
    replication,
    allOwnersTimeoutMs,
    wallMs: () => cluster.wallMs ?? time.wallMs,
  };
  const removals = new Map<number, () => Promise<void>>();
  let removalCount = 0;

  const open = (store: StoreName, copy?: ReadMode): Store => {
    const { kind, name } = Object(store) as Partial<StoreName>;
    if (typeof name !== 'string') throw invalidOption('store.name', name, 'a string');
    switch (kind) {
      case 'bucket':
        return openBucketStore((options) => cluster.bucket(name, options), environment, copy);
      case 'map':
        return openMapStore(
          (keyType) => resuming(cluster.map(name, { codec: bytes, keyType })),
          copy,
        );
      case 'table':
      case 'redis':
        return served.open({ kind, name }, copy);
      default:
        throw invalidOption('store.kind', kind, 'one of bucket, map, table, redis');
    }
  };

  return {
    async listStores(request) {
      const copy = readModeOf(request);
      // Buckets are first listed from all replica nodes, because a smaller quorum could miss a
      // bucket that has fewer replicas than the cluster's default. That listing fails while a node
      // is down, so it falls back to a quorum of `r`.
      const r = copy === undefined ? listingQuorum(cluster) : 1;
      const buckets = await cluster
        .buckets({ timeoutMs: allOwnersTimeoutMs })
        .catch(() => cluster.buckets({ r }));
      const allMaps = await cluster.maps({ r });
      const { served: others, maps } = await served.split(allMaps, copy);
      const bucketOf = (name: string): StoreName => ({ kind: 'bucket', name });
      return [
        ...others,
        ...buckets.filter((name) => !isOwnBucket(name)).map(bucketOf),
        ...maps.map((name): StoreName => ({ kind: 'map', name })),
        ...buckets.filter(isOwnBucket).map(bucketOf),
      ];
    },
    async checkStore(store) {
      const { kind, name } = checked(store);
      // Opening a map or a bucket checks its name, and sends no request.
      if (kind === 'bucket') cluster.bucket(name, { codec: bytes });
      else cluster.map(name, { codec: bytes, keyType: 'any' });
      if (kind === 'bucket' || (await served.split([name], 'any')).maps.length > 0) return;
      throw invalidInput(
        `The map name ${show(name)} is reserved for the DynamoDB and Redis servers`,
        'Choose another name.',
      );
    },
    async listItems(request) {
      const { store, filter, after, index } = checked(request);
      const isList = Array.isArray(filter) && filter.every((text) => typeof text === 'string');
      if (!isList) throw invalidInput('Invalid filter: expected an array of strings');
      const opened = open(store, readModeOf(request));
      if (index === undefined) return opened.list(filter, after ?? null);
      const { name, value } = Object(index);
      if (typeof name !== 'string' || typeof value !== 'string') {
        throw invalidInput('Invalid index: expected an object with the strings `name` and `value`');
      }
      return opened.list(filter, after ?? null, { name, value });
    },
    readKeyTypes: async (request) => (await open(checked(request).store).keyTypes?.()) ?? null,
    async readItem(request) {
      const { store, key } = checked(request);
      const copy = readModeOf(request);
      const item = await open(store, copy).read(key);
      return item === null || copy === undefined ? item : { ...item, lock: STALE_READ_NOTE };
    },
    async saveItem(request) {
      const { store, key, version, value, ttlMs, isConfirmed } = checked(request);
      const { format, text } = Object(value);
      if (typeof text !== 'string') throw invalidInput('Invalid value.text: expected a string');
      await open(store).save(key, {
        version: versionIn(version),
        value: { format, text },
        isConfirmed: isConfirmed === true,
        ttlMs: ttlMs === undefined ? undefined : checkTtl(ttlMs ?? Number.POSITIVE_INFINITY),
      });
    },
    async removeItem(request) {
      const { store, key, version } = checked(request);
      const restore = await open(store).remove(key, versionIn(version)!);
      removals.set(++removalCount, restore);
      removals.delete(removalCount - REMOVAL_COUNT_MAX);
      return removalCount;
    },
    async restoreItem(removal) {
      const restore = removals.get(removal);
      if (restore === undefined) {
        throw invalidInput(
          `Only the last ${REMOVAL_COUNT_MAX} deletions can be undone`,
          'Add the item again instead.',
        );
      }
      await restore();
      removals.delete(removal);
    },
  };
}

/** Checks that a request is an object, because any local process can send one. */
function checked<T>(request: T): T {
  if (typeof request === 'object' && request !== null) return request;
  throw invalidInput('Invalid request: expected an object');
}

function readModeOf(request: ReadModeRequest | null): ReadMode {
  return request?.isOneCopy === true ? 'any' : undefined;
}

function versionIn(version: unknown): string | null {
  if (version === null || typeof version === 'string') return version;
  throw invalidInput('Invalid version: expected a string or null');
}
