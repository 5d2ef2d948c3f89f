/**
 * Migrates stores of older formats before their nodes start. The host requests one step at a time,
 * so the node's thread keeps serving its other nodes, and no control call takes long.
 *
 * Invariant: only one store of a cluster is migrated at a time, because it needs space for a second
 * file.
 */

import { bindContext } from '../../lib/core/base/async-context.ts';
import type { ClusterOptions, MigrationProgress } from '../../lib/core/config/cluster-options.ts';
import { hasOlderFormat } from '../store/store-file.ts';
import type { StoreProgress, StoreStart } from '../transport/thread-messages.ts';
import { warnOfListenerError } from './listener-errors.ts';
import type { Thread } from './thread-fleet.ts';

export class StoreMigrations {
  /** Resolves when all migrations that have been requested so far have ended. */
  settled: Promise<unknown> = Promise.resolve();
  private readonly onProgress: ClusterOptions['onMigrationProgress'];

  constructor(onProgress: ClusterOptions['onMigrationProgress']) {
    this.onProgress = onProgress && bindContext(onProgress);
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
    const result = this.settled.then(() => this.run(thread, start, checkWanted));
    this.settled = result.catch(() => {});
    return result;
  }

  private async run(
    { control }: Thread,
    start: StoreStart,
    checkWanted: () => void,
  ): Promise<string | null> {
    try {
      for (;;) {
        checkWanted();
        const step = await control.call('advanceMigration', start);
        if (step.done) return step.value;
        this.report({ node: start.node.id, ...step.value }).catch(warnOfListenerError);
      }
    } finally {
      // If the thread has exited, the next attempt removes its partial file.
      await control.call('endMigration', start.node.address).catch(() => {});
    }
  }

  /** Reports the progress of a salvage, which a node runs by itself while it opens its store. */
  reportSalvage(node: string, progress: StoreProgress): void {
    this.report({ node, ...progress, isSalvage: true }).catch(warnOfListenerError);
  }

  private async report(progress: MigrationProgress): Promise<void> {
    await this.onProgress?.(progress);
  }
}
