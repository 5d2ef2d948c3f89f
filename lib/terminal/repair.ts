/**
 * Waits until a cluster has converged after faults, which means that all replicas of each key are
 * identical and all hints are delivered.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Backoff, backoffMs } from '../core/base/backoff.ts';
import type { Cluster, VerifyReport } from '../index.ts';
import { plural } from './output.ts';
import { showProgress } from './progress.ts';

/** The backoff between polls of the nodes' counters. */
const POLL_BACKOFF: Backoff = { firstMs: 100, maxMs: 2000 };

/**
 * The time limit for hinted handoff. Nodes that are up receive their hints sooner, and for a node
 * that is down, waiting longer does not help.
 */
const HINTS_MS_MAX = 10_000;

export interface Repair {
  /** The result of the last comparison of all replicas. */
  readonly report: VerifyReport;
  readonly seconds: number;
}

/**
 * True if all nodes are up, all replicas are identical and intact, and no hint is waiting for
 * delivery.
 */
export function isRepaired(report: VerifyReport): boolean {
  const { divergedCount, damagedCount, hintCount, downCount } = report;
  return divergedCount === 0 && damagedCount === 0 && hintCount === 0 && downCount === 0;
}

/**
 * Waits at most `timeoutMs` for the cluster to converge, and shows a progress bar. The caller must
 * not write concurrently.
 */
export async function waitUntilRepaired(
  cluster: Pick<Cluster, 'stats' | 'verify'>,
  timeoutMs: number,
  signal: AbortSignal,
  pollBackoff: Backoff = POLL_BACKOFF,
): Promise<Repair> {
  const startMs = performance.now();
  const elapsedMs = () => performance.now() - startMs;
  let backlog = await countBacklog(cluster);
  using _progress = showProgress(
    'repair',
    Math.ceil(timeoutMs / 1000),
    () => Math.floor(elapsedMs() / 1000),
    () => [
      plural(backlog.hintCount, 'hint'),
      `${plural(backlog.behindCount, 'partition')} out of sync`,
    ],
  );
  for (let pollCount = 0; ; pollCount++) {
    signal.throwIfAborted();
    const isLate = elapsedMs() >= timeoutMs;
    // Only `verify` proves that the replicas have converged, but it is slow. It therefore runs only
    // at the timeout, or once the nodes report no undelivered hints and no partitions that are out
    // of sync.
    if (isLate || (backlog.hintCount === 0 && backlog.behindCount === 0)) {
      const report = await cluster.verify();
      if (isLate || isRepaired(report)) return { report, seconds: elapsedMs() / 1000 };
    }
    await sleep(backoffMs(pollBackoff, pollCount));
    backlog = await countBacklog(cluster);
  }
}

/**
 * Waits at most ten seconds until all hints have been delivered.
 * @returns the number of undelivered hints
 */
export async function waitForHints(
  cluster: Pick<Cluster, 'stats'>,
  signal: AbortSignal,
): Promise<number> {
  const endMs = performance.now() + HINTS_MS_MAX;
  for (;;) {
    const { hintCount } = await countBacklog(cluster);
    if (hintCount === 0 || performance.now() >= endMs) return hintCount;
    await sleep(POLL_BACKOFF.firstMs, null, { signal });
  }
}

/** Counts the undelivered hints and the partitions that may be out of sync, over all nodes. */
async function countBacklog(
  cluster: Pick<Cluster, 'stats'>,
): Promise<{ hintCount: number; behindCount: number }> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  return {
    hintCount: nodes.reduce((sum, { counters }) => sum + counters.hintCount, 0),
    behindCount: nodes.reduce((sum, { counters }) => sum + counters.behindCount, 0),
  };
}
