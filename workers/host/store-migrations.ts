/**
 * Orders the starts of nodes whose stores need a migration, and reports the progress of migrations
 * and salvages. A node runs both by itself while it opens its store.
 *
 * Invariant: only one store of a cluster is migrated at a time, which bounds the use of memory and
 * disk space.
 */
import { bindContext, runDetached } from '../../lib/core/base/async-context.ts';
import type { ClusterOptions, MigrationProgress } from '../../lib/core/config/cluster-options.ts';
import { quote } from '../../lib/core/errors.ts';
import type { StoreProgress } from '../storage/store/store-files.ts';
import { warnOfListenerError } from './listener-errors.ts';

export class StoreMigrations {
  /** Resolves when all starts that have been queued so far have ended. */
  private settled: Promise<unknown> = Promise.resolve();
  private readonly onProgress: ClusterOptions['onMigrationProgress'];

  constructor(onProgress: ClusterOptions['onMigrationProgress']) {
    this.onProgress = onProgress && bindContext(onProgress);
  }

  /** Starts a node after the earlier migrations have ended. */
  enqueue<Result>(start: () => Promise<Result>): Promise<Result> {
    const result = this.settled.then(start);
    this.settled = result.catch(() => {});
    return result;
  }

  report(node: string, { keptPath, ...progress }: StoreProgress): void {
    this.callListener({ node, ...progress }).catch(warnOfListenerError);
    if (keptPath === undefined) return;
    const text = `The store of node ${node} had tables or views that Ringlet has not created, and its migration has not copied them. They remain in ${quote(keptPath)}, which you can delete when you no longer need them.`;
    runDetached(() => process.emitWarning(text, { code: 'RINGLET_OLD_STORE_KEPT' }));
  }

  private async callListener(progress: MigrationProgress): Promise<void> {
    await this.onProgress?.(progress);
  }
}
