/** The indexes of a map that an application has opened: it declares them, asks them, and removes them. */
import { checkBoolean, checkWhole, noOptions, show, suggestion } from '../../base/check.ts';
import type { Codec } from '../../base/codec.ts';
import { untilAborted } from '../../base/until-aborted.ts';
import type { RequestSettings } from '../../client/client.ts';
import { checkAborted, indefinite, RingletError } from '../../errors.ts';
import type { ItemReader, ListedRecord } from '../item-reads.ts';
import type { MapParts } from '../map-environment.ts';
import type { MapFormat } from '../map-format.ts';
import type { MapReads } from '../map-reads.ts';
import type { IndexQuery } from '../options.ts';
import type { IndexAccess } from './index-access.ts';
import { clearIndex, fillIndexes, type ScannedMap, scanIndex } from './index-scan.ts';
import type { Indexer } from './item-indexes.ts';
import { entryRange, type MapIndex, type WantedIndex } from './map-index.ts';
import { checkReadable } from './value-indexer.ts';

/** Fills that are under way, by the names of the maps. All map objects of a cluster or client share them. */
const fills = new WeakMap<IndexAccess, Map<string, Promise<void>>>();

export class MapIndexes {
  private readonly environment: MapParts;
  private readonly map: ScannedMap;
  private readonly codec: Codec<never>;
  private readonly wanted: readonly WantedIndex[];
  private readonly reads: MapReads;
  /** The first call that gives the map its indexes, unless it has failed. */
  private defining: Promise<void> | null = null;

  constructor(
    environment: MapParts,
    format: MapFormat,
    codec: Codec<never>,
    indexer: Indexer,
    wanted: readonly WantedIndex[],
    reads: MapReads,
  ) {
    this.reads = reads;
    this.environment = environment;
    this.codec = codec;
    this.wanted = wanted;
    this.isMissing = wanted.length > 0;
    const partitionOf: ScannedMap['partitionOf'] = (key) => format.partitionOf(key);
    this.map = { name: format.name, indexer, partitionOf };
  }

  /** False once the map has the indexes that the application wants. */
  isMissing: boolean;

  /**
   * Gives the map the indexes that the application wants, and begins to fill them.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if it has others of the same names
   */
  complete(settings: RequestSettings): Promise<void> {
    this.defining ??= this.define(settings).then(
      (indexes) => {
        this.isMissing = false;
        // A question notices if that fails.
        if (indexes.some(({ isWhole }) => !isWhole)) this.fill().catch(() => {});
      },
      (error: unknown) => {
        this.defining = null;
        throw error;
      },
    );
    return this.defining;
  }

  /** Adds an index once only, since somebody may remove it later. */
  private define(settings: RequestSettings, asked?: string): Promise<readonly MapIndex[]> {
    const wanted = this.isMissing ? this.wanted : [];
    return this.environment.items.indexes.define(this.map.name, wanted, settings, asked);
  }

  private fill(): Promise<void> {
    const { environment, map } = this;
    const { indexes } = environment.items;
    const others = fills.get(indexes) ?? new Map<string, Promise<void>>();
    fills.set(indexes, others);
    // No caller has to wait for it.
    const settings = this.reads.settingsOf(noOptions);
    const reader = this.reads.readerOf(undefined, settings);
    const filling =
      others.get(map.name) ??
      fillIndexes(environment.items, map, reader, settings).finally(() => others.delete(map.name));
    others.set(map.name, filling);
    return filling;
  }

  /** @param waitMs After this the caller wants an error. */
  private async awaitFill(waitMs: number, signal: AbortSignal | null): Promise<void> {
    const late = async () => {
      await this.environment.time.sleep(waitMs, true);
      const problem = 'map: not all items have their entries in the index yet';
      throw new RingletError('RINGLET_TIMEOUT', problem, { definite: true });
    };
    const filling = this.fill();
    const ending = waitMs === Number.POSITIVE_INFINITY ? filling : Promise.race([filling, late()]);
    try {
      await (signal === null ? ending : untilAborted(ending, signal));
    } catch (error) {
      checkAborted('map', signal);
      throw error;
    }
  }

  async names(settings: RequestSettings): Promise<string[]> {
    return (await this.define(settings)).map(({ name }) => name);
  }

  /**
   * Lists items in the order of an index.
   *
   * @param waitMs How long it waits until the index is whole.
   */
  async *scan(
    query: IndexQuery,
    waitMs: number,
    reader: ItemReader,
    settings: RequestSettings,
  ): AsyncGenerator<ListedRecord, void, void> {
    const { index: name, limit = Number.POSITIVE_INFINITY, reverse = false, ...bounds } = query;
    const { ring, limits } = this.environment;
    const isReverse = checkBoolean('reverse', reverse);
    if (limit !== Number.POSITIVE_INFINITY) checkWhole('limit', limit, 0, Number.MAX_SAFE_INTEGER);
    const index = await this.whole(name, waitMs, settings);
    const range = entryRange(ring, this.map.name, index, bounds, limits.keyBytesMax);
    const { from, to, partition } = range;
    const home = partition === null ? {} : { home: partition, isHomeOnly: true };
    const order = isReverse ? 'descending' : 'ascending';
    const scan = { from, to, order, limit, ...home } as const;
    const isAll = yield* scanIndex(this.environment.items, this.map, index, scan, reader, settings);
    // Somebody may have removed it meanwhile, with the rest of the list.
    if (isAll) find(await this.define(settings, name), name, index.id);
  }

  /** Waits until an index has entries for all items. @throws {RingletError} RINGLET_OPTION_INVALID */
  private async whole(name: string, waitMs: number, settings: RequestSettings): Promise<MapIndex> {
    for (;;) {
      const index = find(await this.define(settings, name), name);
      checkReadable(this.codec, index);
      if (index.isWhole) return index;
      await this.awaitFill(waitMs, settings.signal);
    }
  }

  /** @returns `false` if there was no such index */
  async remove(name: string, settings: RequestSettings): Promise<boolean> {
    const { items } = this.environment;
    const { indexes } = items;
    const reader = this.reads.readerOf(undefined, settings);
    const dropped = await indexes.drop(this.map.name, name, settings);
    try {
      for (const index of dropped) {
        await clearIndex(items, this.map.name, index, reader, settings);
        await indexes.forget(this.map.name, index.id, settings);
      }
    } catch (error) {
      // From now on no query can use it.
      throw indefinite(error);
    }
    return dropped.length > 0;
  }
}

/**
 * @param id The number that it must still have.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function find(indexes: readonly MapIndex[], name: string, id?: number): MapIndex {
  const found = indexes.find((one) => one.name === name);
  if (found !== undefined && (id ?? found.id) === found.id) return found;
  const names = indexes.map((one) => one.name);
  const others = names.length === 0 ? '' : `, only ${names.join(', ')}`;
  const problem = `index: the map has no index ${show(name)}${others}${suggestion(name, names)}`;
  throw new RingletError('RINGLET_OPTION_INVALID', problem);
}
