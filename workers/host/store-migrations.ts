/**
 * Migrates stores of older formats before their nodes start. The host requests one step at a time,
 * so the node's thread keeps serving its other nodes, and no control call takes long.
 *
 * Invariants:
 * 1. Only one store of a cluster is migrated at a time, which bounds the memory use.
 * 2. An earlier release rejects a cluster in which any store is migrated. The first store is therefore
 *    replaced only when all new files are written, or when every disk has the space to finish.
 * 3. The files of an interrupted attempt are kept unless their space is needed.
 */

import fs from 'node:fs';
import { bindContext } from '../../lib/core/base/async-context.ts';
import type { ClusterOptions, MigrationProgress } from '../../lib/core/config/cluster-options.ts';
import { isRingletError, problemOf, RingletError } from '../../lib/core/errors.ts';
import { findSpaceShortage, noSpaceError } from '../store/legacy/migration-space.ts';
import { removeMigrationFiles } from '../store/legacy/migration-state.ts';
import { formatInHeader, hasOlderFormat } from '../store/store-file.ts';
import { STORE_FORMAT_VERSION, STORE_FORMAT_VERSION_MAX } from '../store/store-format.ts';
import type { StoreProgress, StoreStart } from '../transport/thread-messages.ts';
import { migrationStateSuffix } from '../wal/file-names.ts';
import { warnOfListenerError } from './listener-errors.ts';
import type { Thread } from './thread-fleet.ts';

/** A node's store, and the thread that opens it. */
interface HostedStore {
  readonly thread: Thread;
  readonly start: StoreStart;
}

export class StoreMigrations {
  /** Resolves when all migrations that have been requested so far have ended. */
  settled: Promise<unknown> = Promise.resolve();
  private readonly onProgress: ClusterOptions['onMigrationProgress'];
  /** The corruption that {@link migrateTogether} has found, by path, until the node starts. */
  private readonly corruptions = new Map<string, string>();

  constructor(onProgress: ClusterOptions['onMigrationProgress']) {
    this.onProgress = onProgress && bindContext(onProgress);
  }

  /**
   * Writes the new files of an opening cluster, and then replaces all old ones. It leaves a store to
   * {@link migrate} if that store has a problem of its own. It leaves all stores if there is only space
   * for one at a time, or if the cluster is already partly migrated.
   *
   * @throws {RingletError} RINGLET_DISK_FULL, in which case no store has been replaced
   */
  async migrateTogether(stores: readonly HostedStore[]): Promise<void> {
    const older = stores.filter((store) => hasOlderFormat(pathOf(store)));
    if (older.length === 0) return;
    const paths = older.map(pathOf);
    const isSpaceTight = findSpaceShortage(paths, 'together') !== null;
    if (isSpaceTight) {
      const resumed = paths.find((file) => fs.existsSync(file + migrationStateSuffix));
      discardMigrations(paths.filter((file) => file !== resumed));
    }
    if (stores.some(hasCurrentFormat)) return;
    try {
      const shortage = findSpaceShortage(paths, 'singly');
      if (shortage !== null)
        throw canceledError(noSpaceError(shortage.storePath, shortage.neededBytes));
      if (!isSpaceTight) await this.replaceAll(older);
    } catch (error) {
      // The disk is full, and the earlier release may need the space.
      discardMigrations(paths);
      throw error;
    }
  }

  private async replaceAll(older: readonly HostedStore[]): Promise<void> {
    try {
      const prepared: HostedStore[] = [];
      for (const store of older) if (await this.prepare(store)) prepared.push(store);
      await Promise.allSettled(prepared.map((store) => this.advance(store)));
    } finally {
      await Promise.all(older.map(endMigration));
    }
  }

  /** Runs all steps of a migration but the last. Returns false if the store cannot be migrated. */
  private async prepare(store: HostedStore): Promise<boolean> {
    try {
      let step = await this.advance(store);
      while (!step.done && step.value.migratedBytes < step.value.totalBytes)
        step = await this.advance(store);
      if (step.done && step.value !== null) this.corruptions.set(pathOf(store), step.value);
      return !step.done;
    } catch (error) {
      if (isRingletError(error, 'RINGLET_DISK_FULL'))
        throw canceledError(error, ' for this store, and room for a copy of every other store');
      // The node's start repeats the attempt, and reports its error.
      return false;
    }
  }

  /**
   * Migrates a store if it has an older format.
   *
   * @param checkWanted Throws if the node's start has been canceled.
   * @returns a description of the corruption that prevents the migration, or `null`
   */
  async migrate(
    thread: Thread,
    start: StoreStart,
    checkWanted: () => void,
  ): Promise<string | null> {
    const { durability, storePath } = start.node;
    if (durability === 'memory' || !hasOlderFormat(storePath)) return null;
    const corruption = this.corruptions.get(storePath) ?? null;
    if (this.corruptions.delete(storePath)) return corruption;
    const result = this.settled.then(() => this.run({ thread, start }, checkWanted));
    this.settled = result.catch(() => {});
    return result;
  }

  private async run(store: HostedStore, checkWanted: () => void): Promise<string | null> {
    try {
      for (;;) {
        checkWanted();
        const step = await this.advance(store);
        if (step.done) return step.value;
      }
    } finally {
      await endMigration(store);
    }
  }

  private async advance(store: HostedStore): Promise<IteratorResult<StoreProgress, string | null>> {
    const { thread, start } = store;
    const step = await thread.control.call('advanceMigration', start);
    if (!step.done) this.report({ node: start.node.id, ...step.value }).catch(warnOfListenerError);
    return step;
  }

  /** Reports the progress of a salvage, which a node runs by itself while it opens its store. */
  reportSalvage(node: string, progress: StoreProgress): void {
    this.report({ node, ...progress, isSalvage: true }).catch(warnOfListenerError);
  }

  private async report(progress: MigrationProgress): Promise<void> {
    await this.onProgress?.(progress);
  }
}

function pathOf({ start }: HostedStore): string {
  return start.node.storePath;
}

function hasCurrentFormat(store: HostedStore): boolean {
  const format = formatInHeader(pathOf(store));
  return format >= STORE_FORMAT_VERSION && format <= STORE_FORMAT_VERSION_MAX;
}

function discardMigrations(storePaths: readonly string[]): void {
  for (const storePath of storePaths) {
    try {
      removeMigrationFiles(storePath);
    } catch {
      // The node reports a failing disk when it starts.
    }
  }
}

/** Closes the files of a migration, unless its thread has exited. */
async function endMigration({ thread, start }: HostedStore): Promise<void> {
  await thread.control.call('endMigration', start.node.address).catch(() => {});
}

function canceledError(cause: RingletError, addition = ''): RingletError {
  return new RingletError('RINGLET_DISK_FULL', problemOf(cause) + addition, {
    cause,
    definite: true,
    advice:
      'Free up space on that disk, then retry. No store has been migrated, so the earlier release of Ringlet can still open the data.',
  });
}
