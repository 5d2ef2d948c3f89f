/** The supply of in-memory clusters for the runs of `ringlet try`. */

import { openOwnCluster } from '../../emulators/own-cluster.ts';
import type { Cluster } from '../../index.ts';

/**
 * Provides a fresh cluster for each run of the test command. The next run's cluster is opened in
 * the background during the current run.
 */
export class RunClusters {
  private readonly seed: number;
  private next: Promise<Cluster>;

  constructor(seed: number) {
    this.seed = seed;
    this.next = this.open();
  }

  /** Returns a fresh cluster, which the caller must close. */
  take(): Promise<Cluster> {
    const taken = this.next;
    this.next = this.open();
    return taken;
  }

  private open(): Promise<Cluster> {
    const opened = openOwnCluster({ isInMemory: true, seed: this.seed });
    // This prevents an unhandled rejection. The caller of `take` still receives the error.
    opened.catch(() => {});
    return opened;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const last = await this.next.catch(() => null);
    await last?.close();
  }
}
