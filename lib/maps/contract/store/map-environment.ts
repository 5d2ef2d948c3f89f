/** The internal services that a store provides to its maps. */

import type { Client } from '../../../client/client.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import type { CursorCipher } from '../../../core/base/cursor.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { HostTime } from '../../../core/base/time.ts';
import type { Limits } from '../../../core/config/limits.ts';
import type { Replication } from '../../../core/config/replication.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import type { ChangeListener } from './change-source.ts';
import type { ItemAccess } from './item-access.ts';
import type { ItemReads } from './item-reads.ts';
import type { BulkWindow } from './many-writes.ts';
import type { ReadObserver } from './read-observer.ts';
import type { OpenSnapshot } from './snapshot-source.ts';

/**
 * The services for job queues on a DynamoDB table. These queues poll for changes, because the
 * table's stream supports only a few readers.
 */
export interface QueueSupport {
  /** How often a queue looks for the changes of other processes, in milliseconds. */
  readonly pollMs: number;
  /**
   * Declares that a map belongs to a job queue, which tells the store that most of its items will
   * soon be deleted.
   */
  register(name: string): void;
  /**
   * Opens a watch. Writes made through this store object are reported immediately. Other writes,
   * such as those of other processes, are reported only if `isInitial` is set. The watch then polls
   * for them once per `pollMs`.
   */
  readonly watch: ItemAccess['watch'];
}

/** The services that every kind of store provides to its maps. */
export interface MapServices {
  /** The ring that assigns keys to partitions. */
  readonly ring: Ring;
  readonly items: ItemAccess;
  readonly limits: Limits;
  /** True for a DynamoDB table, which has lower limits than a cluster. @default false */
  readonly isTable?: boolean;
  /** True for a table that a release up to 0.11.0 has created. @default false */
  readonly isUpgradedTable?: boolean;
  /** The recommended maximum number of items in one transaction. @default 256 */
  readonly transactionItemCountMax?: number;
  /** The limits of a bulk write. @default derived from `limits` */
  readonly bulkWindow?: BulkWindow;
  /** Caps the rows that a listing reads in one step, so that tests with few items need many steps. @default none */
  readonly pageCountMax?: number | undefined;
  readonly queues?: QueueSupport;
  /** Encrypts the cursors of listings. The simulators have none. */
  readonly cursorCipher?: CursorCipher | undefined;
  /** Opens a snapshot of a store that has no sequencer. */
  readonly openSnapshot?: OpenSnapshot;
  /** The sequencer's change feed. Only the maps of a service have it (see `services.ts`). */
  readonly changes?: Readonly<Record<'add' | 'remove', (listener: ChangeListener) => void>>;
  /** Aborts when the application closes the store, which ends the calls that wait for a stream. */
  readonly closed?: AbortSignal;
  /** A simulation sets this while it checks the client's reads. */
  readObserver?: ReadObserver | undefined;
  readonly random: Prng;
  readonly time: HostTime;
}

/** The internal services that the maps of a cluster share. Applications do not use this type. */
export interface MapEnvironment extends MapServices {
  /** If set, scans and index queries report and skip the items that are lost to corruption. */
  readonly onLostItem?: (key: RecordKey) => void;
  readonly client: Pick<Client, 'get' | 'scan' | 'ring'> &
    Partial<
      Pick<
        Client,
        | 'readCounts'
        | 'lostKeys'
        | 'shareItems'
        | 'hasHints'
        | 'hasSlowLinks'
        | 'collectedExpiryMs'
        | 'slowDiskMs'
        | 'overlay'
      >
    >;
  readonly replication: Replication;
  readonly requestTimeoutMs: number;
  /** The client's default location. @default none */
  readonly location?: string | null;
}

/**
 * The internal services that the maps of a cluster or a table share. A table provides its own reads
 * and scans.
 */
export type StoreEnvironment = MapEnvironment | (MapServices & { readonly reads: ItemReads });
