/**
 * Helpers that wait until a cluster is idle, which means that hinted handoff and anti-entropy have
 * no work left.
 */
import { setTimeout } from 'node:timers/promises';
import type { RunningCluster } from '../../lib/api/cluster/cluster.ts';
import type { NodeStats } from '../../workers/transport/thread-messages.ts';

/** The interval at which the nodes' counters are polled. */
const PAUSE_MS = 100;
const REST_MS_MAX = 1_800_000;

/** The pending repair work, summed over all nodes. */
interface Backlog {
  /** The number of hints that have not been handed off yet. */
  readonly hintCount: number;
  /** The number of partitions that still need anti-entropy with their other replica nodes. */
  readonly owedCount: number;
}

export async function backlogOf(cluster: RunningCluster<NodeStats>): Promise<Backlog> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  const sum = (name: keyof Backlog) =>
    nodes.reduce((total, { counters }) => total + counters[name], 0);
  return { hintCount: sum('hintCount'), owedCount: sum('owedCount') };
}

/**
 * Waits until no hints or anti-entropy work are pending.
 * @throws if work is still pending after 30 minutes
 */
export async function untilIdle(cluster: RunningCluster<NodeStats>): Promise<void> {
  const endMs = performance.now() + REST_MS_MAX;
  for (;;) {
    const backlog = await backlogOf(cluster);
    if (backlog.hintCount === 0 && backlog.owedCount === 0) return;
    if (performance.now() > endMs)
      throw new Error(
        `The cluster did not finish its hinted handoff and anti-entropy in time. Remaining work: ${JSON.stringify(backlog)}`,
      );
    await setTimeout(PAUSE_MS);
  }
}
