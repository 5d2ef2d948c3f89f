/** Waiting until the nodes of a cluster have nothing left to do for each other. */
import { setTimeout } from 'node:timers/promises';
import type { RunningCluster } from '../../lib/api/cluster/cluster.ts';
import type { NodeStats } from '../../workers/transport/thread-messages.ts';

/** Pause before the counters are read again. */
const PAUSE_MS = 100;
const REST_MS_MAX = 1_800_000;

/** The outstanding work of all nodes together. */
interface Backlog {
  /** Writes that a node holds for another one. */
  readonly hintCount: number;
  /** Partitions that a node must compare with their other owners. */
  readonly owedCount: number;
}

export async function backlogOf(cluster: RunningCluster<NodeStats>): Promise<Backlog> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  const sum = (name: keyof Backlog) =>
    nodes.reduce((total, { counters }) => total + counters[name], 0);
  return { hintCount: sum('hintCount'), owedCount: sum('owedCount') };
}

/** Waits until the backlog is empty. @throws after half an hour */
export async function untilAtRest(cluster: RunningCluster<NodeStats>): Promise<void> {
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
