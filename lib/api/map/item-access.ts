/** How maps reach the keeper of their items. */
import type { RequestSettings } from '../client/client.ts';
import type { IndexAccess } from './index/index-access.ts';
import type { Item } from './item.ts';
import type { ItemLocation } from './item-requests.ts';
import { type PlannedWrite, writeMany } from './many-writes.ts';
import { type Decide, type NewValue, Sequencer } from './sequencer.ts';
import type { ChangeSource, WatchRequest } from './watch/change-source.ts';

/** Reads and changes items: see {@link Sequencer}. Other threads ask the one that has it. */
export interface ItemAccess {
  read(location: ItemLocation, settings: RequestSettings): Promise<Item>;
  set(
    operation: string,
    location: ItemLocation,
    next: NewValue,
    settings: RequestSettings,
  ): Promise<number>;
  /** Makes many writes as {@link set} does: see {@link writeMany}. */
  setMany(
    writes: Iterable<PlannedWrite>,
    settings: RequestSettings,
    firstIndex?: number,
  ): Promise<void>;
  change(
    operation: string,
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: RequestSettings,
  ): Promise<readonly number[]>;
  /**
   * Carries out what an earlier process has left, unless that is done. A caller that lists items
   * without it may find half of a transaction.
   *
   * @returns `false` if what nodes hold of an item may not be what {@link read} returns. A caller
   * that lists items then has to read each of them.
   */
  ready(settings: RequestSettings): Promise<boolean>;
  readonly indexes: IndexAccess;
  /** Tells of all changes from now on. */
  watch(request: WatchRequest, settings: RequestSettings): ChangeSource;
  /**
   * Ties an item to the caller, or unties it. The present keeper deletes a tied item when the caller's thread or
   * process has gone. The next keeper knows nothing of it.
   */
  setEphemeral(
    location: ItemLocation,
    isEphemeral: boolean,
    settings: RequestSettings,
  ): Promise<SequencerEpoch>;
}

/** The time in which one keeper has the items, as a caller sees it. */
export interface SequencerEpoch {
  /** Greater than those of all earlier keepers that have written something. */
  readonly term: number;
  /** The caller is in the keeper's process, and cannot go on without it. */
  readonly isBeside: boolean;
}

/** The items in the keeper's own thread, which can also close them and serve clients in others. */
export interface OwnItems extends ItemAccess {
  /**
   * The keys of unfinished changes, for `mayHaveKey`. Clients must leave it to the keeper to read
   * these items, or they could find half of a transaction.
   */
  readonly unfinishedKeys: Int32Array;
  /** The last result of {@link ready}. */
  readonly isSettled: boolean;
  /** Readers that wait for changes. */
  readonly watchCount: number;
  /** Deletes an item that was tied to a client which has gone. That may fail, and nobody is told. */
  deleteEphemeral(location: ItemLocation): void;
  /** Clients that go from now on may live on with the next keeper, so their items stay. */
  keepEphemeral(): void;
  /**
   * Call this before the nodes stop. It never fails.
   *
   * @returns `null` if there is nothing to wait for
   */
  close(): Promise<void> | null;
}
