/** Checks the options of a map's reads and lists, and passes these to its store. */
import { checkSignal, invalidOption, noOptions, readOptions } from '../base/check.ts';
import type { ItemKey, Key } from '../base/key.ts';
import { checkCoordinator } from '../bucket/options.ts';
import { readScanOptions, type Scan } from '../bucket/scan.ts';
import type { RequestSettings } from '../client/client.ts';
import { checkTimeout } from '../config.ts';
import { withCaller } from '../errors.ts';
import type { Item } from './item.ts';
import type { ItemReader, ItemReads, ItemScan } from './item-reads.ts';
import type { ItemLocation } from './item-requests.ts';
import type { MapParts, StoreEnvironment } from './map-environment.ts';
import type { Bounds, MapFormat } from './map-format.ts';
import { NodeReads } from './node-reads.ts';
import {
  type ItemListOptions,
  type ItemOptions,
  listOptionNames,
  type ReadOptions,
  readOptionNames,
} from './options.ts';
import { type CopyChoice, checkCopy } from './single-copies.ts';
import type { ItemRange } from './watch/change-source.ts';

export class MapReads {
  private readonly environment: MapParts;
  private readonly store: ItemReads;
  private readonly format: MapFormat;

  constructor(environment: StoreEnvironment, format: MapFormat) {
    this.environment = environment;
    this.store = 'reads' in environment ? environment.reads : new NodeReads(environment);
    this.format = format;
  }

  settingsOf(given: ItemOptions): RequestSettings {
    const { settings } = this.store;
    if (given === noOptions) return settings;
    const { timeoutMs = settings.timeoutMs, signal, coordinator } = given;
    return {
      replication: settings.replication,
      timeoutMs: checkTimeout('timeoutMs', timeoutMs),
      signal: checkSignal(signal),
      required: settings.required,
      coordinatorId: checkCoordinator(coordinator),
    };
  }

  /**
   * @param list Asks the reader for items, or for their keys.
   * @param isWhole See {@link ItemReads.readerOf}.
   */
  async *scan<Found>(
    options: ItemListOptions,
    list: (reader: ItemReader, scan: ItemScan) => AsyncIterable<Found>,
    isWhole = false,
  ): AsyncGenerator<Found, void, void> {
    const given = readOptions('list option', options, listOptionNames);
    const { group, timeoutMs, signal, copy, ...bounds } = given;
    const settings = this.settingsOf({ timeoutMs, signal });
    const { partition, ...scan } = this.rangeOf(group, bounds);
    const home = partition ?? this.format.partitionOf(scan.from);
    const wanted = { ...scan, home, isHomeOnly: partition !== null };
    try {
      yield* list(this.readerOf(copy, settings, isWhole), wanted);
    } catch (error) {
      throw withCaller(error);
    }
  }

  /** See {@link ItemReads.readerOf}. */
  readerOf(copy: CopyChoice | undefined, settings: RequestSettings, isWhole = false): ItemReader {
    return this.store.readerOf(copy === undefined ? copy : checkCopy(copy), settings, isWhole);
  }

  /** The range of some items, and the only partition that has them; `null` if all have some. */
  rangeOf(group: Key | undefined, bounds: Bounds): Scan & ItemRange {
    const { start, partition } = this.format.rangeOf(group);
    const { keyBytesMax } = this.environment.limits;
    const { scan } =
      group === undefined
        ? // Stored keys may be longer than those of the application.
          readScanOptions(start, this.format.boundsOf(bounds), Number.POSITIVE_INFINITY)
        : readScanOptions(start, this.format.boundsIn(group, bounds), keyBytesMax);
    return { ...scan, partition };
  }

  /** @param what See {@link readOptions}. */
  read(what: string, key: ItemKey, options: ReadOptions): Promise<Item> {
    const given = readOptions(what, options, readOptionNames);
    const settings = this.settingsOf(given);
    const location = this.format.locate(key);
    if (given.copy === undefined) return this.environment.items.read(location, settings);
    return this.readerFor(given, settings).read(location);
  }

  readMany(locations: readonly ItemLocation[], options: ReadOptions): Promise<Item[]> {
    const given = readOptions('get option', options, readOptionNames);
    return this.readerFor(given, this.settingsOf(given)).readMany(locations, 'keys');
  }

  private readerFor({ copy, coordinator }: ReadOptions, settings: RequestSettings): ItemReader {
    if (copy === undefined || coordinator === undefined) return this.readerOf(copy, settings);
    throw invalidOption('coordinator', coordinator, 'nothing beside `copy`');
  }
}
