/** Waits until a cluster has recovered from faults: all owners of a key hold the same copy, and no hint is left. */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Backoff, backoffMs } from '../../core/base/backoff.ts';
import type { Cluster, VerifyReport } from '../../index.ts';
import { plural } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';

/** The backoff between polls of the nodes' counters. */
const POLL_BACKOFF: Backoff = { firstMs: 100, maxMs: 2000 };

/** How long to wait for hints alone. Nodes that are up get theirs sooner; for a node that is down no wait helps. */
const HINTS_MS_MAX = 10_000;

export interface Repair {
  /** The last comparison of all copies. */
  readonly report: VerifyReport;
  readonly seconds: number;
}

/** True if all nodes are up, all copies are equal and undamaged, and no hint waits to be delivered. */
export function isRepaired(report: VerifyReport): boolean {
  const { divergedCount, damagedCount, hintCount, downCount } = report;
  return divergedCount === 0 && damagedCount === 0 && hintCount === 0 && downCount === 0;
}

/** Waits until a cluster is repaired, but at most `timeoutMs`, and shows the progress. Do not write meanwhile. */
export async function waitUntilRepaired(
  cluster: Pick<Cluster, 'stats' | 'verify'>,
  timeoutMs: number,
  signal: AbortSignal,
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
    // Only comparing all copies proves it, but that takes long: first the nodes' counters must say so.
    if (isLate || (backlog.hintCount === 0 && backlog.behindCount === 0)) {
      const report = await cluster.verify();
      if (isLate || isRepaired(report)) return { report, seconds: elapsedMs() / 1000 };
    }
    await sleep(backoffMs(POLL_BACKOFF, pollCount));
    backlog = await countBacklog(cluster);
  }
}

/** Waits until no node holds a hint for another one, but at most ten seconds. @returns how many hints are left */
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

/** Adds up the hints that are not delivered yet, and the partitions that may lack something. */
async function countBacklog(
  cluster: Pick<Cluster, 'stats'>,
): Promise<{ hintCount: number; behindCount: number }> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  return {
    hintCount: nodes.reduce((sum, { counters }) => sum + counters.hintCount, 0),
    behindCount: nodes.reduce((sum, { counters }) => sum + counters.behindCount, 0),
  };
}
