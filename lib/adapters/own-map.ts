/**
 * The map in which an adapter keeps its values. Its name has a suffix, as in `products: keyv`, so that a
 * cache in front of the application's map `products` cannot overwrite that map's items.
 *
 * The first call looks for the values that releases up to 0.11.0 stored under the adapter's plain name.
 * In a cluster, it moves them out of their bucket. On a table, the adapter keeps using their map.
 *
 * Invariants:
 * 1. No call reaches the map until the adapter's record says that the move is complete.
 * 2. The calls that wait for the move keep their order.
 * 3. Without a stored record, each call chooses the map again, because another process may record the other one.
 */
import { createHash } from 'node:crypto';
import { bytes } from '../core/base/codecs.ts';
import { isRingletError } from '../core/errors.ts';
import type { ClusterMap, Codec, MapKey, MapOptions } from '../index.ts';
import { resuming, startSideEffect } from '../maps/api/internal.ts';
import { AdapterRecord } from './adapter-record.ts';
import { type BucketValues, type MoveSource, moveBucket } from './bucket-move.ts';

export interface OwnMapOptions<T> extends BucketValues {
  readonly suffix: 'keyv' | 'level';
  readonly codec: Codec<T>;
  /** With `'any'`, the map also accepts the bytes that are reserved for number keys. */
  readonly keyType?: 'any';
  /** Returns true if a table's map with the adapter's plain name holds the adapter's values. */
  readonly isUsed?: (map: ClusterMap<T, MapKey>) => Promise<boolean>;
}

interface Choice<T> {
  readonly map: ClusterMap<T, MapKey>;
  readonly isRecorded: boolean;
}

const NAME_BYTES_MAX = 64;

export class OwnMap<T> {
  /** The map with the suffix. Only {@link use} knows whether it has the adapter's values. */
  readonly suffixed: ClusterMap<T, MapKey>;
  private readonly source: MoveSource;
  private readonly plain: ClusterMap<T, MapKey>;
  private readonly options: OwnMapOptions<T>;
  /** The names to pass to `source`. They differ from those of the maps if it is a wrapper that adds a prefix. */
  private readonly names: { readonly plain: string; readonly suffixed: string };
  private opening: Promise<Choice<T>> | null = null;
  private opened: ClusterMap<T, MapKey> | null = null;
  private waitingCount = 0;

  /** @throws {RingletError} RINGLET_OPTION_INVALID if the name is invalid */
  constructor(source: MoveSource, name: string, options: OwnMapOptions<T>) {
    const { codec, keyType, suffix } = options;
    const mapOptions = { codec, keyType } as MapOptions<T> & { keyType: 'any' };
    this.source = source;
    this.options = options;
    this.plain = resuming(source.map(name, mapOptions));
    const isShort = Buffer.byteLength(`${name}: ${suffix}`) <= NAME_BYTES_MAX;
    const stem = isShort ? name : createHash('sha256').update(name).digest('hex').slice(0, 32);
    this.names = { plain: name, suffixed: `${stem}: ${suffix}` };
    this.suffixed = resuming(source.map(this.names.suffixed, mapOptions));
  }

  /** Passes the map to `call` once it has all values. After a failure, the next call resumes the move. */
  use<Result>(
    call: (map: ClusterMap<T, MapKey>) => Result | Promise<Result>,
  ): Result | Promise<Result> {
    return this.opened !== null && this.waitingCount === 0 ? call(this.opened) : this.wait(call);
  }

  private async wait<Result>(
    call: (map: ClusterMap<T, MapKey>) => Result | Promise<Result>,
  ): Promise<Result> {
    this.opening ??= startSideEffect(() => this.openWithRetry());
    const { opening } = this;
    this.waitingCount++;
    let choice: Choice<T>;
    try {
      choice = await opening;
      if (choice.isRecorded) this.opened = choice.map;
    } finally {
      this.waitingCount--;
      if (this.opened === null && this.opening === opening) this.opening = null;
    }
    return call(choice.map);
  }

  /** A failover fails the requests that are in flight, and the move can be repeated safely. */
  private async openWithRetry(): Promise<Choice<T>> {
    try {
      return await this.open();
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
      return this.open();
    }
  }

  private async open(): Promise<Choice<T>> {
    const { source, plain, suffixed, names, options } = this;
    const record = new AdapterRecord(source, suffixed.name);
    let state = await record.read();
    if (state === undefined && source.bucket === undefined) {
      const map = (await options.isUsed?.(plain)) === true ? plain : suffixed;
      state = await record.create(map.name);
      if (state === undefined) return { map, isRecorded: false };
    }
    if (state?.isComplete === true)
      return { map: state.map === plain.name ? plain : suffixed, isRecorded: true };
    const target = source.map(names.suffixed, { codec: bytes, keyType: 'any' });
    await moveBucket({ source, name: names.plain, target, record, values: options }, state);
    return { map: suffixed, isRecorded: true };
  }
}
