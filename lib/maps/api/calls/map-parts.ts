/**
 * The components of one map object, which the implementations of its methods share.
 *
 * Applications may open a map for each request. The methods are therefore functions that take these
 * parts, and a map without indexes creates its `MapIndexes` only on first use.
 *
 * Invariant: the parts reach the store only through `environment`, so the same name and options open
 * an equivalent map in any other environment.
 */

import type { RequestSettings } from '../../../client/client.ts';
import type { CallBudget } from '../../../core/base/call-budget.ts';
import { checkFunction, noOptions, readOptions } from '../../../core/base/check.ts';
import type { Codec } from '../../../core/base/codec.ts';
import { json } from '../../../core/base/json.ts';
import { RingletError } from '../../../core/errors.ts';
import {
  checkIndexes,
  type IndexOptions,
  optionsOfIndexes,
} from '../../contract/format/index-options.ts';
import type { WantedIndex } from '../../contract/format/map-index.ts';
import { rejectQuorums } from '../../contract/format/quorum.ts';
import { hasFields } from '../../contract/format/value-indexer.ts';
import { withConstraints } from '../../contract/store/constraints.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import { MapFormat } from '../format/map-format.ts';
import { MapValues } from '../format/map-values.ts';
import { onPossibleValues } from '../index/condition-types.ts';
import { IndexQueries } from '../index/index-queries.ts';
import { MapIndexes } from '../index/map-indexes.ts';
import { uniqueDeclarationsOf } from '../index/unique-declarations.ts';
import { type MapOptions, mapOptionNames } from '../options/options.ts';
import { MapReads } from '../reads/map-reads.ts';
import { expectKeyType } from '../reads/recorded-type.ts';

export class MapParts<T> {
  readonly name: string;
  readonly environment: StoreEnvironment;
  readonly format: MapFormat;
  readonly values: MapValues<T>;
  readonly reads: MapReads;
  /** True for a job queue's own map object, such as `queue.jobs`. */
  isOpenedByQueue = false;
  private readonly options: MapOptions<T>;
  private readonly wantedIndexes: readonly WantedIndex[];
  private ownIndexes: MapIndexes | null = null;
  private ownQueries: IndexQueries | null = null;

  /** Validates the options of a map, and starts to declare its indexes. */
  constructor(name: string, options: MapOptions<T>, environment: StoreEnvironment) {
    rejectQuorums(options);
    const given = readOptions('map option', options, mapOptionNames);
    const { codec = json<T>(), ttlMs = Number.POSITIVE_INFINITY, indexes = noOptions } = given;
    this.name = name;
    this.environment = environment;
    const { keyType, location, onBackfillProgress } = given;
    this.options = { codec, ttlMs, keyType, location, onBackfillProgress };
    this.format = new MapFormat(name, environment, given.keyType);
    this.reads = new MapReads(environment, this.format, given.location);
    expectKeyType(environment, this.format);
    this.values = new MapValues(this.format, codec, ttlMs, environment);
    this.wantedIndexes = checkIndexes(indexes, codec.name);
    if (given.onBackfillProgress !== undefined) {
      checkFunction('onBackfillProgress', given.onBackfillProgress);
      this.indexes.onProgress = given.onBackfillProgress;
    }
    if (this.wantedIndexes.length === 0) return;
    if (!hasFields(codec as Codec<never>)) {
      const problem = `map(): cannot create indexes, because values of the \`${codec.name}\` codec have no fields`;
      throw new RingletError('RINGLET_OPTION_INVALID', problem, {
        advice: 'Use a codec for objects, such as json(), or omit `indexes`.',
      });
    }
    // A failure to declare the indexes is ignored here, because the first write retries the
    // declaration and reports the error.
    this.indexes.ensureDefined(this.reads.settingsOf(noOptions)).catch(() => {});
  }

  /** The calls of a job queue's own map are steps of the queue's calls, which have been counted. */
  get budget(): CallBudget | undefined {
    return this.isOpenedByQueue ? undefined : this.environment.items.admission?.budget;
  }

  get indexes(): MapIndexes {
    const { environment, format, values, wantedIndexes, reads } = this;
    const codec = values.codec as Codec<never>;
    this.ownIndexes ??= new MapIndexes(
      environment,
      format,
      codec,
      values.indexer,
      wantedIndexes,
      reads,
    );
    return this.ownIndexes;
  }

  get queries(): IndexQueries {
    const codec = this.values.codec as Codec<never>;
    this.ownQueries ??= new IndexQueries(
      this.environment,
      this.format,
      codec,
      this.indexes,
      this.reads,
    );
    return this.ownQueries;
  }

  /** Returns the same map in a snapshot or a transaction. It shares the codec and the indexes. */
  inView(environment: StoreEnvironment): MapParts<T> {
    const own = {
      environment,
      reads: new MapReads(environment, this.format),
      ownIndexes: this.indexes,
      ownQueries: this.queries,
    };
    return Object.assign(Object.create(MapParts.prototype) as MapParts<T>, this, own);
  }

  /** Returns the settings of a write that may add values to this object's unique indexes. */
  constrain(settings: RequestSettings): RequestSettings {
    return withConstraints(settings, this.ownIndexes?.constraints);
  }

  /**
   * Declares the indexes that the map was opened with. Returns `null` if they already exist, and no
   * other map object of this client is still declaring a unique one.
   */
  ensureIndexes(settings: RequestSettings): Promise<void> | null {
    this.ownIndexes?.onWrite();
    onPossibleValues(this.environment.items.indexes, this.format.name);
    // Other calls share the declaration, so one that can wait in admission control must not end it early.
    const shared = this.environment.items.admission ? this.reads.store.settings : settings;
    const own = this.ownIndexes?.isMissing ? this.ownIndexes.ensureDefined(shared) : null;
    const others = uniqueDeclarationsOf(this.environment.items.indexes)?.inFlight.get(
      this.format.name,
    );
    if (others === undefined) return own;
    return own === null ? others : own.then(() => others);
  }

  /**
   * Returns the options that open this map again, with its own indexes and the given ones.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  optionsWith(indexes: IndexOptions): MapOptions<T> {
    const added = checkIndexes(indexes, this.values.codec.name);
    return { ...this.options, indexes: optionsOfIndexes([...this.wantedIndexes, ...added]) };
  }
}
