/**
 * The stored record of an adapter, which says where its values are, and how far they have been moved out
 * of a bucket. All records are items of one map, so backups, exports and migrations include them.
 *
 * Invariant: a record changes only together with the values that it reports as moved, and never once it
 * is complete.
 */
import { isRingletError, RingletError } from '../core/errors.ts';
import type { ClusterMap, ItemOf, MapKey, MapStore, ValueWithExpiry } from '../index.ts';

const RECORDS_MAP = 'ringlet adapters';
const FORMAT = 1;

export interface AdapterState {
  /** The name of the map that has the adapter's values. */
  readonly map: string;
  readonly isComplete: boolean;
  /** The last key of the bucket that an incomplete move has passed, in base64. */
  readonly after?: string;
}

type StoredState = AdapterState & { readonly format: number };

export type MovedItem = readonly [
  item: ItemOf<Uint8Array, MapKey>,
  value: ValueWithExpiry<Uint8Array>,
];

export class AdapterRecord {
  private readonly store: Pick<MapStore, 'map' | 'transaction'>;
  private readonly records: ClusterMap<StoredState>;
  private readonly key: string;

  constructor(store: Pick<MapStore, 'map' | 'transaction'>, key: string) {
    this.store = store;
    this.records = store.map(RECORDS_MAP);
    this.key = key;
  }

  /** @throws {RingletError} RINGLET_FORMAT_NEWER, and the errors of `map.get()` */
  async read(): Promise<AdapterState | undefined> {
    const state = await this.records.get(this.key);
    if (state === undefined || state.format <= FORMAT) return state;
    const problem = `The values of the adapter "${this.key}" use format version ${state.format}, but this release of Ringlet supports only versions up to ${FORMAT}`;
    const advice = 'Upgrade Ringlet to the release that wrote them, or a later one.';
    throw new RingletError('RINGLET_FORMAT_NEWER', problem, { advice });
  }

  /**
   * Stores a complete record unless another process was faster, and returns the stored record. The result is
   * `undefined` if a table has rejected the write, as it does for a client that may only read.
   */
  async create(map: string): Promise<AdapterState | undefined> {
    const own = { format: FORMAT, map, isComplete: true };
    try {
      if (await this.records.add(this.key, own)) return own;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_TABLE')) throw error;
    }
    return this.read();
  }

  /**
   * Atomically writes `next` and the items, unless another process has changed the record since `expected`
   * was read. An item that already exists is kept.
   *
   * @returns true if the record was replaced
   */
  async advance(
    expected: AdapterState | undefined,
    next: AdapterState,
    moved: readonly MovedItem[],
  ): Promise<boolean> {
    const items = [[this.records, this.key], ...moved.map(([item]) => item)] as ItemOf[];
    let isCurrent = false;
    await this.store.transaction(items, (values) => {
      const [state, ...present] = values as [StoredState | undefined, ...Uint8Array[]];
      isCurrent = state?.isComplete !== true && state?.after === expected?.after;
      if (!isCurrent) return values;
      return [{ format: FORMAT, ...next }, ...moved.map(([, value], at) => present[at] ?? value)];
    });
    return isCurrent;
  }
}
